import ClusterCore
import Membership
import PeerProtocol
import Raft

/// What decides whether a node without a quorum may begin a log: whether it formed the cluster, whether an operator
/// forced a bootstrap, and which members it remembers.
struct RecoveryState: Sendable {
    /// What `memory` was last derived from.
    struct Basis: Equatable {
        var membersHash: UInt64
        var voters: VoterLists
        var clusterID: UInt64?
    }

    /// How long after `henge form` at a seeking node the nodes that it has found may show that a quorum exists.
    static let forcedPatienceMilliseconds: UInt64 = 1500

    private(set) var memory: ClusterMemory
    /// `memory` drops an absent member that is no voter. This keeps its name.
    let membersAtStart: [RememberedMember]
    private var basis: Basis?
    /// Whether no member may be running out of reach; nil after a change of the members.
    var areMembersAccountedFor: Bool?
    /// Whether this node formed the cluster, with others or alone.
    private(set) var hasFormed = false
    /// When the operator forced a bootstrap that has not happened yet.
    private var forcedAt: Instant?
    /// Items of the previous process that wait for this node to join a log.
    var keptStore: KeptStore?
    var review: OutageReview

    init(memory: ClusterMemory, configuration: ControlConfiguration = ControlConfiguration()) {
        review = OutageReview(configuration)
        self.memory = memory
        membersAtStart = memory.members ?? []
    }

    mutating func noteFormed() { hasFormed = true }

    mutating func scheduleForcedBootstrap(now: Instant) { forcedAt = now }

    /// Whether a forced bootstrap has waited long enough; true once.
    mutating func takeForcedBootstrap(now: Instant) -> Bool {
        guard let forcedAt, now.milliseconds(since: forcedAt) >= Self.forcedPatienceMilliseconds else { return false }
        self.forcedAt = nil
        return true
    }

    /// The node has a lease: a forced bootstrap is cancelled, and the members are remembered.
    ///
    /// - Parameter members: evaluated only if the basis has changed.
    /// - Returns: whether `memory` has changed and must be stored.
    mutating func noteLease(_ basis: Basis, own: NodeID, members: @autoclosure () -> [MemberRecord]) -> Bool {
        (forcedAt, areMembersAccountedFor) = (nil, nil)
        guard basis != self.basis else { return false }
        self.basis = basis
        let before = memory
        memory.remember(members().filter { $0.id != own }, isVoter: basis.voters.contains)
        memory.clusterID = basis.clusterID
        return memory != before
    }

    /// Returns whether that is a change, so that `memory` must be stored.
    mutating func note(hasUnreportedWrites: Bool) -> Bool {
        exchange(&memory.hasUnreportedWrites, with: hasUnreportedWrites) != hasUnreportedWrites
    }

    /// Returns whether the hold is newer than the remembered one, so that `memory` must be stored.
    mutating func adopt(_ hold: UpgradeHold) -> Bool {
        guard hold > memory.hold else { return false }
        memory.hold = hold
        return true
    }
}
