import ClusterCore
import SliceTable

/// Collects the proposals of a rebalance that no client waits for: new replicas, and the removal of surplus ones.
///
/// Slices finish their resync one by one, and every entry of the log costs every node some work. The longer a
/// rebalance has lasted, the longer it collects, so a short one ends soon and a long one spends its time on data.
struct DeferredProposals: Sendable {
    static let delayMillisecondsMax: UInt64 = 250
    /// The delay is this part of the time that the rebalance has lasted.
    private static let delayShare: UInt64 = 6

    private var proposals: [(proposal: ServingState.Proposal, slice: Int)] = []
    private var began = Instant(nanoseconds: 0)
    private var lastBatch = Instant(nanoseconds: 0)
    private(set) var nextDeadline = Instant.distantFuture

    mutating func add(
        _ proposal: ServingState.Proposal,
        of slice: Int,
        _ pace: ClusterPace = ClusterPace(),
        now: Instant
    ) {
        proposals.append((proposal, slice))
        guard proposals.count == 1 else { return }
        let range = pace.deferralMilliseconds...Self.delayMillisecondsMax
        if now.milliseconds(since: lastBatch) > range.upperBound { began = now }
        let delay = min(max(now.milliseconds(since: began) / Self.delayShare, range.lowerBound), range.upperBound)
        nextDeadline = now.advanced(byMilliseconds: delay)
    }

    /// A write waits for a replica, and a slice decides one proposal at a time.
    mutating func bringForward(now: Instant) {
        began = now
        if !proposals.isEmpty { nextDeadline = now }
    }

    mutating func takeDue(now: Instant) -> [(proposal: ServingState.Proposal, slice: Int)] {
        guard nextDeadline <= now else { return [] }
        (lastBatch, nextDeadline) = (now, .distantFuture)
        return exchange(&proposals, with: [])
    }
}
