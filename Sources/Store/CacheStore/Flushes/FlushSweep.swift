import ClusterCore

/// Goes around the slices that have `FlushRules`, removes the items that those hide, and then the rules.
///
/// It collects the items on disk whose keys it needs. Its caller reads their records, and calls `confirm`. The sweep
/// does not look at expiry times: if the clock were set back, an item that it had skipped would return.
package struct FlushSweep {
    /// Work is counted in items in memory. A slice and a record count for this many, and a record once more for so many bytes.
    private static let sliceCost = 8
    private static let recordCost = 64
    private static let recordBytesPerItem = 64

    /// The slice that is being swept, or from which the next one is searched.
    private var slice = 0
    /// The position in that slice; nil before its start.
    private var cursor: UInt64?
    /// The slices that were passed since the last `confirm`.
    private var passed: [Int] = []
    /// The items on disk that were passed since then.
    package private(set) var unread: [DiskItem] = []
    /// Whether this round has skipped an item, whose slice therefore keeps its rules.
    package private(set) var hasSkipped = false

    package init() {}

    /// About the work of a whole round. Nil unless the next slice has only one tenant's rules, and room for more of them.
    package func unhurriedWork(_ shard: borrowing Shard) -> Int? {
        let rules = shard.items.flushRules
        guard let next = rules.nextSlice(from: max(slice, shard.slices.lowerBound)), rules.onlyTenant(in: next) != nil,
            rules[next].count < FlushRules.admittedMax - 1
        else { return nil }
        return shard.items.itemCount + shard.slices.count * Self.sliceCost
    }

    /// Sweeps on for about `budget`. Returns the work done; nil at the end of a round.
    ///
    /// - Parameter lost: gets the items whose keys have to be fetched from another node.
    package mutating func advance(_ shard: inout Shard, budget: Int, lost: (LostItem) -> Void) -> Int? {
        var work = 0
        while work < budget {
            if cursor == nil {
                guard let next = shard.items.flushRules.nextSlice(from: max(slice, shard.slices.lowerBound)) else {
                    return work > 0 ? work : nil
                }
                shard.items.flushRules.mark(next, isSwept: true)
                (slice, work) = (next, work + Self.sliceCost)
            }
            cursor = sweepPage(&shard.items, &work, budget: budget, lost: lost)
            if cursor == nil {
                passed.append(slice)
                slice += 1
            }
        }
        return work
    }

    /// Returns where the slice continues.
    private mutating func sweepPage(
        _ items: inout ItemTable,
        _ work: inout Int,
        budget: Int,
        lost: (LostItem) -> Void
    ) -> UInt64? {
        let (unreadBefore, flushVersion) = (unread.count, items.rows[slice].pointee.flushVersion)
        var cutAt: UInt64?
        let onlyTenant = items.flushRules.onlyTenant(in: slice)
        let next = items.walk(slice).page(from: cursor ?? 0, isSorted: items.stubs.count > 0) { entries in
            for (hash, slot) in entries {
                let record = items.record(slot.pointee)
                work += 1
                guard Slot.isStub(slot.pointee) else {
                    if let onlyTenant, StoredKey.tenant(of: record.key) != onlyTenant { continue }
                    if let rule = items.rule(hiding: record, hash) { items.removeFlushed(slot, hash, by: rule) }
                    continue
                }
                let stub = Stub(record).fields
                guard stub.version > flushVersion, items.flushRules.mayHide(stub),
                    items.disk?.rules.sweepsDiskRecords != false
                else { continue }
                if work >= budget, unread.count > unreadBefore {
                    cutAt = hash & (1 << Slice.placeBits - 1)
                    return
                }
                if !stub.isLost, let disk = items.disk {
                    unread.append(disk.item(stub))
                    work += Self.recordCost + stub.range.count / Self.recordBytesPerItem
                } else {
                    skip(hash, &items)
                    lost(LostItem(hash: hash, version: stub.version, bytes: stub.recordBytes))
                }
            }
        }
        return cutAt ?? next
    }

    private mutating func skip(_ hash: UInt64, _ items: inout ItemTable) {
        items.flushRules.mark(Slice.index(of: hash), isSwept: false)
        hasSkipped = true
    }

    /// Removes the `unread` items that were flushed, and the rules of the slices that are complete.
    ///
    /// - Parameter records: nil if nothing is unread.
    package mutating func confirm(_ shard: inout Shard, records: DiskBatch?) {
        for item in exchange(&unread, with: []) {
            if let record = records?[item.hash] {
                shard.items.removeIfFlushed(record)
            } else if shard.items.locateStub(item.hash) != nil {
                skip(item.hash, &shard.items)
            }
        }
        for slice in exchange(&passed, with: []) { shard.items.flushRules.removeSwept(of: slice) }
        shard.items.rows.noteRules(upTo: shard.items.flushRules.highestVersion)
    }

    /// Starts from the first slice again. The previous round must have ended, and must be confirmed.
    package mutating func beginRound() {
        precondition(cursor == nil && passed.isEmpty, "a round begins at slice \(slice) before \(passed) are confirmed")
        self = FlushSweep()
    }
}
