public import ClusterCore

// Sampling for the reports on memory use. It never counts as an access.
extension Shard {
    /// Visits a random subset of a slice's live items, with the bytes that each takes in memory or on disk.
    ///
    /// - Parameters:
    ///   - limit: how many items to draw. Like `SliceRow.count`, it includes dead ones.
    ///   - visit: `isRead` includes recent reads that another node has reported.
    public func sample(slice: Int, limit: Int, now: Now, _ visit: (ItemView, _ bytes: Int, _ isRead: Bool) -> Void) {
        let (walk, wanted) = (items.walk(slice), min(limit, Int(row(slice).pointee.count)))
        var (next, drawn) = (0 as UInt64?, 0)
        while let from = next, drawn < wanted {
            next = walk.page(from: from, isSorted: false) { entries in
                for (hash, slot) in entries where drawn < wanted && !Slot.isTombstone(slot.pointee) {
                    drawn += 1
                    let record = items.record(slot.pointee)
                    if items.isDead(record, hash, now) { continue }
                    let item = items.view(slot.pointee, hash)
                    let bytes = item.isOnDisk ? Stub(record).range.count : items.bytes(of: record)
                    // A frequency of 1 may stand for the miss before a refill, except with a disk tier.
                    visit(item, bytes, item.isFetched || item.frequency > (items.disk == nil ? 1 : 0))
                }
            }
        }
    }

    /// The memory of the whole store. It includes withheld memory that an inherited store has kept.
    public var storeLimitBytes: Int {
        let (pool, full) = (cleaner.account.pool, configuration.memoryBytes)
        let actual = pool.progress.limitBytes + pool.tableBytes * pool.layout.shardCount
        return min(full, max(full - configuration.withheldBytes, actual))
    }
}
