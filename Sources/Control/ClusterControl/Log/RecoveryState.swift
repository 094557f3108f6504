import CacheNode
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

/// Decides how a node comes back into service: whether it may begin a log without a quorum, what it takes along to another
/// log, and whether the items of its previous process may be used. It owns what the node remembers of the cluster.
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
    private var areMembersAccountedFor: Bool?
    /// Whether this node formed the cluster, with others or alone.
    private(set) var hasFormed = false
    /// When the operator forced a bootstrap that has not happened yet.
    private var forcedAt: Instant?
    /// Items of the previous process that wait for this node to join a log.
    private(set) var keptStore: KeptStore?
    var review: OutageReview

    init(memory: ClusterMemory, configuration: ControlConfiguration = ControlConfiguration()) {
        review = OutageReview(configuration)
        self.memory = memory
        membersAtStart = memory.members ?? []
    }

    mutating func noteFormed() { hasFormed = true }

    mutating func noteChangeOfMembers() { areMembersAccountedFor = nil }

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

    mutating func adopt(_ hold: UpgradeHold, _ call: inout ControlCall) {
        if adopt(hold) { call.effects.append(.keep(memory)) }
    }

    private mutating func keep(hasUnreportedWrites: Bool, _ call: inout ControlCall) {
        if note(hasUnreportedWrites: hasUnreportedWrites) { call.effects.append(.keep(memory)) }
    }

    // MARK: - Members

    /// The id in the log, or the remembered one while the log has none.
    func clusterID(_ cluster: borrowing ClusterState) -> UInt64? { cluster.log.table.clusterID ?? memory.clusterID }

    /// The names of members that may be running out of this node's reach.
    func missingMembers(_ cluster: borrowing ClusterState) -> [String] {
        let members = cluster.membership.members
        return memory.missing(from: members + cluster.membership.tombstones, own: cluster.log.id).map(\.label)
            + members.filter { !$0.isLiving }.map(\.name)
    }

    /// Persists the members while the node has a lease.
    ///
    /// - Returns: whether the node has no lease and all members are accounted for, so that the log may recover.
    mutating func accountForMembers(_ cluster: borrowing ClusterState, _ call: inout ControlCall) -> Bool {
        if memory.hasUnreportedWrites, cluster.log.arrival == nil { keep(hasUnreportedWrites: false, &call) }
        guard cluster.leaseUntil > call.now.instant else {
            let areAccountedFor = areMembersAccountedFor ?? missingMembers(cluster).isEmpty
            areMembersAccountedFor = areAccountedFor
            // A blank node that is about to bootstrap must not find that another has recovered at the same time.
            return !isFounder(cluster) && areAccountedFor
        }
        let basis = Basis(
            membersHash: cluster.membership.hash,
            voters: cluster.log.appliedVoters,
            clusterID: cluster.log.table.clusterID
        )
        if noteLease(basis, own: cluster.log.id, members: cluster.membership.members) {
            call.effects.append(.keep(memory))
        }
        return false
    }

    // MARK: - Bootstrap

    /// How many times as long a founder waits while others are joining.
    private static let foundPatience: UInt64 = 20

    /// Whether this node is to begin a new cluster's log: it has the lowest id of the blank nodes that formed the cluster.
    private func isFounder(_ cluster: borrowing ClusterState) -> Bool {
        hasFormed && cluster.membership.mayFound && cluster.log.appliedIndex == 0 && !cluster.log.hasHeardOfOthers
            && cluster.membership.members.first { $0.isLiving && $0.lifecycle == .up }?.id == cluster.log.id
    }

    /// Whether this node is the founder, and the members have stayed the same for long enough.
    func isFoundingDue(_ cluster: borrowing ClusterState, now: Instant) -> Bool {
        // All slices go to the ring's members at the start. A member that is left out would have to be rebalanced to.
        guard isFounder(cluster), cluster.ring.isCurrent else { return false }
        let everybody = cluster.presentMembers.filter(\.record.isLiving)
        let founders = everybody.filter { $0.record.lifecycle == .up }
        // A node that seems to be joining may have formed the cluster too, and two would begin a log.
        let patience = founders.count == everybody.count ? 1 : Self.foundPatience
        let waited = now.milliseconds(since: cluster.peers.changedAt)
        guard waited >= cluster.configuration.foundMilliseconds * patience else { return false }
        return founders.allSatisfy { index, _ in
            index == PeerTable.ownIndex
                || (cluster.peers[index].isControlConnected && cluster.peers[index].supported != nil)
        }
    }

    /// The version of a new log: the lowest that a live member supports.
    static func foundingVersion(_ cluster: borrowing ClusterState) -> ClusterVersion {
        let supported = cluster.presentMembers.filter(\.record.isLiving).compactMap {
            cluster.supportedVersion($0.index)
        }
        return max(supported.reduce(cluster.configuration.newestVersion, min), cluster.clusterVersion)
    }

    /// Whether a forced bootstrap is to happen now. It is dropped if a quorum has appeared meanwhile.
    mutating func takeForcedBootstrap(_ cluster: borrowing ClusterState, now: Instant) -> Bool {
        guard !cluster.localLog.isBeingReplaced, takeForcedBootstrap(now: now) else { return false }
        return cluster.log.obstacle(now: now) != .electing && cluster.log.unreadable == nil
    }

    // MARK: - Other logs

    /// Prepares the switch to another log.
    ///
    /// - Returns: what this node reports there, and the log index after which the shards must list their written slices.
    mutating func leave(
        _ logSwitch: LogSwitch,
        _ cluster: borrowing ClusterState,
        _ call: inout ControlCall
    ) -> (arrival: Arrival, writtenAfter: UInt64?) {
        var writtenAfter: UInt64?
        var arrival = Arrival(contact: logSwitch.contact, branch: logSwitch.branch, emptied: nil)
        switch memory.hasUnreportedWrites ? .all : logSwitch.writes {
        case nil: break
        case .nothing: arrival.emptied = []
        case .all: arrival.emptied = [0..<Slice.count]
        case .after(let index):
            let present = Set(
                [cluster.log.nodeGeneration]
                    + cluster.peers.compactMap { $0.isControlConnected ? $0.nodeGeneration : nil }
            )
            (arrival.emptied, writtenAfter) = ([], index)
            arrival.lost = cluster.log.table.losses(after: index, isThere: present.contains)
        }
        // Without its log, the next process could not tell that it comes from another side.
        keep(hasUnreportedWrites: writtenAfter != nil || arrival.emptied?.isEmpty == false, &call)
        return (arrival, writtenAfter)
    }

    // MARK: - Kept items and outages

    mutating func inherit(_ store: KeptStore) {
        keptStore = store
        review.inherit(store.origin)
    }

    /// Decides about kept items once the log has recorded this generation. Call it before the shards get the table.
    ///
    /// - Returns: whether the shards have forgotten their slices, and need the whole table.
    mutating func decideAboutKeptStore(_ cluster: borrowing ClusterState, _ call: inout ControlCall) -> Bool {
        guard let kept = keptStore, cluster.log.table.slot(of: cluster.peers.own.nodeGeneration) != nil else {
            return false
        }
        keptStore = nil
        switch kept.decide(cluster.log.table, now: call.now, rules: cluster.configuration.rules) {
        case .use: return false
        case .useWithoutExpiring(let milliseconds):
            call.send(.moveFlushDeadlines(backByMilliseconds: milliseconds))
            call.send(.discardItems(expiringFrom: 1))
            return false
        case .discard(let reason):
            call.effects.append(.log(.keptItemsDiscarded(reason: reason)))
            call.send(.forgetSlices)
            review.noteDiscardedStore()
            return true
        }
    }

    /// Whether the node must not serve under the log's lease, because the log is too old or an outage awaits its review.
    mutating func withholdsLease(_ cluster: borrowing ClusterState, now: Now) -> Bool {
        // Older versions have no flush after an outage, so the start that raises such a log keeps all items.
        let failover = cluster.profiles.storedVersion >= .fifth ? cluster.failoverMillisecondsMax : nil
        review.note(
            quorumUntil: cluster.log.quorumUntil,
            failoverMilliseconds: failover,
            policy: cluster.profiles.settings.afterOutage,
            now: now
        )
        return cluster.log.table.version < .oldest || review.withholdsService(now: now.instant)
    }

    mutating func advanceReview(_ cluster: borrowing ClusterState) -> OutageReview.Action? {
        let (view, voters) = (OutageReview.View(cluster), cluster.log.raft.newestVoters)
        return review.advance(view, isQuorum: voters.isQuorum) { [memory] answers in
            MemoryLoss(memory, own: cluster.membership.ownRecord, records: cluster.membership.members, answers: answers)
        }
    }

    func answer(_ askedAt: Instant, _ cluster: borrowing ClusterState) -> OutageAnswer {
        review.answer(askedAt: askedAt, OutageReview.View(cluster))
    }

    mutating func receive(_ answer: OutageAnswer, from node: NodeID, _ cluster: borrowing ClusterState) {
        review.receive(answer, from: node, OutageReview.View(cluster))
    }
}
