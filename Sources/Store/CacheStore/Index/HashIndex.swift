import ClusterCore
import Glibc

// The index: where in the segments an item lies.
//
// Problem. An index must find an item with one or two cache misses, grow without a pause, waste little memory at every
// size, and list a slice without a scan of the rest.
//
// The simple idea, one table for all that doubles, fails three times: the doubling stops the world; right after it half
// of the table is empty; and a slice's items lie anywhere.
//
// The idea used. The hash space is cut into *pages*, contiguous ranges, found by the top bits of the hash in a
// `PageDirectory`, as in extendible hashing (Fagin and others, 1979). A page has one to seven *extents* of 1 KiB, sixteen
// buckets of eight slots each, and grows by one extent at a time; at seven it becomes two pages of four. A bucket is
// one cache line. A full bucket spills into the next one of the page, and its bit says so: a miss stops at the first
// bucket whose bit is not set.
//
// Within a page, buckets are not in hash order. A node of a cluster has only some of a page's slices, and a resync
// inserts in hash order; in both cases the items would crowd into a few buckets. Listing a slice reads its whole pages.
//
// A slot holds enough of the hash to be moved without a look at its item:
//
//     63 … 38 tag    37 36 frequency    35 34 kind    33 … 0 location, in units of four bytes
//
// The tag is a fixed window of the hash, so that growing and splitting read slots only. Its upper bits name the page,
// and all of them the bucket; at least 13 bits are left to tell the items of a bucket apart before their keys are compared.

struct HashIndex {
    static let extentBytes = 1024
    static let bucketSlots = 8
    static let extentBuckets = extentBytes / 8 / bucketSlots
    private static let tagBits: UInt64 = 26
    private static let tagMask: UInt64 = 1 << tagBits - 1
    /// How far a page's depth may exceed the initial one. Beyond that, the tag could not distinguish its buckets.
    static let depthRangeMax = 19
    /// The most extents that a split needs in addition to those it frees.
    private static let extentsForWork = 2
    /// The number of removals after which a page's spill bits are rebuilt.
    private static let staleMax = 128
    /// The two halves of a page are merged if they have no more slots in use than this.
    private static let mergedMax = 336

    /// The segment addresses of the `SegmentTable`.
    var addresses: SegmentAddresses
    private(set) var pages: PageDirectory
    private let depthMax: Int
    private let initialDepth: UInt64
    /// The first hash of the shard, and how far to shift so that the shard's range begins at the top bit.
    private let firstHash: UInt64
    private let shift: UInt64
    private let tagWindowShift: UInt64
    private let segmentExtents: UInt32

    /// Extents in index segments that no page has.
    private(set) var freeExtents = 0
    /// Extents that pages have.
    private(set) var usedExtents = 0
    /// An index segment that may have free extents.
    private var segmentHint = SegmentTable.none
    /// The page that `advanceShrinking` looks at next, and an index segment that it is emptying.
    private var shrinkCursor = 0
    private var sparseSegment = SegmentTable.none

    /// - Parameter image: the pages of an index whose extents are in `segments`; none for an empty index.
    init(layout: StoreLayout, slices: Range<Int>, pages image: [Page], segments: SegmentTable) {
        addresses = segments.addresses
        pages = PageDirectory(rootBits: layout.initialDepth)
        depthMax = min(layout.initialDepth + Self.depthRangeMax, UInt32.bitWidth)
        initialDepth = UInt64(layout.initialDepth)
        firstHash = UInt64(slices.lowerBound) << Slice.placeBits
        var shardBits = 0
        while 1 << shardBits < slices.count { shardBits += 1 }
        shift = Slice.bits - UInt64(shardBits)
        tagWindowShift = 64 - UInt64(layout.initialDepth) - Self.tagBits
        segmentExtents = UInt32(layout.segmentBytes / Self.extentBytes)
        for prefix in 0..<(image.isEmpty ? 1 << layout.initialDepth : 0) {
            pages.add(Page(prefix: UInt32(prefix), depth: UInt8(layout.initialDepth)))
        }
        for page in image {
            pages.add(page)
            usedExtents += Int(page.extentCount)
        }
        freeExtents = segments.index.count * Int(segmentExtents) - usedExtents
    }

