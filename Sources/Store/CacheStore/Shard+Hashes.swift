public import ClusterCore

// Access by hash, for what nodes report to each other without the keys: changed keys and evictions.
extension Shard {
    /// What became of an item that another node has evicted.
    public enum SharedEviction: Sendable {
        /// This shard does not have that version.
        case absent
        case evicted
        /// It was read here, so it stays, with one read less on its account.
        case kept
    }

    /// Visits the live items and tombstones of a hash. There is more than one only if keys collide.
    public func visit(hash wanted: UInt64, now: Now, _ body: (ItemView) -> Void) {
        _ = index.first(wanted) { slot in
            let record = segments.record(Slot.location(slot))
            if hash(record.key) == wanted, !isDead(record, wanted, now) {
                body(view(record, slot, wanted, head: record.head))
            }
            return false
        }
    }

    /// Removes the items and tombstones of a hash without a trace.
    public mutating func remove(hash wanted: UInt64) {
        precondition(slices.contains(Slice.index(of: wanted)), "slice \(Slice.index(of: wanted)) is not in \(slices)")
        releaseLimbo()
        while let slot = index.first(wanted, where: { hash(segments.record(Slot.location($0)).key) == wanted }) {
            unlink(slot, wanted)
        }
    }

    /// Whether evictions are recorded for `takeEvictions`.
    public var recordsEvictions: Bool {
        get { evictionLog.isEnabled }
        set { evictionLog.isEnabled = newValue }
    }

    /// The evictions since the last call, oldest first.
    public mutating func takeEvictions() -> [Eviction] { evictionLog.count == 0 ? [] : evictionLog.take() }

    /// Evicts an item because another node has.
    ///
    /// - Parameters:
    ///   - keepsRead: an item that was read since its last cleaning stays.
    ///   - isRecorded: whether `takeEvictions` returns it, for further nodes.
    public mutating func evict(_ eviction: Eviction, keepsRead: Bool, isRecorded: Bool, now: Now) -> SharedEviction {
        releaseLimbo()
        let found = index.first(eviction.hash) { slot in
            let record = segments.record(Slot.location(slot))
            return !Slot.isTombstone(slot) && record.version == eviction.version && hash(record.key) == eviction.hash
        }
        guard let slot = found else { return .absent }
        if keepsRead, Slot.frequency(slot.pointee) > 0 {
            slot.pointee &-= 1 &<< Slot.frequencyShift
            return .kept
        }
        evict(slot, eviction.hash, now, isRecorded: isRecorded)
        return .evicted
    }
}
