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

/// What `ShardFeatures.didDeclineRead` decides.
enum ReadDecision {
    /// No feature has stopped the read. It is executed as a write, or another node serves it.
    case proceed
    /// No holder has the value any longer, so the read is executed again.
    case retry
    /// See `Execution`.
    case later
    case awaitsHolders(until: Instant)
}

/// Everything of a shard that replication itself does not need, and the points at which it attaches.
///
/// The features are private, so this file shows when each of them runs. The points on the path of a request or of a stream's
/// entry are inlined, so a feature that is off costs a branch.
struct ShardFeatures: ~Copyable {
    private let inPlace = InPlace()
    private var cacheAside = ShardCacheAside()
    private var recentWrites: RecentWrites
    private var disk = ShardDisk()
    private var flushes = ShardFlushes()
    private var sampling = ShardSampling()
    private var hints: AccessReports
    private var evictions = SharedEvictions()
    private var reportRounds = ReportRounds()
    private var grants: ShardGrants

    init(slices: Range<Int>, nodeMemoryBytes: Int, _ configuration: ReplicationConfiguration, holders: HolderBook) {
        let writeBytes = HistorySize.bytes(
            usualBytes: RecentWrites.usualBytes,
            slices: slices.count,
            memoryBytes: nodeMemoryBytes
        )
        recentWrites = RecentWrites(slices: slices.count, countMax: writeBytes / RecentWrites.entryBytes)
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

    /// Called when this node has lost the slice without a handoff, or has lost its items.
    mutating func didLose(_ slice: ShardSlice, _ core: inout ShardCore, _ turn: inout Turn) {
        grants.didLose(slice.local, &core.counters, &turn)
        endService(slice)
    }

    /// Called when this node proposes to transfer the slice, and again until it has released it. Returns whether the
    /// release has to wait.
    @discardableResult
    mutating func prepareTransfer(_ slice: ShardSlice, _ core: inout ShardCore, _ turn: inout Turn) -> Bool {
        core.configuration.rules.handoffsRevokeGrants && grants.revoke(slice.local, &core.counters, &turn)
    }

    /// Called before a handoff, after which the slice's reports would have no listener.
    mutating func willHandOff(_ core: inout ShardCore, _ turn: inout Turn) {
        if core.configuration.rules.sendsHintsBeforeHandoff {
            hints.hurry()
            hints.send(&core, &turn)
        }
        evictions.send(&core, &turn)
    }

    /// Encodes what a slice's next primary needs, for a handoff or a checkpoint. `now` is in monotonic milliseconds.
    func appendState(of local: LocalSlice, to buffer: inout ByteBuffer, now: UInt64) {
        recentWrites.append(local, to: &buffer, now: now)
    }

    /// Reads what `appendState` wrote. `local` is nil for a slice of another shard, whose state is skipped.
    mutating func restoreState(of local: LocalSlice?, from reader: inout ByteReader, now: UInt64) throws(MalformedBytes)
    {
        guard let local else { return try RecentWrites.skip(&reader) }
        try recentWrites.replace(local, from: &reader, now: now)
    }

    // MARK: - Reads

    /// Called when a read's key is not in memory, and the shard has a disk.
    @inline(__always)
    static func findOnDisk(_ read: KeyRead, _ core: inout ShardCore, _ turn: borrowing Turn) -> Lookup<ItemView> {
        ShardDisk.find(read, &core, turn)
    }

    /// Called after a lookup that counts as an access has found its item.
    @inline(__always)
    mutating func didAccess(_ read: KeyRead, _ core: borrowing ShardCore, _ turn: inout Turn) {
        sampling.didRead(hash: read.hash, key: read.key, isHit: true, core, &turn)
    }

    /// Called when a lookup has found nothing. Returns false if the miss must not be shown yet.
    @inline(__always)
    mutating func admitMiss(
        _ read: KeyRead,
        _ local: LocalSlice,
        _ core: borrowing ShardCore,
        _ turn: inout Turn
    ) -> Bool {
        if grants.holdsValue(read.hash, local, turn.now.instant) { return false }
        if read.isAccess { sampling.didRead(hash: read.hash, key: read.key, isHit: false, core, &turn) }
        return true
    }

    /// Called when a read in `ShardPlane.execute` has found its item.
    @inline(__always)
    mutating func didHit(_ frame: RequestFrame) { cacheAside.didFind(frame) }

    /// Called when a request has found nothing at the primary. Returns its reply, or nil for a plain miss.
    @inline(__always)
    mutating func didMiss(
        _ frame: RequestFrame,
        hash: UInt64,
        _ origin: Origin,
        _ core: inout ShardCore,
        _ context: Context
    ) -> ReplyHead? {
        let head = cacheAside.didMiss(frame, hash: hash, origin, &core, context)
        // A read that waits for a refill is executed again.
        if frame.verb != .inspect, head?.status != .refilling {
            core.store.countMisses(1, hash: hash, key: frame.key, now: context.now)
        }
        return head
    }

    /// Called when a read in `ShardPlane.execute` has got `Lookup.elsewhere`. A feature that is the cause starts to remove it.
    @inline(__always)
    mutating func didDeclineRead(
        _ hash: UInt64,
        _ slice: ShardSlice,
        _ origin: Origin,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> ReadDecision {
        if grants.holdsValue(hash, slice.local, turn.now.instant), core.serves(slice.number), turn.mayServe {
            guard let until = grants.revoke(hash, for: origin.worker, &core, &turn) else { return .retry }
            return .awaitsHolders(until: until)
        }
        guard core.hasDisk, core.serves(slice.number), turn.mayServe else { return .proceed }
        return disk.repairs.repair(hash, &core, &turn) ? .later : .proceed
    }

    /// Called before the lookup for a gateway or node that asks to read a key locally. Returns false to refuse it.
    @inline(__always)
    func mayGrant(in slice: ShardSlice, _ core: borrowing ShardCore, _ now: Now) -> Bool {
        grants.mayGrant(in: slice, core, now)
    }

    /// Called after that lookup. Records the grant, and returns its end and whether it covers the holder's own writes; nil if
    /// a feature refuses it.
    @inline(__always)
    mutating func grant(
        _ read: KeyRead,
        _ candidate: ShardGrants.Candidate,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> (until: Instant, coversWrites: Bool)? {
        let (hasValue, reads) = (candidate.expiry != nil, candidate.reads)
        let isWatched = cacheAside.watchesMisses(of: read.key)
        if isWatched, !hasValue, core.configuration.rules.grantsSpareCacheAsideMisses { return nil }
        let until = grants.add(
            read,
            candidate,
            core.local(read.slice),
            slices: core.slices.count,
            &core.counters,
            &turn
        )
        if until != nil { sampling.sampler.countReads(reads, isHit: hasValue) }
        if until != nil, !hasValue, reads > 0 {
            core.store.countMisses(reads, hash: read.hash, key: read.key, now: turn.now)
        }
        // A holder's own delete would leave such a miss, and a hold-off shortens a write's lifetime unseen.
        let coversWrites = !isWatched || !core.configuration.rules.keptWritesSpareCacheAside
        return until.map { ($0, coversWrites) }
    }

    // MARK: - Writes

    /// Called some time before a write of the slice.
    @inline(__always)
    func prefetchWrite(_ local: LocalSlice) { recentWrites.prefetch(local) }

    /// Called before a request that may have been delayed goes to `ShardPlane.execute`. Returns nil if it may.
    @inline(__always)
    func refusal(of frame: RequestFrame, hash: UInt64, _ core: borrowing ShardCore, _ context: Context) -> LateWrite? {
        LateWrite.find(frame, hash: hash, recentWrites, core, context)
    }

    /// Called when the primary has admitted a write. Returns when its wait ends at the latest; nil if it may run now.
    @inline(__always)
    mutating func delayWrite(
        _ frame: RequestFrame,
        hash: UInt64,
        _ origin: Origin,
        from peer: PeerNumber,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Instant? {
        guard grants.count > 0, core.configuration.rules.writesRevokeGrants else { return nil }
        // A sender drops no grant before a read, or before a removal that this node has made up.
        let isSent = peer != .none && !frame.isRead && frame.id != 0
        let link = HolderLink(worker: origin.worker, number: origin.link)
        let write = isSent ? ShardGrants.LinkWrite(link: link, frame: frame) : nil
        return grants.revoke(hash, for: origin.worker, before: write, &core, &turn)
    }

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
        guard cacheAside.willWrite(&operation, of: frame, &core, &turn) else { return .skip }
        guard operation.isExpired || frame.abandonedAgeMilliseconds != 0 else { return .proceed }
        return EqualSet.skips(operation, of: frame, &recentWrites, core, turn.context) ? .skip : .proceed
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

    // MARK: - Other events of requests

    /// Called before this node, as a replica, forwards a request for the key to its primary.
    @inline(__always)
    func willForward(_ hash: UInt64, to primary: PeerNumber, _ core: inout ShardCore, _ turn: inout Turn) {
        AccessReports.sendReads(of: hash, to: primary, &core, &turn)
    }

    /// Called when a feature has postponed a request. `peer` is its coordinator, if that is another node.
    func didPostpone(_ hash: UInt64, from peer: PeerNumber, _ core: inout ShardCore, _ now: Now) {
        // A node restarts only after its requests have ended, so these must not wait for an item that returns with it.
        let isStopping = peer == .none ? core.placement.isStopping : core.peers[peer]?.isStopping == true
        if core.hasDisk, isStopping { disk.repairs.stopAwaitingReplica(for: hash, &core, now: now) }
    }

    /// Called when the client that was to refill a key has closed its connection.
    mutating func endRefill(_ frame: RequestFrame, _ core: borrowing ShardCore, _ turn: inout Turn) {
        cacheAside.endRefill(frame, core, &turn)
    }

    // MARK: - Flushes

    /// Called before the primary flushes a slice. Returns whether the flush has to wait.
    ///
    /// - Parameter tenant: nil if the keys of any may be flushed.
    mutating func delayFlush(_ slice: ShardSlice, tenant: UInt32?, _ core: inout ShardCore, _ turn: inout Turn) -> Bool
    {
        core.configuration.rules.flushesRevokeGrants
            && grants.revoke(slice.local, tenant: tenant, &core.counters, &turn)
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

    /// Called when the cluster log flushes all slices by prefix.
    mutating func flush(by rule: FlushRule, _ core: inout ShardCore, _ turn: inout Turn) {
        flushes.applyToAllSlices(rule, &core, &turn)
        didFlush(rule.filter, core, turn.context)
    }

    /// Called after any of the shard's slices were flushed by prefix. Only the matching keys have changed.
    private mutating func didFlush(_ filter: FlushFilter, _ core: borrowing ShardCore, _ context: Context) {
        if core.configuration.rules.prefixFlushesSupersedeWrites {
            recentWrites.noteFlush(filter, now: context.monotonicMilliseconds)
        }
        cacheAside.didFlush(filter, context)
        if core.hasDisk { disk.forgetListed() }
    }

    // MARK: - Streams, at the primary

    /// Called before a part of a resync is sent on the slice's stream at `index`.
    func willSendPart(of slice: ShardSlice, on index: Int, _ core: borrowing ShardCore, _ turn: inout Turn) {
        // The part confirms items on disk without their keys. By the end of the resync, their rule may be gone here.
        guard core.configuration.rules.resyncsCarryFlushRules else { return }
        ShardFlushes.send(core.store.flushRules[slice.number], of: slice, on: index, &turn)
    }

    /// Called after a part of a resync was sent. `reads` are the hashes of its items that clients have read.
    func didSendPart(reads: [UInt64], to peer: PeerNumber, _ core: inout ShardCore, _ turn: inout Turn) {
        // Stubs that the replica has recovered from its disk count as unread.
        if core.hasDisk { AccessReports.send(reads, to: peer, &core, &turn) }
    }

    /// Called at the first acknowledgement of a replica that the log does not list as in sync yet.
    @inline(__always)
    func replicaDidCatchUp(_ peer: PeerNumber, _ slice: ShardSlice, _ core: inout ShardCore, _ turn: inout Turn) {
        if core.configuration.rules.repeatsAccessHints { hints.repeatHints(of: slice.number, to: peer, &core, &turn) }
        SharedEvictions.repeatEvictions(of: slice, to: peer, &core, &turn)
    }

    // MARK: - Streams, at a replica

    /// Called before a stream's next entry is applied. Returns whether to hold it back; see `ShardDisk.mustHold`.
    @inline(__always)
    func mustHold(_ entry: EntryFrame, isResumed: Bool, _ core: borrowing ShardCore, now: Instant) -> Bool {
        core.hasDisk && disk.mustHold(entry, isResumed: isResumed, core, now: now)
    }

    /// Called after that entry was held back. `takeHeldSlice` returns the slice when its stream may continue.
    @inline(__always)
    mutating func didHold(_ slice: ShardSlice, _ core: inout ShardCore) { disk.noteHeld(slice, &core) }

    /// Called for an entry of the kind `flushRules`.
    func applyFlushRules(
        _ reader: inout ByteReader,
        to slice: ShardSlice,
        _ core: inout ShardCore
    ) throws(MalformedBytes) {
        try ShardFlushes.apply(&reader, to: slice, &core)
    }

    /// Called before the last entry of a resync is applied. Returns whether the resync has to begin again, because this
    /// node's own flushes may have hidden items that it was sent.
    func restartsResync(
        before end: EntryFrame,
        _ slice: ShardSlice,
        _ core: inout ShardCore
    ) throws(MalformedBytes) -> Bool {
        var reader = ByteReader(end.payload)
        return flushes.forgetFlushes(of: slice.number, beyond: try SliceVersions(&reader), &core)
    }

    /// Called after this node has acknowledged an offer or entries of a slice that it has completely.
    @inline(__always)
    mutating func didAcknowledge(
        _ slice: ShardSlice,
        to target: Turn.Target,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        if evictions.hasMissingItems { evictions.reportMissing(of: slice.number, to: target, &core, &turn) }
    }

    /// Called before this node asks for the next part of a comparison.
    mutating func willCompare(_ core: inout ShardCore, _ turn: inout Turn) {
        // Without these reports, the primary would send an item again, and then evict it.
        evictions.send(&core, &turn)
    }

    // MARK: - The features' own frames

    /// Called for a peer's access hints, which are all for this shard's slices. `isReader`: the peer serves reads.
    mutating func receive(
        _ frame: AccessesFrame,
        _ range: Range<Int>,
        from peer: PeerNumber,
        isReader: Bool,
        _ core: inout ShardCore,
        _ now: Now
    ) {
        AccessReports.receive(frame, range, from: peer, isReader: isReader, &core, now)
        sampling.sampleReplicaReads(frame, range, core, now: now)
    }

    /// Called for a peer's evictions, which are all in this shard's slices.
    mutating func receive(
        _ frame: EvictionsFrame,
        _ range: Range<Int>,
        from peer: PeerNumber,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        SharedEvictions.receive(frame, range, from: peer, &disk, &core, &turn)
    }

    /// Called for a request or a response in the repair of an item.
    mutating func receive(_ frame: RepairFrame, from peer: PeerNumber, _ core: inout ShardCore, _ turn: inout Turn) {
        disk.receive(frame, from: peer, &core, &turn)
    }

    // MARK: - Work that needs records from the disk

    /// Called when a resync or a summary of deletes needs an item. Returns whether it is lost, and is being repaired.
    @discardableResult
    mutating func repairIfLost(_ hash: UInt64, _ core: inout ShardCore, _ turn: inout Turn) -> Bool {
        disk.repairs.repair(hash, &core, &turn)
    }

    /// Called when a part of a resync or of a comparison has to wait for records.
    mutating func requestRecords(_ items: [DiskItem], for purpose: DiskJob.Purpose, _ core: borrowing ShardCore) {
        disk.request(items, for: purpose, core)
    }

    /// Called when a listing has to wait for records; see `ShardDisk.readAhead`.
    mutating func readAhead(
        _ slice: Int,
        from position: UInt64,
        tenant: UInt32,
        _ allowance: inout ReadAhead,
        _ core: borrowing ShardCore,
        _ now: Now
    ) {
        disk.readAhead(slice, from: position, tenant: tenant, &allowance, core, now)
    }

    /// Called when a listing reaches an item on disk. Returns its `ListedItem`; nil if the record has not been read.
    mutating func takeListed(_ item: ItemView) -> [UInt8]? { disk.takeListed(item) }

    /// Called when an item's record cannot be read; see `ItemRepairer.discard`.
    @discardableResult
    func discard(unreadable item: DiskItem, _ core: inout ShardCore, now: Now) -> Bool {
        disk.repairs.discard(unreadable: item, &core, now: now)
    }

    /// Called when the records of a job have been read. The caller continues a pull.
    mutating func didReadRecords(of job: DiskJob, _ batch: DiskBatch, _ core: inout ShardCore, _ turn: inout Turn) {
        let now = turn.now
        for item in batch.unreadable { discard(unreadable: item, &core, now: now) }
        for item in job.items { if let record = batch[item.hash] { core.store.removeIfFlushed(record) } }
        switch job.purpose {
        case .pull: break
        case .restore(let peer):
            for item in job.items {
                SharedEvictions.restore(item.hash, at: peer, records: batch, &disk, &core, &turn)
                if let record = batch[item.hash] { core.store.renew(overruling: record, now: now) }
            }
        case .repair(let frame, let peer):
            for item in job.items where batch[item.hash] == nil { discard(unreadable: item, &core, now: now) }
            disk.receive(frame, from: peer, records: batch, &core, &turn)
        case .listing: disk.finishListing(job.items, batch, core, now)
        case .flushSweep: flushes.confirm(batch, &core, now: now.instant)
        }
    }

    // `DiskWork` polls the following.

    /// Whether no job and no stream waits for the disk.
    var isDiskIdle: Bool { disk.isIdle }
    var heldSliceCount: Int { disk.heldSliceCount }

    mutating func takeDiskJob() -> DiskJob? { disk.takeJob() }

    /// See `ShardDisk.takeHeldSlice`.
    mutating func takeHeldSlice(_ core: borrowing ShardCore, now: Instant) -> ShardSlice? {
        disk.takeHeldSlice(core, now: now)
    }

    // MARK: - Commands of the replication plane

    /// Called before a command that may change any item, or the meaning of its miss, without a request.
    mutating func willChangeAllKeys(_ core: inout ShardCore, _ turn: inout Turn) {
        grants.didLoseAll(&core.counters, &turn)
    }

    /// Called after the shard has adopted a new ring.
    mutating func follow(_ placement: DesiredPlacement) { evictions.follow(placement) }

    mutating func adoptCacheAside(of topology: Topology, _ core: borrowing ShardCore, _ context: Context) {
        cacheAside.adopt(topology, core, context)
    }

    /// See `ReplicationCommand.clockAhead`.
    mutating func setClockAhead(_ isAhead: Bool) { cacheAside.isClockAhead = isAhead }

    /// See `ItemRepairer.branch`.
    mutating func setRepairBranch(_ branch: UInt64?) { disk.repairs.branch = branch }

    // MARK: - The timer tick

    /// Called more often than the tick while the shard has flush rules. Returns true to be called again under the next hold of
    /// the lock.
    mutating func sweep(_ core: inout ShardCore, now: Instant) -> Bool {
        flushes.advance(&disk, &core, now: now)
    }

    /// Called once in every tick, before the store's housekeeping.
    mutating func advance(_ core: inout ShardCore, _ turn: inout Turn) {
        if reportRounds.isDue(core, now: turn.now.instant) {
            hints.send(&core, &turn)
            evictions.send(&core, &turn)
        }
        cacheAside.expire(turn.context)
        grants.advance(now: turn.now.instant)
        if core.hasDisk { disk.expire(now: turn.now.instant) }
    }

    /// Called after the store's housekeeping, which may have found lost items.
    mutating func finishTick(_ core: inout ShardCore, _ turn: inout Turn) {
        if core.hasDisk { disk.repairs.advance(&core, &turn) }
    }

    /// Whether no feature waits for the next tick to repeat a request.
    var isQuiet: Bool { disk.repairs.isIdle }

    // MARK: - Statistics

    var grantCount: Int { grants.count }
    var cacheAsideCounts: [String: CacheAsideCounts] { cacheAside.counts }
    var observedCounts: [String: ObservedCounts] { cacheAside.observedCounts }
    var matchedExceptions: [String] { cacheAside.exceptions.matched }

    /// See `KeySampler.drain`.
    mutating func drainSamples(into samples: inout KeySamples, next share: KeyShare, eventsMax: Int) {
        sampling.sampler.drain(into: &samples, next: share, eventsMax: eventsMax)
    }
}

extension RequestFrame {
    /// The outcome of a kept delete that spares a newer item, or of an outdated refill.
    var outcomeOfSkippedWrite: Outcome {
        isKeptDelete ? .exists : verb == .add ? .droppedAdd : .stored(unique: 0, valueBytes: value.count)
    }
}
