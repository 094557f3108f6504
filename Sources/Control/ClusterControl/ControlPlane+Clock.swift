import CacheNode
package import ClusterCore
import ClusterLog
import Raft
import SliceTable

// Feeds `ClusterClock` and carries out its actions.

extension ControlPlane {
    /// Sets the time of the next call from a reading of the monotonic clock and the wall clock. The shell calls this before
    /// every other call, and in every event-loop iteration.
    package mutating func readClocks(_ reading: Now, _ call: inout ControlCall) {
        carryOut(clock.read(reading, leaseUntil: leaseUntil, rules: configuration.rules), &call)
        if let seconds = clock.takeSettledStep() { discardItems(expiringFrom: seconds) }
    }

    /// Takes the time that another node sent with a ping or pong. Must precede the lease that the pong may grant.
    mutating func hearTime(_ stamp: ClockStamp, from node: NodeID, isVoter: Bool, _ call: inout ControlCall) {
        let own = peers[Int(Self.own.value)].life.node
        guard isVoter, node != own else { return }
        let all = log.appliedVoters.all
        let voters = ClusterClock.Voters(count: all.count, includesSelf: all.contains(own))
        carryOut(clock.hear(stamp, from: node, voters: voters, leaseUntil: leaseUntil), &call)
    }

    /// For health and readiness. A lease that a clock step has voided is renewed within a round trip, so it counts until
    /// its original end.
    func hasQuorum(now: Instant) -> Bool { max(leaseUntil, clock.setting.voidLeaseUntil) > now }

    private mutating func carryOut(_ action: ClusterClock.Action, _ call: inout ControlCall) {
        call.now = clock.now
        let now = call.now.instant
        switch action {
        case .none: break
        case .publish: call.effects.append(.adjustClock(clock.setting))
        case .voidLease:
            // Workers read from replicas again as soon as they have the setting, so the permits go first. They must have
            // the setting before the lease is cut short, or they close their connections.
            shards.withEach { $0.voidReadPermits(now: now) }
            call.effects.append(.adjustClock(clock.setting))
            log.voidLease(now: now)
            refreshLease(&call)
        case .steppedBack(let milliseconds):
            shards.withEach { $0.moveFlushDeadlines(backByMilliseconds: milliseconds) }
            discardItems(expiringFrom: 1)
            call.effects.append(.adjustClock(clock.setting))
        }
    }

    /// After the time was set back, expired items would return and the others would outlive their time to live.
    private func discardItems(expiringFrom seconds: UInt32) {
        for slice in 0..<Slice.count {
            shards.withShard(shards.index(of: slice)) { $0.discardItems(of: slice, expiringFrom: seconds) }
        }
    }
}
