import ClusterCore

/// Tells whether this node's clients wait much longer than they usually do.
struct LatencyWatch {
    static let intervalMilliseconds: UInt64 = 100
    /// Clients are slow if their mean latency exceeds twice the usual one by this much.
    private static let marginNanoseconds: UInt64 = 2_000_000
    /// The usual latency falls quickly. It rises by this part of the difference in each interval, so that a lasting
    /// change becomes usual within a minute.
    private static let riseShare: UInt64 = 512

    private var last: (count: UInt64, nanoseconds: UInt64) = (0, 0)
    private var usualNanoseconds: UInt64?
    private(set) var areClientsSlow = false

    /// Takes the number of all requests so far and the sum of their latencies.
    mutating func note(count: UInt64, nanoseconds: UInt64) {
        defer { last = (count, nanoseconds) }
        guard count > last.count, nanoseconds >= last.nanoseconds else {
            areClientsSlow = false
            return
        }
        let mean = (nanoseconds - last.nanoseconds) / (count - last.count)
        let usual = usualNanoseconds ?? mean
        areClientsSlow = mean > 2 * usual + Self.marginNanoseconds
        usualNanoseconds = mean < usual ? (usual + mean) / 2 : usual + (mean - usual) / Self.riseShare
    }
}
