import CacheNode
package import ClusterCore
import ClusterLog
import Membership
import Raft
import SliceTable

// How a log begins: by a bootstrap, by recovery from a lost quorum, by an operator's command, or by joining another log.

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

extension ControlPlane {
    package var clusterID: UInt64? { log.table.clusterID ?? recovery.memory.clusterID }

    /// Equal on nodes that follow one log; 0 without a log.
    package var logIdentity: UInt64 { log.table.branches.branchID }

    /// The index of the last applied entry that has started a slice empty.
    package func emptyIndex(of slice: Int) -> UInt64 { log.table[slice].emptyIndex }

    /// Whether the applied log lists a generation among the nodes that have a slice.
    package func isInSync(_ nodeGeneration: NodeGeneration?, in slice: Int) -> Bool {
        guard let nodeGeneration, let slot = log.table.slot(of: nodeGeneration) else { return false }
        return log.table[slice].inSync.contains(slot)
    }

    package func quorumTrouble(now: Instant) -> QuorumTrouble? {
        if let text = log.unreadable { return .unreadable(text) }
        guard leaseUntil <= now, membership.isJoined else { return nil }
        switch log.obstacle(now: now) {
        case .forked: return .forked
        case .lost: return .recovering
        case .electing: return .electing
        case nil: break
        }
        let outdated = presentMembers.filter { supportedVersion($0.index).map { $0 < clusterVersion } ?? false }
        if !outdated.isEmpty { return .outdatedPeers(names: outdated.map(\.record.name).sorted()) }
        let silent = presentMembers.filter { $0.index > 1 && !peers[$0.index].isControlConnected }.map(\.record.name)
        let names = Set(missingMembers + silent).sorted()
        return names.isEmpty ? nil : .missing(names: names)
    }

    /// The names of members that may be running out of this node's reach.
    private var missingMembers: [String] {
        let members = membership.members
        return recovery.memory.missing(from: members + membership.tombstones, own: log.id).map(\.label)
            + members.filter { !$0.isLiving }.map(\.name)
    }

    /// With a lease, persists the members; without one, tells the log whether all of them are accounted for.
    mutating func advanceRecovery(_ call: inout ControlCall) {
        // A former member that has forked the log while it waited for its seeds is now the only voter, and needs no seed.
        let resumes = !membership.isJoined && log.table.branches.all.last?.founder == log.nodeGeneration
        if resumes { withMembership(&call) { _ = $0.formWithoutMajority(now: $1, effects: &$2) } }
        guard membership.isJoined, !localLog.isBeingReplaced else { return }
        if recovery.memory.hasUnreportedWrites, log.arrival == nil { keep(hasUnreportedWrites: false, &call) }
        guard leaseUntil > call.now.instant else {
            // A blank node that is about to bootstrap must not find that another has recovered at the same time.
            let areAccountedFor = recovery.areMembersAccountedFor ?? missingMembers.isEmpty
            recovery.areMembersAccountedFor = areAccountedFor
            localLog.log.areMembersAccountedFor = !isFounder && areAccountedFor
            foundLog(&call)
            forceBootstrapIfDue(&call)
            return
        }
        localLog.log.areMembersAccountedFor = false
        let basis = RecoveryState.Basis(
            membersHash: membership.hash,
            voters: log.appliedVoters,
            clusterID: log.table.clusterID
        )
        if recovery.noteLease(basis, own: log.id, members: membership.members) {
            call.effects.append(.keep(recovery.memory))
        }
    }

    // MARK: - Bootstrap

    /// How many times as long a founder waits while others are joining.
    private static let foundPatience: UInt64 = 20

    /// Whether this node is to begin a new cluster's log: it has the lowest id of the blank nodes that formed the cluster.
    private var isFounder: Bool {
        recovery.hasFormed && membership.mayFound && log.appliedIndex == 0 && !log.hasHeardOfOthers
            && membership.members.first { $0.isLiving && $0.lifecycle == .up }?.id == log.id
    }

