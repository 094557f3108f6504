/// The time after which an unanswered message is repeated. It doubles with each repetition.
///
/// Connections rarely lose a message, so a missing answer usually means a slow thread. At a fixed interval, the
/// repetitions could arrive faster than that thread answers them, and keep it slow.
enum Backoff {
    private static let doublingsMax = 6

    static func milliseconds(_ first: UInt64, repetitions: Int) -> UInt64 { first << min(repetitions, doublingsMax) }
}
