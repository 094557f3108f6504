import ClusterCore

/// What decides the segment of an item's records.
struct Place {
    var pool: Slot.Kind
    var reservation: Int
    /// Unix seconds; 0 is never.
    var expiry: UInt32
}

/// The segments of a shard to which records are appended.
struct OpenSegments {
    /// The open segments of a reservation's small or main pool.
    private struct Pool {
        /// The segment for items that never expire.
        var lasting = SegmentTable.none
        var windows: OpenWindows

        func forEachSegment(_ body: (UInt32) -> Void) {
            if lasting != SegmentTable.none { body(lasting) }
            for index in 0..<windows.count { body(windows[index].segment) }
        }
    }

    /// `1 / expiringShare` of a reservation's segments, and at least a few, may be open for items that expire.
    private static let expiringShare = 16
    private static let expiringMin = 3

    private let segmentCount: Int
    /// For each reservation, the small pool and then the main pool.
    private var pools: UnsafeMutableBufferPointer<Pool>
    private(set) var tombstones = SegmentTable.none
    private var stubs = SegmentTable.none
    /// Opened before `stubs` is full, so that a demotion never lacks a free segment.
    private var nextStubs = SegmentTable.none

    /// - Parameter segmentCount: the usual size of the shard.
    init(segmentCount: Int, map: ReservationMap) {
        (self.segmentCount, pools) = (segmentCount, Self.makePools(segmentCount: segmentCount, map: map))
    }

    private static func makePools(segmentCount: Int, map: ReservationMap) -> UnsafeMutableBufferPointer<Pool> {
        let pools = UnsafeMutableBufferPointer<Pool>.allocate(capacity: 2 * map.count)
        for index in pools.indices {
            let share = segmentCount * map.permille(of: index / 2) / Reservation.whole
            let windows = OpenWindows(capacity: max(expiringMin, share / expiringShare))
            pools.initializeElement(at: index, to: Pool(windows: windows))
        }
        return pools
    }

    func deallocate() {
        for pool in pools { pool.windows.deallocate() }
        pools.deallocate()
    }

    /// Closes the segments of all pools, and continues with those of other reservations.
    mutating func divide(by map: ReservationMap, _ segments: inout SegmentTable) {
        for pool in pools { pool.forEachSegment { segments.close($0) } }
        deallocate()
        pools = Self.makePools(segmentCount: segmentCount, map: map)
    }

    /// The room that is left in a reservation's open segments.
    func unusedBytes(of reservation: Int, _ segments: SegmentTable) -> Int {
        var bytes = 0
        for pool in pools[(2 * reservation)...(2 * reservation + 1)] {
            pool.forEachSegment { bytes += segments.segmentBytes - Int(segments.rows[Int($0)].used) }
        }
        return bytes
    }

    @inline(__always)
    private func open(_ pool: Slot.Kind, _ reservation: Int) -> UnsafeMutablePointer<Pool> {
        // There are always at least two pools.
        pools.baseAddress.unsafelyUnwrapped + (2 &* reservation &+ (pool == .main ? 1 : 0))
    }

    /// The window of a pool for an item that expires then; nil if it should have a new one.
    ///
    /// An open segment is half empty on average. With fewer of them, windows are wider, and expired items wait longer. The
    /// square root of twice the segments that hold such items makes the two losses equal.
    @inline(__always)
    private func window(_ place: Place, _ segments: SegmentTable, _ now: Now) -> Int? {
        let balanced = Int(Double(2 &* segments.pools(of: place.reservation).expiringCount).squareRoot())
        let (small, main) = (open(.small, place.reservation), open(.main, place.reservation))
        let countMax = min(max(Self.expiringMin, balanced), small.pointee.windows.capacity)
        let mayAdd = small.pointee.windows.count &+ main.pointee.windows.count < countMax
        let windows = (place.pool == .main ? main : small).pointee.windows
        return windows.index(for: place.expiry, now: now.unixSeconds, mayAdd: mayAdd)
    }

