import CacheNode
import ClusterCore
import Dispatch
import Reactor

/// Asks for huge pages just ahead of where the store grows, on a queue of its own and outside the shards' locks.
struct HugePages {
    private static let lookMilliseconds: UInt64 = 20
    /// The store gets none before it has grown by this much, so an empty node stays small.
    private static let stepBytes = SharedArena.hugePageBytes

    private let arena: SharedArena
    private let shards: ShardTable
    private let queue = DispatchQueue(label: "henge.pages")
    /// The store's size when pages were last asked for, and how far they reach.
    private var seenBytes = 0
    private var preparedBytes = 0
    private var nextLook = Instant(nanoseconds: 0)

    /// - Parameter inherited: the parts of the arena with content, whose pages this process has yet to map.
    init(arena: SharedArena, shards: ShardTable, inherited: [Range<Int>]) {
        self.arena = arena
        self.shards = shards
        if !inherited.isEmpty { queue.async { inherited.forEach(arena.prepare) } }
    }

    mutating func advance(to now: Instant) {
        guard nextLook <= now else { return }
        nextLook = now.advanced(byMilliseconds: Self.lookMilliseconds)
        guard let (bytes, limit) = shards.arenaProgress, bytes - seenBytes >= Self.stepBytes else { return }
        let ahead = 2 * min(bytes - seenBytes, 8 * Self.stepBytes)
        let end = max(preparedBytes, min(bytes + ahead, limit) / Self.stepBytes * Self.stepBytes)
        queue.async { [arena, preparedBytes] in arena.prepare(preparedBytes..<end) }
        (seenBytes, preparedBytes) = (bytes, end)
    }
}
