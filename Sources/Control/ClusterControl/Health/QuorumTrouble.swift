/// Why a node that is part of a cluster has no lease.
package enum QuorumTrouble: Hashable, Sendable {
    /// A committed entry or snapshot has a newer format. The node neither serves nor votes.
    case unreadable(String)
    /// There is no quorum, and these members are silent. Addresses stand for unknown names.
    case missing(names: [String])
    /// The quorum is lost for good and all members are accounted for. The cluster is about to continue empty.
    case recovering
    /// A quorum of voters is reachable, but has no leader yet or has not admitted this node yet.
    case electing
    /// A reachable member's log differs from this node's.
    case forked
    /// These members run a program that does not support the cluster version.
    case outdatedPeers(names: [String])
}
