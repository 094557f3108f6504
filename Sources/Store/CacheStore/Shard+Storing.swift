import ClusterCore
import Glibc

extension Shard {
    /// The content of a new item. The value has two parts, and neither may point into this shard.
    struct Content {
        var hash: UInt64
        var key: UnsafeRawBufferPointer
        var first: UnsafeRawBufferPointer
        var second = UnsafeRawBufferPointer(start: nil, count: 0)
        var flags: UInt32
        var expiry: UInt32
        var version: UInt64
        var unique: UInt64
        var metaFlags: MetaFlags = []
        /// The item counts as read already.
        var isFetched = false
        var pool = Slot.Kind.small
        /// The frequency of the item, unless it replaces one in memory.
        var frequency: UInt8 = 0
        /// If true, the value is compressed even if the shard has room.
        var wasCompressed = false
        /// If true, compressing the value is left to the cleaner.
        var staysPlain = false
        /// If false, the shard's `ItemRules` decide whether the record omits its CAS unique.
        var isUniqueDerived = false

        var valueBytes: Int { first.count &+ second.count }

        var draft: RecordDraft {
            RecordDraft(
                key: key,
                first: first,
                second: second,
                flags: flags,
                expiry: expiry,
                version: version,
                unique: unique,
                metaFlags: metaFlags,
                isFetched: isFetched,
                isUniqueDerived: isUniqueDerived
            )
        }
    }

    /// The fields of an item that can change while its value and flags stay the same.
    struct ItemState {
        var version: UInt64
        var unique: UInt64
        /// Absolute Unix seconds, 0 never.
        var expiry: UInt32
        var metaFlags: MetaFlags
    }

    /// Stores an item. `old` is the slot of the key's current item or tombstone. Returns false if there is no room, and
    /// the old item may then be gone. It may evict and move items, so it invalidates all slots.
    mutating func write(_ content: Content, over old: SlotPointer?, now: Now) -> Bool {
        let row = items.rows[hash: content.hash]
        row.pointee.newest = max(row.pointee.newest, content.version)
        var content = content
        if ItemRules.derives(content.unique, from: content.version) { content.isUniqueDerived = true }
        let draft = content.draft
        let bytes = draft.byteCount
        var old = old
        if let stub = old, Slot.isStub(stub.pointee) {
            content.frequency = Slot.frequency(stub.pointee)
            items.unlink(stub, content.hash)
            old = nil
        }
        let compresses =
            content.wasCompressed
            || (cleaner.compresses(items) && !content.staysPlain
                && !items.noteOverwrite(old, with: draft, hash: content.hash))
        guard bytes <= items.layout.recordBytesMax else {
            return writeChunks(content, compresses: compresses, over: old, now: now)
        }
        if let old, items.rewrite(old, draft, bytes, content.hash, now) {
            items.counters.totalItems &+= 1
            return true
        }
        return place(
            draft,
            hash: content.hash,
            in: content.pool,
            frequency: content.frequency,
            compresses: compresses,
            over: old,
            now: now
        )
    }

    /// Appends an item in one record, and lets the index point to it.
    private mutating func place(
        _ draft: RecordDraft,
        hash: UInt64,
        in pool: Slot.Kind,
        frequency: UInt8,
        compresses: Bool,
        over old: SlotPointer?,
        now: Now
    ) -> Bool {
        var (draft, bytes) = (draft, draft.byteCount)
        let place = items.place(of: draft.key, in: pool, expiry: draft.expiry)
        cleaner.noteAppend(bytes: bytes, version: draft.version, in: place.reservation, items, now: now)
        if old == nil { makeRoomInIndex(hash, now: now) }
        let growth = compresses && compression == .always ? Compressor.growthBytesMax : 0
        guard makeRoom(bytes &+ growth, at: place, now: now) else { return false }
        // Making room may have moved or evicted the old item.
        let slot = items.locate(hash, draft.key)
        if slot == nil, items.index.isFull(hash) { return false }
        // The value is compressed only now, because making room compresses too.
        if compresses, let block = items.compress(0..<draft.bodyBytes, of: draft, hash: hash, at: place, growth: growth)
        {
            (draft.first, draft.second) = (block.bytes, UnsafeRawBufferPointer(start: nil, count: 0))
            (draft.isCompressed, bytes) = (true, draft.byteCount)
        }
        guard let location = items.append(bytes, at: place, now: now) else { return false }
        items.write(draft, at: location, unixSeconds: now.unixSeconds)
        items.counters.totalItems &+= 1
        guard let slot, Slot.isInMemory(slot.pointee) else {
            if let slot { items.unlink(slot, hash) }
            items.link(hash, draft.key, place.pool, location, bytes, frequency: frequency)
            return true
        }
        let before = slot.pointee
        items.resize(hash, draft.key, to: bytes, from: items.bytes(of: items.record(before)))
        slot.pointee = Slot.moved(before, kind: place.pool, frequency: Slot.frequency(before), location: location)
        items.release(Slot.location(before), withChunks: true)
        return true
    }

