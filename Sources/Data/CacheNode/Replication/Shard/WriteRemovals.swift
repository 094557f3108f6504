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
            // Cache-aside drops an outdated `set` by giving it an expiry in the past.
            let isDropped = operation.isExpired && !frame.operation(hash: operation.hash, now: now).isExpired
            return isDropped ? .unknown : .expired
        }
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
