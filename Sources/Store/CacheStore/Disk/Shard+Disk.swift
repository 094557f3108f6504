public import ClusterCore

// A shard's items on disk. `find` and `look` miss them, and other views of them have `isOnDisk`. The caller reads the record
// without the shard's lock, and comes back with it. By then the item may have changed, so the stub is looked up again.
extension Shard {
    public var disk: DiskLog? { items.disk }

    /// The live item of a hash, if it is on disk and not lost.
    public func diskItem(hash: UInt64, now: Now) -> DiskItem? {
        guard let slot = liveStub(hash, now), !items.stub(slot.pointee).isLost else { return nil }
        return items.disk?.item(items.stub(slot.pointee).fields)
    }

    public var hasItemsOnDisk: Bool { items.stubs.count > 0 }

    public func isOnDisk(hash: UInt64, now: Now) -> Bool { liveStub(hash, now) != nil }

    /// The item that a record was read for; nil if that has changed or left the disk since, or was flushed; see
    /// `removeIfFlushed`. It borrows the record's bytes.
    public func item(in record: DiskRecord, now: Now) -> ItemView? {
        guard let slot = liveStub(record.item.hash, now), items.record(slot.pointee).version == record.item.version,
            !items.isHidden(record)
        else { return nil }
        // An altered item that was promoted and demoted meanwhile has the same version, but its state is in a newer record.
        return record.item.isAltered && items.stub(slot.pointee).alteration == nil ? nil : items.view(record, slot)
    }

    func liveStub(_ hash: UInt64, _ now: Now) -> SlotPointer? {
        guard items.stubs.count > 0, let slot = items.locateStub(hash) else { return nil }
        return items.isDead(items.record(slot.pointee), hash, now) ? nil : slot
    }

    // MARK: Back to memory

    /// Counts a read of `item(in:)`. An item that is read again soon returns to memory. Where reads are spread evenly,
    /// promoting more would only cause writes.
    public mutating func noteRead(of record: DiskRecord, now: Now) {
        let hash = record.item.hash
        guard let slot = liveStub(hash, now) else { return }
        items.counters.diskHits &+= 1
        if Slot.frequency(slot.pointee) < Slot.frequencyMax { hint(hash) }
        noteUse(slot, hash, now)
        if Slot.frequency(slot.pointee) == record.inheritedFrequency {
            Slot.raiseFrequency(slot)
            hint(hash)
        }
        guard cleaner.ghosts.noteDiskHit(hash, itemsInMemory: items.itemCount - items.stubs.count),
            items.disk?.pressure(now: now.instant) == DiskLog.Pressure.none
        else { return }
        promote(record, isRead: true, now: now)
    }

    /// Moves `item(in:)` to memory, as it is. Without room for it, it is evicted.
    public mutating func promote(_ record: DiskRecord, isRead: Bool = false, now: Now) {
        removeIfFlushed(record)
        guard let item = item(in: record, now: now), let value = item.value.whole else { return }
        releaseLimbo()
        let content = Content(
            hash: item.hash,
            key: item.key,
            first: value,
            flags: item.flags,
            expiry: item.expiry,
            version: item.version,
            unique: item.unique,
            metaFlags: item.metaFlags,
            isFetched: item.isFetched,
            pool: .main,
            // It would be compressed under the shard's lock.
            staysPlain: value.count >= LargeWrite.valueBytesMin && compression != .always
        )
        let totalItems = items.counters.totalItems
        guard write(content, over: items.locateStub(item.hash), now: now), let slot = items.locate(item.hash, item.key)
        else {
            countEviction(ofUnplaced: item.hash)
            return
        }
        (items.counters.totalItems, items.counters.promotions) = (totalItems, items.counters.promotions &+ 1)
        if !isRead { items.record(slot.pointee).noteAccess(item.lastAccess, isRead: false) }
    }

    // MARK: Changes without the record

    /// Gives up a damaged record, unless its stub has changed since.
    ///
    /// - Parameter isMissing: see `Cleaner.discard(unreadable:)`.
    public mutating func discard(unreadable item: DiskItem, isMissing: Bool, now: Now) {
        guard let slot = items.locateStub(of: item) else { return }
        releaseLimbo()
        cleaner.discard(unreadable: slot, item.hash, isMissing: isMissing, &items, now: now)
    }

    /// Gives an item on disk that has `version` another state. False, and it may be gone, if there is no room for that.
    mutating func alterStub(_ hash: UInt64, from version: UInt64, to state: ItemState, now: Now) -> Bool {
        guard let before = items.locateStub(hash) else { return false }
        if items.stub(before.pointee).alteration == nil, !makeRoomForStub(now: now) { return false }
        guard let slot = items.locateStub(hash), items.record(slot.pointee).version == version else { return false }
        var stub = items.stub(slot.pointee).fields
        (stub.version, stub.expiry) = (state.version, state.expiry)
        stub.alteration = Stub.Alteration(unique: state.unique, metaFlags: state.metaFlags)
        return items.replaceStub(slot, with: stub, now: now)
    }

