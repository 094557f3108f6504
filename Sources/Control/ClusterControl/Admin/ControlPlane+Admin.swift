import CacheNode
package import ClusterCore
import ClusterLog
import Membership
package import PeerProtocol

// Admin requests: orders and questions for this node or another, forget, force bootstrap, and the end of a rebalance pause.

/// The members that were notified of the end of a rebalance pause.
package struct RebalanceResumption: Hashable, Sendable {
    /// The names of members that were told, this node's own included, sorted.
    package var told: [String] = []
    /// The names of members that live and cannot be reached from here.
    package var unreachable: [String] = []

    package init(told: [String] = []) {
        self.told = told
    }
}

extension ControlPlane {
    /// Carries out an operator's order for this node.
    package mutating func carryOut(
        _ order: NodeOrder,
        by caller: String = "",
        _ call: inout ControlCall
    ) -> OrderOutcome {
        tickSoon(call.now.instant)
        switch order {
        case .drain: return startDrain(isForced: false, by: caller, &call)
        case .drainByForce: return startDrain(isForced: true, by: caller, &call)
        case .undrain: return cancelDrain(&call)
        case .resumeRebalancing:
            if let event = ring.rebalancePause.release() { note(event, &call) }
            refreshRing(&call)
            return .accepted
        }
    }

    /// Submits a state-changing admin request to any node. `takeOrderResults` has the result under the returned id.
    package mutating func order(
        _ order: NodeOrder,
        node name: String,
        by caller: String = "",
        _ call: inout ControlCall
    ) -> UInt64? {
        guard let index = peers.member(called: name) else { return nil }
        if index == PeerTable.ownIndex {
            let outcome = carryOut(order, by: caller, &call)
            return requests.record(outcome)
        }
        if order == .drain || order == .drainByForce, let refusal = drainRefusal(of: index, now: call.now.instant) {
            return requests.record(.refused(refusal))
        }
        let peer = PeerNumber(UInt32(index))
        let (id, isSent) = requests.order(peer, peers: peers, now: call.now.instant)
        if isSent { call.turn.send(.order(id: id, order, by: caller), to: peer) }
        return id
    }

    /// Sends a read-only admin request to another member. `takeAnswers` has the reply under the returned id, or nil if
    /// the member does not respond.
    package mutating func ask(node name: String, _ target: String, _ call: inout ControlCall) -> UInt64? {
        guard let index = peers.member(called: name) else { return nil }
        let peer = PeerNumber(UInt32(index))
        let (id, isSent) = requests.ask(peer, peers: peers, now: call.now.instant)
        if isSent { call.turn.send(.question(id: id, target: target), to: peer) }
        return id
    }

    /// Sends the reply to another member's read-only admin request.
    package func answer(_ id: UInt64, _ answer: PeerAnswer, to peer: PeerNumber, _ call: inout ControlCall) {
        guard Int(peer.value) < peers.count, peers[peer].isControlConnected else { return }
        call.turn.send(.answer(id: id, answer), to: peer)
    }

    /// The answers that have arrived since the last call.
    package mutating func takeAnswers() -> [(id: UInt64, answer: PeerAnswer?)] { requests.takeAnswers() }

    /// The results of orders that have completed since the last call.
    package mutating func takeOrderResults() -> [(id: UInt64, outcome: OrderOutcome)] { requests.takeOrderResults() }

    // MARK: - Permanent failures

    /// Removes a down member at an operator's request, and notifies all members. It no longer counts towards a
    /// majority, and items that only it had are lost. A process still running in that generation stops when it finds
    /// out; a new generation joins like a new node.
    package mutating func forget(node name: String, _ call: inout ControlCall) -> OrderOutcome {
        let outcome = outcomeOfForgetting(name, now: call.now)
        guard outcome == .accepted, let id = peers.member(called: name).map({ peers[$0].nodeGeneration.node }) else {
            return outcome
        }
        return withMembership(&call) { $0.forget(id, now: $1, effects: &$2) } == .forgotten ? .accepted : .unknownNode
    }

    /// What `forget` would answer.
    package func outcomeOfForgetting(_ name: String, now: Now) -> OrderOutcome {
        guard membership.isJoined else {
            return .refused(.notInCluster)
        }
        guard let index = peers.member(called: name), let record = peers[index].record else { return .unknownNode }
        if index == PeerTable.ownIndex {
            return .refused(.forgetSelf(name: record.name))
        }
        guard leaseUntil > now.instant else {
            return .refused(.forgetWithoutQuorum(ownName: membership.ownRecord.name))
        }
        guard record.isLiving else { return .accepted }
        return .refused(drainRefusal(of: index, now: now.instant) ?? .forgetLiving(name: record.name, record.liveness))
    }

    /// Force bootstrap: forms a cluster with the seeds that answer, if any. This causes a split brain if a cluster is
    /// running that this node cannot reach.
    package mutating func form(_ call: inout ControlCall) -> OrderOutcome {
        let outcome = outcomeOfForming(now: call.now)
        guard outcome == .accepted else { return outcome }
        if membership.isJoined {
            forceBootstrap(&call)
        } else {
            recovery.scheduleForcedBootstrap(now: call.now.instant)
            withMembership(&call) { $0.formWithoutMajority(now: $1, effects: &$2) }
        }
        return .accepted
    }

    /// What `form` would answer.
    package func outcomeOfForming(now: Now) -> OrderOutcome {
        switch membership.phase {
        case .joined:
            if let text = log.unreadable { return .refused(.logUnreadable(text)) }
            if let member = log.membersWithQuorum(now: now.instant).first {
                return .refused(.clusterReachable(member: name(of: member), ownName: membership.ownRecord.name))
            }
            let isStarting = log.appliedIndex == 0 && !log.isSurveying(now.instant)
            guard leaseUntil <= now.instant, !isStarting, !localLog.isBeingReplaced else {
                return .refused(.alreadyInCluster(ownName: membership.ownRecord.name))
            }
            return .accepted
        case .ended: return .refused(.bootstrapWhileStopping)
        case .seeking: break
        }
        guard membership.mayFormWithoutMajority(now: now.instant) else {
            return .refused(.clusterReachable(member: nil, ownName: membership.ownRecord.name))
        }
        return .accepted
    }

    /// Ends the rebalance pause for an operator. Each node pauses independently, so all are notified.
    package mutating func resumeRebalancing(_ call: inout ControlCall) -> RebalanceResumption {
        var release = RebalanceResumption(told: [membership.ownRecord.name])
        _ = carryOut(.resumeRebalancing, &call)
        for index in peers.others where !peers[index].isGone {
            guard let record = peers[index].record, record.isLiving else { continue }
            if peers[index].isControlConnected {
                call.turn.send(.order(id: requests.untrackedOrder(), .resumeRebalancing), to: PeerNumber(UInt32(index)))
                release.told.append(record.name)
            } else {
                release.unreachable.append(record.name)
            }
        }
        release.told.sort()
        release.unreachable.sort()
        return release
    }

}
