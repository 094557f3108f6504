import CacheStore
import ClusterCore

/// Overlaps the cache misses of a batch of requests.
struct BatchPrefetcher: ~Copyable {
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

    /// Asks for the memory that the batch will read: the pages' headers first, then all index lines, then all items, so
    /// that the lines of different keys arrive side by side. One hold of a lock for each shard and pass.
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
        pass(keys, used, shards) {
            $0.store.prefetchPage(hash: $1.pointee.hash)
            $0.prefetchSlice(Int($1.pointee.slice), isWrite: !$1.pointee.isPlainRead)
        }
        pass(keys, used, shards) {
            $0.store.prefetchIndex(hash: $1.pointee.hash)
            if !$1.pointee.isPlainRead { $0.store.prefetchWrite(hash: $1.pointee.hash, words: $0.servedEpochs) }
        }
        pass(keys, used, shards) {
            $0.store.prefetchItem(hash: $1.pointee.hash)
            if !$1.pointee.isPlainRead { $0.prefetchStreams(Int($1.pointee.slice)) }
        }
        for index in 0..<count where keys[index].shard >= 0 { heads[Int(keys[index].shard)] = -1 }
    }

    /// Calls `body` for each key of each of the used shards, under the shard's lock.
    @inline(__always)
    private func pass<Details>(
        _ keys: UnsafeMutablePointer<RoutedRequest<Details>>,
        _ used: UInt64,
        _ shards: LocalShards,
        _ body: (inout ShardPlane, UnsafeMutablePointer<RoutedRequest<Details>>) -> Void
    ) {
        // Shards beyond 64 share a bit; whoever has no keys is passed over.
        for shard in 0..<shards.count where used & (1 &<< UInt64(truncatingIfNeeded: shard)) != 0 {
            var index = heads[shard]
            guard index >= 0 else { continue }
            let plane = shards.lock(shard)
            while index >= 0 {
                body(&plane.pointee, keys + Int(index))
                index = keys[Int(index)].next
            }
            shards.unlock(shard)
        }
    }
}
