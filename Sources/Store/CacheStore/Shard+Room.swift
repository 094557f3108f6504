import ClusterCore

// Room for a write, in the segments and in the index. Each of these may evict and move items, so no slot is valid after it.
extension Shard {
    /// Makes sure that a record of that size can be appended to a pool. False if there is no room to be made.
    @inline(__always)
    mutating func makeRoom(_ bytes: Int, at place: Place, now: Now) -> Bool {
        if items.segments.freeCount < Cleaner.lowWater { cleaner.keepAhead(of: bytes, &items, now: now) }
        return items.segments.freeCount > Cleaner.reserve || items.hasRoom(bytes, at: place, now: now)
            || makeFree(1, now: now)
    }

    /// Frees that many segments beyond the cleaner's reserve. False if that cannot be done.
    mutating func makeFree(_ count: Int, now: Now) -> Bool {
        while !cleaner.makeFree(count, &items, now: now) {
            guard
                items.index.shrinkAll(segments: &items.segments) || tombstones.dropOldestSegment(&items, now: now)
                    || dropUnconfirmedSlice() || evictOldestStubs(now: now)
            else {
                return false
            }
        }
        return true
    }

    mutating func makeRoomForStub(now: Now) -> Bool {
        items.open.hasRoomForStub(items.segments) || makeFree(1, now: now)
    }

    /// The last resort. The `DiskCleaner` normally keeps the stubs to half of the memory. False if there are none.
    mutating func evictOldestStubs(now: Now) -> Bool {
        let (segment, before) = (items.segments.stubs.oldest, (items.stubs.count, items.segments.freeCount))
        guard segment != SegmentTable.none else { return false }
        if items.segments.rows[Int(segment)].isOpen { items.open.close(segment, &items.segments) }
        StubSweep.walk(segment, &items) { location, items in
            cleaner.evict(items.slot(ofStub: location), Stub(items.segments.record(location)).hash, &items, now: now)
        }
        return before != (items.stubs.count, items.segments.freeCount)
    }

    /// Makes sure that the index has room for another slot of a hash. If its page cannot grow, one of its items leaves.
    mutating func makeRoomInIndex(_ hash: UInt64, now: Now) {
        guard items.index.needsWork(hash) else { return }
        // A split may leave the half of this hash without any slots, and that half then has to grow.
        while growIndex(hash, now: now) {
            if !items.index.isFull(hash) { return }
        }
        guard items.index.isFull(hash), let slot = items.index.leastReadSlot(besides: hash) else { return }
        let other = items.hash(of: slot.pointee)
        if Slot.isTombstone(slot.pointee) {
            tombstones.drop(slot, other, &items, now: now)
        } else {
            cleaner.evict(slot, other, &items, now: now)
        }
    }

    /// Runs `HashIndex.work` once, and first frees a segment if that needs one.
    private mutating func growIndex(_ hash: UInt64, now: Now) -> Bool {
        if items.index.needsSegment(hash), items.segments.freeCount <= Cleaner.reserve { _ = makeFree(1, now: now) }
        return items.index.work(hash, segments: &items.segments)
    }

    /// Whether a value of that size can ever be stored.
    func mayHold(valueBytes: Int) -> Bool {
        if valueBytes <= items.layout.recordBytesMax / 2 { return true }
        let segments = max(items.segments.count, evenSegmentCount) - Cleaner.reserve - items.segments.index.count - 1
        return items.layout.segmentCount(valueBytes: valueBytes) <= segments
            && items.layout.hasRoomForHead(valueBytes: valueBytes)
    }
}
