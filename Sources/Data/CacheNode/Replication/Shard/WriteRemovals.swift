import CacheStore
import ClusterCore
import PeerProtocol

/// The reasons of the tombstones that writes leave. A tombstone alone gives none: it also follows the delete of a missing
/// key, a refused write and an abandoned one.
enum WriteRemovals {
    /// Why a request's change is `removed`; `unknown` if the key's earlier reason still stands, or none fits.
    static func reason(
        of frame: RequestFrame,
        _ operation: Operation,
        _ outcome: Outcome,
        _ core: borrowing ShardCore,
        _ now: Now
    ) -> RemovalReason {
        if frame.verb == .discard { return frame.isOversizedStore ? .tooLarge : .unknown }
        switch outcome {
        case .tooLarge: return .tooLarge
        case .outOfMemory: return .evicted
        case .notFound where core.configuration.rules.absentDeletesAreNoRemovals: return .unknown
        case .notFound, .deleted: return .deleted
        default:
            // Cache-aside drops an outdated `set` by giving it an expiry in the past, at the primary or at the coordinator.
            guard operation.isExpired else { return .expired }
            let isAsked = frame.operation(hash: operation.hash, now: now).isExpired
            return !isAsked || (frame.cacheAside == .refill && frame.bound == 0) ? .dropped : .pastExpiry
        }
    }

    /// Records that cache-aside has dropped an `add`, unless the key has an item. No replica hears of it.
    @inline(never)
    static func recordDroppedAdd(_ operation: Operation, _ core: inout ShardCore, _ now: Now) {
        guard core.store.peekItem(hash: operation.hash, key: operation.key, now: now) == nil else { return }
        record(Removal(.dropped, at: now.unixSeconds), of: operation, &core)
    }

    /// Records that cache-aside has cut the expiry time of an applied write, and returns the outcome that says so.
    @inline(never)
    static func recordShortened(
        _ operation: Operation,
        _ outcome: Outcome,
        _ core: inout ShardCore,
        _ now: Now
    ) -> Outcome {
        record(Removal(.shortened, at: operation.expiry), of: operation, &core)
        guard case .stored(let unique, let valueBytes) = outcome else { return outcome }
        let seconds = operation.expiry - min(operation.expiry, now.unixSeconds)
        return .limited(unique: unique, valueBytes: valueBytes, seconds: seconds)
    }

    private static func record(_ removal: Removal, of operation: Operation, _ core: inout ShardCore) {
        core.store.removals.record(removal, hash: operation.hash, tenant: StoredKey.tenant(of: operation.key))
    }

    /// Records a write's removal, at the primary or at a replica.
    static func record(
        _ reason: RemovalReason,
        hash: UInt64,
        key: UnsafeRawBufferPointer,
        version: UInt64,
        _ core: inout ShardCore,
        _ now: Now
    ) {
        guard reason != .unknown else { return }
        let seconds = min(Removal(reason, version: version).unixSeconds, now.unixSeconds)
        core.store.removals.record(Removal(reason, at: seconds), hash: hash, tenant: StoredKey.tenant(of: key))
    }
}
