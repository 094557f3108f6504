import CacheStore
import ClusterCore
import DequeModule
import PeerProtocol

// What a shard does about its items on disk.
//
// Nothing waits under the shard's lock. A request that needs a record waits in its worker's `WaitTable`, and other work
// becomes a `DiskJob`. Either is then executed again from the start, with the record at hand.

extension ShardPlane {
    // MARK: - Clients' requests

    /// The part of `lookUp` for a key that is not in memory.
    @inline(never)
    mutating func findOnDisk(_ read: KeyRead, _ turn: borrowing Turn) -> Lookup<ItemView> {
        let record = turn.diskRecord.flatMap { $0.item.hash == read.hash ? $0 : nil }
        if let record, !configuration.rules.repeatsPendingLookups { return .hit(Shard.item(asReadIn: record)) }
        guard let record, let item = store.item(in: record, now: turn.now) else {
            guard store.isOnDisk(hash: read.hash, now: turn.now) else { return .miss }
            return store.lostItem(hash: read.hash, now: turn.now) == nil ? .pending : .elsewhere
        }
        guard item.key.count == read.key.count, item.key.elementsEqual(read.key) else { return .miss }
        if read.needsPrimaryWrite(item) { return .elsewhere }
        if read.verb != .inspect, !read.options.contains(.leavesNoTrace) { store.noteRead(of: record, now: turn.now) }
        return .hit(item)
    }

    /// Brings the item of a write into memory if that is needed. Nil if the write can be executed now.
    @inline(never)
    mutating func prepareDisk(for frame: RequestFrame, hash: UInt64, _ turn: inout Turn) -> Execution? {
        guard let disk = store.disk else { return nil }
        let now = turn.now
        let needsRecord = frame.operation(hash: hash, now: now).needsItem && store.isOnDisk(hash: hash, now: now)
        // Whatever enters the memory pushes as much out of it.
        if needsRecord || frame.value.count >= max(1, disk.configuration.itemBytesMin),
            configuration.rules.throttlesForDisk, disk.pressure(now: now.instant) != .none
        {
            counters.diskThrottledRequests += 1
            return .later
        }
        guard needsRecord else { return nil }
        if let record = turn.diskRecord, record.item.hash == hash { store.promote(record, now: now) }
        guard store.isOnDisk(hash: hash, now: now) else { return nil }
        return repair(hash, &turn) ? .later : .awaitsItem
    }

    func diskItem(hash: UInt64, now: Now) -> DiskItem? { store.diskItem(hash: hash, now: now) }

    mutating func promote(_ record: DiskRecord, now: Now) { store.promote(record, now: now) }

    /// An unreadable item is repaired if another node may have it, and else evicted. Where the cluster has no repairs, a
    /// replica does not make its primary evict too, but asks for the item.
    ///
    /// - Returns: whether its reads miss from now on. They do not if the record was merely outdated.
    @discardableResult
    mutating func discard(unreadable item: DiskItem, now: Now) -> Bool {
        let (slice, wasOnDisk) = (Slice.index(of: item.hash), store.isOnDisk(hash: item.hash, now: now))
        store.discard(
            unreadable: item,
            isMissing: !serves(slice) && roles.isInSync(slice - slices.lowerBound),
            now: now
        )
        if let lost = store.lostItem(hash: item.hash, now: now) { evictIfLastCopy(lost, now: now) }
        return serves(slice) && wasOnDisk && !store.isOnDisk(hash: item.hash, now: now)
    }

    // MARK: - Background work

    /// Returns false if there is no room for the job.
    @discardableResult
    mutating func request(_ items: [DiskItem], for purpose: DiskJob.Purpose) -> Bool {
        defer { store.disk?.wakeReplication() }
        return withDiskJobs { $0.add(DiskJob(purpose: purpose, items: items)) }
    }

