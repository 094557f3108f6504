/// When something is done that comes again and again.
///
/// Its owner wakes up when it is due. Where that is awake anyway, it is done up to a quarter of its interval earlier, so that
/// most of what a quiet node does shares a few wakes.
public struct Routine: Sendable {
    public private(set) var due: Instant
    private var earliest: Instant

    /// Begins with something that is due then.
    public init(due: Instant) {
        self.due = due
        earliest = due
    }

    public func mayRun(at now: Instant) -> Bool { earliest <= now }

    /// It is done now, and due again after an interval.
    public mutating func repeats(after milliseconds: UInt64, from now: Instant) {
        due = now.advanced(byMilliseconds: milliseconds)
        earliest = now.advanced(byMilliseconds: milliseconds - milliseconds / 4)
    }

    /// It is due then at the latest.
    public mutating func hasten(to instant: Instant) {
        due = min(due, instant)
        earliest = min(earliest, instant)
    }
}
