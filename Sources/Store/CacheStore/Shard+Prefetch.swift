import ClusterCore

// Several keys at once: their cache misses overlap where each is asked for before the first is needed.
extension Shard {
    /// Asks for the header of the page of a hash: where its buckets are.
    public func prefetchPage(hash: UInt64) { Prefetch.read(items.index.page(at: items.index.position(hash))) }

    /// Asks for the bucket of a hash; best some time after `prefetchPage`.
    public func prefetchIndex(hash: UInt64) {
        items.index.prefetch(hash)
    }

    /// Asks for what a write of a hash reads beside its bucket: the slice's row, and the ghosts where there are any.
    ///
    /// - Parameter words: what the shard's owner reads beside it, a word for each slice.
    public func prefetchWrite(hash: UInt64, words: UnsafePointer<UInt32>) {
        let local = Slice.index(of: hash) &- slices.lowerBound
        let row = items.rows[hash: hash]
        Prefetch.read(words + local)
        Prefetch.read(row)
        // Most rows lie on two lines.
        Prefetch.read(UnsafeRawPointer(row + 1) - 8)
        if items.counters.evictions > 0 { Prefetch.read(cleaner.ghosts.table.line(hash)) }
    }

    /// Asks for the item of a hash; best some time after `prefetchIndex`.
    public func prefetchItem(hash: UInt64) {
        guard let slot = items.index.likelySlot(hash) else { return }
        let record = UnsafeRawPointer(items.record(slot).raw)
        Prefetch.read(record)
        Prefetch.read(record + 64)
        Prefetch.read(record + 128)
    }
}
