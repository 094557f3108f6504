import CacheNode
import ClusterCore
import ClusterLog
import HashRing
import Membership
import PeerProtocol
import Raft
import SliceTable

// The member list, the desired placement, and the topology that is published to the workers.

extension ControlPlane {
    /// The member list changed: numbers, voters and ring follow.
    mutating func refreshMembers(_ call: inout ControlCall) {
        let members = membership.members
        recovery.areMembersAccountedFor = nil
        var living: Set<PeerNumber> = []
        for record in members {
            let nodeGeneration = NodeGeneration(node: record.id, generation: record.generation)
            let number = peers.number(for: nodeGeneration)
            living.insert(number)
            let index = Int(number.value)
            guard !peers[index].isGone else { continue }
            peers.update(index, record: record, now: call.now.instant)
            if record.liveness == .down, number != Self.own { noteEndOfDrain(of: index, &call) }
        }
        for index in peers.others where peers[index].record != nil && !peers[index].isGone {
            guard !living.contains(PeerNumber(UInt32(index))) else { continue }
            retire(index, &call)
        }
        // A later generation retires the earlier ones, including those for which gossip has no record.
        for index in peers.others where !peers[index].isGone && peers[index].record == nil {
            let nodeGeneration = peers[index].nodeGeneration
            guard let record = membership.record(of: nodeGeneration.node), !record.isTombstone else { continue }
            if record.generation > nodeGeneration.generation { retire(index, &call) }
        }
        let upCount = membership.upCount
        // Only a settled member sets it, which distinguishes a returning member, whose vote is missed, from a new one.
        if upCount >= 3, membership.ownRecord.lifecycle == .up, !membership.ownRecord.sawThree { setSawThree(&call) }
        peers.noteChange(now: call.now.instant)
        tickSoon(call.now.instant)
        for index in peers.others { tellShards(of: index, &call) }
        refreshRing(&call)
        refreshLogMembers(&call)
        publisher.invalidate()
        // The clone of a pair's only voter needs no other node to serve, so it must call the original.
        let remembered = members.filter { $0.id != log.id || members.count == 2 }.map(\.cluster)
        call.effects.append(.remember(sawThree: membership.ownRecord.sawThree, peers: remembered))
    }

    /// The present generations of all members, by their numbers.
    var presentMembers: [(index: Int, record: MemberRecord)] {
        peers.indices.compactMap { index in
            guard !peers[index].isGone, let record = peers[index].record, !record.isTombstone else { return nil }
            return (index, index == PeerTable.ownIndex ? membership.ownRecord : record)
        }
    }

    /// Handles the end of a member's generation.
    private mutating func retire(_ index: Int, _ call: inout ControlCall) {
        noteEndOfDrain(of: index, &call)
        peers.retire(index)
        let peer = PeerNumber(UInt32(index))
        call.send(.forget(peer))
        keys.forget(peer)
    }

    mutating func tellShards(of index: Int, _ call: inout ControlCall) {
        guard index > 1, !peers[index].isGone, peers[index].record != nil else { return }
        let nodeGeneration = peers[index].nodeGeneration
        let status = ReplicationCommand.Peer(
            number: PeerNumber(UInt32(index)),
            nodeGeneration: nodeGeneration,
            slot: log.table.slot(of: nodeGeneration),
            isReachable: peers.isReachable(index) && peers[index].downSince == nil,
            isStopping: peers[index].isStopping,
            readsReplicas: peers[index].report.readsReplicas,
            isQuarantined: peers.isQuarantined(index)
        )
        send(status, &call)
    }

    /// Whether a side of a split without a majority serves nothing.
    var isSafe: Bool {
        switch partition {
        case .safe: true
        case .available: false
        // Release 0.6 forks until the cluster has had three members, and all members must follow one rule.
        case .auto: clusterVersion >= .sixth || membership.sawThree
        }
    }

    // MARK: - Ring

    mutating func refreshRing(_ call: inout ControlCall) {
        advanceRebalancePause(&call)
        ring.pairNewcomers(membership, peers, localLog.log.table, recovery.memory)
        var fresh: [RingMember] = []
        var freshNumbers: [PeerNumber] = []
        for record in ringRecords(isRebalancePaused: ring.rebalancePause.engagement != nil, call.now) {
            guard let number = peers.number(of: NodeGeneration(node: record.id, generation: record.generation)),
                !peers[number].isGone
            else { continue }
            fresh.append(RingMember(id: record.id, weight: record.weight, zone: record.zone))
            freshNumbers.append(number)
        }
        let change = ring.follow(
            fresh,
            freshNumbers,
            replicas: replicas,
            now: call.now.instant
        )
        switch change {
        case .none: return
        case .renumbered: useRing(&call)
        case .remade: useNewRing(&call)
        case .ordered(let order): call.effects.append(.buildRing(order))
        }
    }

    /// The leader ends the re-replication delay of the members that newcomers have replaced.
    mutating func publishReplacements(_ call: inout ControlCall) {
        guard log.raft.isSettledLeader else { return }
        for pair in ring.replacements.pairs where membership.record(of: pair.crashed)?.isReplaced == false {
            call.effects.append(.log(.replaced(name: name(of: pair.crashed), by: name(of: pair.newcomer))))
            withMembership(&call) { $0.markReplaced(pair.crashed, now: $1, effects: &$2) }
        }
    }

