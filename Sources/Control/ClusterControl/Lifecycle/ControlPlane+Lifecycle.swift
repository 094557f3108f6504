import CacheNode
package import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

// Feeds `NodeLifecycle` and carries out its actions.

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
    // MARK: - Events from the shell

    /// Makes the node ready if it can serve clients. Returns true once.
    package mutating func becomeReady(now: Now) -> Bool {
        lifecycle.isStarting && mayOpen(now: now) && lifecycle.becomeReady()
    }

    /// What to do with the client listeners. Call it after `becomeReady`.
    package mutating func advancePort(now: Now) -> ClientPort.Action? {
        if lifecycle.acceptsClients { return nil }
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
        let action = lifecycle.stop(
            now: call.now.instant,
            delayMilliseconds: configuration.changeable.stopDelayMilliseconds,
            savesStore: configuration.changeable.savesOnStop
        )
        carryOut(action, &call)
    }

    /// No client is connected any more.
    package mutating func clientsClosed(_ call: inout ControlCall) {
        carryOut(lifecycle.clientsClosed(now: call.now.instant), &call)
    }

    // MARK: - Time

    mutating func advanceLifecycle(_ call: inout ControlCall) {
        if !lifecycle.isStopping {
            if membership.ownRecord.lifecycle == .joining { advanceJoining(&call) }
            if !lifecycle.hadReplicas { awaitReplicas(call.now) }
            if drains.isRunning { advanceDrain(&call) }
            guard lifecycle.isAnnouncing else { return }
        }
        var primaryCount = 0
        var progress = NodeLifecycle.Progress(
            hasGenerationEnded: log.table.hasEnded(peers.own.nodeGeneration),
            isLogWriting: log.isWriting,
            leadsOthers: log.leader == log.id && log.appliedVoters.all != [log.id]
        )
        if lifecycle.isHandingOff, lifecycle.isDeparting {
            primaryCount = log.table.primaryCount(by: peers.own.nodeGeneration)
            let keepsVote = log.hasVoteToPassOn || (!lifecycle.isRestarting && log.awaitsLastVoter)
            progress.isHandoffDone = (primaryCount == 0 && !keepsVote) || !peers.isAnyoneLeft
            progress.canOnlyForward = primaryCount == 0 && peers.isAnyoneLeft
            if lifecycle.keepsLastCopies, !progress.isHandoffDone, !log.hasVoteToPassOn {
                let awaitsStopping = lifecycle.awaitsStoppingReplicas(now: call.now.instant)
                progress.hasOnlyLastCopies = copies.servesOnlyLastCopies(awaitsStopping: awaitsStopping)
            }
        } else if lifecycle.isHandingOff {
            progress.isHandoffDone = !progress.leadsOthers && !log.isWriting
        }
        if replication.summary.hasLocalReads { progress.isHandoffDone = false }
        guard let action = lifecycle.advance(to: call.now.instant, progress) else { return }
        if primaryCount > 0, lifecycle.isDeparting { call.effects.append(.log(.leftBehind(slices: primaryCount))) }
        carryOut(action, &call)
    }

    mutating func carryOut(_ action: NodeLifecycle.Action?, _ call: inout ControlCall) {
        switch action {
        case nil: break
        case .handOff:
            call.effects.append(.log(.handingOver(slices: replication.summary.census.primaries)))
            for index in peers.others where peers[index].isControlConnected && !peers[index].isGone {
                call.turn.send(.stopping, to: PeerNumber(UInt32(index)))
            }
            call.send(.stop)
            tickSoon(call.now.instant)
            advanceLifecycle(&call)
        case .handOffLead:
            call.send(.endLocalReads)
            localLog.log.compactSoon()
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
            endOwnGeneration(&call)
        case .checkpoint:
            // A node that keeps its slices has paused its clients by now.
            if lifecycle.isRestarting, lifecycle.isDeparting { localLog.log.compactSoon() }
            call.send(.checkpoint)
        case .pauseClients(let closesStuck): call.effects.append(.pauseClients(closesStuck: closesStuck))
        case .resumeClients: call.effects.append(.resumeClients)
        case .restart: call.effects.append(.restart(KeptRoutes(log.table)))
        case .stopServing(let isLeaving):
            refreshLease(&call)
            endOwnGeneration(&call)
            withMembership(&call) { [clusterVersion] in
                if isLeaving {
                    $0.setLifecycle(.left, now: $1, effects: &$2)
                } else {
                    $0.announceDown(version: clusterVersion, now: $1, effects: &$2)
                }
            }
        case .finish: call.effects.append(.finished)
        }
    }

    // MARK: - Conditions

    /// A joiner becomes a settled member once it has every slice that the ring wants it to have.
    private mutating func advanceJoining(_ call: inout ControlCall) {
        guard membership.isJoined, leaseUntil > call.now.instant, ring.isMade,
            let own = log.table.slot(of: peers.own.nodeGeneration)
        else { return }
        let hasAll = allSlices { plane, slice in
            guard plane.ring.owners(of: slice).contains(Self.own) else { return true }
            let row = plane.log.table[slice]
            // An unassigned slice starts empty soon. One that waits for its last replica does not delay the join.
            return row.inSync.contains(own) || (row.inSync.isEmpty && row.primary != nil)
        }
        guard hasAll else { return }
        withMembership(&call) { $0.setLifecycle(.up, now: $1, effects: &$2) }
        call.effects.append(.log(.up))
    }

    /// A node becomes ready once all slices are served and replicated and all voters are in place. Otherwise one
    /// failure could lose the writes of a cluster's first second, or make them unavailable. Later, a missing replica is
    /// no reason to refuse clients.
    ///
    /// The node that bootstrapped the cluster checks all slices. A node that joins checks only those that it serves,
    /// because others may be under-replicated for unrelated reasons. It does not wait for absent owners, and never for
    /// longer than the re-replication delay.
    private mutating func awaitReplicas(_ now: Now) {
        guard membership.ownRecord.lifecycle != .joining, leaseUntil > now.instant,
            publisher.sliceCount(of: .none) == 0,
            replication.summary.census.primaries == publisher.sliceCount(of: Self.own)
        else { return }
        let waited = lifecycle.awaitReplicas(now: now.instant)
        if waited < configuration.changeable.rereplicationDelayMilliseconds {
            // The leader may hold back a member that keeps failing.
            let areVotersEnough = waited >= 5000 && log.appliedVoters.current.count >= 3 && log.areVotersWell
            guard log.hasItsVoters || areVotersEnough, ring.isCurrent || !recovery.hasFormed else { return }
            let hasAll = allSlices { [copies] plane, slice in
                if !plane.recovery.hasFormed, plane.publisher.primaries[slice] != Self.own { return true }
                return copies.hasReplicas(slice, primary: plane.publisher.primaries[slice])
            }
            guard hasAll else { return }
        }
        lifecycle.noteReplicasInSync()
    }

    var copies: SliceCopies { SliceCopies(log.table, ring, peers) }

    /// Whether every slice has a primary that this node reaches. Nodes that have just formed a cluster wait until they are ready.
    private var canForward: Bool {
        guard membership.isJoined, !recovery.hasFormed, !membership.ownRecord.isWitness,
            publisher.sliceCount(where: { $0 <= PeerTable.ownIndex || !peers.isReachable($0) }) == 0
        else { return false }
        return recovery.memory.members != nil || log.hasItsVoters
    }

    /// Whether clients may be accepted: this node is a settled member with a lease, its slices have been replicated
    /// once, and the cluster's slices have primaries.
    private func mayOpen(now: Now) -> Bool {
        guard membership.isJoined, leaseUntil > now.instant,
            membership.ownRecord.lifecycle != .joining, !membership.ownRecord.isWitness, lifecycle.hadReplicas
        else { return false }
        return publisher.sliceCount(of: .none) == 0
    }
}
