import CacheNode
package import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import SliceTable

// Feeds `NodeLifecycle` and carries out its actions.

/// What the shell has to do at once after a stop signal, before it delivers the call's effects.
package enum StopSignalAction: Hashable, Sendable {
    /// Report that the node is stopping.
    case reportStopping
    /// The node could not be drained, and hands its slices over instead.
    case reportDrainRefused(AdminRefusal)
    /// Exit with 0, without a hand-over.
    case exit
    /// Exit with an error, without any cleanup.
    case abort
}

extension ControlPlane {
    // MARK: - Events from the shell

    /// Makes the node ready if it can serve clients. Returns true once: the shell opens the client listeners then.
    package mutating func becomeReady(now: Now) -> Bool {
        lifecycle.isStarting && mayOpen(now: now) && lifecycle.becomeReady()
    }

    /// Sets what the first stop signal does. The default is a hand-over.
    package mutating func setStopAction(_ action: NodeLifecycle.StopAction) { lifecycle.setStopAction(action) }

    package mutating func receiveStopSignal(_ call: inout ControlCall) -> [StopSignalAction] {
        switch lifecycle.receiveStopSignal() {
        case .abort: return [.abort]
        case .begin(.none): return [.reportStopping, .exit]
        case .begin(.handOver): stop(&call)
        case .begin(.drain):
            if case .refused(let refusal) = carryOut(.drain, by: "a signal, with --on-stop drain", &call) {
                stop(&call)
                return [.reportStopping, .reportDrainRefused(refusal)]
            }
        }
        return [.reportStopping]
    }

    /// Begins an orderly end: slices go to in-sync copies, and copies are made of those that have none.
    package mutating func stop(_ call: inout ControlCall) {
        carryOut(lifecycle.stop(now: call.now.instant), &call)
    }

    /// No client is connected any more.
    package mutating func clientsClosed(_ call: inout ControlCall) {
        carryOut(lifecycle.clientsClosed(now: call.now.instant), &call)
    }

    // MARK: - Time

    mutating func advanceLifecycle(_ call: inout ControlCall) {
        guard lifecycle.isStopping else {
            if membership.ownRecord.lifecycle == .joining { advanceJoining(&call) }
            if !lifecycle.hadReplicas { awaitCopies(call.now) }
            if drains.isRunning { advanceDrain(&call) }
            return
        }
        var held = 0
        var isHandOverDone = false
        if lifecycle.isHandingOver {
            held = log.table.heldCount(by: peers.own.life)
            isHandOverDone = (held == 0 && !log.hasVoteToPassOn) || !peers.isAnyoneLeft
        }
        guard let action = lifecycle.advance(to: call.now.instant, isHandOverDone: isHandOverDone) else { return }
        if held > 0 { call.effects.append(.log(.leftBehind(slices: held))) }
        carryOut(action, &call)
    }

    mutating func carryOut(_ action: NodeLifecycle.Action?, _ call: inout ControlCall) {
        switch action {
        case nil: break
        case .handOver:
            call.effects.append(.log(.handingOver(slices: replication.summary.census.held)))
            for index in peers.others where peers[index].isControlConnected && !peers[index].isGone {
                call.turn.send(.stopping, to: PeerNumber(UInt32(index)))
            }
            call.send(.stop)
            hasten(call.now.instant)
            advanceLifecycle(&call)
        case .closeClients: call.effects.append(.closeClients)
        case .stopServing(let isLeaving):
            refreshLease(&call)
            endOwnLife(&call)
            withMembership(&call) {
                if isLeaving {
                    $0.setLifecycle(.left, now: $1, effects: &$2)
                } else {
                    $0.announceDown(now: $1, effects: &$2)
                }
            }
        case .finish: call.effects.append(.finished)
        }
    }

    // MARK: - Conditions

    /// A joiner becomes a settled member once it has every slice that the ring wants it to have.
    private mutating func advanceJoining(_ call: inout ControlCall) {
        guard case .joined = membership.phase, leaseUntil > call.now.instant, ring.isMade,
            let own = log.table.slot(of: peers.own.life)
        else { return }
        for slice in 0..<Slice.count where ring.owners(of: slice).contains(Self.own) {
            let row = log.table[slice]
            // One that nobody has is begun by somebody soon, or waits for its last copy.
            guard row.copies.contains(own) || (row.copies.isEmpty && row.holder != nil) else { return }
        }
        withMembership(&call) { $0.setLifecycle(.up, now: $1, effects: &$2) }
        call.effects.append(.log(.up))
    }

    /// A node takes clients, and calls itself ready, once all slices are served and have their copies, and all voters are
    /// there: what is acknowledged in a cluster's first second would else be lost with one node, or nobody could serve it.
    /// Later on, a missing copy is no reason to turn clients away.
    ///
    /// Who formed the cluster looks at all slices; who comes to it, at what it holds: others may be short of copies for
    /// reasons that do not concern it. Owners that are away are not waited for, and nobody for longer than absent copies are
    /// before they are made elsewhere.
    private mutating func awaitCopies(_ now: Now) {
        guard membership.ownRecord.lifecycle != .joining, leaseUntil > now.instant, !publisher.holders.contains(.none),
            replication.summary.census.held == publisher.holders.count(where: { $0 == Self.own })
        else { return }
        if lifecycle.awaitReplicas(now: now.instant) < configuration.changeable.fillDelayMilliseconds {
            guard log.hasItsVoters, ring.isCurrent || !recovery.hasFormed else { return }
            for slice in 0..<Slice.count where recovery.hasFormed || publisher.holders[slice] == Self.own {
                let copies = log.table[slice].copies
                for owner in ring.owners(of: slice)
                where owner != publisher.holders[slice] && peers.isOwnerExpected(owner) {
                    guard let slot = log.table.slot(of: peers[owner].life), copies.contains(slot) else {
                        return
                    }
                }
            }
        }
        lifecycle.noteReplicasInSync()
    }

    /// Whether clients may come: to a settled member with a lease, which had its copies, in a cluster whose slices are held.
    private func mayOpen(now: Now) -> Bool {
        guard case .joined = membership.phase, leaseUntil > now.instant,
            membership.ownRecord.lifecycle != .joining, !membership.ownRecord.isWitness, lifecycle.hadReplicas
        else { return false }
        return !publisher.holders.contains(.none)
    }
}
