import CacheNode
import ClusterCore

/// The lease that the workers serve under. It follows the log's lease, but after a gap it first waits for the shards; see
/// `ReplicationLink`.
struct PublishedLease: Sendable {
    private(set) var until = Instant(nanoseconds: 0)

    /// Publishes the granted lease if it has changed. Returns whether this has cut a valid lease short.
    mutating func follow(
        _ granted: Instant,
        _ shards: inout ReplicationLink,
        awaitsShards: Bool,
        _ call: inout ControlCall
    ) -> Bool {
        let now = call.now.instant
        let wasValid = until > now
        var next = granted
        if awaitsShards {
            let action = shards.checkLease(isGranted: granted > now, isPublished: wasValid)
            if case .confirm(let number) = action { call.send(.confirm(number)) }
            if action != .publish { next = Instant(nanoseconds: 0) }
        }
        // Keep the end of an expired lease, so that a later check still sees which replies it covered.
        if next <= now { next = min(until, now) }
        guard next != until else { return false }
        until = next
        call.effects.append(.lease(until: next))
        let isValid = next > now
        if isValid, !wasValid {
            call.send(.leaseGained)
            call.effects.append(.log(.leaseGained))
        }
        return wasValid && !isValid
    }
}
