import ClusterCore
import Membership
import PeerProtocol

// Translates the control plane's events into calls to gossip.

extension Membership {
    mutating func report(_ id: NodeID, isReachable: Bool, now: Instant, effects: inout [MembershipEffect]) {
        if isReachable {
            reportReachable(id, now: now, effects: &effects)
        } else {
            reportUnreachable(id, now: now, effects: &effects)
        }
    }

    /// A node that is no known member has opened a connection.
    mutating func noteUnknownCaller(_ hello: Hello, now: Instant, effects: inout [MembershipEffect]) {
        guard hello.lane == .control else { return }
        if case .seeking = phase {
            noteMemberCall(from: hello.origin, now: now, effects: &effects)
        } else if let origin = hello.origin, let addressee = hello.addressee, addressee != ownRecord.id {
            noteMisdirectedCall(by: hello.node, from: origin, now: now, effects: &effects)
        }
    }

    /// Announces that this node has stopped serving: a drained node has left the cluster, and any other is down.
    mutating func announceEnd(isLeaving: Bool, now: Instant, effects: inout [MembershipEffect]) {
        if isLeaving {
            setLifecycle(.left, now: now, effects: &effects)
        } else {
            announceDown(now: now, effects: &effects)
        }
    }

    /// Marks this node once it has seen three settled members. Only a settled member does so, which distinguishes a returning
    /// member, whose vote is missed, from a new one.
    ///
    /// The caller is already following a change of the members, so it gets no `.changed`.
    mutating func noteThreeMembers(now: Instant, effects: inout [MembershipEffect]) {
        guard upCount >= 3, ownRecord.lifecycle == .up, !ownRecord.sawThree else { return }
        setSawThree(now: now, effects: &effects)
        effects.removeAll { $0 == .changed }
    }
}
