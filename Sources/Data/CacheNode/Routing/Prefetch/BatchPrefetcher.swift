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
    /// The shards that the batch uses. With hundreds of shards, looking for them would cost more than the prefetching saves.
    private let used: UnsafeMutablePointer<Int32>

    init(_ shards: LocalShards?) {
        let count = shards?.count ?? 0
        self.shards = shards
        heads = .allocate(capacity: count)
        heads.initialize(repeating: -1, count: count)
        used = .allocate(capacity: count + 1)
        used.initialize(repeating: 0, count: count + 1)
    }

    deinit {
        heads.deallocate()
        used.deallocate()
    }

    /// Prefetches the memory that the batch will read: all page headers, then all index lines, then all items, so that
    /// the cache misses of different keys overlap. It locks each shard once per pass.
    func prefetch<Details>(
        _ keys: UnsafeMutablePointer<RoutedRequest<Details>>,
        _ count: Int,
        _ routes: borrowing RouteTable
    ) {
        var usedCount = 0
        for index in (0..<count).reversed() {
            let entry = keys + index
            let shard = Int(entry.pointee.shard)
            guard shard >= 0 else {
                routes.prefetch(Int(entry.pointee.slice))
                continue
            }
            let next = heads[shard]
            entry.pointee.next = next
            heads[shard] = Int32(truncatingIfNeeded: index)
            // Without a branch, which the CPU could not predict. That needs one spare element.
            used[usedCount] = entry.pointee.shard
            usedCount &+= next < 0 ? 1 : 0
        }
        guard usedCount > 0, let shards else { return }
        run(.pages, keys, usedCount, shards)
        run(.buckets, keys, usedCount, shards)
        run(.items, keys, usedCount, shards)
        for position in 0..<usedCount { heads[Int(used[position])] = -1 }
    }

    /// Makes a pass over the keys of each of the used shards, under the shard's lock.
    @inline(__always)
    private func run<Details>(
        _ pass: Pass,
        _ keys: UnsafeMutablePointer<RoutedRequest<Details>>,
        _ usedCount: Int,
        _ shards: LocalShards
    ) {
        for position in 0..<usedCount {
            let shard = Int(used[position])
            var index = heads[shard]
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
