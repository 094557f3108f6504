package import ClusterCore
package import PeerProtocol

/// Limits how many prefixes of one tenant's `flush_prefix` get events of their own.
///
/// Each new prefix costs a log line and an entry of the journal. Beyond the limit, a flush gets the prefix `others`, so that
/// it is a repeat of the previous one, and only raises a count.
package struct NamedPrefixes: Sendable {
    /// Stands for any prefix, as one does that is masked completely.
    package static let others = SessionMask.mark

    /// Of one tenant in one period.
    static let countMax = 32
    /// The time in which the journal merges repeats.
    static let periodMilliseconds: UInt64 = 60_000

    /// By tenant, in the period that ends at `periodEnd`.
    private var prefixes: [UInt32: Set<[UInt8]>] = [:]
    private var periodEnd = Instant(nanoseconds: 0)

    package init() {}

    /// The flush as its event is to describe it.
    package mutating func limit(_ flush: ClientFlush, now: Instant) -> ClientFlush {
        if periodEnd <= now { (prefixes, periodEnd) = ([:], now.advanced(byMilliseconds: Self.periodMilliseconds)) }
        let named = prefixes[flush.tenant] ?? []
        guard !flush.prefix.isEmpty, !named.contains(flush.prefix) else { return flush }
        var flush = flush
        if named.count < Self.countMax {
            prefixes[flush.tenant] = named.union([flush.prefix])
        } else {
            flush.prefix = Self.others
        }
        return flush
    }
}
