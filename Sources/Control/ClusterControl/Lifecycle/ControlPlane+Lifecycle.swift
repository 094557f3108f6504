import CacheNode
package import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

// Feeds `NodeLifecycle` and carries out its actions: starts, stops, drains and hot restarts.

/// What the shell has to do at once after a stop signal, before it delivers the call's effects.
package enum StopSignalAction: Hashable, Sendable {
    /// Report that the node is stopping.
    case reportStopping
    /// The node could not be drained, and hands its slices off instead.
    case reportDrainRefused(AdminRefusal)
    /// Exit with 0, without a handoff.
    case exit
    /// Exit with an error, without any cleanup.
    case abort
}

extension ControlPlane {
    /// Makes the node ready if it can serve clients. Returns true once.
    package mutating func becomeReady(now: Now) -> Bool {
        lifecycle.isStarting && lifecycle.mayOpen(cluster, publisher, now: now.instant) && lifecycle.becomeReady()
    }

    /// What to do with the client listeners. Call it after `becomeReady`.
    package mutating func advancePort(now: Now) -> ClientPort.Action? {
        if lifecycle.acceptsClients { return nil }
        let canForward = NodeLifecycle.canForward(cluster, publisher, recovery)
        return lifecycle.advancePort(to: now.instant, canForward: canForward)
    }

    /// The shell has opened the client listeners at the start, and accepts nothing yet.
    package mutating func queueClients(now: Instant) { lifecycle.queueClients(now: now) }

    /// Sets what the first stop signal does. The default is a handoff.
    package mutating func setStopAction(_ action: NodeLifecycle.StopAction) { lifecycle.setStopAction(action) }

    package mutating func receiveStopSignal(_ call: inout ControlCall) -> [StopSignalAction] {
        switch lifecycle.receiveStopSignal() {
        case .abort: return [.abort]
        case .begin(.none):
            guard configuration.changeable.savesOnStop else { return [.reportStopping, .exit] }
            carryOut(lifecycle.saveAndFinish(), &call)
        case .begin(.handOff): stop(&call)
        case .begin(.drain):
            if case .refused(let refusal) = carryOut(.drain, by: "a signal, with --on-stop drain", &call) {
                stop(&call)
                return [.reportStopping, .reportDrainRefused(refusal)]
            }
        }
        return [.reportStopping]
    }

    /// Begins an orderly end: slices go to in-sync replicas, and replicas are made of those that have none.
    package mutating func stop(_ call: inout ControlCall) {
        carryOut(lifecycle.stop(cluster.configuration.changeable, now: call.now.instant), &call)
    }

    /// No client is connected any more.
    package mutating func clientsClosed(_ call: inout ControlCall) {
        carryOut(lifecycle.clientsClosed(now: call.now.instant), &call)
    }

    mutating func advanceLifecycle(_ call: inout ControlCall) {
        if !lifecycle.isStopping {
            if membership.ownRecord.lifecycle == .joining, lifecycle.hasJoined(cluster, now: call.now.instant) {
                withMembership(&call) { $0.setLifecycle(.up, now: $1, effects: &$2) }
                call.effects.append(.log(.up))
            }
            if !lifecycle.hadReplicas {
                let (summary, hasFormed) = (replication.summary, recovery.hasFormed)
                lifecycle.awaitReplicas(cluster, publisher, summary, hasFormed: hasFormed, now: call.now.instant)
            }
            if drains.isRunning, drains.advance(cluster, replication, &call) {
                announceDrain(.drained, &call)
                carryOut(lifecycle.drainFinished(now: call.now.instant), &call)
            }
            guard lifecycle.isAnnouncing else { return }
        }
        let progress = lifecycle.progress(cluster, replication.summary, now: call.now.instant)
        guard let action = lifecycle.advance(to: call.now.instant, progress) else { return }
        let left = progress.primaryCount
        if left > 0, lifecycle.isDeparting { call.effects.append(.log(.leftBehind(slices: left))) }
        carryOut(action, &call)
    }

