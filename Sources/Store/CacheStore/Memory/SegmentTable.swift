import ClusterCore
import Glibc

/// What is known of one segment.
struct SegmentRow {
    /// Images store the raw value.
    enum Role: UInt8 {
        case free
        /// The small pool: new items.
        case small
        /// The main pool: items that the cleaner has kept.
        case main
        case tombstones
        /// Extents of the index.
        case index
        /// The stubs of items on disk.
        case stubs
    }

    /// The Unix millisecond at which it was opened.
    var openedAt: UInt64 = 0
    /// The block of the arena that holds the segment; `none` if the row has no memory.
    var block = SegmentTable.none
    /// Bytes written so far; of an index segment, extents that are in use.
    var used: UInt32 = 0
    /// Bytes of records that are not fillers.
    var live: UInt32 = 0
    /// The Unix second from which all of it is expired, but for items that were touched since; `.max` is never. Of a
    /// segment of tombstones, the bytes at its start that are known to be dead.
    var expiry: UInt32 = 0
    /// Neighbours in the list of the role, or of the free.
    var next = SegmentTable.none
    var previous = SegmentTable.none
    /// The first free extent of an index segment, counted from its start; `none` at the end. Of a segment of stubs,
    /// the bytes that the `StubSweep` has passed; `none` before it has begun. Of a segment of items, the offset at
    /// which the `VictimSurvey` continues.
    var freeExtent = SegmentTable.none
    var role = Role.free
    /// Records are still appended to it.
    var isOpen = false
    /// What it was opened for: `isExpiring` in the lowest bit, and `reservation` above. Images store this byte.
    var group: UInt8 = 0
    /// A cursor points into it. A segment of items is then not freed with its last record.
    var hasCursor = false

    /// The segment was opened for items that expire.
    var isExpiring: Bool {
        get { group & 1 != 0 }
        set { group = group & ~1 | (newValue ? 1 : 0) }
    }

    /// Its number in the `ReservationMap`. It is 0 outside the small and the main pool.
    var reservation: Int {
        get { Int(group &>> 1) }
        set { group = group & 1 | UInt8(newValue) &<< 1 }
    }

    var holdsItems: Bool { role == .small || role == .main || role == .stubs }
}

/// Segments in the order in which they were opened, the oldest first.
struct SegmentList {
    fileprivate(set) var oldest = SegmentTable.none
    fileprivate(set) var newest = SegmentTable.none
    fileprivate(set) var count = 0
}

/// The segments of one reservation.
struct SegmentPools {
    fileprivate(set) var small = SegmentList()
    fileprivate(set) var main = SegmentList()
    /// Those that were opened for items that expire.
    fileprivate(set) var expiringCount = 0

    var oldest: [UInt32] { [small.oldest, main.oldest] }
}

/// Translates a shard's offsets, which count through its segments by number, into addresses. Valid until the shard gets
/// another block.
struct SegmentAddresses {
    let starts: UnsafeMutablePointer<UnsafeMutableRawPointer>
    let shift: Int
    private let mask: Int

    @inline(__always)
    init(starts: UnsafeMutablePointer<UnsafeMutableRawPointer>, segmentBytes: Int) {
        self.starts = starts
        shift = segmentBytes.trailingZeroBitCount
        mask = segmentBytes &- 1
    }

    @inline(__always)
    subscript(offset: Int) -> UnsafeMutableRawPointer { starts[offset &>> shift] + (offset & mask) }
}

/// The segments of a shard: where they lie, which are free, and in what order the others were opened.
struct SegmentTable {
    /// No segment, or no block.
    static let none = UInt32.max
    /// A closed segment is *sparse* if less than this percentage of it is live.
    static let sparseBelow = 75
    private static let rowsMin = 64

    let segmentBytes: Int
    private let firstBlock: UnsafeMutableRawPointer
    private let sparseBytes: UInt32
    /// `add` may move these two.
    private(set) var rows: UnsafeMutablePointer<SegmentRow>
    private(set) var addresses: SegmentAddresses
    private var rowCapacity = Self.rowsMin
    /// Rows from here on were never used.
    private(set) var rowCount = 0
    /// The list of rows without memory.
    private var firstVacant = Self.none

    /// Segments that have memory, and those of them that are in no use.
    private(set) var count = 0
    private(set) var freeCount = 0
    private var firstFree = Self.none
    /// By reservation.
    private let pools = UnsafeMutablePointer<SegmentPools>.allocate(capacity: ReservationMap.countMax)
    private(set) var tombstones = SegmentList()
    private(set) var index = SegmentList()
    private(set) var stubs = SegmentList()

