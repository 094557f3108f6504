import CacheStore
import ClusterCore

/// Overlaps the cache misses of a batch of requests.
struct BatchPrefetcher: ~Copyable {
    /// What is prefetched for all keys in one pass. Closures in its place would not be inlined.
    private enum Pass {
        case pages, buckets, items
    }

    private let shards: LocalShards?
    /// For each shard, the first key of the batch in it; -1 where there is none.
    private let heads: UnsafeMutablePointer<Int32>

    init(_ shards: LocalShards?) {
        let count = shards?.count ?? 0
        self.shards = shards
        heads = .allocate(capacity: count)
        heads.initialize(repeating: -1, count: count)
    }

    deinit {
        heads.deallocate()
    }

    /// Prefetches the memory that the batch will read: all page headers, then all index lines, then all items, so that
    /// the cache misses of different keys overlap. It locks each shard once per pass.
    func prefetch<Details>(
        _ keys: UnsafeMutablePointer<RoutedRequest<Details>>,
        _ count: Int,
        _ routes: borrowing RouteTable
    ) {
        var used: UInt64 = 0
        for index in (0..<count).reversed() {
            let entry = keys + index
            let shard = Int(entry.pointee.shard)
            guard shard >= 0 else {
                routes.prefetch(Int(entry.pointee.slice))
                continue
            }
            entry.pointee.next = heads[shard]
            heads[shard] = Int32(truncatingIfNeeded: index)
            used |= 1 &<< UInt64(truncatingIfNeeded: shard)
        }
        guard used != 0, let shards else { return }
        run(.pages, keys, used, shards)
        run(.buckets, keys, used, shards)
        run(.items, keys, used, shards)
        for index in 0..<count where keys[index].shard >= 0 { heads[Int(keys[index].shard)] = -1 }
    }

    /// Makes a pass over the keys of each of the used shards, under the shard's lock.
    @inline(__always)
    private func run<Details>(
        _ pass: Pass,
        _ keys: UnsafeMutablePointer<RoutedRequest<Details>>,
        _ used: UInt64,
        _ shards: LocalShards
    ) {
        // With more than 64 shards, several share a bit. Shards without keys are skipped.
        for shard in 0..<shards.count where used & (1 &<< UInt64(truncatingIfNeeded: shard)) != 0 {
            var index = heads[shard]
            guard index >= 0 else { continue }
            let plane = shards.lock(shard)
            while index >= 0 {
                let entry = keys + Int(index)
                let (hash, slice, isWrite) = (entry.pointee.hash, Int(entry.pointee.slice), !entry.pointee.isPlainRead)
                switch pass {
                case .pages: plane.pointee.prefetchPage(hash: hash, slice: slice, isWrite: isWrite)
                case .buckets: plane.pointee.prefetchBucket(hash: hash, isWrite: isWrite)
                case .items: plane.pointee.prefetchItem(hash: hash, slice: slice, isWrite: isWrite)
                }
                index = entry.pointee.next
            }
            shards.unlock(shard)
        }
    }
}
