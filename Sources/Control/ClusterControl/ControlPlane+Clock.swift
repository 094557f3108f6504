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
        case .publish: if !replication.isClockHeld { call.effects.append(.adjustClock(clock.setting)) }
        case .voidLease:
            // Workers must have the setting before the lease is cut short, or they close their connections. They use no
            // read permit until the next lease, which waits for this command.
            call.send(.voidReadPermits(at: now))
            call.effects.append(.adjustClock(clock.setting))
            localLog.log.voidLease(pausedMilliseconds: clock.lastPauseMilliseconds, now: now)
            refreshLease(&call)
        case .steppedBack(let milliseconds):
            // Expired items would return and the others would outlive their time to live. Workers keep the old time until
            // these are gone.
            call.send(.moveFlushDeadlines(backByMilliseconds: milliseconds))
            call.send(.discardItems(expiringFrom: 1))
            withholdClock(&call)
        }
    }
}
