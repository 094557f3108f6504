import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// Passes a shard's events to the `RefillGuard` and the `RefillObserver`, each of which exists only while it is on.
struct ShardCacheAside: ~Copyable {
    /// Nil while no prefix is protected.
    private var refills: RefillGuard?
    /// Nil while no prefix is observed.
    private var observer: RefillObserver?
    private(set) var exceptions = UnmatchedExceptions()
    /// See `ReplicationCommand.clockAhead`.
    var isClockAhead = false

    var counts: [String: CacheAsideCounts] {
        switch refills {
        case .some(let refills): refills.statistics
        case .none: [:]
        }
    }

    var observedCounts: [String: ObservedCounts] {
        switch observer {
        case .some(let observer): observer.statistics
        case .none: [:]
        }
    }

    /// Creates, updates or frees the tables.
    mutating func adopt(_ topology: Topology, _ core: borrowing ShardCore, _ context: Context) {
        let (settings, slices, memoryBytes) = (topology.cacheAside, core.slices, core.store.configuration.memoryBytes)
        exceptions.adopt(settings.exceptions)
        if settings.observed.isEmpty {
            observer = nil
        } else if observer == nil {
            observer = RefillObserver(slices: slices, memoryBytes: memoryBytes)
        }
        observer?.adopt(settings, sessions: topology.sessions)
        if !settings.isProtecting {
            refills = nil
        } else if refills == nil {
            refills = RefillGuard(slices: slices.count, memoryBytes: memoryBytes, rules: core.configuration.rules)
        }
        guard refills?.adopt(topology) == true else { return }
        for slice in slices { beginService(core.slice(slice), core, context) }
    }

    mutating func expire(_ context: Context) {
        observer?.expire(now: context.now.instant)
        refills?.expire(now: context.monotonicMilliseconds)
    }

    /// This node has not seen the slice's earlier invalidations. A new cluster has had none before a slice's first write.
    mutating func beginService(_ slice: ShardSlice, _ core: borrowing ShardCore, _ context: Context) {
        guard refills != nil else { return }
        let row = core.store.row(slice.number).pointee
        guard row.newest > 0 || slice.view.row.emptyEpoch > 1 else { return }
        refills?.forget(slice.local, flushVersion: row.flushVersion, now: context.monotonicMilliseconds)
    }

    // MARK: - Reads

    /// Whether the primary has to see each miss of the key.
    func watchesMisses(of key: UnsafeRawBufferPointer) -> Bool {
        refills?.covers(key) == true || observer?.covers(key) == true
    }

    /// Called when a request has found its item.
    @inline(__always)
    mutating func didFind(_ frame: RequestFrame) {
        if frame.cacheAside.isAfterWait { refills?.noteHitAfterWait(frame.key) }
    }

    /// Returns the reply; nil unless the key is protected.
    @inline(__always)
    mutating func didMiss(
        _ frame: RequestFrame,
        hash: UInt64,
        _ origin: Origin,
        _ core: inout ShardCore,
        _ context: Context
    ) -> ReplyHead? {
        if !exceptions.isEmpty { exceptions.note(frame.key) }
        observer?.noteMiss(frame, hash: hash, now: context.now.instant)
        return refills == nil ? nil : openMiss(frame, hash: hash, origin, &core, context)
    }

    @inline(never)
    private mutating func openMiss(
        _ frame: RequestFrame,
        hash: UInt64,
        _ origin: Origin,
        _ core: inout ShardCore,
        _ context: Context
    ) -> ReplyHead? {
        let key = Self.key(of: frame, hash: hash, &core, context.now)
        return refills?.miss(key, role: frame.cacheAside, origin: origin, now: context.monotonicMilliseconds)
    }

    /// Handles the close of the client that was to refill a key.
    mutating func endRefill(_ frame: RequestFrame, _ core: borrowing ShardCore, _ turn: inout Turn) {
        let offset = Self.boundOffset(core.local(ofKey: frame.refillHash), core)
        refills?.noteClosed(frame, offset: offset, &turn)
    }

    // MARK: - Writes

    /// Returns false if the operation must not be applied; see `RefillGuard.admit`.
    @inline(__always)
    mutating func willWrite(
        _ operation: inout Operation,
        of frame: RequestFrame,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Bool {
        guard refills != nil || frame.cacheAside.isWrite else { return true }
        return admit(&operation, of: frame, &core, &turn)
    }

    /// Called for a kept delete that leaves a newer item alone. It still outdates the key's refills.
    mutating func didSpareItem(
        from delete: inout Operation,
        of frame: RequestFrame,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        if refills != nil, core.configuration.rules.keptDeletesOutdateRefills {
            _ = admit(&delete, of: frame, &core, &turn)
        }
    }

    @inline(never)
    private mutating func admit(
        _ operation: inout Operation,
        of frame: RequestFrame,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Bool {
        let (key, isClockAhead) = (Self.key(of: frame, hash: operation.hash, &core, turn.now), isClockAhead)
        let expiry = operation.isTouch ? core.store.peek(hash: key.hash, key: frame.key, now: turn.now)?.expiry ?? 0 : 0
        // The coordinator may have the settings before this node, which then cannot verify a refill.
        return refills?.admit(&operation, frame, key, itemExpiry: expiry, isClockAhead: isClockAhead, &turn)
            ?? RefillGuard.stop(&operation, core.configuration.rules)
    }

    @inline(__always)
    mutating func didWrite(_ operation: Operation, of frame: RequestFrame, _ change: Change, now: Instant) {
        didFind(frame)
        if !exceptions.isEmpty { exceptions.note(frame.key) }
        observer?.noteWrite(
            frame,
            hash: operation.hash,
            isExpired: operation.isExpired,
            isApplied: change != .none,
            now: now
        )
    }

    mutating func didFlush(_ slice: ShardSlice, _ flush: SliceFlush, _ core: borrowing ShardCore, _ context: Context) {
        if flush.exptime <= 0 { observer?.noteFlush(of: slice.number, tenant: flush.tenant) }
        let version = core.store.row(slice.number).pointee.flushVersion
        refills?.noteFlush(slice.local, tenant: flush.tenant, flushVersion: version, now: context.monotonicMilliseconds)
    }

    mutating func didFlush(_ filter: FlushFilter, _ context: Context) {
        observer?.noteFlush(filter)
        refills?.noteFlush(filter, now: context.monotonicMilliseconds)
    }

    // MARK: - Bounds

    private static func key(
        of frame: RequestFrame,
        hash: UInt64,
        _ core: inout ShardCore,
        _ now: Now
    ) -> RefillGuard.Key {
        let slice = Slice.index(of: hash)
        core.store.settle(slice: slice, now: now)
        return RefillGuard.Key(
            hash: hash,
            bytes: frame.key,
            local: core.local(slice),
            offset: boundOffset(core.local(slice), core),
            flushVersion: core.store.row(slice).pointee.flushVersion
        )
    }

    private static func boundOffset(_ local: LocalSlice, _ core: borrowing ShardCore) -> UInt64 {
        let (epoch, own) = (UInt64(core.states.epoch(local)), core.nodeGeneration)
        return KeyHash.mix(own.node.low ^ KeyHash.mix(own.generation ^ KeyHash.mix(epoch)))
    }
}