    func deallocate() { pages.deallocate() }

    var image: [Page] { (0..<pages.count).map { pages[$0].pointee } }

    /// Bytes of the pages and their extents.
    var byteCount: Int { usedExtents * Self.extentBytes + pages.count * PageDirectory.pageStride }

    // MARK: Places

    /// A hash's place in the shard's range, from its top bit on.
    @inline(__always)
    func position(_ hash: UInt64) -> UInt64 { (hash &- firstHash) &<< shift }

    /// The hash at a place; the inverse of `position`.
    func hash(at position: UInt64) -> UInt64 { position >> shift &+ firstHash }

    @inline(__always)
    func tag(_ position: UInt64) -> UInt64 { position &>> tagWindowShift & Self.tagMask }

    @inline(__always)
    func page(at position: UInt64) -> PagePointer { pages[position: position] }

    @inline(__always)
    private func start(of extent: UInt32) -> UnsafeMutableRawPointer { addresses[Int(extent) &<< 10] }

    /// The bucket where a tag belongs.
    @inline(__always)
    func bucketIndex(_ tag: UInt64, in page: PagePointer) -> Int {
        // Fibonacci hashing, which spreads any range of tags evenly.
        let spread = UInt32(truncatingIfNeeded: tag) &* 0x9E37_79B1
        return Int(truncatingIfNeeded: (UInt64(spread) &* UInt64(truncatingIfNeeded: page.pointee.bucketCount)) &>> 32)
    }

    @inline(__always)
    func bucket(_ index: Int, of page: PagePointer) -> SlotPointer {
        (start(of: page.extent(index &>> 4)) + (index & 15) &<< 6).assumingMemoryBound(to: UInt64.self)
    }

    /// Prefetches a hash's bucket, and the next one if the first has spilled.
    @inline(__always)
    func prefetch(_ hash: UInt64) {
        let position = position(hash)
        let page = page(at: position)
        if page.pointee.extentCount == 0 { return }
        let index = bucketIndex(tag(position), in: page)
        let bucket = bucket(index, of: page)
        Prefetch.read(bucket)
        // Branch-free. At the end of an extent it prefetches unrelated memory, which is harmless.
        Prefetch.read(bucket + (page.isSpilled(index) ? Self.bucketSlots : 0))
    }

    /// The probable slot of a hash: one with its tag in the first two buckets. No record is read.
    @inline(__always)
    func likelySlot(_ hash: UInt64) -> UInt64? {
        let position = position(hash)
        let page = page(at: position)
        let bucketCount = page.pointee.bucketCount
        if bucketCount == 0 { return nil }
        let tag = tag(position)
        let index = bucketIndex(tag, in: page)
        let first = bucket(index, of: page)
        let matches = Self.matches(tag, in: first)
        if matches != 0 { return first[matches.trailingZeroBitCount] }
        guard page.isSpilled(index) else { return nil }
        let second = bucket(index &+ 1 == bucketCount ? 0 : index &+ 1, of: page)
        let others = Self.matches(tag, in: second)
        return others == 0 ? nil : second[others.trailingZeroBitCount]
    }

    /// A bit for each slot of a bucket that has this tag. Tag 0 also matches empty slots.
    ///
    /// All eight are compared without branches, because the CPU could not predict which one matches.
    @inline(__always)
    static func matches(_ tag: UInt64, in bucket: SlotPointer) -> UInt32 {
        var matches: UInt32 = 0
        for slotIndex in 0..<bucketSlots {
            let isMatch: UInt32 = bucket[slotIndex] &>> Slot.tagShift == tag ? 1 : 0
            matches |= isMatch &<< UInt32(truncatingIfNeeded: slotIndex)
        }
        return matches
    }

