import ClusterCore

/// A new store that one thread fills, and of which it then takes an image. Its shards have stubs, but no `DiskLog`.
struct StoreBuilder: ~Copyable {
    let pool: SegmentPool
    private let shards: UnsafeMutablePointer<Shard>

    /// - Parameters:
    ///   - slices: the rows of all slices, with nothing in them.
    ///   - memory: must keep its content when that is released.
    init(
        slices: [SliceRow],
        in memory: any MemorySource,
        _ configuration: StoreConfiguration,
        shardCount: Int,
        hash: @escaping @Sendable (UnsafeRawBufferPointer) -> UInt64
    ) {
        pool = SegmentPool(configuration, shardCount: shardCount, memory: memory)
        let ranges = (0..<shardCount).map { ($0 * Slice.count / shardCount)..<(($0 + 1) * Slice.count / shardCount) }
        let empty = ranges.map { ShardImage(slices: Array(slices[$0]), segments: [], pages: [], shares: [:]) }
        let image = StoreImage(of: pool, shards: empty)
        shards = .allocate(capacity: shardCount)
        for (number, range) in ranges.enumerated() {
            (shards + number).initialize(to: Shard(slices: range, number: number, of: pool, image: image, hash: hash))
        }
    }

    deinit {
        shards.deinitialize(count: pool.layout.shardCount)
        shards.deallocate()
    }

    func shard(of hash: UInt64) -> UnsafeMutablePointer<Shard> {
        shards + Slice.index(of: hash) * pool.layout.shardCount / Slice.count
    }

    /// - Parameter disk: what the stubs point into. Its live bytes are counted anew.
    func image(disk: DiskImage?) -> StoreImage {
        var image = StoreImage(of: pool, shards: (0..<pool.layout.shardCount).map { shards[$0].image })
        guard var disk else { return image }
        for region in disk.regions.indices { disk.regions[region].liveBytes = 0 }
        for shard in 0..<pool.layout.shardCount {
            for segment in 0..<shards[shard].items.segments.rowCount {
                StubSweep.walk(UInt32(segment), &shards[shard].items) { location, items in
                    let range = Stub(items.segments.record(location)).range
                    let region = (range.lowerBound - DiskConfiguration.blockBytes) / disk.regionBytes
                    disk.regions[region].liveBytes += UInt32(range.count)
                }
            }
        }
        image.disk = disk
        return image
    }
}