    // MARK: Large values

    /// Stores a value in chunks and a head. The old item leaves first: there need not be room for both.
    private mutating func writeChunks(_ content: Content, compresses: Bool, over old: SlotPointer?, now: Now) -> Bool {
        guard mayHold(valueBytes: content.valueBytes) else { return false }
        let chunkCount = items.layout.chunkCount(valueBytes: content.valueBytes)
        let tableBytes = Record.tableHeaderBytes + chunkCount * Record.tableEntryBytes
        let place = items.place(of: content.key, in: content.pool, expiry: content.expiry)
        var hasReplaced = false
        var frequency = content.frequency
        if let old, !Slot.isTombstone(old.pointee) {
            frequency = Slot.frequency(old.pointee)
            hasReplaced = true
            items.unlink(old, content.hash)
        }
        cleaner.noteAppend(bytes: content.valueBytes, version: content.version, in: place.reservation, items, now: now)
        // The rest of an open segment is lost, but needs no free one.
        let segmentCount = items.layout.segmentCount(valueBytes: content.valueBytes) - 1
        // Freeing may take the extents of an empty page, and the index may then take one of the freed segments.
        let hasRoom = makeFree(segmentCount, now: now)
        makeRoomInIndex(content.hash, now: now)
        guard hasRoom, items.segments.freeCount >= segmentCount || makeFree(segmentCount, now: now) else {
            if hasReplaced { countEviction(ofUnplaced: content.hash) }
            return false
        }
        return withUnsafeTemporaryAllocation(byteCount: tableBytes, alignment: 8) { table in
            table.storeBytes(of: UInt32(truncatingIfNeeded: content.valueBytes), as: UInt32.self)
            var (bytes, draft) = (0, content.draft)
            for chunk in 0..<chunkCount {
                let start = chunk * items.layout.chunkBytes
                let part = start..<min(start + items.layout.chunkBytes, content.valueBytes)
                let block = compresses ? items.compress(part, of: draft, hash: content.hash, at: place) : nil
                let partBytes = block?.bytes.count ?? part.count
                let chunkBytes = Record.round(ChunkRecord.headerBytes + partBytes)
                guard let location = items.append(chunkBytes, at: place, now: now)
                else { preconditionFailure("no room for chunk \(chunk) of \(chunkCount), though it was made") }
                let record = ChunkRecord(items.segments.record(location).raw)
                record.write(partBytes: partBytes, index: chunk, hash: content.hash)
                if let block {
                    Record(record.raw).replacePayload(with: block)
                    items.compressor.count(Record(record.raw), sign: 1)
                    draft.isCompressed = true
                } else {
                    draft.copy(part, to: record.raw + ChunkRecord.headerBytes)
                }
                table.storeBytes(
                    of: location,
                    toByteOffset: Record.tableHeaderBytes + chunk * Record.tableEntryBytes,
                    as: UInt64.self
                )
                bytes += chunkBytes
            }
            draft.first = UnsafeRawBufferPointer(table)
            draft.second = UnsafeRawBufferPointer(start: nil, count: 0)
            draft.isChunked = true
            let head = draft.byteCount
            guard let location = items.append(head, at: place, now: now) else {
                preconditionFailure("no room for the head of \(chunkCount) chunks, though it was made")
            }
            items.write(draft, at: location, unixSeconds: now.unixSeconds)
            // A tombstone of the key is still there, or another key with its hash has been demoted.
            if let slot = items.locate(content.hash, content.key) { items.unlink(slot, content.hash) }
            guard !items.index.isFull(content.hash) else {
                items.release(location, withChunks: true)
                return false
            }
            items.counters.totalItems &+= 1
            items.link(content.hash, content.key, place.pool, location, head + bytes, frequency: frequency)
            return true
        }
    }

    // MARK: Tombstones