    /// Walks the slots whose tag is a hash's, until `body` returns true; returns that slot.
    @inline(__always)
    func first(_ hash: UInt64, where body: (UInt64) -> Bool) -> SlotPointer? {
        let position = position(hash)
        let page = page(at: position)
        let bucketCount = page.pointee.bucketCount
        if bucketCount == 0 { return nil }
        let tag = tag(position)
        var index = bucketIndex(tag, in: page)
        var left = bucketCount
        while true {
            let bucket = bucket(index, of: page)
            var matches = Self.matches(tag, in: bucket)
            while matches != 0 {
                let slot = bucket + matches.trailingZeroBitCount
                if slot.pointee != 0, body(slot.pointee) { return slot }
                matches &= matches &- 1
            }
            left &-= 1
            guard left > 0, page.isSpilled(index) else { return nil }
            index &+= 1
            if index == bucketCount { index = 0 }
        }
    }

    /// The slot of a hash whose record lies at a location.
    @inline(__always)
    func slot(_ hash: UInt64, location: UInt64) -> SlotPointer? {
        first(hash) { Slot.location($0) == location }
    }

    // MARK: Changes

    /// Puts a slot where its hash belongs. There must be room: `isFull` of its page is false.
    @discardableResult
    mutating func insert(_ hash: UInt64, kind: Slot.Kind, frequency: UInt8, location: UInt64) -> SlotPointer {
        let position = position(hash)
        let page = page(at: position)
        let slot = Slot.make(tag: tag(position), kind: kind, frequency: frequency, location: location)
        page.pointee.count &+= 1
        return place(slot, in: page)
    }

    /// Puts a slot into the first free place from its bucket on.
    @inline(__always)
    private func place(_ slot: UInt64, in page: PagePointer) -> SlotPointer {
        let bucketCount = page.pointee.bucketCount
        var index = bucketIndex(slot &>> Slot.tagShift, in: page)
        for _ in 0..<bucketCount {
            let bucket = bucket(index, of: page)
            for slotIndex in 0..<Self.bucketSlots where bucket[slotIndex] == 0 {
                bucket[slotIndex] = slot
                return bucket + slotIndex
            }
            page.markSpilled(index)
            index &+= 1
            if index == bucketCount { index = 0 }
        }
        preconditionFailure("a page of \(page.pointee.count) slots has no room in \(bucketCount) buckets")
    }

    /// Empties a slot of a hash.
    @inline(__always)
    func remove(_ slot: SlotPointer, _ hash: UInt64) {
        let page = page(at: position(hash))
        slot.pointee = 0
        page.pointee.count &-= 1
        if page.pointee.hasSpilled, page.pointee.stale < .max { page.pointee.stale &+= 1 }
    }

    /// Whether a hash's page must be rebuilt by `work` before an insertion.
    @inline(__always)
    func needsWork(_ hash: UInt64) -> Bool {
        let page = page(at: position(hash))
        return Int(page.pointee.count) >= page.pointee.growsAt || Int(page.pointee.stale) >= Self.staleMax
    }

    /// Whether nothing more fits into the page of a hash.
    func isFull(_ hash: UInt64) -> Bool {
        let page = page(at: position(hash))
        return Int(page.pointee.count) >= page.pointee.slotCount
    }

    /// Whether `work` may need a segment for extents.
    func needsSegment(_ hash: UInt64) -> Bool {
        let page = page(at: position(hash))
        return freeExtents < Self.extentsForWork && Int(page.pointee.count) >= page.pointee.growsAt
    }