    mutating func carryOut(_ action: NodeLifecycle.Action?, _ call: inout ControlCall) {
        switch action {
        case nil: break
        case .handOff:
            call.effects.append(.log(.handingOver(slices: replication.summary.census.primaries)))
            peers.announceStop(&call.turn)
            call.send(.stop)
            tickSoon(call.now.instant)
            advanceLifecycle(&call)
        case .handOffLead:
            call.send(.endLocalReads)
            cluster.localLog.log.compactSoon()
            withLog(&call) { $0.handOffLead(now: $1, effects: &$2) }
            tickSoon(call.now.instant)
            advanceLifecycle(&call)
        case .closeClients:
            call.effects.append(.closeClients)
            // Once this node has left, the others ignore it. `DrainPlan` expects the first voter to take over.
            guard membership.ownRecord.lifecycle == .draining else { break }
            withLog(&call) { [quarantinedNodes] in $0.handOffLead(avoiding: quarantinedNodes, now: $1, effects: &$2) }
        case .stepBack:
            refreshLease(&call)
            // The generation ends at once, so that no node waits for its lease to expire.
            let end = TableEntry.end(peers.own.nodeGeneration, isOver: true, reassignments: [])
            withLog(&call) { log, now, effects in
                log.propose([end], now: now, effects: &effects)
                log.handOffLead(now: now, effects: &effects)
            }
        case .checkpoint:
            // A node that keeps its slices has paused its clients by now.
            if lifecycle.isRestarting, lifecycle.isDeparting { cluster.localLog.log.compactSoon() }
            call.send(.checkpoint)
        case .pauseClients(let isLast): call.effects.append(.pauseClients(isLast: isLast))
        case .resumeClients: call.effects.append(.resumeClients)
        case .restart:
            call.effects.append(.restart(KeptRoutes(log.table, own: cluster.configuration.changeable.cacheAside)))
        case .stopServing(let isLeaving):
            carryOut(.stepBack, &call)
            withMembership(&call) { $0.announceEnd(isLeaving: isLeaving, now: $1, effects: &$2) }
        case .finish: call.effects.append(.finished)
        }
    }

    /// Why a hot restart cannot begin now; nil if it can.
    ///
    /// - Parameter mayLoseItems: false if the restart is to be refused when the node has items that cannot be kept or moved,
    ///   or when its slices would go unserved.
    package func restartObstacle(keepsStore: Bool, mayLoseItems: Bool) -> String? {
        let summary = replication.summary
        return lifecycle.restartObstacle(cluster, drains, summary, keepsStore: keepsStore, mayLoseItems: mayLoseItems)
    }

    /// Begins a hot restart. `restartObstacle` must be nil.
    ///
    /// - Parameter keepsStore: whether the next process can use this one's arenas.
    package mutating func restart(keepsStore: Bool, _ call: inout ControlCall) {
        carryOut(lifecycle.restart(cluster, keepsStore: keepsStore, now: call.now.instant), &call)
    }

    /// No worker has a request in flight since `pauseClients`.
    package mutating func clientsPaused(_ call: inout ControlCall) { carryOut(lifecycle.clientsPaused(), &call) }

    mutating func note(_ checkpoint: StoreCheckpoint, _ call: inout ControlCall) {
        // Items that were never checked against the log must not get a new origin.
        if recovery.keptStore == nil { call.effects.append(.checkpointed(checkpoint)) }
        carryOut(lifecycle.checkpointed(now: call.now.instant), &call)
    }

    /// The shards continue from a checkpoint. Call it before any event.
    package mutating func inherit(_ store: KeptStore) {
        recovery.inherit(store)
        cluster.clock.resume(fromMilliseconds: store.origin.clusterMilliseconds)
        // Recovered items may be stale, so the node must not resume its slices with them.
        if !store.origin.isRecovered { cluster.localLog.log.predecessor = store.origin.nodeGeneration }
    }

    /// A hot restart has started this process. Call it before any event.
    package mutating func inherit(_ routes: KeptRoutes) {
        lifecycle.noteSuccessor()
        publisher = TopologyPublisher(routes, cluster.profiles, &cluster.peers)
        cluster.localLog.log.savedSlices = SavedSliceWait()
    }

    /// Whether the shards have neither served nor resynced their inherited items, so a later process may use the same.
    package var isKeptStoreUnused: Bool { recovery.keptStore != nil }

    mutating func startDrain(isForced: Bool, by caller: String, _ call: inout ControlCall) -> OrderOutcome {
        if drains.isRunning { return .accepted }
        let members = memberViews(call.now)
        guard !lifecycle.isStopping, let own = members.first(where: \.isOwn) else {
            return .refused(.drainWhileStopping)
        }
        if let refusal = DrainPlan.refusal(of: own, among: members, replicas: replicas, isForced: isForced) {
            return .refused(refusal)
        }
        let (number, slices) = (UInt32(drawRandom() >> 32), replication.summary.census.engaged)
        drains.begin(own, number: number, by: caller, slices: slices, wall: cluster.clock.wall, now: call.now.instant)
        withMembership(&call) { $0.setLifecycle(.draining, now: $1, effects: &$2) }
        announceDrain(.drainStarted(slices: slices), &call)
        return .accepted
    }

    mutating func cancelDrain(_ call: inout ControlCall) -> OrderOutcome {
        guard drains.isRunning, !lifecycle.isStopping else { return .refused(.notDraining) }
        drains.end(.cancelled)
        withMembership(&call) { $0.setLifecycle(.up, now: $1, effects: &$2) }
        announceDrain(.drainCancelled, &call)
        return .accepted
    }

    /// Announces the start or end of this node's drain before the reply is sent, so that the requester knows the task.
    private mutating func announceDrain(_ event: ControlEvent, _ call: inout ControlCall) {
        call.effects.append(.log(event))
        events.note(drains.takeEvents(), cluster, &call)
        sendReportIfChanged(&call.turn)
    }
}
