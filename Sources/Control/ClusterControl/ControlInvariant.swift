import ClusterCore
import ClusterLog
import HashRing
import Membership
import SliceTable

/// What holds for a control plane between any two calls. `ControlPlane.verify` checks it.
package enum ControlInvariant: Hashable, Sendable {
    /// A valid lease never outlasts the log's, and needs a log of at least `ClusterVersion.oldest`.
    case leaseIsWithinLog
    /// The peer table marks the nodes that `HealthWatch` knows as quarantined.
    case quarantinesAreCurrent
    /// Unless a publication is scheduled, the topology has the present primaries, ring, version and members.
    case topologyIsCurrent
    /// While ticks skip the refresh of the ring, a refresh would select the members that the ring has.
    case settledRingIsCurrent
}

/// The invariants that a control plane breaks.
package struct ControlViolation: Error, Equatable {
    package let invariants: [ControlInvariant]
}

extension ControlPlane {
    /// Checks its own invariants at the last reading of the clocks, and those of its membership and its log.
    ///
    /// - Parameter isComplete: also checks the topology and the ring, which takes time for each member.
    package func verify(isComplete: Bool) throws {
        let now = cluster.clock.now.instant
        var broken: [ControlInvariant] = []
        if !cluster.isLeaseWithinLog(now: now) { broken.append(.leaseIsWithinLog) }
        if cluster.quarantinedNodes != health.judge.nodes { broken.append(.quarantinesAreCurrent) }
        if isComplete, !publisher.isCurrent(cluster) { broken.append(.topologyIsCurrent) }
        // A node that stops without a handoff has no use for another ring.
        if isComplete, ticks.areMembersSettled, !lifecycle.isStopping, !ringSelection(now: now).matchesRing(cluster) {
            broken.append(.settledRingIsCurrent)
        }
        if !broken.isEmpty { throw ControlViolation(invariants: broken) }
        try cluster.membership.verify(isComplete: isComplete)
        try cluster.log.verify()
    }
}

extension ClusterState {
    fileprivate func isLeaseWithinLog(now: Instant) -> Bool {
        leaseUntil <= now || (leaseUntil <= localLog.leaseUntil && log.table.version >= .oldest)
    }
}

extension RingSelection {
    fileprivate func matchesRing(_ cluster: borrowing ClusterState) -> Bool {
        let selected = members(cluster)
        return selected.members == cluster.ring.members && selected.numbers == cluster.ring.numbers
    }
}
