import CacheStore
import ClusterCore

/// Turns the store's counts of misses into rates over the last 10 to 20 seconds.
struct MissWindow: Sendable {
    private static let milliseconds: UInt64 = 10_000

    private var older: (counts: MissCounts, at: Instant)
    private var newer: (counts: MissCounts, at: Instant)

    /// The counts start at 0 with the process.
    init(now: Instant) {
        older = (MissCounts(), now)
        newer = (MissCounts(), now)
    }

    /// Call it each second.
    mutating func advance(to now: Instant, counts: MissCounts) {
        guard newer.at.advanced(byMilliseconds: Self.milliseconds) <= now else { return }
        older = newer
        newer = (counts, now)
    }

    /// A tenant's misses per second, by the names of the reasons that have occurred.
    ///
    /// - Parameter counts: the present ones.
    func rates(of tenant: UInt32, counts: MissCounts, now: Instant) -> [String: Double] {
        let seconds = Double(max(1000, now.milliseconds(since: older.at))) / 1000
        var rates: [String: Double] = [:]
        for reason in RemovalReason.kinds {
            let (before, after) = (older.counts[tenant, reason], counts[tenant, reason])
            if after > before { rates[reason.name] = Double(after - before) / seconds }
        }
        return rates
    }
}
