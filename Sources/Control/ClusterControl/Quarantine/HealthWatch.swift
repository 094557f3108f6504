import ClusterCore
import HashRing
import SliceTable

// Finds nodes that run but are far worse than the others, and takes their slices away.
//
//   late traffic ──▶ HealthBoard: suspects ──▶ Prober, at the voters ──▶ HealthBoard: findings ──▶ QuarantineJudge ──▶ log
//
// Real traffic says whom to look at, but depends on keys and load. Probes of the control threads give all nodes the same
// test. None of this affects consistency: slices move by the usual handoff and fence.

/// A node's state for the quarantine of sick nodes.
struct HealthWatch: Sendable {
    private static let reviewMilliseconds: UInt64 = 100

    var prober = Prober()
    var board = HealthBoard()
    var recentVoters = RecentVoters()
    var judge = QuarantineJudge()
    var removals = IndirectProbes()
    var suspects = SuspectWatch()
    /// The slices of quarantined nodes in the table with that digest. Looked up only.
    private var counted: (digest: UInt64, slices: [NodeID: QuarantinedSlices]) = (0, [:])
    /// The last rings that the leader has built to see whether a node's items fit, the oldest first.
    private var rings: [Ring] = []
    private var nextReview = Instant(nanoseconds: 0)

    var nextDeadline: Instant {
        let isIdle = prober.isIdle && board.isEmpty && judge.nodes.isEmpty
        return min(prober.nextDeadline, removals.nextDeadline, isIdle ? .distantFuture : nextReview)
    }

    /// Returns whether a review is due.
    mutating func beginReview(now: Instant) -> Bool {
        guard nextReview <= now else { return false }
        nextReview = now.advanced(byMilliseconds: Self.reviewMilliseconds)
        return true
    }

    /// What the log and the probes show about a quarantined node. Its slices are counted only if the table has changed.
    mutating func facts(
        about node: NodeID,
        in table: SliceTable,
        voters: [NodeID],
        now: Instant
    ) -> QuarantineCase.Facts {
        if counted.digest != table.digest { counted = (table.digest, [:]) }
        let slices = counted.slices[node] ?? table.quarantinedSlices(of: node)
        counted.slices[node] = slices
        return QuarantineCase.Facts(
            slices: slices,
            passes: board.passes(node, voters: voters),
            canServe: prober.isAnswering(node, now: now) && table.activeGenerations.contains { $0.node == node }
        )
    }

    /// A ring takes milliseconds to build, so this keeps one for each quarantine.
    mutating func ring(of members: [RingMember], replicas: Int) -> Ring {
        if let known = rings.first(where: { $0.members == members && $0.replicas == replicas }) { return known }
        let ring = Ring(members: members, replicas: replicas)
        rings = rings.suffix(Quarantine.activeMax - 1) + [ring]
        return ring
    }
}
