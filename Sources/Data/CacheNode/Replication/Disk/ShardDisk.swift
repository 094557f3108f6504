import CacheStore
import ClusterCore
import DequeModule
import PeerProtocol

/// What a shard does about its items on disk.
///
/// Nothing waits under the shard's lock. A request that needs a record waits in its worker's `WaitTable`, and other work
/// becomes a `DiskJob`. Either is then executed again from the start, with the record at hand.
struct ShardDisk {
    private let inPlace = InPlace()
    private var jobs = DiskJobs()
    private var listed = ListedRecords()
    /// The slices whose next entry is held back because the disk is behind, oldest first.
    private var heldSlices: Deque<Int> = []
    var repairs = ItemRepairer()

    /// Whether no job and no stream waits for the disk.
    var isIdle: Bool { jobs.isEmpty && heldSlices.isEmpty }

    mutating func expire(now: Instant) { listed.expire(now: now) }

    // MARK: - Clients' requests

    /// The part of `ShardPlane.lookUp` for a key that is not in memory.
    @inline(never)
    static func find(_ read: KeyRead, _ core: inout ShardCore, _ turn: borrowing Turn) -> Lookup<ItemView> {
        let (record, now) = (turn.diskRecord.flatMap { $0.item.hash == read.hash ? $0 : nil }, turn.now)
        if let record { core.store.removeIfFlushed(record) }
        guard let record, let item = core.store.item(in: record, now: now) else {
            guard core.store.isOnDisk(hash: read.hash, now: now) else { return .miss }
            return core.store.lostItem(hash: read.hash, now: now) == nil ? .awaitsItem : .elsewhere
        }
        guard item.key.count == read.key.count, item.key.elementsEqual(read.key) else { return .miss }
        if read.needsPrimaryWrite(item) { return .elsewhere }
        if read.isAccess { core.store.noteRead(of: record, now: now) }
        return .hit(item)
    }

    /// Brings the item of a write into memory if that is needed. Returns nil if the write can be executed now.
    @inline(never)
    mutating func willWrite(
        _ operation: Operation,
        of frame: RequestFrame,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> WriteDecision? {
        guard let disk = core.store.disk else { return nil }
        let (hash, now) = (operation.hash, turn.now)
        var needsItem = operation.needsItem
        if frame.isKeptDelete, ItemAge.needsRecord(for: frame, hash: hash, core, turn.context) { needsItem = true }
        let needsRecord = needsItem && core.store.isOnDisk(hash: hash, now: now)
        // Whatever enters the memory pushes as much out of it.
        if needsRecord || frame.value.count >= max(1, disk.configuration.itemBytesMin),
            core.configuration.rules.throttlesForDisk,
            !disk.admitsWrite(of: hash, bytes: frame.value.count, now: now.instant)
        {
            core.counters.diskThrottledRequests += 1
            return .later
        }
        guard needsRecord else { return nil }
        if let record = turn.diskRecord, record.item.hash == hash { core.store.promote(record, now: now) }
        guard core.store.isOnDisk(hash: hash, now: now) else { return nil }
        return repairs.repair(hash, &core, &turn) ? .later : .awaitsItem
    }

    // MARK: - Background work

    /// Returns false if there is no room for the job.
    @discardableResult
    mutating func request(_ items: [DiskItem], for purpose: DiskJob.Purpose, _ core: borrowing ShardCore) -> Bool {
        let isAdded = jobs.add(DiskJob(purpose: purpose, items: items))
        core.store.disk?.wakeReplication()
        return isAdded
    }

    mutating func takeJob() -> DiskJob? { jobs.take() }

    /// Handles a frame of a repair. `records` is nil unless a request has waited for them.
    mutating func receive(
        _ frame: RepairFrame,
        from peer: PeerNumber,
        records: DiskBatch? = nil,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        guard let needed = repairs.receive(frame, from: peer, records: records, &core, &turn), records == nil else {
            return
        }
        request([needed], for: .repair(frame, from: peer), core)
    }

    // MARK: - Listings

    /// Asks for the records that a listing will need from `position` on, as far as `allowance` lasts.
    mutating func readAhead(
        _ slice: Int,
        from position: UInt64,
        tenant: UInt32,
        _ allowance: inout ReadAhead,
        _ core: borrowing ShardCore,
        _ now: Now
    ) {
        guard core.serves(slice) else { return }
        var items: [DiskItem] = []
        _ = core.store.scan(slice: slice, from: position, now: now) { item in
            var wanted: DiskItem?
            if item.isOnDisk, item.tenant == tenant {
                wanted = core.store.diskItem(hash: item.hash, now: now)
                if let lost = core.store.lostItem(hash: item.hash, now: now) { repairs.beginInBackground(lost) }
            }
            if let wanted, listed.request(wanted) { items.append(wanted) }
            allowance.count(wanted)
            return !allowance.isUsedUp
        }
        if !items.isEmpty { request(items, for: .listing, core) }
    }

    /// Keeps what a listing will show of these items.
    mutating func finishListing(_ items: [DiskItem], _ batch: DiskBatch, _ core: borrowing ShardCore, _ now: Now) {
        for item in items {
            var bytes = batch.isAbandoned ? [UInt8]() : nil
            if let record = batch[item.hash], let found = core.store.item(in: record, now: now) {
                var buffer = ByteBuffer()
                ListedItem(found, now: now).append(to: &buffer)
                bytes = buffer.array()
            }
            listed.finish(item, bytes)
        }
    }

    /// Has listings read their records again, because some of the items may have been flushed.
    mutating func forgetListed() { listed.removeReady() }

    /// See `ListedRecords.take`.
    mutating func takeListed(_ item: ItemView) -> [UInt8]? { listed.take(item) }

    // MARK: - Back-pressure at a replica

    /// Whether a stream's next entry would push more out of memory than the disk takes. If the entry is held back, its
    /// writer waits for the acknowledgement.
    ///
    /// - Parameter isResumed: the entry has waited before, so it does not queue behind others.
    @inline(never)
    func mustHold(_ entry: EntryFrame, isResumed: Bool, _ core: borrowing ShardCore, now: Instant) -> Bool {
        guard let disk = core.store.disk, core.configuration.rules.replicasWaitForDisk,
            entry.kind == .stored || entry.kind == .joined || entry.kind == .part || entry.kind == .snapshot,
            entry.payload.count >= disk.configuration.itemBytesMin
        else { return false }
        return (!isResumed && !heldSlices.isEmpty) || disk.pressure(now: now) == .severe
    }

    mutating func noteHeld(_ slice: ShardSlice, _ core: inout ShardCore) {
        core.counters.diskHeldEntries += 1
        if !heldSlices.contains(slice.number) { heldSlices.append(slice.number) }
        core.store.disk?.wakeReplication()
    }

    var heldSliceCount: Int { heldSlices.count }

    /// Removes and returns the slice that has waited longest; nil while the disk is still behind.
    mutating func takeHeldSlice(_ core: borrowing ShardCore, now: Instant) -> ShardSlice? {
        guard core.store.disk?.pressure(now: now) != .severe, let slice = heldSlices.popFirst() else { return nil }
        return core.slice(slice)
    }
}

/// How far a listing looks ahead for items on disk.
struct ReadAhead {
    private var visits = 4096
    private var records = 256
    private var bytes = 4 << 20

    var isUsedUp: Bool { visits <= 0 || records <= 0 || bytes <= 0 }

    /// Counts an item that was looked at, and its record if that is needed.
    mutating func count(_ item: DiskItem?) {
        visits -= 1
        if let item { (records, bytes) = (records - 1, bytes - item.range.count) }
    }
}