    /// Bytes of fillers.
    private(set) var gapBytes = 0
    /// No segment can have expired before this second.
    private var earliestExpiry = UInt32.max
    /// False if no segment of items is sparse.
    private var mayHaveSparse = false

    init(firstBlock: UnsafeMutableRawPointer, segmentBytes: Int) {
        self.firstBlock = firstBlock
        self.segmentBytes = segmentBytes
        sparseBytes = UInt32(segmentBytes / 100 * Self.sparseBelow)
        rows = .allocate(capacity: rowCapacity)
        addresses = SegmentAddresses(starts: .allocate(capacity: rowCapacity), segmentBytes: segmentBytes)
        // A prefetch may translate the location of an empty slot.
        addresses.starts.initialize(to: firstBlock)
        pools.initialize(repeating: SegmentPools(), count: ReservationMap.countMax)
    }

    func deallocate() {
        deallocateRows()
        pools.deallocate()
    }

    private func deallocateRows() {
        rows.deallocate()
        addresses.starts.deallocate()
    }

    @inline(__always)
    func pools(of reservation: Int) -> SegmentPools { pools[reservation] }

    /// The segments in the small pools of all reservations.
    var smallCount: Int { (0..<ReservationMap.countMax).reduce(0) { $0 + pools[$1].small.count } }

    // MARK: Locations

    /// The record at a location, which counts units of four bytes through the segments.
    @inline(__always)
    func record(_ location: UInt64) -> Record { Record(addresses[Int(truncatingIfNeeded: location &<< 2)]) }