    /// Removes `old`, the key's item or tombstone if any, and leaves a tombstone. Without room for one, it raises the
    /// slice's floor instead. It invalidates all slots.
    mutating func leaveTombstone(
        hash: UInt64,
        key: UnsafeRawBufferPointer,
        version: UInt64,
        over old: SlotPointer?,
        now: Now
    ) {
        let row = items.rows[hash: hash]
        row.pointee.newest = max(row.pointee.newest, version)
        if let old { items.unlink(old, hash) }
        // A flush already covers this version.
        if version <= row.pointee.flushVersion(now: now) { return }
        let draft = RecordDraft(
            key: key,
            first: UnsafeRawBufferPointer(start: nil, count: 0),
            expiry: TombstoneLog.stamp(now),
            version: version,
            isTombstone: true
        )
        let bytes = draft.byteCount
        makeRoomInIndex(hash, now: now)
        guard items.segments.hasRoom(items.open.tombstones, bytes) || makeFree(1, now: now), !items.index.isFull(hash),
            let location = items.open.appendTombstone(bytes, &items.segments, now: now)
        else { return TombstoneLog.raiseFloor(of: hash, to: version, &items) }
        items.segments.record(location).write(draft, unixSeconds: 0)
        // Making room may have demoted another key with this hash.
        if items.stubs.count > 0, let stub = items.locateStub(hash) { items.unlink(stub, hash) }
        items.linkTombstone(hash, location, bytes)
        tombstones.enforceLimit(&items, now: now)
    }

    // MARK: Changes without a new value

    /// Changes an item's state, in place if possible. A CAS unique that the version does not give needs its own field,
    /// so the first such change rewrites the record, though not its chunks. Returns the item's current slot: it may
    /// have moved, and others may have been evicted. Nil if there is no room.
    mutating func alter(_ slot: SlotPointer, _ hash: UInt64, to state: ItemState, now: Now) -> SlotPointer? {
        let record = items.record(slot.pointee)
        let row = items.rows[hash: hash]
        row.pointee.newest = max(row.pointee.newest, state.version)
        let isDerived = ItemRules.derives(state.unique, from: state.version)
        // An expiring item must not stay among those that never expire, whose segments are not checked for expiry.
        if record.hasUnique || isDerived || state.unique == state.version, (record.expiry == 0) == (state.expiry == 0) {
            record.setVersion(state.version, isUniqueDerived: isDerived)
            record.expiry = state.expiry
            record.metaFlags = state.metaFlags
            if record.hasUnique { record.setUnique(state.unique) }
            return slot
        }
        // Making room may move the item, and drop it: so its key is copied, and it is looked for again.
        return withUnsafeTemporaryAllocation(byteCount: max(1, record.keyBytes), alignment: 1) { copy in
            if let start = copy.baseAddress { memcpy(start, record.keyStart, record.keyBytes) }
            let key = UnsafeRawBufferPointer(rebasing: copy[..<record.keyBytes])
            let pool: Slot.Kind = Slot.isMain(slot.pointee) ? .main : .small
            let (place, bytesMax) = (items.place(of: key, in: pool, expiry: state.expiry), record.byteCount + 8)
            // Demoted now, the item would be missed although it stays.
            if items.disk != nil { cleaner.sparedHash = hash }
            defer { cleaner.sparedHash = nil }
            guard makeRoom(bytesMax, at: place, now: now), let slot = items.locate(hash, key),
                Slot.isInMemory(slot.pointee)
            else {
                return nil
            }
            let old = items.record(slot.pointee)
            let draft = RecordDraft(
                key: key,
                first: old.body,
                flags: old.flags,
                expiry: state.expiry,
                version: state.version,
                unique: state.unique,
                metaFlags: state.metaFlags,
                isFetched: old.isFetched,
                isChunked: old.isChunked,
                isCompressed: old.isCompressed,
                isUniqueDerived: isDerived
            )
            let bytes = draft.byteCount
            guard let location = items.append(bytes, at: place, now: now) else { return nil }
            items.write(draft, at: location, unixSeconds: old.lastAccess)
            items.resize(hash, key, to: bytes, from: old.byteCount)
            let before = slot.pointee
            slot.pointee = Slot.moved(before, kind: pool, frequency: Slot.frequency(before), location: location)
            // The chunks stay where they are.
            items.release(Slot.location(before), withChunks: false)
            return slot
        }
    }
}

extension ItemTable {
    /// Overwrites an item in place, if the new one fits and either both or neither have an expiry.
    fileprivate mutating func rewrite(
        _ slot: SlotPointer,
        _ draft: RecordDraft,
        _ bytes: Int,
        _ hash: UInt64,
        _ now: Now
    ) -> Bool {
        let record = record(slot.pointee)
        guard record.kind == .item, record.isPlain, (record.expiry == 0) == (draft.expiry == 0) else { return false }
        guard bytes <= record.byteCount else { return false }
        overwrite(Slot.location(slot.pointee), with: draft, hash: hash, unixSeconds: now.unixSeconds)
        return true
    }
}
