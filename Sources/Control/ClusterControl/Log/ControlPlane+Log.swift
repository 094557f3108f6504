import CacheNode
package import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

// Drives the cluster log: passes it the members, carries out its effects, and propagates changes of slices.

extension ControlPlane {
    /// Calls the log and carries out its effects.
    mutating func withLog(
        _ call: inout ControlCall,
        _ body: (inout ClusterLog, Instant, inout [ClusterLogEffect]) -> Void
    ) {
        guard !localLog.isBeingReplaced else { return }
        var effects: [ClusterLogEffect] = []
        let wasReadable = log.unreadable == nil
        body(&localLog.log, call.now.instant, &effects)
        if wasReadable, let text = log.unreadable { call.effects.append(.log(.logUnreadable(text))) }
        followProfile(log.newestProfile, &call)
        refreshLease(&call)
        for effect in effects where !localLog.isBeingReplaced { carryOut(effect, &call) }
    }

    private mutating func carryOut(_ effect: ClusterLogEffect, _ call: inout ControlCall) {
        switch effect {
        case .send(let message, let node):
            guard let peer = peers.connectedNumber(of: node) else { return }
            // A lease must not depend on a third node. The log has its own ways around a broken link.
            if peers.isRelayed(Int(peer.value)), configuration.rules.leasesStayDirect { return }
            var buffer = ByteBuffer()
            message.encode(into: &buffer)
            var stamp = message.stamp
            stamp?.time = clock.stamp
            call.turn.send(.log(buffer.array(), stamp: stamp?.encoded ?? []), to: peer)
        case .store(let write):
            localLog.syncs.beginWrite(at: pauses.runningTime)
            call.effects.append(.storeLog(write, number: localLog.number))
        case .news(let news): follow(news, &call)
        case .ended: endGeneration(&call)
        // After the checkpoint a fork would serve nothing, and make the next process discard the items.
        case .separate: if !lifecycle.hasCheckpoint { separate(&call) }
        case .leave(let logSwitch): leave(logSwitch, &call)
        case .recover: recover(&call)
        case .confirmed(let requests):
            if recovery.review.withholdsService(now: call.now.instant) { return }
            call.send(.readRoundsConfirmed(requests.map { ReadRound(firstSlice: $0.owner, number: $0.number) }))
        case .weigh(let other, let shared):
            call.send(.ask(.written(after: shared, weighedAgainst: other), logNumber: localLog.number))
        }
    }

    /// Forks the log once the shards have reported their doubtful slices. The fork keeps the slices that have a replica
    /// on this node or on the nodes that join it.
    func separate(_ call: inout ControlCall) { call.send(.ask(.doubtful, logNumber: localLog.number)) }

    mutating func receiveLog(_ bytes: [UInt8], stamp: [UInt8], from index: Int, _ call: inout ControlCall) {
        guard var message = try? bytes.withUnsafeBytes({ try ClusterLogMessage(decoding: $0) }) else { return }
        message.stamp = stamp.withUnsafeBytes { try? LogStamp(decoding: $0) }
        let nodeGeneration = peers[index].nodeGeneration
        if let stamp = message.stamp {
            if let refusal = refusal(of: stamp, from: index) { return stop(with: .fail(refusal), &call) }
            hearTime(
                stamp.time,
                from: nodeGeneration.node,
                isVoter: log.appliedVoters.contains(nodeGeneration.node),
                &call
            )
        }
        withLog(&call) { log, now, effects in log.receive(message, from: nodeGeneration, now: now, effects: &effects) }
    }

    mutating func advanceLog(_ call: inout ControlCall) {
        if log.mayAdvance(to: call.now.instant) {
            withLog(&call) { log, now, effects in log.advance(to: now, effects: &effects) }
        }
        let entries = localLog.takeDueProposals(of: peers.own.nodeGeneration, now: call.now.instant)
        if entries.isEmpty { return }
        withLog(&call) { log, now, effects in log.propose(entries, now: now, effects: &effects) }
    }

    // MARK: - The disk

    /// A write of the log is on disk; `number` is the one that came with it.
    package mutating func logStored(number: Int, _ call: inout ControlCall) {
        localLog.syncs.finishWrite(at: pauses.runningTime)
        guard number == localLog.number else { return }
        if log.hasStorageFailed { tickSoon(call.now.instant) }
        withLog(&call) { log, now, effects in log.stored(now: now, effects: &effects) }
    }

    /// A write of the log failed: this node does not vote until `logStored` or `logReplaced`.
    package mutating func logFailed(_ call: inout ControlCall) {
        call.effects.append(.log(.logFailed))
        tickSoon(call.now.instant)
        localLog.syncs.failWrite()
        withLog(&call) { log, now, effects in log.storageFailed(now: now, effects: &effects) }
    }

    mutating func replaceLog(
        _ stored: StoredLog,
        _ arrival: Arrival?,
        awaitsWritten: Bool = false,
        _ call: inout ControlCall
    ) {
        localLog.beginReplacement(by: stored, arrival: arrival, awaitsWritten: awaitsWritten)
        refreshLease(&call)
        call.effects.append(.replaceLog(stored))
    }

    /// The replacement log is on disk.
    package mutating func logReplaced(_ call: inout ControlCall) {
        localLog.noteStored()
        finishReplacement(&call)
    }

    /// Starts the new log, if it waits for nothing more.
    mutating func finishReplacement(_ call: inout ControlCall) {
        guard localLog.mayFinishReplacement else { return }
        let randomSeed = drawRandom()
        localLog.finishReplacement(
            nodeGeneration: peers.own.nodeGeneration,
            now: call.now.instant,
            randomSeed: randomSeed
        )
        localLog.log.mayBranch = !isSafe
        followProfile(log.newestProfile, &call)
        refreshLogMembers(&call)
        followAll(&call)
    }

