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

    /// A request's 5 s, by the slowest clock.
    static let retryNanoseconds: UInt64 = 5_500_000_000

    /// Until when an attempt may be sent, by the key's hash. Looked up only.
    private var retriedUntil: [UInt64: UInt64] = [:]
    private var retried: [(hash: UInt64, source: Source, until: UInt64)] = []

    mutating func add(_ hash: UInt64, from source: Source, at time: UInt64) {
        retriedUntil[hash] = time + Self.retryNanoseconds
        retried.append((hash, source, time + Self.retryNanoseconds))
    }

    /// - Parameter isHeldUp: whether the coordinator is paused, or has not finished with the closed connection.
    mutating func advance(to time: UInt64, isHeldUp: (Source) -> Bool) {
        retried.removeAll { $0.until < time }
        for index in retried.indices where isHeldUp(retried[index].source) {
            retried[index].until = time + Self.retryNanoseconds
            retriedUntil[retried[index].hash] = retried[index].until
        }
    }

    func excuse(for hash: UInt64, storedAt: UInt64) -> Excuse? {
        retriedUntil[hash].flatMap { storedAt <= $0 ? .lateRemoval : nil }
    }
}
