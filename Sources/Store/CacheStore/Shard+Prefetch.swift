import ClusterCore

// Prefetching for batches: the cache misses of several keys overlap if all are prefetched before the first is used.
extension Shard {
    /// Prefetches the header of a hash's page, which locates its buckets.
    public func prefetchPage(hash: UInt64) { Prefetch.read(items.index.page(at: items.index.position(hash))) }

    /// Prefetches a hash's bucket. Best called some time after `prefetchPage`.
    public func prefetchIndex(hash: UInt64) {
        items.index.prefetch(hash)
    }

    /// Prefetches what a write reads besides its bucket: the slice's row.
    ///
    /// - Parameter words: the caller's own table with one word per slice, which is prefetched too.
    public func prefetchWrite(hash: UInt64, words: UnsafePointer<UInt32>) {
        let local = Slice.index(of: hash) &- slices.lowerBound
        let row = items.rows[hash: hash]
        Prefetch.read(words + local)
        Prefetch.read(row)
        // Most rows span two cache lines.
        Prefetch.read(UnsafeRawPointer(row + 1) - 8)
    }

    /// Prefetches a hash's item. Best called some time after `prefetchIndex`.
    public func prefetchItem(hash: UInt64) {
        guard let slot = items.index.likelySlot(hash) else { return }
        let record = UnsafeRawPointer(items.record(slot).raw)
        Prefetch.read(record)
        Prefetch.read(record + 64)
        Prefetch.read(record + 128)
    }
}
