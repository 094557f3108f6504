import ClusterCore

/// Walks a shard's stubs, to free those that have expired, to give up the records in lost regions, and to find lost items.
struct StubSweep {
    /// The sweep pauses until these are taken, unless a region waits for it.
    private static let foundMax = 1024

    /// The hashes of lost items.
    private var found: [UInt64] = []
    /// The segment that is swept next. Its row says how far the sweep has come, so that a reuse resets that.
    private var segment = 0

    mutating func takeFound() -> UInt64? { found.popLast() }

    /// Looks at about `limit` stubs.
    mutating func advance(limit: Int, _ items: inout ItemTable, _ cleaner: inout Cleaner, now: Now) {
        guard items.stubs.count > 0, let disk = items.disk else { return }
        let lost = Set(disk.lostRegions)
        var left = lost.isEmpty && !found.isEmpty ? min(limit, Self.foundMax - found.count) : limit
        for _ in 0..<min(limit, items.segments.rowCount) where left > 0 {
            if segment >= items.segments.rowCount { segment = 0 }
            guard items.segments.rows[segment].role == .stubs else {
                segment += 1
                continue
            }
            let swept = exchange(&items.segments.rows[segment].freeExtent, with: SegmentTable.none)
            let start = swept == SegmentTable.none ? 0 : Int(swept)
            let end = Self.walk(UInt32(segment), from: start, limit: &left, &items) { location, items in
                let record = items.segments.record(location)
                let hash = Stub(record).hash
                if items.isDead(record, hash, now) {
                    items.reap(items.slot(ofStub: location), hash, now)
                } else if Stub(record).isLost {
                    if found.count < Self.foundMax { found.append(hash) }
                } else if !lost.isEmpty, lost.contains(disk.configuration.region(at: Stub(record).range.lowerBound)) {
                    cleaner.discard(unreadable: items.slot(ofStub: location), hash, isMissing: true, &items, now: now)
                }
            }
            if let end { items.segments.rows[segment].freeExtent = UInt32(end) } else { segment += 1 }
        }
    }

    /// Visits all stubs of a segment, if it has any. `body` may remove them.
    static func walk(_ segment: UInt32, _ items: inout ItemTable, _ body: (UInt64, inout ItemTable) -> Void) {
        var limit = Int.max
        _ = walk(segment, from: 0, limit: &limit, &items, body)
    }

    /// Returns where it has stopped; nil at the end.
    private static func walk(
        _ segment: UInt32,
        from start: Int,
        limit: inout Int,
        _ items: inout ItemTable,
        _ body: (_ location: UInt64, inout ItemTable) -> Void
    ) -> Int? {
        var offset = start
        // The segment is freed with its last stub.
        while items.segments.rows[Int(segment)].role == .stubs, offset < Int(items.segments.rows[Int(segment)].used) {
            guard limit > 0 else { return offset }
            let location = items.segments.location(segment: segment, offset: offset)
            let record = items.segments.record(location)
            (offset, limit) = (offset + record.byteCount, limit - 1)
            if record.kind != .filler { body(location, &items) }
        }
        return nil
    }
}
