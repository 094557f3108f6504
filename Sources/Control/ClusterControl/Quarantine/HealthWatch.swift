import ClusterCore
import SliceTable

// Finds a node that runs but is far worse than the others, and takes its slices away.
//
//   late traffic ──▶ HealthBoard: suspects ──▶ Prober, at the voters ──▶ HealthBoard: findings ──▶ QuarantineJudge ──▶ log
//
// Real traffic says whom to look at, but depends on keys and load. Probes of the control threads give all nodes the same
// test. None of this affects consistency: slices move by the usual handoff and fence.

/// A node's state for the quarantine of sick nodes.
struct HealthWatch: Sendable {
    /// The removal of a late replica, which waits for proof that the fault is not this node's.
    struct HeldDrop: Sendable {
        var proposal: ServingState.Proposal
        var slice: Int
        var logNumber: Int
    }

    private static let reviewMilliseconds: UInt64 = 100

    var prober = Prober()
    var board = HealthBoard()
    var judge = QuarantineJudge()
    private(set) var heldDrops: [HeldDrop] = []
    /// When the last full-size echo came.
    private var provenAt: Instant?
    private var counted: (digest: UInt64, node: NodeID?, slices: QuarantinedSlices)?
    private var nextReview = Instant(nanoseconds: 0)

    var nextDeadline: Instant {
        let isIdle = prober.isIdle && board.isEmpty && judge.node == nil && heldDrops.isEmpty
        return min(prober.nextDeadline, isIdle ? .distantFuture : nextReview)
    }

    /// Returns whether a review is due.
    mutating func beginReview(now: Instant) -> Bool {
        guard nextReview <= now else { return false }
        nextReview = now.advanced(byMilliseconds: Self.reviewMilliseconds)
        return true
    }

    /// Counts them only if the table has changed.
    mutating func quarantinedSlices(in table: SliceTable) -> QuarantinedSlices {
        if let counted, counted.digest == table.digest, counted.node == table.quarantinedNode { return counted.slices }
        let slices = table.quarantinedSlices
        counted = (table.digest, table.quarantinedNode, slices)
        return slices
    }

    mutating func noteFullSizeEcho(now: Instant) { provenAt = now }

    func hasFullSizeEcho(withinMilliseconds limit: UInt64, now: Instant) -> Bool {
        provenAt.map { now.milliseconds(since: $0) < limit } ?? false
    }

    mutating func hold(_ drop: HeldDrop) { heldDrops.append(drop) }

    mutating func takeHeldDrops() -> [HeldDrop] { exchange(&heldDrops, with: []) }
}