    // MARK: - Generations

    /// Handles the fencing of this node. It rejoins in a new generation, with its items as a base for resyncs.
    private mutating func endGeneration(_ call: inout ControlCall) {
        guard !lifecycle.isStopping else { return }
        count(.lifeEnded, &call)
        requestGeneration(&call)
    }

    /// Ends this node's generation after it has stopped serving, so that no node waits for its lease to expire.
    mutating func endOwnGeneration(_ call: inout ControlCall) {
        let nodeGeneration = peers.own.nodeGeneration
        withLog(&call) { log, now, effects in
            log.propose([.end(nodeGeneration, isOver: true, reassignments: [])], now: now, effects: &effects)
            log.handOffLead(now: now, effects: &effects)
        }
    }

    /// This node has another generation from now on, which is on disk.
    package mutating func begin(generation: UInt64, _ call: inout ControlCall) {
        peers.beginOwnGeneration(generation)
        let nodeGeneration = peers.own.nodeGeneration
        call.send(.begin(nodeGeneration))
        ring.invalidateDesiredOwners()
        withLog(&call) { log, now, _ in log.beginNextGeneration(generation: generation, now: now) }
        // Others may have heard of the generation before, and given it slices.
        followAll(&call)
        withMembership(&call) { $0.beginNextGeneration(generation: generation, now: $1, effects: &$2) }
        refreshMembers(&call)
    }

    // MARK: - Changes of the table

    private mutating func followAll(_ call: inout ControlCall) {
        var news = TableNews()
        news.concernsAll = true
        follow(news, &call)
        withholdLease(&call)
    }

    /// Passes changed rows of the table on to the shards.
    private mutating func follow(_ news: TableNews, _ call: inout ControlCall) {
        tickSoon(call.now.instant, concernsMembers: news.concernsAll || news.concernsGenerations)
        followQuarantine(&call)
        let concernsAll = decideAboutKeptStore(&call) || news.concernsAll
        // Shards that have forgotten their slices have forgotten which members read from replicas, too.
        if concernsAll { forgetSentPeers() }
        if concernsAll || news.concernsGenerations {
            for index in peers.others { tellShards(of: index, &call) }
            publisher.invalidate()
        }
        let (table, changed) = (log.table, concernsAll ? nil : Set(news.slices).sorted())
        // Until a return from another branch has ended this generation, the table may name it as a primary. The shards have
        // discarded their items, and would resync the replicas to nothing. They get the table with the next generation.
        let hasVoidRoles = log.arrival?.emptied != nil && table.slot(of: peers.own.nodeGeneration) != nil
        if let rule = recovery.review.takeFlush(table) { call.send(.flush(rule)) }
        if let event = recovery.review.takeEvent(table, now: call.now) { note(event, &call) }
        if !hasVoidRoles { sendTable(slices: changed, &call) }
        var slices = changed ?? Array(0..<Slice.count)
        localLog.removeDecidedProposals(among: slices, now: call.now.instant)
        if let keptIndex = publisher.keptIndex {
            guard table.appliedIndex >= keptIndex || table.slot(of: peers.own.nodeGeneration) != nil else { return }
            publisher.keptIndex = nil
            publisher.invalidate()
            slices = Array(0..<Slice.count)
        }
        // The numbers are cached by slot, because the lookup is too slow to repeat for each slice.
        var numbers: [PeerNumber?] = []
        for slice in slices {
            let row = table[slice]
            var primary = PeerNumber.none
            if !row.inSync.isEmpty, let slot = row.primary.map(Int.init) {
                while numbers.count <= slot { numbers.append(nil) }
                primary = numbers[slot] ?? number(in: row.primary)
                numbers[slot] = primary
            }
            publisher.setPrimary(primary, epoch: row.epoch, of: slice)
        }
    }

    /// The number of the present generation in a slot of the table. The log may tell of it before gossip does.
    private mutating func number(in slot: NodeSlot?) -> PeerNumber {
        guard let nodeGeneration = slot.map(log.table.nodeGeneration(in:)) else { return .none }
        // This node's next generation has the same number.
        return nodeGeneration.node == peers.own.nodeGeneration.node
            ? peers.number(of: nodeGeneration) ?? .none : peers.number(for: nodeGeneration)
    }

    // MARK: - Members

    package var isLogLeader: Bool { log.raft.isLeader }

    /// Whether the current voters are the desired ones.
    package var hasAllVoters: Bool { log.hasItsVoters }

    /// Whether these nodes are a quorum of the newest voters that this node knows.
    package func isQuorum(_ isIncluded: (NodeID) -> Bool) -> Bool { log.raft.newestVoters.isQuorum(isIncluded) }

    /// Passes the members and the desired placement to the log, which may revoke the lease at once.
    mutating func refreshLogMembers(_ call: inout ControlCall) {
        guard membership.isJoined else { return }
        let members = membership.members.map {
            peers.logMember($0, isDeparting: lifecycle.isDeparting, hasDiskFailed: log.hasStorageFailed)
        }
        localLog.log.mayBranch = !isSafe
        let desired = ring.currentDesiredOwners { peers[$0].nodeGeneration }
        localLog.log.note(departed: membership.tombstones.map(\.id))
        guard members != log.members || desired != log.desired else { return }
        localLog.log.update(members: members, desired: desired, now: call.now.instant)
        refreshLease(&call)
    }
}
