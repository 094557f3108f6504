import ClusterCore

extension ItemTable {
    /// Counts the overwrite of an item in memory as a use. It keeps its place in its pool, and would otherwise leave as early
    /// as the old value. Further overwrites add nothing, because a read has usually gone before.
    @inline(__always)
    func raiseFrequency(overwriting slot: SlotPointer, _ hash: UInt64, version: UInt64, now: Now) {
        guard Slot.frequency(slot.pointee) == 0, Slot.isInMemory(slot.pointee) else { return }
        let old = record(slot.pointee)
        // A resync may repeat an item. To replace a winner's placeholder or an expired item is to store a new one.
        if old.version == version || old.metaFlags.contains(.won) || isDead(old, hash, now) { return }
        Slot.raiseFrequency(slot)
    }
}
