import ClusterCore

/// Stores plain again the compressed values that have become hot. A read cannot do that, because it must move nothing.
enum ValueExpansion {
    /// A step ends with the value that reaches so many bytes.
    private static let stepBytes = 1 << 20

    static func step(_ shard: inout Shard, now: Now) {
        shard.items.compressor.hot.advance(now: now.instant)
        shard.items.compressor.unread.advance(now: now.instant)
        var bytes = 0
        while bytes < stepBytes, let hash = shard.items.compressor.hot.takeDue() {
            // Items that the disk cannot take now would be evicted.
            if let disk = shard.items.disk, disk.pressure(now: now.instant) != .none { return }
            bytes += expand(hash, in: &shard, now: now)
        }
    }

    /// Returns the value's length; 0 if it stays as it is.
    private static func expand(_ hash: UInt64, in shard: inout Shard, now: Now) -> Int {
        guard shard.items.compressor.hot.isHot(hash), let found = locate(hash, shard.items, now) else { return 0 }
        let valueBytes = shard.items.record(found.pointee).valueBytes
        // With all the room made beforehand, the write can neither fail nor evict the item that it replaces.
        guard shard.mayHold(valueBytes: valueBytes),
            shard.cleaner.makeFree(shard.items.layout.segmentCount(valueBytes: valueBytes), &shard.items, now: now),
            let slot = locate(hash, shard.items, now)
        else { return 0 }
        let item = shard.items.view(slot.pointee, hash)
        let (key, value, totalItems) = (Array(item.key), item.value.array, shard.items.counters.totalItems)
        key.withUnsafeBytes { key in
            value.withUnsafeBytes { value in
                let content = Shard.Content(
                    hash: hash,
                    key: key,
                    first: value,
                    flags: item.flags,
                    expiry: item.expiry,
                    version: item.version,
                    unique: item.unique,
                    metaFlags: item.metaFlags,
                    isFetched: item.isFetched
                )
                guard shard.write(content, over: slot, now: now), let slot = shard.items.locate(hash, key) else {
                    return shard.countEviction(ofUnplaced: hash)
                }
                shard.items.record(slot.pointee).noteAccess(item.lastAccess, isRead: false)
                shard.items.counters.totalItems = totalItems
                shard.items.compressor.countExpansion()
            }
        }
        return valueBytes
    }

    private static func locate(_ hash: UInt64, _ items: borrowing ItemTable, _ now: Now) -> SlotPointer? {
        items.index.first(hash) { slot in
            let record = items.record(slot)
            return record.isCompressed && items.hash(of: slot) == hash && !items.isDead(record, hash, now)
        }
    }
}
