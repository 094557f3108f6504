/// A shard's unfinished work on the slices that it inherited from an earlier process.
struct KeptSlices {
    /// Slices whose stubs are from a recovery, and that no resync has looked at. Many of their items may be deleted
    /// ones, and the resync fetches those that are missing, so they are evicted first, and without a report to other
    /// nodes.
    fileprivate var unconfirmed: Set<Int> = []
    /// The unconfirmed slices that have not been dropped, the next one last.
    fileprivate var droppable: [Int] = []
    /// The number of items that did not fit into the saved store, by slice.
    fileprivate var unsavedCounts: [Int: UInt32] = [:]

    func isUnconfirmed(_ slice: Int) -> Bool { unconfirmed.contains(slice) }
}

extension Shard {
    /// The shard is from `StoreImage.recover`.
    package mutating func markUnconfirmed() { (kept.unconfirmed, kept.droppable) = (Set(slices), Array(slices)) }

    package mutating func noteUnsaved(_ count: UInt32, of slice: Int) { kept.unsavedCounts[slice] = count }

    /// The slice's primary is about to rely on what this shard has of it, and supplies the rest.
    package mutating func beginFollowing(slice: Int) {
        kept.unconfirmed.remove(slice)
        kept.unsavedCounts[slice] = nil
    }

    /// The slice is served as it is, so the items that were not saved count as evicted.
    package mutating func beginServing(slice: Int) {
        items.counters.evictions &+= UInt64(kept.unsavedCounts[slice] ?? 0)
        beginFollowing(slice: slice)
    }

    /// Forgets the stubs of one unconfirmed slice. False if there is none.
    mutating func dropUnconfirmedSlice() -> Bool {
        while let slice = kept.droppable.popLast() {
            guard kept.isUnconfirmed(slice), row(slice).pointee.count > 0 else { continue }
            let walk = items.walk(slice)
            var next: UInt64? = 0
            // Unlike `drop`, this may run during a write, whose value may be in `limbo`.
            while let from = next {
                next = walk.page(from: from, isSorted: false) { entries in
                    for (hash, slot) in entries where Slot.isStub(slot.pointee) { items.unlink(slot, hash) }
                }
            }
            return true
        }
        return false
    }
}