    mutating func finish(_ job: DiskJob, _ batch: DiskBatch, _ turn: inout Turn) {
        let now = turn.now
        for item in batch.unreadable { discard(unreadable: item, now: now) }
        switch job.purpose {
        case .pull(let slice, let stream, let peer, let request):
            guard let index = states[slice - slices.lowerBound].streams.index(of: stream, to: peer) else { return }
            if batch.isAbandoned {
                if request.comparison != nil { return endComparison(slice, stream: stream, with: peer, &turn) }
                // The replica will count as in sync, so the primary must not keep what it cannot send.
                for item in job.items where batch[item.hash] == nil { discard(unreadable: item, now: now) }
            }
            answer(request, slice, stream: index, records: batch, &turn)
            refreshService(slice - slices.lowerBound)
        case .restore(let peer):
            for item in job.items {
                restore(item.hash, at: peer, records: batch, &turn)
                if let record = batch[item.hash] { store.renew(overruling: record, now: now) }
            }
        case .repair(let frame, let peer):
            for item in job.items where batch[item.hash] == nil { discard(unreadable: item, now: now) }
            receive(frame, from: peer, records: batch, &turn)
        case .listing:
            for item in job.items {
                var bytes = batch.isAbandoned ? [UInt8]() : nil
                if let found = batch[item.hash].flatMap({ store.item(in: $0, now: now) }) {
                    var buffer = ByteBuffer()
                    ListedItem(found, now: now).append(to: &buffer)
                    bytes = buffer.array()
                }
                withDiskJobs { $0.listed.finish(item, bytes) }
            }
        }
    }

    /// Asks for the records that a listing will need from `position` on, as far as `allowance` lasts.
    mutating func readAhead(
        _ slice: Int,
        from position: UInt64,
        tenant: UInt32,
        _ allowance: inout ReadAhead,
        _ now: Now
    ) {
        guard serves(slice) else { return }
        var (items, lost) = ([DiskItem](), [LostItem]())
        _ = store.scan(slice: slice, from: position, now: now) { item in
            let wanted = item.isOnDisk && item.tenant == tenant ? store.diskItem(hash: item.hash, now: now) : nil
            if let wanted { items.append(wanted) }
            if item.isOnDisk, item.tenant == tenant, let found = store.lostItem(hash: item.hash, now: now) {
                lost.append(found)
            }
            allowance.count(wanted)
            return !allowance.isUsedUp
        }
        withDiskJobs { for item in lost where $0.repairs.hasRoomForBackground { $0.repairs.begin(item) } }
        withDiskJobs { jobs in items.removeAll { !jobs.listed.request($0) } }
        if !items.isEmpty { request(items, for: .listing) }
    }

    // MARK: - Back-pressure at a replica

    /// Holds the next entry of a stream back if it would push more out of memory than the disk takes. Its writer then waits for
    /// the acknowledgement. Returns whether it did.
    ///
    /// - Parameter isResumed: it has waited before, so it does not queue behind others.
    @inline(never)
    mutating func holdForDisk(_ entry: EntryFrame, body: UnsafeRawBufferPointer, isResumed: Bool, now: Instant) -> Bool
    {
        guard let disk = store.disk, configuration.rules.replicasWaitForDisk,
            entry.kind == .stored || entry.kind == .part || entry.kind == .snapshot,
            entry.payload.count >= disk.configuration.itemBytesMin,
            (!isResumed && !diskJobs.heldSlices.isEmpty) || disk.pressure(now: now) == .severe,
            reordering.hold(entry.sequence, body: body, in: &states[entry.slice - slices.lowerBound].source)
        else { return false }
        counters.diskHeldEntries += 1
        withDiskJobs { if !$0.heldSlices.contains(entry.slice) { $0.heldSlices.append(entry.slice) } }
        disk.wakeReplication()
        return true
    }

    /// Applies held entries while the disk keeps up. Returns whether nothing waits for the disk afterwards.
    mutating func resumeHeldStreams(_ turn: inout Turn) -> Bool {
        for _ in 0..<min(diskJobs.heldSlices.count, Self.slicesPerStep) {
            guard store.disk?.pressure(now: turn.now.instant) != .severe,
                let slice = withDiskJobs({ $0.heldSlices.popFirst() })
            else { break }
            resumeStream(of: slice, &turn)
        }
        return diskJobs.isIdle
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