    /// Grows or splits a hash's page, or rebuilds its spill bits. Returns false if it should grow and cannot, because
    /// no segment is free or the page is too deep to split.
    mutating func work(_ hash: UInt64, segments: inout SegmentTable) -> Bool {
        let page = page(at: position(hash))
        guard Int(page.pointee.count) >= page.pointee.growsAt else {
            rebuild(page, extentCount: Int(page.pointee.extentCount), segments: &segments)
            return true
        }
        guard freeExtents >= Self.extentsForWork || addSegment(&segments) else { return false }
        if Int(page.pointee.extentCount) < Page.extentsMax {
            rebuild(page, extentCount: Int(page.pointee.extentCount) + 1, segments: &segments)
            return true
        }
        return split(page, segments: &segments)
    }

    /// Takes the slots of a page out and puts them back into that many extents.
    private mutating func rebuild(_ page: PagePointer, extentCount: Int, segments: inout SegmentTable) {
        withSlots(of: page) { slots in
            resize(page, extentCount: extentCount, segments: &segments)
            for slot in slots { _ = place(slot, in: page) }
        }
    }

    private func withSlots(of page: PagePointer, _ body: (UnsafeMutableBufferPointer<UInt64>) -> Void) {
        withUnsafeTemporaryAllocation(of: UInt64.self, capacity: max(1, Int(page.pointee.count))) { buffer in
            var count = 0
            for index in 0..<page.pointee.bucketCount {
                let bucket = bucket(index, of: page)
                for slotIndex in 0..<Self.bucketSlots where bucket[slotIndex] != 0 {
                    buffer[count] = bucket[slotIndex]
                    count += 1
                }
            }
            precondition(count == Int(page.pointee.count), "a page counts \(page.pointee.count) slots and has \(count)")
            body(UnsafeMutableBufferPointer(rebasing: buffer[..<count]))
        }
    }

    /// Gives a page that many empty extents; what was in its slots is gone.
    private mutating func resize(_ page: PagePointer, extentCount: Int, segments: inout SegmentTable) {
        var count = Int(page.pointee.extentCount)
        while count > extentCount {
            count -= 1
            release(page.extent(count), segments: &segments)
        }
        while count < extentCount {
            page.setExtent(count, takeExtent(segments: &segments))
            count += 1
        }
        page.pointee.extentCount = UInt8(extentCount)
        page.pointee.spilledLow = 0
        page.pointee.spilledHigh = 0
        page.pointee.stale = 0
        for index in 0..<extentCount { memset(start(of: page.extent(index)), 0, Self.extentBytes) }
    }

    private mutating func split(_ page: PagePointer, segments: inout SegmentTable) -> Bool {
        guard Int(page.pointee.depth) < depthMax else { return false }
        let depth = page.pointee.depth + 1
        let prefix = page.pointee.prefix << 1
        let upper = pages.add(Page(prefix: prefix | 1, depth: depth))
        // The bit of the tag that tells the halves apart.
        let bit = Self.tagBits &+ initialDepth &- UInt64(depth)
        withSlots(of: page) { slots in
            var upperCount = 0
            for slot in slots { upperCount += Int(slot &>> (Slot.tagShift &+ bit) & 1) }
            let lowerCount = slots.count - upperCount
            page.pointee.depth = depth
            page.pointee.prefix = prefix
            page.pointee.count = UInt16(lowerCount)
            upper.pointee.count = UInt16(upperCount)
            // The lower half gives back what it does not need before the upper half takes it.
            resize(page, extentCount: 0, segments: &segments)
            resize(page, extentCount: Self.extents(for: lowerCount), segments: &segments)
            resize(upper, extentCount: Self.extents(for: upperCount), segments: &segments)
            for slot in slots {
                _ = place(slot, in: slot &>> (Slot.tagShift &+ bit) & 1 == 0 ? page : upper)
            }
        }
        return true
    }

    /// How many extents hold that many slots and have room for some more. Two halves of a full page need at most two
    /// extents more than it has.
    private static func extents(for count: Int) -> Int {
        let extentSlots = extentBuckets * bucketSlots
        let growsAt = extentSlots - extentSlots / 8
        return count == 0 ? 0 : min(Page.extentsMax, count / growsAt + 1)
    }

