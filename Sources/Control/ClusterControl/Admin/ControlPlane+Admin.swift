import CacheNode
package import ClusterCore
import ClusterLog
package import Encryption
import Membership
package import PeerProtocol

// Admin requests: orders and questions for this node or another, forget, force bootstrap, the end of a rebalance pause, doctor
// checks, and changes of the cluster keys.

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
            if let event = cluster.ring.rebalancePause.release() { events.note(event, cluster, &call) }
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
        if order == .drain || order == .drainByForce,
            let refusal = health.drainRefusal(of: index, cluster, now: call.now.instant)
        {
            return requests.record(.refused(refusal))
        }
        return requests.send(order, by: caller, to: PeerNumber(UInt32(index)), cluster.peers, &call.turn)
    }

    /// Sends a read-only admin request to another member. `takeAnswers` has the reply under the returned id, or nil if
    /// the member does not respond.
    package mutating func ask(node name: String, _ target: String, _ call: inout ControlCall) -> UInt64? {
        guard let index = peers.member(called: name) else { return nil }
        return requests.send(question: target, to: PeerNumber(UInt32(index)), cluster.peers, &call.turn)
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
        AdminChecks.outcomeOfForgetting(name, cluster, health, now: now)
    }

    /// Force bootstrap: forms a cluster with the seeds that answer, if any. This causes a split brain if a cluster is
    /// running that this node cannot reach.
    package mutating func form(_ call: inout ControlCall) -> OrderOutcome {
        let outcome = cluster.outcomeOfForming(now: call.now)
        guard outcome == .accepted else { return outcome }
        if membership.isJoined {
            forceBootstrap(&call)
        } else {
            recovery.scheduleForcedBootstrap(now: call.now.instant)
            withMembership(&call) { $0.formWithoutMajority(now: $1, effects: &$2) }
        }
        return .accepted
    }

    /// Ends the rebalance pause for an operator. Each node pauses independently, so all are notified.
    package mutating func resumeRebalancing(_ call: inout ControlCall) -> RebalanceResumption {
        _ = carryOut(.resumeRebalancing, &call)
        return requests.resumeRebalancing(cluster, &call.turn)
    }

    /// Begins a doctor check of all members. If one is already running, both callers share its result.
    package mutating func runDoctorCheck(_ call: inout ControlCall) {
        guard requests.checker == nil else { return }
        let number = drawRandom()
        requests.runDoctorCheck(peers, number: number, configuration, now: call.now.instant)
        advanceDoctorCheck(&call)
    }

    /// Returns the result of a finished doctor check once.
    package mutating func takeDoctorCheck() -> DoctorCheck? { requests.takeDoctorCheck() }

    /// Ends the doctor check if it is complete or has timed out; otherwise starts another round.
    mutating func advanceDoctorCheck(_ call: inout ControlCall) {
        guard let number = requests.checker?.number else { return }
        guard let (round, asked) = requests.advanceDoctorCheck(cluster, now: call.now.instant) else {
            let isUpgrading = upgradeView(now: call.now.instant).isPending
            return requests.finishDoctorCheck(cluster, keys, isUpgrading: isUpgrading, now: call.now)
        }
        for member in asked {
            tryDatagrams(to: member.record.id, number: number, &call)
            call.turn.send(.doctorCheck(number: number, round: round), to: member.number)
        }
    }

    mutating func tryDatagrams(to node: NodeID, number: UInt64, _ call: inout ControlCall) {
        guard configuration.usesDatagrams else { return }
        withMembership(&call) { $0.tryDatagrams(to: node, number: number, now: $1, effects: &$2) }
    }

    /// Gives the node its keys, before it runs.
    package mutating func begin(with ring: KeyRing) { keys.begin(with: ring) }

    /// Applies an operator's change on this node, from which it spreads to the others.
    package mutating func change(_ change: KeyRingChange, _ call: inout ControlCall) -> OrderOutcome {
        keys.change(change, cluster.peers, &call)
    }

    /// Called once the key ring is on disk. This node then uses it and sends it to the others.
    package mutating func stored(_ ring: KeyRing, _ call: inout ControlCall) {
        guard keys.stored(ring) else { return }
        call.effects.append(.useKeys(ring))
        events.note(.keysChanged(ids: ring.ids.map(\.description).joined(separator: " ")), cluster, &call)
        for index in peers.others { keys.send(to: index, cluster.peers, &call.turn) }
    }
}
