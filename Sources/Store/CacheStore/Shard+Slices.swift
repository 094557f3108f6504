public import ClusterCore

// Operations on a whole slice.
extension Shard {
    /// Visits the items and tombstones of a slice in the order of their hashes, from a cursor: 0, or what an earlier
    /// call returned. Skips expired and flushed ones, counts no access.
    ///
    /// Ends when the visitor returns false (that item has been visited) or the slice ends; nil is the end. An item
    /// that is present throughout is visited exactly once, whatever happens between the calls. Items of one and the
    /// same hash are visited together, even if the visitor returned false on the first of them.
    public func scan(slice: Int, from cursor: UInt64, now: Now, _ visit: (ItemView) -> Bool) -> UInt64? {
        let walk = items.walk(slice)
        if row(slice).pointee.count == 0, row(slice).pointee.tombstones == 0 { return nil }
        var next = cursor < 1 << Slice.placeBits ? cursor : nil
        while let from = next {
            var stoppedAt: UInt64?
            next = walk.page(from: from) { entries in
                for (place, (hash, slot)) in entries.enumerated() {
                    if let stoppedAt, hash != stoppedAt { return }
                    if place + 4 < entries.count { prefetchRecord(entries[place + 4].slot.pointee) }
                    let record = items.record(slot.pointee)
                    if items.isDead(record, hash, now) { continue }
                    if !visit(items.view(slot.pointee, hash)) { stoppedAt = hash }
                }
            }
            if let stoppedAt {
                let place = stoppedAt & (1 << Slice.placeBits - 1) + 1
                return place < 1 << Slice.placeBits ? place : nil
            }
        }
        return nil
    }

    /// The walk has read the first line of the record. A visitor that copies a small value needs the next ones.
    @inline(__always)
    private func prefetchRecord(_ slot: UInt64) {
        let record = items.record(slot)
        for offset in stride(from: 64, to: min(record.byteCount + 64, 512), by: 64) {
            Prefetch.read(record.raw + offset)
        }
    }

    /// Kills everything in a slice at or below `version`: dead for readers at once, swept by `advance`. A delayed flush
    /// stays as it is; `scheduleFlush` with 0 cancels it.
    public mutating func flush(slice: Int, version: UInt64) {
        items.rows.flush(row(slice), version: version)
    }

    /// Schedules a flush at `time` of the slice's items with a version of at most `time << 16`; 0 cancels, a newer call
    /// replaces.
    ///
    /// - Parameter deadline: an earlier time at which those versions die instead.
    public mutating func scheduleFlush(slice: Int, atUnixMilliseconds time: UInt64, deadline: UInt64 = .max) {
        items.rows.scheduleFlush(slice: slice, atUnixMilliseconds: time, deadline: deadline)
    }

    /// Forgets the items of a slice whose expiry time is `seconds` or later. Items that never expire stay.
    public mutating func discard(slice: Int, expiringFrom seconds: UInt32) {
        precondition(seconds > 0, "an expiry time of 0 means that an item never expires")
        releaseLimbo()
        if row(slice).pointee.count == 0 { return }
        let walk = items.walk(slice)
        var next: UInt64? = 0
        while let from = next {
            next = walk.page(from: from) { entries in
                for (hash, slot) in entries where !Slot.isTombstone(slot.pointee) {
                    if items.record(slot.pointee).expiry >= seconds { items.unlink(slot, hash) }
                }
            }
        }
    }

    /// Puts a delayed flush into effect if it is due; a primary does so before it stamps a version.
    public mutating func settle(slice: Int, now: Now) {
        items.rows.settle(row(slice), now: now)
    }

    /// Forgets all items and tombstones of a slice without a trace, at most `limit` of them a call; true when the slice
    /// is empty. The row keeps its versions.
    public mutating func drop(slice: Int, limit: Int) -> Bool {
        releaseLimbo()
        let walk = items.walk(slice)
        let row = row(slice)
        var left = limit
        var next: UInt64? = 0
        while let from = next, left > 0, row.pointee.count > 0 || row.pointee.tombstones > 0 {
            next = walk.page(from: from, isSorted: false) { entries in
                for (hash, slot) in entries.prefix(left) {
                    items.unlink(slot, hash)
                    left -= 1
                }
            }
        }
        return row.pointee.count == 0 && row.pointee.tombstones == 0
    }

    // MARK: Housekeeping

    /// Housekeeping in bounded steps: drops tombstones that are old enough, frees expired and flushed items, lets the
    /// index shrink. `budget` is about how many items to look at.
    public mutating func advance(now: Now, budget: Int) {
        releaseLimbo()
        tombstones.advance(limit: max(1, budget / 4), &items, now: now)
        items.rows.settleAll(now: now)
        items.compressor.noteFlush(upTo: items.rows.highestFlush)
        items.compressor.freeIdleDictionaries()
        sweep(now: now, budget: budget)
        sweepStubs(limit: budget, now: now)
        cleaner.advance(limit: budget, &items, now: now)
        ValueExpansion.step(&self, now: now)
        // Empty open segments would otherwise stay allocated indefinitely.
        if items.itemCount == 0 || items.segments.freeCount == 0 { items.open.closeEmpty(&items.segments) }
        items.index.advanceShrinking(pages: max(1, budget / 64), segments: &items.segments)
    }

    /// Goes around the slices that a flush has left dead items in.
    private mutating func sweep(now: Now, budget: Int) {
        var left = budget
        while left > 0, let slice = items.rows.nextSweep() {
            var last: UInt64?
            var cutAt: UInt64?
            let from = items.rows.sweepCursor
            let next = items.walk(slice).page(from: from) { entries in
                for (hash, slot) in entries {
                    // Items with the same hash are handled together, because a cursor cannot point between them.
                    if left <= 0, hash != last {
                        cutAt = hash & (1 << Slice.placeBits - 1)
                        return
                    }
                    if items.isDead(items.record(slot.pointee), hash, now) { items.reap(slot, hash, now) }
                    last = hash
                    left -= 1
                }
            }
            left -= 1
            items.rows.noteSwept(to: cutAt ?? next)
        }
    }
}
