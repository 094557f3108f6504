import CacheStore
import ClusterCore
import PeerProtocol

/// What `ShardFeatures.willWrite` decides. Unless it is `proceed`, the store is not written.
enum WriteDecision {
    case proceed
    /// See `Execution`.
    case later
    case awaitsItem
    /// The request was executed before, or may have been, and gets this reply.
    case repeats(Reply)
    /// The write is outdated, and gets `outcomeOfSkippedWrite`.
    case skip
}

/// Everything of a shard that replication itself does not need, and the points at which it attaches.
///
/// A feature is a concrete type that implements some of `beginService`, `endService`, `willWrite`, `didWrite`, `didMiss`
/// and `didFlush`. The methods here call the features in order and are inlined, so one that is off costs a branch.
struct ShardFeatures: ~Copyable {
    private let inPlace = InPlace()
    var cacheAside = ShardCacheAside()
    var recentWrites: RecentWrites
    var disk = ShardDisk()
    var flushes = ShardFlushes()
    var sampling = ShardSampling()
    var hints: AccessReports
    var evictions = SharedEvictions()
    var grants: ShardGrants

    init(slices: Range<Int>, nodeMemoryBytes: Int, _ configuration: ReplicationConfiguration, holders: HolderBook) {
        // The list of recent writes takes at most a 64th as much memory as the items.
        let writesMax = nodeMemoryBytes / (Slice.count / slices.count) / 64 / RecentWrites.entryBytes
        recentWrites = RecentWrites(
            slices: slices.count,
            countMax: min(configuration.recentWritesMax * slices.count / Slice.count, writesMax)
        )
        hints = AccessReports(slices: slices)
        grants = ShardGrants(slices: slices.count, configuration, book: holders)
    }

    // MARK: - Service

    /// Called when this node begins to serve the slice, before its first request.
    mutating func beginService(_ slice: ShardSlice, _ core: borrowing ShardCore, _ context: Context) {
        evictions.beginService(slice)
        recentWrites.beginService(slice.local, now: context.monotonicMilliseconds)
        cacheAside.beginService(slice, core, context)
    }

    /// Called when the slice may begin to change without this node executing the writes.
    mutating func endService(_ slice: ShardSlice) { recentWrites.endService(slice.local) }

    /// Called before a handoff, after which the slice's reports would have no listener.
    mutating func willHandOff(_ core: inout ShardCore, _ turn: inout Turn) {
        if core.configuration.rules.sendsHintsBeforeHandoff {
            hints.hurry()
            hints.send(&core, &turn)
        }
        evictions.send(&core, &turn)
    }

    // MARK: - Requests

    /// Called before the store applies a request, which the features may change or stop.
    @inline(__always)
    mutating func willWrite(
        _ operation: inout Operation,
        of frame: RequestFrame,
        _ slice: ShardSlice,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> WriteDecision {
        let (hash, now) = (operation.hash, turn.now)
        if core.hasDisk, let wait = disk.willWrite(operation, of: frame, &core, &turn) { return wait }
        if frame.ageMilliseconds > 0, let reply = RetriedWrite.reply(to: frame, hash: hash, core, now) {
            return .repeats(reply)
        }
        core.store.settle(slice: slice.number, now: now)
        if frame.isKeptDelete, ItemAge.sparesItem(from: frame, hash: hash, recentWrites, &core, turn.context) {
            cacheAside.didSpareItem(from: &operation, of: frame, &core, &turn)
            return .skip
        }
        return cacheAside.willWrite(&operation, of: frame, &core, &turn) ? .proceed : .skip
    }

    /// Called after the store has applied a request, whether or not that changed it.
    @inline(__always)
    mutating func didWrite(
        _ operation: Operation,
        of frame: RequestFrame,
        _ outcome: Outcome,
        _ change: Change,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        let hash = operation.hash
        sampling.didWrite(frame, hash: hash, outcome, change, core, &turn)
        // `didMiss` follows for such a request.
        if case .miss = outcome, change == .none { return }
        cacheAside.didWrite(operation, of: frame, change, now: turn.now.instant)
        guard change != .none || frame.isNonIdempotent else { return }
        recentWrites.note(hash, by: frame.writer, core.local(ofKey: hash), now: turn.context.monotonicMilliseconds)
    }

    /// Called when a request has found nothing at the primary. Returns its reply, or nil for a plain miss.
    @inline(__always)
    mutating func didMiss(
        _ frame: RequestFrame,
        hash: UInt64,
        _ origin: Origin,
        _ core: inout ShardCore,
        _ context: Context
    ) -> ReplyHead? {
        cacheAside.didMiss(frame, hash: hash, origin, &core, context)
    }

    /// Called after the primary has flushed a slice, or has scheduled that.
    ///
    /// - Parameter isRepeated: the slice was flushed already, so the store is unchanged.
    mutating func didFlush(
        _ slice: ShardSlice,
        _ flush: SliceFlush,
        isRepeated: Bool,
        _ core: borrowing ShardCore,
        _ context: Context
    ) {
        if let filter = flush.filter { return didFlush(filter, core, context) }
        recentWrites.noteAll(slice.local, now: context.monotonicMilliseconds)
        cacheAside.didFlush(slice, flush, core, context)
        if !isRepeated { sampling.didFlush(flush) }
    }

    /// Called after any of the shard's slices were flushed by prefix. Only the matching keys have changed.
    mutating func didFlush(_ filter: FlushFilter, _ core: borrowing ShardCore, _ context: Context) {
        if core.configuration.rules.prefixFlushesSupersedeWrites {
            recentWrites.noteFlush(filter, now: context.monotonicMilliseconds)
        }
        cacheAside.didFlush(filter, context)
        if core.hasDisk { disk.forgetListed() }
    }

    // MARK: - Time

    /// Called in every timer tick.
    mutating func advance(_ core: inout ShardCore, _ turn: inout Turn) {
        hints.send(&core, &turn)
        evictions.send(&core, &turn)
        cacheAside.expire(turn.context)
        grants.advance(now: turn.now.instant)
        if core.hasDisk { disk.expire(now: turn.now.instant) }
    }
}

extension RequestFrame {
    /// The outcome of a kept delete that spares a newer item, or of an outdated refill.
    var outcomeOfSkippedWrite: Outcome {
        isKeptDelete ? .exists : verb == .add ? .notStored : .stored(unique: 0, valueBytes: value.count)
    }
}
