import ClusterCore

/// Finds the tenants whose clients flush by prefix so often that their flushes are paced.
struct FlushRates {
    /// A tenant may flush so often in a row, and then once in this time.
    private static let burst: UInt64 = 4
    private static let intervalMilliseconds: UInt64 = 2000

    /// When each tenant has its whole burst again.
    private var restedAt: [UInt32: Instant] = [:]

    /// Counts a flush, and returns whether it has to be paced.
    mutating func count(tenant: UInt32, now: Instant) -> Bool {
        restedAt = restedAt.filter { now < $0.value }
        let next = restedAt[tenant, default: now].advanced(byMilliseconds: Self.intervalMilliseconds)
        let limit = now.advanced(byMilliseconds: Self.burst * Self.intervalMilliseconds)
        restedAt[tenant] = min(next, limit)
        return limit < next
    }
}
