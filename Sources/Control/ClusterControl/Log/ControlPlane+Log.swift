import CacheNode
import ClusterCore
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
        guard !cluster.localLog.isBeingReplaced else { return }
        var effects: [ClusterLogEffect] = []
        let wasReadable = log.unreadable == nil
        body(&cluster.localLog.log, call.now.instant, &effects)
        if wasReadable, let text = log.unreadable { call.effects.append(.log(.logUnreadable(text))) }
        if cluster.localLog.takeChange(after: effects) {
            followProfile(&call)
            followApplications(&call)
        }
        refreshLease(&call)
        for effect in effects where !cluster.localLog.isBeingReplaced { carryOut(effect, &call) }
    }

    private mutating func carryOut(_ effect: ClusterLogEffect, _ call: inout ControlCall) {
        switch effect {
        case .send(let message, let node): cluster.send(message, to: node, &call.turn)
        case .store(let write):
            cluster.localLog.syncs.beginWrite(at: ticks.pauses.runningTime)
            call.effects.append(.storeLog(write, number: cluster.localLog.number))
        case .news(let news): follow(news, &call)
        case .ended:
            // This node was fenced. It rejoins in a new generation, with its items as a base for resyncs.
            guard !lifecycle.isStopping else { return }
            events.count(.lifeEnded, &call)
            if !replication.defersGeneration(now: call.now.instant) { call.effects.append(.beginGeneration) }
        // After the checkpoint a fork would serve nothing, and make the next process discard the items.
        case .separate: if !lifecycle.hasCheckpoint { separate(&call) }
        case .leave(let logSwitch): leave(logSwitch, &call)
        case .recover: recover(&call)
        case .confirmed(let requests):
            if recovery.review.withholdsService(now: call.now.instant) { return }
            call.send(.readRoundsConfirmed(requests.map { ReadRound(firstSlice: $0.owner, number: $0.number) }))
        case .weigh(let other, let shared):
            call.send(.ask(.written(after: shared, weighedAgainst: other), logNumber: cluster.localLog.number))
        }
    }

    /// Forks the log once the shards have reported their doubtful slices. The fork keeps the slices that have a replica
    /// on this node or on the nodes that join it.
    func separate(_ call: inout ControlCall) { call.send(.ask(.doubtful, logNumber: cluster.localLog.number)) }

    mutating func receiveLog(_ bytes: [UInt8], stamp: [UInt8], from index: Int, _ call: inout ControlCall) {
        guard var message = try? bytes.withUnsafeBytes({ try ClusterLogMessage(decoding: $0) }) else { return }
        message.stamp = stamp.withUnsafeBytes { try? LogStamp(decoding: $0) }
        let nodeGeneration = peers[index].nodeGeneration
        if let stamp = message.stamp {
            if let text = ProfileProposer.refusal(of: stamp, from: index, cluster) {
                return events.stop(with: .fail(text), &call)
            }
            // The time must precede the lease that a pong may grant.
            if let action = cluster.hearTime(stamp.time, from: nodeGeneration.node) {
                carryOut(action, &call)
                replication.sendClockLead(cluster, &call)
            }
        }
        withLog(&call) { log, now, effects in log.receive(message, from: nodeGeneration, now: now, effects: &effects) }
    }

    mutating func advanceLog(_ call: inout ControlCall) {
        if log.mayAdvance(to: call.now.instant) { withLog(&call) { $0.advance(to: $1, effects: &$2) } }
        let entries = cluster.localLog.takeDueProposals(of: peers.own.nodeGeneration, now: call.now.instant)
        if !entries.isEmpty { propose(entries, &call) }
    }

    mutating func propose(_ entries: [TableEntry], _ call: inout ControlCall) {
        withLog(&call) { $0.propose(entries, now: $1, effects: &$2) }
    }

    // MARK: - The disk

    /// A write of the log is on disk; `number` is the one that came with it.
    package mutating func logStored(number: Int, _ call: inout ControlCall) {
        cluster.localLog.syncs.finishWrite(at: ticks.pauses.runningTime)
        guard number == cluster.localLog.number else { return }
        if log.hasStorageFailed { tickSoon(call.now.instant) }
        withLog(&call) { log, now, effects in log.stored(now: now, effects: &effects) }
    }

    /// A write of the log failed: this node does not vote until `logStored` or `logReplaced`.
    package mutating func logFailed(_ call: inout ControlCall) {
        call.effects.append(.log(.logFailed))
        tickSoon(call.now.instant)
        cluster.localLog.syncs.failWrite()
        withLog(&call) { log, now, effects in log.storageFailed(now: now, effects: &effects) }
    }

    mutating func replaceLog(_ new: StoredLog, _ arrival: Arrival?, awaitsList: Bool = false, _ call: inout ControlCall)
    {
        cluster.localLog.beginReplacement(by: new, arrival: arrival, awaitsWritten: awaitsList)
        refreshLease(&call)
        call.effects.append(.replaceLog(new))
    }

    /// The replacement log is on disk.
    package mutating func logReplaced(_ call: inout ControlCall) {
        cluster.localLog.noteStored()
        finishReplacement(&call)
    }

    /// Starts the new log, if it waits for nothing more.
    mutating func finishReplacement(_ call: inout ControlCall) {
        guard cluster.localLog.mayFinishReplacement else { return }
        cluster.finishReplacement(randomSeed: drawRandom(), now: call.now.instant)
        followProfile(&call)
        refreshLogMembers(&call)
        followAll(&call)
    }

    /// This node has another generation from now on, which is on disk.
    package mutating func begin(generation: UInt64, _ call: inout ControlCall) {
        cluster.beginGeneration(generation)
        call.send(.begin(peers.own.nodeGeneration))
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
        // The next lease waits for all commands so far.
        replication.closeGate()
        refreshLease(&call)
    }

    /// Passes changed rows of the table on to the shards.
    private mutating func follow(_ news: TableNews, _ call: inout ControlCall) {
        tickSoon(call.now.instant, concernsMembers: news.concernsAll || news.concernsGenerations)
        health.followLog(cluster, &call)
        cluster.peers.note(quarantined: health.judge.nodes)
        let concernsAll = recovery.decideAboutKeptStore(cluster, &call) || news.concernsAll
        // Shards that have forgotten their slices have forgotten which members read from replicas, too.
        if concernsAll { replication.forgetPeers() }
        if concernsAll || news.concernsGenerations {
            replication.sendStatuses(cluster, &call)
            publisher.invalidate()
        }
        let (table, changed) = (log.table, concernsAll ? nil : Set(news.slices).sorted())
        if let rule = recovery.review.takeFlush(table) { call.send(.flush(rule)) }
        if let event = recovery.review.takeEvent(table, now: call.now) { events.note(event, cluster, &call) }
        replication.sendTable(slices: changed, cluster, &call)
        let slices = changed ?? Array(0..<Slice.count)
        cluster.localLog.removeDecidedProposals(among: slices, now: call.now.instant)
        publisher.follow(table, slices: slices, &cluster.peers)
    }

    /// Passes the members and the desired placement to the log, which may revoke the lease at once.
    mutating func refreshLogMembers(_ call: inout ControlCall) {
        if cluster.updateLogMembers(isDeparting: lifecycle.isDeparting, now: call.now.instant) { refreshLease(&call) }
    }

    /// Adopts the log's version and settings. It runs before the log's writes go to the shell, so that the data directory
    /// is closed to older programs before it holds anything that they cannot read.
    private mutating func followProfile(_ call: inout ControlCall) {
        guard let profile = log.newestProfile else { return }
        if profile.version > cluster.profiles.storedVersion {
            setVersion(profile.version, &call)
            if recovery.memory.members != nil { call.effects.append(.log(.finalized(profile.version))) }
        }
        guard cluster.adopt(profile.settings, now: call.now.instant) else { return }
        replication.sendItemRules(cluster, &call)
        call.effects.append(.log(.settingsChanged(profile.settings)))
        publisher.invalidate()
        tickSoon(call.now.instant)
    }

    mutating func setVersion(_ version: ClusterVersion, _ call: inout ControlCall) {
        cluster.setVersion(version, &call)
        publisher.invalidate(dueAt: call.now.instant)
    }
}