    @inline(__always)
    func segment(of location: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: location &>> (addresses.shift &- 2)) }

    @inline(__always)
    func location(segment: UInt32, offset: Int) -> UInt64 {
        UInt64(segment) &<< (addresses.shift &- 2) &+ UInt64(offset &>> 2)
    }

    @inline(__always)
    func start(_ segment: UInt32) -> UnsafeMutableRawPointer { addresses.starts[Int(segment)] }

    // MARK: Blocks

    /// How many more blocks locations can reach.
    var roomForBlocks: Int { StoreLayout.shardBytesMax / segmentBytes - count }

    /// Makes a free segment of a block.
    mutating func add(block: UInt32) {
        var segment = firstVacant
        if segment == Self.none {
            segment = UInt32(rowCount)
            extendRows(to: rowCount + 1)
        } else {
            firstVacant = rows[Int(segment)].next
        }
        place(segment, in: block)
        count += 1
        addFree(segment)
    }

    /// Takes the block of a free segment away; nil if none is free.
    mutating func removeFreeBlock() -> UInt32? {
        guard let segment = takeFree() else { return nil }
        let block = rows[Int(segment)].block
        rows[Int(segment)] = SegmentRow(next: firstVacant)
        firstVacant = segment
        count -= 1
        return block
    }

    /// Copies a segment into another block. Its locations stay valid.
    func move(_ segment: UInt32, to block: UInt32) {
        let old = start(segment)
        place(segment, in: block)
        if rows[Int(segment)].role != .free { memcpy(start(segment), old, segmentBytes) }
    }

    private func place(_ segment: UInt32, in block: UInt32) {
        rows[Int(segment)].block = block
        addresses.starts[Int(segment)] = firstBlock + Int(block) * segmentBytes
    }

    private mutating func extendRows(to newCount: Int) {
        if newCount > rowCapacity {
            let old = self
            rowCapacity = max(newCount, 2 * rowCapacity)
            rows = .allocate(capacity: rowCapacity)
            rows.initialize(from: old.rows, count: rowCount)
            addresses = SegmentAddresses(starts: .allocate(capacity: rowCapacity), segmentBytes: segmentBytes)
            addresses.starts.initialize(from: old.addresses.starts, count: rowCount)
            old.deallocateRows()
        }
        (rows + rowCount).initialize(repeating: SegmentRow(), count: newCount - rowCount)
        (addresses.starts + rowCount).initialize(repeating: firstBlock, count: newCount - rowCount)
        rowCount = newCount
    }

    // MARK: Segments

    /// Takes a free segment for the index; nil if there is none.
    mutating func takeForIndex() -> UInt32? {
        guard let segment = takeFree() else { return nil }
        link(segment, SegmentRow(block: rows[Int(segment)].block, role: .index))
        return segment
    }

    /// Takes a free segment to append records to; nil if there is none.
    mutating func open(_ role: SegmentRow.Role, reservation: Int = 0, isExpiring: Bool, now: Now) -> UInt32? {
        guard let segment = takeFree() else { return nil }
        let block = rows[Int(segment)].block
        var row = SegmentRow(openedAt: now.unixMilliseconds, block: block, role: role, isOpen: true)
        (row.reservation, row.isExpiring) = (reservation, isExpiring)
        link(segment, row)
        // Stubs of all expiry times share a segment.
        if role == .stubs { rows[Int(segment)].expiry = .max }
        return segment
    }

    /// Closes a segment to further appends.
    mutating func close(_ segment: UInt32) {
        precondition(rows[Int(segment)].isOpen, "segment \(segment) is not open")
        rows[Int(segment)].isOpen = false
        noteSparse(segment)
    }

    /// Frees a closed segment in which nothing is in use.
    mutating func release(_ segment: UInt32) {
        let row = rows[Int(segment)]
        precondition(row.live == 0 && !row.isOpen, "segment \(segment) is open or still holds \(row.live) bytes")
        changeList(of: row) { list, rows in
            if row.next == Self.none { list.newest = row.previous } else { rows[Int(row.next)].previous = row.previous }
            if row.previous == Self.none { list.oldest = row.next } else { rows[Int(row.previous)].next = row.next }
            list.count -= 1
        }
        if row.isExpiring { pools[row.reservation].expiringCount -= 1 }
        if row.holdsItems { gapBytes -= Int(row.used) }
        addFree(segment)
    }

    private mutating func addFree(_ segment: UInt32) {
        rows[Int(segment)] = SegmentRow(block: rows[Int(segment)].block, next: firstFree)
        firstFree = segment
        freeCount += 1
    }

    private mutating func takeFree() -> UInt32? {
        let segment = firstFree
        guard segment != Self.none else { return nil }
        firstFree = rows[Int(segment)].next
        freeCount -= 1
        return segment
    }

    /// Makes a segment the newest of its role.
    private mutating func link(_ segment: UInt32, _ row: SegmentRow) {
        rows[Int(segment)] = row
        changeList(of: row) { list, rows in
            (rows[Int(segment)].previous, rows[Int(segment)].next) = (list.newest, Self.none)
            if list.newest == Self.none { list.oldest = segment } else { rows[Int(list.newest)].next = segment }
            list.newest = segment
            list.count += 1
        }
        if row.isExpiring { pools[row.reservation].expiringCount += 1 }
    }

    private mutating func changeList(
        of row: SegmentRow,
        _ body: (inout SegmentList, UnsafeMutablePointer<SegmentRow>) -> Void
    ) {
        switch row.role {
        case .small: body(&pools[row.reservation].small, rows)
        case .main: body(&pools[row.reservation].main, rows)
        case .tombstones: body(&tombstones, rows)
        case .index: body(&index, rows)
        case .stubs: body(&stubs, rows)
        case .free: preconditionFailure("a free segment is in no list")
        }
    }

    /// Gives each segment of items the number at the index of its present one. Pools that are joined are in order of age.
    mutating func renumberReservations(_ numbers: [Int]) {
        let listed = poolLists.flatMap(members).enumerated()
        let all = listed.map { (rows[Int($1)].openedAt, $0, $1) }.sorted { $0 < $1 }
        pools.update(repeating: SegmentPools(), count: ReservationMap.countMax)
        for (_, _, segment) in all {
            var row = rows[Int(segment)]
            row.reservation = numbers[row.reservation]
            link(segment, row)
        }
    }

    private var poolLists: [SegmentList] {
        (0..<ReservationMap.countMax).flatMap { [pools[$0].small, pools[$0].main] }
    }

    /// The oldest first.
    private func members(of list: SegmentList) -> [UInt32] {
        var (members, segment) = ([UInt32](), list.oldest)
        while segment != Self.none {
            members.append(segment)
            segment = rows[Int(segment)].next
        }
        return members
    }

    // MARK: Records

    @inline(__always)
    func hasRoom(_ segment: UInt32, _ bytes: Int) -> Bool {
        segment != Self.none && Int(rows[Int(segment)].used) &+ bytes <= segmentBytes
    }

    /// Takes bytes at the end of an open segment that has room.
    @inline(__always)
    func append(_ bytes: Int, to segment: UInt32) -> UInt64 {
        let row = rows + Int(segment)
        let offset = Int(row.pointee.used)
        row.pointee.used &+= UInt32(truncatingIfNeeded: bytes)
        row.pointee.live &+= UInt32(truncatingIfNeeded: bytes)
        return location(segment: segment, offset: offset)
    }

    /// The same for an item that expires at a second, or never if that is 0.
    @inline(__always)
    mutating func append(_ bytes: Int, to segment: UInt32, expiry: UInt32) -> UInt64 {
        let end = expiry == 0 ? .max : expiry
        if end > rows[Int(segment)].expiry { rows[Int(segment)].expiry = end }
        if end < earliestExpiry { earliestExpiry = end }
        return append(bytes, to: segment)
    }

    /// Turns bytes at a location into a filler. A closed segment is freed with its last record.
    @inline(__always)
    mutating func fill(_ location: UInt64, bytes: Int) {
        record(location).fill(byteCount: bytes)
        let segment = segment(of: location)
        let row = rows + Int(segment)
        row.pointee.live &-= UInt32(truncatingIfNeeded: bytes)
        if row.pointee.role != .tombstones { gapBytes &+= bytes }
        if row.pointee.live < sparseBytes { noteSparse(segment) }
    }

    private mutating func noteSparse(_ segment: UInt32) {
        let row = rows + Int(segment)
        if row.pointee.isOpen || (row.pointee.hasCursor && row.pointee.holdsItems) { return }
        if row.pointee.live == 0 {
            release(segment)
        } else if row.pointee.live < sparseBytes, row.pointee.holdsItems {
            mayHaveSparse = true
        }
    }

    /// Visits up to `count` live records at the start of a segment, while `body` returns true. It may shrink them.
    func visitFirst(_ count: Int, of segment: UInt32, _ body: (Record, _ location: UInt64) -> Bool) {
        var (offset, left) = (0, count)
        while left > 0, offset < Int(rows[Int(segment)].used) {
            let location = location(segment: segment, offset: offset)
            let record = record(location)
            offset += record.byteCount
            if record.kind != .filler { left = body(record, location) ? left - 1 : 0 }
        }
    }

    // MARK: Candidates for cleaning

    @inline(__always)
    func mayHaveExpired(_ now: Now) -> Bool { now.unixSeconds >= earliestExpiry }

    /// A segment of items whose last expiry time has come.
    mutating func findExpired(_ now: Now) -> UInt32? {
        guard mayHaveExpired(now) else { return nil }
        var earliest = UInt32.max
        for segment in 0..<rowCount where rows[segment].holdsItems {
            if rows[segment].expiry <= now.unixSeconds { return UInt32(segment) }
            earliest = min(earliest, rows[segment].expiry)
        }
        earliestExpiry = earliest
        return nil
    }

    /// The sparse item segment with the fewest live bytes.
    mutating func findSparsest() -> UInt32? {
        guard mayHaveSparse else { return nil }
        var (found, least) = (nil as UInt32?, sparseBytes)
        for segment in 0..<rowCount where rows[segment].live < least {
            if rows[segment].holdsItems, !rows[segment].isOpen {
                (found, least) = (UInt32(segment), rows[segment].live)
            }
        }
        mayHaveSparse = found != nil
        return found
    }

    /// The closed segment of items with the most bytes of fillers, if those are more than `bytes`. Its unused end does not
    /// count, because compacting would only move that.
    func findLargestGaps(above bytes: Int) -> UInt32? {
        var (found, most) = (nil as UInt32?, UInt32(bytes))
        for segment in 0..<rowCount where rows[segment].holdsItems && !rows[segment].isOpen {
            let gaps = rows[segment].used - rows[segment].live
            if gaps > most { (found, most) = (UInt32(segment), gaps) }
        }
        return found
    }

    // MARK: Images

    /// The segments in use. Those of one list are in the order in which they were opened.
    var image: [SegmentImage] {
        (poolLists + [tombstones, index, stubs]).flatMap(members).compactMap { SegmentImage(number: $0, rows[Int($0)]) }
    }

    /// Takes over segments. The table must be empty.
    mutating func restore(_ image: [SegmentImage]) {
        extendRows(to: image.reduce(0) { max($0, Int($1.number) + 1) })
        for used in image {
            link(used.number, used.row)
            place(used.number, in: used.row.block)
            if used.row.role == .small || used.row.role == .main { rows[Int(used.number)].freeExtent = Self.none }
            if used.row.holdsItems { gapBytes += Int(used.row.used - used.row.live) }
        }
        for segment in (0..<rowCount).reversed() where rows[segment].block == Self.none {
            rows[segment].next = exchange(&firstVacant, with: UInt32(segment))
        }
        (count, earliestExpiry, mayHaveSparse) = (image.count, 0, true)
    }
}