    /// Adds the stub of another store or of a summary, in place of an earlier one with its hash.
    mutating func insert(_ stub: Stub.Fields, now: Now) {
        if let old = items.locateStub(stub.hash) { items.unlink(old, stub.hash) }
        makeRoomInIndex(stub.hash, now: now)
        if makeRoomForStub(now: now), !items.index.isFull(stub.hash) { items.link(stub, now: now) }
    }

    // MARK: For the `DiskCleaner`

    /// Adds a summary's entry to the survey of its region.
    func count(_ entry: Stub.Fields, in survey: inout RegionSurvey, now: Now) {
        guard let slot = liveStub(entry.hash, now), items.stub(slot.pointee).range == entry.range else { return }
        if kept.isUnconfirmed(Slice.index(of: entry.hash)) {
            survey.unconfirmedBytes += entry.range.count
        } else if Slot.frequency(slot.pointee) > 0 {
            survey.readBytes += entry.range.count
        }
    }

    /// Applies the treatment to the item of a summary's entry. Returns the item if it must be copied.
    mutating func review(_ entry: Stub.Fields, _ treatment: RegionTreatment, now: Now) -> DiskItem? {
        guard let disk = items.disk, let slot = items.locateStub(entry.hash, at: entry.range) else { return nil }
        releaseLimbo()
        if items.isDead(items.record(slot.pointee), entry.hash, now) {
            items.reap(slot, entry.hash, now)
        } else if treatment == .skip {
            Slot.lowerFrequency(slot)
        } else if treatment != .keepAll, kept.isUnconfirmed(Slice.index(of: entry.hash)) {
            items.unlink(slot, entry.hash)
        } else if treatment == .keepNone || treatment == .keepRead && Slot.frequency(slot.pointee) == 0 {
            cleaner.evict(slot, entry.hash, &items, now: now)
        } else {
            return disk.item(items.stub(slot.pointee).fields)
        }
        return nil
    }

    /// Appends a record to the log again, if its stub still points to it. Returns false if that has to be tried later.
    ///
    /// - Parameter isAged: the item is kept because it was read, so it loses one read.
    mutating func rewrite(_ record: DiskRecord, isAged: Bool, now: Now) -> Bool {
        guard let disk = items.disk, let slot = items.locateStub(of: record.item) else { return true }
        switch items.move(record, at: slot, in: disk, now) {
        case nil: if isAged { Slot.lowerFrequency(slot) }
        case .busy: return false
        case .behind where cleaner.evictionLog.keepsLostItems: items.loseRecord(slot)
        case .behind, .other: cleaner.evict(slot, record.item.hash, &items, now: now)
        }
        return true
    }

    /// Moves an item to the end of the log if it has spent its last read on overruling a replica's eviction. Left in place,
    /// it would be evicted next, because the nodes of a slice reach an item at about the same time.
    public mutating func renew(overruling record: DiskRecord, now: Now) {
        guard let disk = items.disk, let slot = items.locateStub(of: record.item), Slot.frequency(slot.pointee) == 0,
            disk.mayCopy, disk.pressure(now: now.instant) != .severe
        else { return }
        _ = items.move(record, at: slot, in: disk, now)
    }

    mutating func sweepStubs(limit: Int, now: Now) { stubSweep.advance(limit: limit, &items, &cleaner, now: now) }

    mutating func demoteItems(olderThan milliseconds: UInt64, now: Now) {
        releaseLimbo()
        cleaner.demote(openedBefore: now.unixMilliseconds - min(now.unixMilliseconds, milliseconds), &items, now: now)
    }
}

extension ItemTable {
    /// The stub that still points to an item's record. A reused region may have a newer record of the key in the same range.
    fileprivate func locateStub(of item: DiskItem) -> SlotPointer? {
        guard let slot = locateStub(item.hash, at: item.range) else { return nil }
        return disk?.item(stub(slot.pointee).fields).position == item.position ? slot : nil
    }

    fileprivate func view(_ record: DiskRecord, _ slot: SlotPointer) -> ItemView {
        record.view(stub(slot.pointee).fields, frequency: Slot.frequency(slot.pointee))
    }

    fileprivate func move(_ record: DiskRecord, at slot: SlotPointer, in disk: DiskLog, _ now: Now) -> DiskLog.Refusal?
    {
        switch disk.append(view(record, slot), .copy, now: now) {
        case .success(let copy):
            var stub = stub(slot.pointee).fields
            disk.release(exchange(&stub.range, with: copy.range))
            self.stub(slot.pointee).write(stub)
            return nil
        case .failure(let refusal): return refusal
        }
    }
}
