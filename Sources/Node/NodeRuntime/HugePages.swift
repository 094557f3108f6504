import CacheNode
import CacheStore
import ClusterCore
import Dispatch
import Reactor

/// Asks for huge pages just ahead of where the shards grow, on a queue of its own and outside their locks.
struct HugePages {
    private static let lookMilliseconds: UInt64 = 20
    /// A shard gets none before it has grown by this much, so an empty node stays small.
    private static let stepBytes = 2 << 20

    private let arena: SharedArena
    private let shards: ShardTable
    private let queue = DispatchQueue(label: "henge.pages")
    /// For each shard, its size when pages were last asked for.
    private var seenBytes: [Int]
    private var nextLook = Instant(nanoseconds: 0)

    /// - Parameter isBlank: false if the shards have content, whose pages this process has yet to map.
    init(arena: SharedArena, shards: ShardTable, isBlank: Bool) {
        self.arena = arena
        self.shards = shards
        seenBytes = (0..<shards.count).map { isBlank ? shards.withShard($0) { $0.store.touchedBytes } : 0 }
    }

    mutating func advance(to now: Instant) {
        guard nextLook <= now else { return }
        nextLook = now.advanced(byMilliseconds: Self.lookMilliseconds)
        for index in seenBytes.indices {
            let (bytes, store) = shards.withShard(index) { ($0.store.touchedBytes, $0.store.configuration) }
            let growth = bytes - seenBytes[index]
            guard growth >= Self.stepBytes else { continue }
            seenBytes[index] = bytes
            let ahead = 2 * min(growth, 8 * Self.stepBytes)
            let limit = (store.memoryBytes - store.withheldBytes) / Self.stepBytes * Self.stepBytes
            queue.async { [arena] in arena.prepare(index, bytes: min(bytes + ahead, limit)) }
        }
    }
}
