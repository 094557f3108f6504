public import ClusterCore

/// An item whose stub has no record, because the disk could not write or read it.
public struct LostItem: Sendable {
    public let hash: UInt64
    public let version: UInt64
    /// The size of the lost record.
    public let bytes: Int
}

// A lost item still exists: it is in inventories, expires, and is deleted or overwritten like any item on disk.
extension Shard {
    /// Whether other nodes may have lost items, and would supply them. Otherwise they are evicted at once.
    public var repairsLostItems: Bool {
        get { cleaner.evictionLog.keepsLostItems }
        set { cleaner.evictionLog.keepsLostItems = newValue }
    }

    public func lostItem(hash: UInt64, now: Now) -> LostItem? {
        guard let slot = liveStub(hash, now), items.stub(slot.pointee).isLost else { return nil }
        let stub = items.stub(slot.pointee).fields
        return LostItem(hash: hash, version: stub.version, bytes: stub.recordBytes)
    }

    /// The hash of an item that `advance` has found lost. Each sweep reports the item until it is repaired.
    public mutating func takeLostHash() -> UInt64? { stubSweep.takeFound() }

    /// Stores another node's copy, if exactly that version is lost here.
    public mutating func repair(_ item: ItemView, now: Now) {
        guard lostItem(hash: item.hash, now: now)?.version == item.version, !item.isTombstone else { return }
        if put(item, now: now) { items.counters.repairedItems &+= 1 }
    }

    /// Evicts a lost item that no other node supplies.
    ///
    /// - Parameter followsPeer: the primary has evicted it already, so the eviction is not reported.
    public mutating func evict(_ item: LostItem, followsPeer: Bool, now: Now) {
        guard let slot = items.locateStub(item.hash) else { return }
        releaseLimbo()
        cleaner.evict(slot, item.hash, isRecorded: !followsPeer, followsPeer: followsPeer, &items, now: now)
    }
}