    /// The open segment for a record, or `none`.
    func segment(_ place: Place, _ segments: SegmentTable, now: Now) -> UInt32 {
        let open = open(place.pool, place.reservation)
        if place.expiry == 0 { return open.pointee.lasting }
        return window(place, segments, now).map { open.pointee.windows[$0].segment } ?? SegmentTable.none
    }

    /// Takes bytes at the end of the open segment for a record, or of a free one. Nil if there is no room.
    mutating func append(_ bytes: Int, at place: Place, _ segments: inout SegmentTable, now: Now) -> UInt64? {
        let (open, expiry) = (open(place.pool, place.reservation), place.expiry)
        if expiry == 0 {
            let lasting = open.pointee.lasting
            if segments.hasRoom(lasting, bytes) { return segments.append(bytes, to: lasting, expiry: expiry) }
            if lasting != SegmentTable.none { close(lasting, &segments) }
        } else if let index = windowWithRoom(bytes, at: place, &segments, now: now) {
            open.pointee.windows.widen(index, to: expiry)
            return segments.append(bytes, to: open.pointee.windows[index].segment, expiry: expiry)
        }
        let role: SegmentRow.Role = place.pool == .main ? .main : .small
        guard let segment = segments.open(role, reservation: place.reservation, isExpiring: expiry != 0, now: now)
        else {
            return appendAnywhere(bytes, at: place, &segments)
        }
        if expiry == 0 { open.pointee.lasting = segment } else { open.pointee.windows.insert(segment, at: expiry) }
        return segments.append(bytes, to: segment, expiry: expiry)
    }

    /// The window for a record that expires, if its segment has room. A full one is closed, and its neighbor may do.
    private mutating func windowWithRoom(
        _ bytes: Int,
        at place: Place,
        _ segments: inout SegmentTable,
        now: Now
    ) -> Int? {
        let open = open(place.pool, place.reservation)
        guard let index = window(place, segments, now) else { return nil }
        let segment = open.pointee.windows[index].segment
        if segments.hasRoom(segment, bytes) { return index }
        close(segment, &segments)
        guard let other = window(place, segments, now), segments.hasRoom(open.pointee.windows[other].segment, bytes)
        else { return nil }
        return other
    }

    /// No segment is free, so any open segment of the pool will do, or else one of another reservation.
    private func appendAnywhere(_ bytes: Int, at place: Place, _ segments: inout SegmentTable) -> UInt64? {
        let count = pools.count / 2
        var found: UInt32?
        for distance in 0..<count {
            open(place.pool, (place.reservation + distance) % count).pointee.forEachSegment {
                if found == nil, segments.hasRoom($0, bytes) { found = $0 }
            }
        }
        return found.map { segments.append(bytes, to: $0, expiry: place.expiry) }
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

    /// Makes sure of an empty segment for stubs, if a segment is free.
    mutating func prepareStubs(_ segments: inout SegmentTable, now: Now) {
        guard nextStubs == SegmentTable.none else { return }
        nextStubs = segments.open(.stubs, isExpiring: false, now: now) ?? SegmentTable.none
    }

    /// Takes bytes for a stub. Nil if there is no room.
    mutating func appendStub(_ bytes: Int, _ segments: inout SegmentTable, now: Now) -> UInt64? {
        if !segments.hasRoom(stubs, bytes) {
            prepareStubs(&segments, now: now)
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
        let row = segments.rows[Int(segment)]
        let open = open(row.role == .main ? .main : .small, row.reservation)
        if segment == tombstones {
            tombstones = SegmentTable.none
        } else if segment == stubs {
            stubs = SegmentTable.none
        } else if segment == nextStubs {
            nextStubs = SegmentTable.none
        } else if let index = open.pointee.windows.index(of: segment) {
            open.pointee.windows.remove(index)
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
        for pool in pools.indices {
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
