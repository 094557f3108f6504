import CacheNode
import ClusterCore
import ClusterLog
import HashRing
import Membership
import Raft
import SliceTable

/// Decides which member the leader forgets under `cluster.forget-after`.
///
/// A terminated machine cannot be told from one that is cut off. Two sides that have forgotten each other would never merge,
/// so a member is forgotten only if it cannot be serving in a log that this one has left, and only when the cluster no
/// longer needs its vote or its items. In a group the sides meet again through its name, so there a member that `henge form`
/// has left behind is forgotten once the name omits it.
struct AbsentMembers: Sendable {
    /// At most one member is forgotten in this time.
    private static let intervalMilliseconds: UInt64 = 1000

    private var nextReview = Instant(nanoseconds: 0)
    private var branchID: UInt64 = 0
    /// The members that this process has seen active in the present branch of the log. Looked up only.
    private var seenActive: Set<NodeID> = []

    /// Every node calls this, so that a new leader does not start over. Returns the member to forget now.
    mutating func review(_ cluster: borrowing ClusterState, _ call: inout ControlCall) -> NodeID? {
        let now = call.now.instant
        guard nextReview <= now else { return nil }
        nextReview = now.advanced(byMilliseconds: Self.intervalMilliseconds)
        let members = cluster.membership.members
        noteActive(members, in: cluster.log.table)
        guard let delay = cluster.configuration.changeable.forgetAfterMilliseconds,
            cluster.log.raft.isSettledLeader, cluster.leaseUntil > now, cluster.ring.isSettled,
            cluster.isSafe || !cluster.configuration.rules.forgetsOnlyWhenSafe
        else { return nil }
        let due = members.first { record in
            guard record.liveness == .down, isDispensable(record, cluster) else { return false }
            if mayBeInEarlierBranch(record.id, cluster) {
                return cluster.membership.groupOmits(record.cluster, now: now)
            }
            return cluster.membership.downMilliseconds(of: record.id, now: now) >= delay
        }
        guard let due else { return nil }
        let (table, copies) = (cluster.log.table, cluster.ring.ownerCount)
        guard (0..<Slice.count).allSatisfy({ table[$0].inSync.count >= copies }) else { return nil }
        call.effects.append(.log(.forgetsAbsent(name: due.name)))
        return due.id
    }

    private mutating func noteActive(_ members: [MemberRecord], in table: SliceTable) {
        if exchange(&branchID, with: table.branches.branchID) != branchID { seenActive = [] }
        let active = members.filter { seenActive.contains($0.id) || table.slot(of: $0.nodeGeneration) != nil }
        seenActive = Set(active.map(\.id))
    }

    /// Whether the member is fenced, and has neither slices nor a vote. Forgetting one of three voters would leave one.
    private func isDispensable(_ record: MemberRecord, _ cluster: borrowing ClusterState) -> Bool {
        cluster.log.table.slot(of: record.nodeGeneration) == nil && !cluster.ring.contains(record.id)
            && !cluster.log.appliedVoters.contains(record.id) && !cluster.log.raft.newestVoters.contains(record.id)
    }

    /// The members that `henge form` has left behind may still have their quorum, and forget this side.
    private func mayBeInEarlierBranch(_ id: NodeID, _ cluster: borrowing ClusterState) -> Bool {
        cluster.configuration.rules.forksRememberAbsentMembers && cluster.log.table.branches.all.count > 1
            && !seenActive.contains(id)
    }
}

extension MemberRecord {
    fileprivate var nodeGeneration: NodeGeneration { NodeGeneration(node: id, generation: generation) }
}
