import ClusterCore

/// Decides when a shard's tombstones are dropped. They have segments of their own, in the order of the deletes.
///
/// Dropping a tombstone that is still needed raises the floor of its slice.
struct TombstoneLog {
    private let secondsMin: UInt32
    private let secondsMax: UInt32
    /// The limit of a shard with an even share of the memory.
    private let evenBytesMax: Int
    private let evenSegmentCount: Int
    /// The next tombstone whose age is to be checked. It counts only while its segment has `hasCursor`.
    private var cursor: (segment: UInt32, offset: Int)?

    init(_ pool: SegmentPool) {
        (secondsMin, secondsMax) = (pool.configuration.tombstoneSeconds, pool.configuration.tombstoneSecondsMax)
        evenBytesMax = pool.configuration.tombstoneBytesMax / pool.layout.shardCount
        evenSegmentCount = pool.evenShare
    }

    /// The timestamp that a tombstone stores in place of an expiry time.
    static func stamp(_ now: Now) -> UInt32 { UInt32(truncatingIfNeeded: now.instant.nanoseconds / 1_000_000_000) }

    static func raiseFloor(of hash: UInt64, to version: UInt64, _ items: inout ItemTable) {
        items.counters.floorRaises &+= 1
        items.rows[hash: hash].pointee.floor = max(items.rows[hash: hash].pointee.floor, version)
    }

    /// Drops the oldest tombstones while they take too much memory.
    func enforceLimit(_ items: inout ItemTable, now: Now) {
        guard items.tombstoneBytes > evenBytesMax || items.segments.tombstones.count > 2 else { return }
        let bytesMax = evenBytesMax * max(items.segments.count, evenSegmentCount) / evenSegmentCount
        while items.tombstoneBytes > bytesMax, dropOldest(&items, now) {}
        // A few tombstones that must stay could otherwise keep many segments allocated.
        let segmentsMax = (2 * bytesMax) >> items.segments.addresses.shift + 2
        while items.segments.tombstones.count > segmentsMax, dropOldestSegment(&items, now: now) {}
    }

    /// Drops the tombstone of a slot.
    func drop(_ slot: SlotPointer, _ hash: UInt64, _ items: inout ItemTable, now: Now) {
        let record = items.record(slot.pointee)
        if isNeeded(record, hash, items, now) { Self.raiseFloor(of: hash, to: record.version, &items) }
        items.unlink(slot, hash)
    }

    /// Drops all tombstones of the oldest segment. Returns whether a segment became free.
    func dropOldestSegment(_ items: inout ItemTable, now: Now) -> Bool {
        let (segment, free) = (items.segments.tombstones.oldest, items.segments.freeCount)
        guard segment != SegmentTable.none else { return false }
        while items.segments.tombstones.oldest == segment, dropOldest(&items, now) {}
        return items.segments.freeCount > free
    }

    /// Checks the age of up to `limit` tombstones, the oldest first, and drops those that may go.
    mutating func advance(limit: Int, _ items: inout ItemTable, now: Now) {
        var (segment, offset) = (items.segments.tombstones.oldest, 0)
        if let cursor, items.segments.rows[Int(cursor.segment)].role == .tombstones,
            exchange(&items.segments.rows[Int(cursor.segment)].hasCursor, with: false)
        {
            (segment, offset) = cursor
        }
        for _ in 0..<limit where segment != SegmentTable.none {
            let row = items.segments.rows[Int(segment)]
            guard offset < Int(row.used) else {
                (segment, offset) = (row.next, 0)
                continue
            }
            let location = items.segments.location(segment: segment, offset: offset)
            let record = items.segments.record(location)
            offset += record.byteCount
            if record.kind == .filler { continue }
            let (hash, age) = (items.hash(record.key), age(of: record, now))
            if age >= secondsMax || !isNeeded(record, hash, items, now) {
                drop(at: location, hash, &items, now)
                if items.segments.rows[Int(segment)].role != .tombstones { (segment, offset) = (row.next, 0) }
            } else if age < secondsMin {
                // All that follow are younger.
                segment = SegmentTable.none
            }
        }
        cursor = segment == SegmentTable.none ? nil : (segment, offset)
        if cursor != nil { items.segments.rows[Int(segment)].hasCursor = true }
        items.open.closeIfEmpty(items.open.tombstones, &items.segments)
    }

    /// Drops the oldest tombstone, or frees the open segment if that is empty. False if there is no segment.
    private func dropOldest(_ items: inout ItemTable, _ now: Now) -> Bool {
        let segment = items.segments.tombstones.oldest
        guard segment != SegmentTable.none else { return false }
        let row = items.segments.rows + Int(segment)
        while row.pointee.expiry < row.pointee.used {
            let location = items.segments.location(segment: segment, offset: Int(row.pointee.expiry))
            let record = items.segments.record(location)
            row.pointee.expiry &+= UInt32(truncatingIfNeeded: record.byteCount)
            if record.kind == .filler { continue }
            drop(at: location, items.hash(record.key), &items, now)
            return true
        }
        items.open.close(segment, &items.segments)
        return true
    }

    private func drop(at location: UInt64, _ hash: UInt64, _ items: inout ItemTable, _ now: Now) {
        guard let slot = items.index.slot(hash, location: location) else {
            preconditionFailure("a tombstone at \(location) is not in the index")
        }
        drop(slot, hash, &items, now: now)
    }

    private func isNeeded(_ record: Record, _ hash: UInt64, _ items: borrowing ItemTable, _ now: Now) -> Bool {
        let row = items.rows[hash: hash]
        guard record.version > row.pointee.flushVersion(now: now) else { return false }
        return row.pointee.tombstonesHeld || age(of: record, now) < secondsMin
    }

    /// Seconds since the delete.
    private func age(of record: Record, _ now: Now) -> UInt32 { Self.stamp(now) - min(Self.stamp(now), record.expiry) }
}