    /// The answer to `buildRing`.
    package mutating func ringBuilt(_ result: RingOrder.Result, _ call: inout ControlCall) {
        ring.finish(result)
        useNewRing(&call)
        tickSoon(call.now.instant)
    }

    private mutating func useNewRing(_ call: inout ControlCall) {
        useRing(&call)
        call.effects.append(.log(.ringChanged(hash: ring.hash, members: ring.members.count)))
    }

    /// The records of the ring's members, sorted by id.
    private func ringRecords(isRebalancePaused: Bool, _ now: Now) -> [MemberRecord] {
        var records = membership.ringMembers(now: now.instant) { id in isRebalancePaused && ring.contains(id) }
        let delay = configuration.changeable.rereplicationDelayMilliseconds
        for sick in quarantinedNodes
        where records.count > 1 && peers.health.judge[sick]?.isOutOfRing(delay: delay, now: now.instant) == true {
            records.removeAll { $0.id == sick }
        }
        let own = membership.ownRecord.id
        if membership.isJoined, !lifecycle.isDeparting || lifecycle.keepsLastCopies { return records }
        return records.filter { $0.id != own }
    }

    /// Publishes a changed ring to the workers at once, and checks every slice again.
    private mutating func useRing(_ call: inout ControlCall) {
        peers.noteChange(now: call.now.instant)
        publisher.invalidate(dueAt: call.now.instant)
        publishIfDue(&call)
        refreshLogMembers(&call)
        call.send(.ring(topology))
    }

    /// Pauses removals from the ring if many members have failed or local health is poor, or ends the pause.
    private mutating func advanceRebalancePause(_ call: inout ControlCall) {
        var found: [RebalancePause.Trouble] = []
        for (member, number) in zip(ring.members, ring.numbers) {
            let index = Int(number.value)
            // A member that has announced its stop is not counted as failed.
            guard index != PeerTable.ownIndex, !peers[index].isGone, !peers[index].isStopping,
                let record = membership.record(of: member.id), record.lifecycle == .up,
                record.liveness == .suspect || record.liveness == .down
            else { continue }
            found.append(RebalancePause.Trouble(record, since: membership.downSince(member.id) ?? call.now.instant))
        }
        var isRemovalDue = false
        if !found.isEmpty {
            var kept = ringRecords(isRebalancePaused: false, call.now).map(\.id)[...]
            for trouble in found {
                kept = kept.drop { $0 < trouble.id }
                if kept.first != trouble.id { isRemovalDue = true }
            }
        }
        let event = ring.rebalancePause.advance(
            found: found,
            ringSize: ring.members.count,
            isUnwell: membership.isUnwell,
            isRemovalDue: isRemovalDue,
            windowMilliseconds: 2 * membership.suspicionMilliseconds,
            now: call.now.instant
        )
        if let event { note(event, &call) }
    }

    // MARK: - Topology

    /// The time that a failover may take after the fence delay: elections, the end of the last lease, and slow syncs of
    /// the log.
    private static let takeoverMilliseconds: UInt64 = 3000

    /// See `Topology.failoverMillisecondsMax`. Unless the policy is safe, a side without a quorum first forks the log.
    var failoverMillisecondsMax: UInt64 {
        log.longestFenceDelay(forMilliseconds: profiles.settings.fenceDelayMilliseconds) + Self.takeoverMilliseconds
            + (isSafe ? 0 : configuration.branchMilliseconds)
    }

    private var areMostVotersAlive: Bool {
        let voters = log.appliedVoters.current
        return 2 * voters.count { membership.record(of: $0)?.liveness == .alive } > voters.count
    }

    mutating func publishIfDue(_ call: inout ControlCall) {
        let hasQuorum = hasQuorum(now: call.now.instant)
        publisher.note(
            lacksQuorum: !hasQuorum,
            seesQuorum: hasQuorum || areMostVotersAlive,
            failoverMillisecondsMax: failoverMillisecondsMax
        )
        publisher.note(diskBytes: peers.diskTier?.sizeBytes ?? 0)
        guard publisher.nextDeadline <= call.now.instant else { return }
        let (version, replicas, before) = (clusterVersion, replicas, (self.topology.cacheAside, self.topology.sessions))
        let settings = profiles.settings
        // After a hot restart, the inherited settings hold until the log has caught up.
        let (cacheAside, sessions) = publisher.keptIndex == nil ? (settings.cacheAside, settings.sessions) : before
        let topology = publisher.publish(
            peers: peers,
            ring: ring,
            clusterVersion: version,
            replicas: replicas,
            cacheAside: cacheAside,
            sessions: sessions,
            isDeparting: lifecycle.isDeparting,
            now: call.now
        )
        // The shards start without settings, and may serve kept slices well before the first ring.
        let isFirst = topology.version == 1 && topology.cacheAside != CacheAsideSettings()
        if isFirst || (topology.cacheAside, topology.sessions) != before { call.send(.cacheAside(topology)) }
        call.effects.append(.publish(topology))
    }
}
