import ClusterCore

/// The segments of a shard to which records are appended.
struct OpenSegments {
    /// The open segments of the small or the main pool.
    private struct Pool {
        /// The segment for items that never expire.
        var lasting = SegmentTable.none
        var windows: OpenWindows
    }

    /// `1 / expiringShare` of a shard's segments, and at least a few, may be open for items that expire.
    private static let expiringShare = 16
    private static let expiringMin = 3

    private let pools = UnsafeMutablePointer<Pool>.allocate(capacity: 2)
    private let windowsMax: Int
    private var windowCount = 0
    private(set) var tombstones = SegmentTable.none
    private var stubs = SegmentTable.none
    /// Opened before `stubs` is full, so that a demotion never lacks a free segment.
    private var nextStubs = SegmentTable.none

    /// - Parameter segmentCount: the usual size of the shard.
    init(segmentCount: Int) {
        windowsMax = max(Self.expiringMin, segmentCount / Self.expiringShare)
        for pool in 0..<2 { (pools + pool).initialize(to: Pool(windows: OpenWindows(capacity: windowsMax))) }
    }

    func deallocate() {
        for pool in 0..<2 { pools[pool].windows.deallocate() }
        pools.deallocate()
    }

    @inline(__always)
    private func open(_ pool: Slot.Kind) -> UnsafeMutablePointer<Pool> { pools + (pool == .main ? 1 : 0) }

    /// The window of a pool for an item that expires then; nil if it should have a new one.
    ///
    /// An open segment is half empty on average. With fewer of them, windows are wider, and expired items wait longer. The
    /// square root of twice the segments that hold such items makes the two losses equal.
    @inline(__always)
    private func window(_ pool: Slot.Kind, _ expiry: UInt32, _ expiringCount: Int, _ now: Now) -> Int? {
        let balanced = Int(Double(2 &* expiringCount).squareRoot())
        let mayAdd = windowCount < min(max(Self.expiringMin, balanced), windowsMax)
        return open(pool).pointee.windows.index(for: expiry, now: now.unixSeconds, mayAdd: mayAdd)
    }

    /// The open segment for an item that expires then, or `none`.
    func segment(_ pool: Slot.Kind, expiry: UInt32, expiringCount: Int, now: Now) -> UInt32 {
        if expiry == 0 { return open(pool).pointee.lasting }
        return window(pool, expiry, expiringCount, now).map { open(pool).pointee.windows[$0].segment }
            ?? SegmentTable.none
    }

    /// Takes bytes at the end of the pool's open segment for an expiry time, or of a free one. Nil if there is no room.
    mutating func append(
        _ bytes: Int,
        pool: Slot.Kind,
        expiry: UInt32,
        _ segments: inout SegmentTable,
        now: Now
    ) -> UInt64? {
        let open = open(pool)
        if expiry == 0 {
            let lasting = open.pointee.lasting
            if segments.hasRoom(lasting, bytes) { return segments.append(bytes, to: lasting, expiry: expiry) }
            if lasting != SegmentTable.none { close(lasting, &segments) }
        } else if let index = windowWithRoom(bytes, pool: pool, expiry: expiry, &segments, now: now) {
            open.pointee.windows.widen(index, to: expiry)
            return segments.append(bytes, to: open.pointee.windows[index].segment, expiry: expiry)
        }
        guard let segment = segments.open(pool == .main ? .main : .small, isExpiring: expiry != 0, now: now) else {
            return appendAnywhere(bytes, pool: pool, expiry: expiry, &segments)
        }
        if expiry == 0 {
            open.pointee.lasting = segment
        } else {
            open.pointee.windows.insert(segment, at: expiry)
            windowCount &+= 1
        }
        return segments.append(bytes, to: segment, expiry: expiry)
    }

    /// The window for an item that expires then, if its segment has room. A full one is closed, and its neighbor may do.
    private mutating func windowWithRoom(
        _ bytes: Int,
        pool: Slot.Kind,
        expiry: UInt32,
        _ segments: inout SegmentTable,
        now: Now
    ) -> Int? {
        let open = open(pool)
        guard let index = window(pool, expiry, segments.expiringCount, now) else { return nil }
        let segment = open.pointee.windows[index].segment
        if segments.hasRoom(segment, bytes) { return index }
        close(segment, &segments)
        guard let other = window(pool, expiry, segments.expiringCount, now),
            segments.hasRoom(open.pointee.windows[other].segment, bytes)
        else { return nil }
        return other
    }

