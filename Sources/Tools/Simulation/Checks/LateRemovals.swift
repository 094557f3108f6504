/// Deletes that have failed, and abandoned writes that turn into deletes.
///
/// While its coordinator retries one, it removes whatever its key has. Afterwards it may remove only what was written
/// before, however late a copy arrives.
struct LateRemovals {
    /// The connection that a request came from.
    struct Source: Equatable {
        var machine: ObjectIdentifier?
        var client: Int
    }

    private struct Removal {
        var excuse: Excuse
        /// Until when an attempt may be sent.
        var retriedUntil: UInt64
    }

    /// A request's 5 s, by the slowest clock.
    static let retryNanoseconds: UInt64 = 5_500_000_000

    /// By the key's hash. Looked up only.
    private var removals: [UInt64: Removal] = [:]
    private var retried: [(hash: UInt64, source: Source, until: UInt64)] = []

    mutating func add(_ hash: UInt64, _ excuse: Excuse, from source: Source, at time: UInt64) {
        removals[hash] = Removal(excuse: excuse, retriedUntil: time + Self.retryNanoseconds)
        retried.append((hash, source, time + Self.retryNanoseconds))
    }

    /// - Parameter isHeldUp: whether the coordinator is paused, or has not finished with the closed connection.
    mutating func advance(to time: UInt64, isHeldUp: (Source) -> Bool) {
        retried.removeAll { $0.until < time }
        for index in retried.indices where isHeldUp(retried[index].source) {
            retried[index].until = time + Self.retryNanoseconds
            removals[retried[index].hash]?.retriedUntil = retried[index].until
        }
    }

    func excuse(for hash: UInt64, storedAt: UInt64) -> Excuse? {
        removals[hash].flatMap { storedAt <= $0.retriedUntil ? $0.excuse : nil }
    }
}
