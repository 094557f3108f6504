import ClusterCore

/// The size of a shard's tables of recent writes and of invalidations.
///
/// How far back such a table reaches depends on the rate of writes, which grows with the workers. So do the shards, and a node with
/// many of them therefore gets more than the usual size.
enum HistorySize {
    /// A shard may have this much if that is at most a 256th of its memory.
    private static let grownBytesMax = 256 << 10

    /// The result is at most a 64th of the shard's memory.
    ///
    /// - Parameters:
    ///   - usualBytes: the size of all tables of a node with few shards.
    ///   - memoryBytes: the whole node's memory.
    static func bytes(usualBytes: Int, slices: Int, memoryBytes: Int) -> Int {
        let shardCount = Slice.count / slices
        let shardBytes = memoryBytes / shardCount
        return max(min(usualBytes / shardCount, shardBytes / 64), min(grownBytesMax, shardBytes / 256))
    }
}