    private mutating func foundLog(_ call: inout ControlCall) {
        // All slices go to the ring's members at the start. A member that is left out would have to be rebalanced to.
        guard isFounder, ring.isCurrent else { return }
        let everybody = presentMembers.filter(\.record.isLiving)
        let founders = everybody.filter { $0.record.lifecycle == .up }
        // A node that seems to be joining may have formed the cluster too, and two would begin a log.
        let patience = founders.count == everybody.count ? 1 : Self.foundPatience
        guard call.now.instant.milliseconds(since: peers.changedAt) >= configuration.foundMilliseconds * patience,
            founders.allSatisfy({ index, _ in
                index == PeerTable.ownIndex || (peers[index].isControlConnected && peers[index].supported != nil)
            })
        else { return }
        bootstrap(&call)
    }

    /// Begins a new log at the lowest version that a live member supports.
    private mutating func bootstrap(_ call: inout ControlCall) {
        let supported = presentMembers.filter(\.record.isLiving).compactMap { supportedVersion($0.index) }
        let version = max(supported.reduce(configuration.newestVersion, min), clusterVersion)
        let start = (version, configuration.ownSettings(at: version), call.now.unixMilliseconds)
        if version > profiles.storedVersion { setVersion(version, &call) }
        replaceLog(ClusterLog.founding([log.id], configuration.log, start: start), nil, &call)
    }

    private mutating func forceBootstrapIfDue(_ call: inout ControlCall) {
        guard !localLog.isBeingReplaced, recovery.takeForcedBootstrap(now: call.now.instant) else { return }
        if log.obstacle(now: call.now.instant) != .electing, log.unreadable == nil { forceBootstrap(&call) }
    }

    /// Continues without the voters.
    mutating func forceBootstrap(_ call: inout ControlCall) {
        if log.appliedIndex > 0 { separate(&call) } else { bootstrap(&call) }
    }

    // MARK: - Other logs

    /// The quorum is lost for good, and what the lost voters had committed is unknown: no item here can be trusted.
    mutating func recover(_ call: inout ControlCall) {
        count(.recovered, &call)
        recovery.review.skip(now: call.now.instant)
        call.send(.forgetSlices)
        if log.appliedIndex > 0 { replaceLog(log.recovered(), nil, &call) } else { bootstrap(&call) }
    }

    private mutating func keep(hasUnreportedWrites: Bool, _ call: inout ControlCall) {
        if recovery.note(hasUnreportedWrites: hasUnreportedWrites) { call.effects.append(.keep(recovery.memory)) }
    }

    mutating func leave(_ logSwitch: LogSwitch, _ call: inout ControlCall) {
        switch logSwitch.cause {
        case .split: call.effects.append(.log(.rejoins))
        case .otherCluster: call.effects.append(.log(.joinsOlderCluster))
        case .fork:
            count(.forkDetected(name: name(of: logSwitch.contact)), &call)
        }
        var writtenAfter: UInt64?
        var arrival = Arrival(contact: logSwitch.contact, branch: logSwitch.branch, emptied: nil)
        switch recovery.memory.hasUnreportedWrites ? .all : logSwitch.writes {
        case nil: break
        case .nothing: arrival.emptied = []
        case .all: arrival.emptied = [0..<Slice.count]
        case .after(let index):
            let present = Set(
                [log.nodeGeneration] + peers.compactMap { $0.isControlConnected ? $0.nodeGeneration : nil }
            )
            (arrival.emptied, writtenAfter) = ([], index)
            arrival.lost = log.table.losses(after: index, isThere: present.contains)
        }
        // Without its log, the next process could not tell that it comes from another side.
        keep(hasUnreportedWrites: writtenAfter != nil || arrival.emptied?.isEmpty == false, &call)
        replaceLog(StoredLog(), arrival, awaitsWritten: writtenAfter != nil, &call)
        if arrival.emptied != nil {
            // First, so that nothing is written after the list is made.
            call.send(.forgetSlices)
            if let writtenAfter {
                call.send(.ask(.written(after: writtenAfter, weighedAgainst: nil), logNumber: localLog.number))
            }
            call.send(.forgetWrites)
        }
        // After the log is cleared: an older cluster may still be at an earlier version.
        if logSwitch.cause == .otherCluster, let version = logSwitch.version, version < profiles.storedVersion {
            setVersion(version, &call)
        }
    }
}
