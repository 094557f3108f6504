import CacheNode
import ClusterCore
import ClusterLog
import SliceTable

// Carries out the actions of `ClusterClock`.

extension ControlPlane {
    /// For health and readiness. A lease that a clock step has voided is renewed within a round trip, so it counts until
    /// its original end.
    func hasQuorum(now: Instant) -> Bool { max(leaseUntil, clock.setting.voidLeaseUntil) > now }

    mutating func carryOut(_ action: ClusterClock.Action, _ call: inout ControlCall) {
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
            localLog.log.voidLease(now: now)
            refreshLease(&call)
        case .steppedBack(let milliseconds):
            shards.withEach { $0.moveFlushDeadlines(backByMilliseconds: milliseconds) }
            discardItems(expiringFrom: 1)
            call.effects.append(.adjustClock(clock.setting))
        }
    }

    /// After the time was set back, expired items would return and the others would outlive their time to live.
    func discardItems(expiringFrom seconds: UInt32) {
        for slice in 0..<Slice.count {
            shards.withShard(shards.index(of: slice)) { $0.discardItems(of: slice, expiringFrom: seconds) }
        }
    }
}