    // MARK: Extents

    private mutating func addSegment(_ segments: inout SegmentTable) -> Bool {
        guard let segment = segments.takeForIndex() else { return false }
        let row = segments.rows + Int(segment)
        for extent in 0..<segmentExtents {
            let isLast = extent + 1 == segmentExtents
            (segments.start(segment) + Int(extent) * Self.extentBytes).storeBytes(
                of: isLast ? SegmentTable.none : extent + 1,
                as: UInt32.self
            )
        }
        row.pointee.freeExtent = 0
        freeExtents += Int(segmentExtents)
        segmentHint = segment
        return true
    }

    private mutating func takeExtent(
        segments: inout SegmentTable,
        except avoided: UInt32 = SegmentTable.none
    ) -> UInt32 {
        if !isUsable(segmentHint, avoided, segments) {
            var segment = segments.index.newest
            while segment != SegmentTable.none, !isUsable(segment, avoided, segments) {
                segment = segments.rows[Int(segment)].previous
            }
            // A split may have returned a segment's last extents, and thereby freed that segment.
            let isThere = segment != SegmentTable.none || addSegment(&segments)
            precondition(isThere, "\(freeExtents) extents are free and none is found")
            if segment != SegmentTable.none { segmentHint = segment }
        }
        let segment = segmentHint
        let row = segments.rows + Int(segment)
        let extent = row.pointee.freeExtent
        row.pointee.freeExtent = (segments.start(segment) + Int(extent) * Self.extentBytes).load(as: UInt32.self)
        row.pointee.used += 1
        freeExtents -= 1
        usedExtents += 1
        return segment * segmentExtents + extent
    }

    private func isUsable(_ segment: UInt32, _ avoided: UInt32, _ segments: SegmentTable) -> Bool {
        segment != SegmentTable.none && segment != avoided && segments.rows[Int(segment)].role == .index
            && segments.rows[Int(segment)].freeExtent != SegmentTable.none
    }

    private mutating func release(_ extent: UInt32, segments: inout SegmentTable) {
        let segment = extent / segmentExtents
        let row = segments.rows + Int(segment)
        start(of: extent).storeBytes(of: row.pointee.freeExtent, as: UInt32.self)
        row.pointee.freeExtent = extent % segmentExtents
        row.pointee.used -= 1
        freeExtents += 1
        usedExtents -= 1
        guard row.pointee.used == 0 else { return }
        // Free an empty index segment, so that items can use it.
        freeExtents -= Int(segmentExtents)
        if segmentHint == segment { segmentHint = SegmentTable.none }
        segments.release(segment)
    }

    // MARK: Shrinking

    /// Looks at some pages: merges and shrinks those that are too large, and empties an index segment if that frees one.
    mutating func advanceShrinking(pages count: Int, segments: inout SegmentTable) {
        for _ in 0..<count {
            if shrinkCursor >= pages.count {
                shrinkCursor = 0
                sparseSegment = findSparseSegment(segments) ?? SegmentTable.none
            }
            if merge(pages[shrinkCursor], segments: &segments) { continue }
            shrink(pages[shrinkCursor], segments: &segments)
            evacuate(pages[shrinkCursor], segments: &segments)
            shrinkCursor += 1
        }
    }

    /// Shrinks all pages at once, when nothing else is left to free. Returns whether a segment became free.
    mutating func shrinkAll(segments: inout SegmentTable) -> Bool {
        let free = segments.freeCount
        for number in 0..<pages.count { shrink(pages[number], segments: &segments) }
        sparseSegment = findSparseSegment(segments) ?? SegmentTable.none
        for number in 0..<pages.count { evacuate(pages[number], segments: &segments) }
        return segments.freeCount > free
    }