    /// No segment is free, so any open segment of the pool will do.
    private func appendAnywhere(
        _ bytes: Int,
        pool: Slot.Kind,
        expiry: UInt32,
        _ segments: inout SegmentTable
    ) -> UInt64? {
        let open = open(pool).pointee
        if segments.hasRoom(open.lasting, bytes) { return segments.append(bytes, to: open.lasting, expiry: expiry) }
        for index in 0..<open.windows.count where segments.hasRoom(open.windows[index].segment, bytes) {
            return segments.append(bytes, to: open.windows[index].segment, expiry: expiry)
        }
        return nil
    }

    /// Takes bytes for a tombstone. Nil if there is no room.
    mutating func appendTombstone(_ bytes: Int, _ segments: inout SegmentTable, now: Now) -> UInt64? {
        if !segments.hasRoom(tombstones, bytes) {
            if tombstones != SegmentTable.none { close(tombstones, &segments) }
            guard let segment = segments.open(.tombstones, isExpiring: false, now: now) else { return nil }
            tombstones = segment
        }
        return segments.append(bytes, to: tombstones)
    }

    /// Whether `appendStub` needs no free segment.
    func hasRoomForStub(_ segments: SegmentTable) -> Bool {
        nextStubs != SegmentTable.none || segments.hasRoom(stubs, Stub.bytesMax)
    }

    /// Makes sure of room for so many bytes of stubs, if a segment is free.
    mutating func prepareStubs(_ bytes: Int, _ segments: inout SegmentTable, now: Now) {
        guard nextStubs == SegmentTable.none, !segments.hasRoom(stubs, bytes) else { return }
        nextStubs = segments.open(.stubs, isExpiring: false, now: now) ?? SegmentTable.none
    }

    /// Takes bytes for a stub. Nil if there is no room.
    mutating func appendStub(_ bytes: Int, _ segments: inout SegmentTable, now: Now) -> UInt64? {
        if !segments.hasRoom(stubs, bytes) {
            prepareStubs(bytes, &segments, now: now)
            guard nextStubs != SegmentTable.none else { return nil }
            if stubs != SegmentTable.none { close(stubs, &segments) }
            stubs = exchange(&nextStubs, with: SegmentTable.none)
            // See `Slot.Kind`.
            if stubs == 0 { segments.fill(segments.append(Record.unitBytes, to: stubs), bytes: Record.unitBytes) }
        }
        return segments.append(bytes, to: stubs)
    }

    /// Closes a segment, which frees it if it has no live records.
    mutating func close(_ segment: UInt32, _ segments: inout SegmentTable) {
        let open = open(segments.rows[Int(segment)].role == .main ? .main : .small)
        if segment == tombstones {
            tombstones = SegmentTable.none
        } else if segment == stubs {
            stubs = SegmentTable.none
        } else if segment == nextStubs {
            nextStubs = SegmentTable.none
        } else if let index = open.pointee.windows.index(of: segment) {
            open.pointee.windows.remove(index)
            windowCount -= 1
        } else {
            precondition(open.pointee.lasting == segment, "segment \(segment) is not where it was opened")
            open.pointee.lasting = SegmentTable.none
        }
        segments.close(segment)
    }

    /// Frees the open item segments that have no live records.
    mutating func closeEmpty(_ segments: inout SegmentTable) {
        closeIfEmpty(stubs, &segments)
        if stubs == SegmentTable.none { closeIfEmpty(nextStubs, &segments) }
        for pool in 0..<2 {
            closeIfEmpty(pools[pool].lasting, &segments)
            for index in (0..<pools[pool].windows.count).reversed() {
                closeIfEmpty(pools[pool].windows[index].segment, &segments)
            }
        }
    }

    mutating func closeIfEmpty(_ segment: UInt32, _ segments: inout SegmentTable) {
        if segment != SegmentTable.none, segments.rows[Int(segment)].live == 0 { close(segment, &segments) }
    }
}
