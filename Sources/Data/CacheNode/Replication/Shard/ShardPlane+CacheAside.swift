import CacheStore
package import ClusterCore
import PeerProtocol
import SliceTable

// What a shard tells its `RefillGuard`, which exists only while cache-aside is on.

extension ShardPlane {
    package mutating func adopt(_ settings: CacheAsideSettings, _ context: Context) {
        setCacheAside(isOn: settings.isProtecting)
        observe(settings)
        guard withRefills({ $0.adopt(settings) }) == true else { return }
        for slice in slices { forgetInvalidations(of: slice, context) }
    }

    /// This node has not seen the slice's earlier invalidations. A new cluster has had none before a slice's first write.
    mutating func forgetInvalidations(of slice: Int, _ context: Context) {
        guard refills != nil else { return }
        let (local, row) = (slice - slices.lowerBound, store.row(slice).pointee)
        guard row.newest > 0 || states[local].view.row.emptyEpoch > 1 else { return }
        withRefills { $0.forget(local, flushVersion: row.flushVersion, now: context.monotonicMilliseconds) }
    }

    /// The reply to a read that has found nothing here as the primary; nil unless the key is a cache-aside key.
    @inline(__always)
    mutating func cacheAsideMiss(_ frame: RequestFrame, hash: UInt64, origin: Origin, _ context: Context) -> ReplyHead?
    {
        withObserver { $0.noteMiss(frame, hash: hash, now: context.now.instant) }
        return refills == nil ? nil : openMiss(frame, hash: hash, origin: origin, context)
    }

    @inline(never)
    private mutating func openMiss(
        _ frame: RequestFrame,
        hash: UInt64,
        origin: Origin,
        _ context: Context
    ) -> ReplyHead? {
        let key = refillKey(frame, hash: hash, context.now)
        return withRefills { $0.miss(key, role: frame.cacheAside, origin: origin, now: context.monotonicMilliseconds) }
            ?? nil
    }

    /// See `RefillGuard.admit`.
    @inline(never)
    mutating func admit(_ operation: inout Operation, of frame: RequestFrame, _ turn: inout Turn) -> Bool {
        let key = refillKey(frame, hash: operation.hash, turn.now)
        let expiry = operation.isTouch ? store.peek(hash: key.hash, key: frame.key, now: turn.now)?.expiry ?? 0 : 0
        // The coordinator may have the settings before this node, which then cannot verify a refill.
        return withRefills { [isClockAhead] in
            $0.admit(&operation, frame, key, itemExpiry: expiry, isClockAhead: isClockAhead, &turn)
        }
            ?? RefillGuard.stop(&operation, configuration.rules)
    }

    /// The client has closed that was to refill a key.
    mutating func endRefill(_ frame: RequestFrame, _ turn: inout Turn) {
        let offset = boundOffset(Slice.index(of: frame.refillHash))
        withRefills { $0.noteClosed(frame, offset: offset, &turn) }
    }

    private mutating func refillKey(_ frame: RequestFrame, hash: UInt64, _ now: Now) -> RefillGuard.Key {
        let slice = Slice.index(of: hash)
        store.settle(slice: slice, now: now)
        return RefillGuard.Key(
            hash: hash,
            bytes: frame.key,
            local: slice &- slices.lowerBound,
            offset: boundOffset(slice),
            flushVersion: store.row(slice).pointee.flushVersion
        )
    }

    private func boundOffset(_ slice: Int) -> UInt64 {
        let epoch = UInt64(services.epoch(slice &- slices.lowerBound))
        return KeyHash.mix(nodeGeneration.node.low ^ KeyHash.mix(nodeGeneration.generation ^ KeyHash.mix(epoch)))
    }
}

extension ShardTable {
    /// By configured prefix; empty while cache-aside is off.
    package func cacheAsideCounts() -> [String: CacheAsideCounts] {
        var sums: [String: CacheAsideCounts] = [:]
        withEach { shard in
            let own: [String: CacheAsideCounts] = shard.withRefills { $0.statistics } ?? [:]
            for (prefix, counts) in own { sums[prefix, default: CacheAsideCounts()].add(counts) }
        }
        return sums
    }
}
