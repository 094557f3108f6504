public import ClusterCore

// Access by hash, for what nodes report to each other without the keys: changed keys and evictions.
extension Shard {
    /// What became of an item that another node has evicted.
    public enum SharedEviction: Sendable {
        /// This shard does not have that version.
        case absent
        case evicted
        /// The item is worth keeping here, so it stays.
        case kept
    }

    /// Visits the live items and tombstones of a hash. There is more than one only if keys collide.
    public func visit(hash wanted: UInt64, now: Now, _ body: (ItemView) -> Void) {
        _ = items.index.first(wanted) { slot in
            if items.hash(of: slot) == wanted, !items.isDead(items.record(slot), wanted, now) {
                body(items.view(slot, wanted))
            }
            return false
        }
    }

    /// Removes the items and tombstones of a hash without a trace.
    public mutating func remove(hash wanted: UInt64) {
        precondition(slices.contains(Slice.index(of: wanted)), "slice \(Slice.index(of: wanted)) is not in \(slices)")
        releaseLimbo()
        items.removals.forget(wanted)
        while let slot = items.index.first(wanted, where: { items.hash(of: $0) == wanted }) {
            items.unlink(slot, wanted)
        }
    }

    /// Whether a hash has a live item.
    public func hasItem(hash: UInt64, now: Now) -> Bool {
        var isFound = false
        visit(hash: hash, now: now) { isFound = isFound || !$0.isTombstone }
        return isFound
    }

    /// Whether a hash has a live item whose key has been requested.
    public func hasReadItem(hash: UInt64, now: Now) -> Bool {
        var isFound = false
        visit(hash: hash, now: now) { isFound = isFound || (!$0.isTombstone && $0.frequency > 0) }
        return isFound
    }

    /// Whether evictions are recorded for `takeEvictions`.
    public var recordsEvictions: Bool {
        get { cleaner.evictionLog.isEnabled }
        set { cleaner.evictionLog.isEnabled = newValue }
    }

    /// How many evictions wait to be taken.
    public var recordedEvictionCount: Int { cleaner.evictionLog.count }

    /// The evictions since the last call, oldest first.
    public mutating func takeEvictions() -> [Eviction] {
        cleaner.evictionLog.count == 0 ? [] : cleaner.evictionLog.take()
    }

    /// For checkers: calls `observer` for each eviction that does not follow another node's. It must not use the shard.
    /// It gets the item's version if the disk had lost the record.
    package mutating func observeEvictions(_ observer: @escaping (_ hash: UInt64, _ lostVersion: UInt64?) -> Void) {
        cleaner.evictionLog.observer = observer
    }

    /// Counts an item that is gone because its new record has found no room.
    mutating func countEviction(ofUnplaced hash: UInt64) {
        items.counters.evictions &+= 1
        cleaner.evictionLog.notifyObserver(of: hash)
    }

    /// Evicts an item because another node has.
    ///
    /// - Parameters:
    ///   - keepsRead: an item that was requested stays if it is worth this shard's price. Each time costs it one of its
    ///     frequency, so the exchange ends even if the other node has no room.
    ///   - isRecorded: whether `takeEvictions` returns it, for further nodes.
    public mutating func evict(_ eviction: Eviction, keepsRead: Bool, isRecorded: Bool, now: Now) -> SharedEviction {
        releaseLimbo()
        guard let slot = items.locate(eviction) else { return .absent }
        if keepsRead, Slot.frequency(slot.pointee) > 0, cleaner.isWorthKeeping(slot.pointee, items, now: now) {
            Slot.lowerFrequency(slot)
            return .kept
        }
        cleaner.evict(slot, eviction.hash, isRecorded: isRecorded, followsPeer: true, &items, now: now)
        return .evicted
    }
}

extension ItemTable {
    fileprivate func locate(_ eviction: Eviction) -> SlotPointer? {
        index.first(eviction.hash) { slot in
            let record = record(slot)
            return !Slot.isTombstone(slot) && record.version == eviction.version
                && hash(of: slot) == eviction.hash
        }
    }
}