    /// Frees extents of a page that uses less than three eighths of its slots.
    private mutating func shrink(_ page: PagePointer, segments: inout SegmentTable) {
        let (count, needed) = (Int(page.pointee.count), Self.extents(for: Int(page.pointee.count)))
        guard count < page.pointee.slotCount * 3 / 8, needed < Int(page.pointee.extentCount) else { return }
        rebuild(page, extentCount: needed, segments: &segments)
    }

    /// Reverses the split that made a page, if both halves have few slots in use. Returns whether it did.
    private mutating func merge(_ page: PagePointer, segments: inout SegmentTable) -> Bool {
        let depth = page.pointee.depth
        guard depth > initialDepth, page.pointee.count <= Self.mergedMax else { return false }
        let other = self.page(at: page.pointee.range.start ^ 1 << (64 - depth))
        let count = page.pointee.count + other.pointee.count
        guard other.pointee.depth == depth, count <= Self.mergedMax else { return false }
        let extentCount = min(Self.extents(for: Int(count)), Int(page.pointee.extentCount + other.pointee.extentCount))
        withSlots(of: other) { slots in
            resize(other, extentCount: 0, segments: &segments)
            rebuild(page, extentCount: extentCount, segments: &segments)
            for slot in slots { _ = place(slot, in: page) }
        }
        (page.pointee.count, page.pointee.depth, page.pointee.prefix) = (count, depth - 1, page.pointee.prefix >> 1)
        pages.assign(page)
        pages.remove(other)
        return true
    }

    /// An index segment that could be emptied into the free extents of the others; nil where that is not worth it.
    private func findSparseSegment(_ segments: SegmentTable) -> UInt32? {
        guard freeExtents >= Int(segmentExtents) + 2 else { return nil }
        var best = SegmentTable.none
        var segment = segments.index.newest
        while segment != SegmentTable.none {
            if best == SegmentTable.none || segments.rows[Int(segment)].used < segments.rows[Int(best)].used {
                best = segment
            }
            segment = segments.rows[Int(segment)].previous
        }
        return best == SegmentTable.none ? nil : best
    }

    /// Moves the extents that a page has in `sparseSegment` to other segments, as long as there are free ones.
    private mutating func evacuate(_ page: PagePointer, segments: inout SegmentTable) {
        let segment = sparseSegment
        guard segment != SegmentTable.none else { return }
        for index in 0..<Int(page.pointee.extentCount) {
            let extent = page.extent(index)
            guard extent / segmentExtents == segment else { continue }
            let elsewhere = freeExtents - Int(segmentExtents - segments.rows[Int(segment)].used)
            guard elsewhere > 0 else { return }
            let target = takeExtent(segments: &segments, except: segment)
            memcpy(start(of: target), start(of: extent), Self.extentBytes)
            page.setExtent(index, target)
            release(extent, segments: &segments)
        }
    }

    // MARK: Ranges

    /// The slot to empty if the page of a hash is full and cannot grow. Tombstones go last.
    func leastReadSlot(besides hash: UInt64) -> SlotPointer? {
        var (found, least) = (nil as SlotPointer?, UInt8.max)
        forEachSlot(of: page(at: position(hash)), tags: 0...Self.tagMask) { slot in
            let rank = Slot.isTombstone(slot.pointee) ? Slot.frequencyMax + 1 : Slot.frequency(slot.pointee)
            if rank < least { (found, least) = (slot, rank) }
        }
        return found
    }

    /// Collects the slots of a page whose tags are in a range, in no order.
    func forEachSlot(of page: PagePointer, tags: ClosedRange<UInt64>, _ body: (SlotPointer) -> Void) {
        let (first, width) = (tags.lowerBound, tags.upperBound &- tags.lowerBound)
        for index in 0..<page.pointee.bucketCount {
            let bucket = bucket(index, of: page)
            for slotIndex in 0..<Self.bucketSlots {
                let slot = bucket[slotIndex]
                // One comparison, which rarely holds: the processor predicts it.
                if slot &>> Slot.tagShift &- first <= width, slot != 0 { body(bucket + slotIndex) }
            }
        }
    }
}
