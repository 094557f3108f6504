package import CacheStore
package import ClusterCore

/// A checkpoint of release 0.3. Each shard's part begins with the state of its store.
package struct FirstCheckpoint: Sendable {
    private let store: FirstStoreFormat
    private let origin: StoreCheckpoint.Origin
    private var parts: [(touchedBytes: Int, state: [UInt8])] = []

    /// The format of a store that release 0.3 has left with that much memory; nil if the number names another.
    package static func store(format: UInt64, shardCount: Int, memoryBytes: Int) -> FirstStoreFormat? {
        guard (1...Slice.count).contains(shardCount), shardCount.nonzeroBitCount == 1 else { return nil }
        let store = FirstStoreFormat(memoryBytes: memoryBytes, shardCount: shardCount)
        return KeyHash.mix(store.format ^ 1) == format ? store : nil
    }

    package init(_ reader: inout ByteReader, store: FirstStoreFormat) throws(MalformedBytes) {
        self.store = store
        _ = try reader.integer(UInt64.self)
        origin = try StoreCheckpoint.Origin(&reader)
        guard try reader.integer(UInt32.self) == store.layout.shardCount else { throw MalformedBytes() }
        for _ in 0..<store.layout.shardCount {
            let touchedBytes: Int = try reader.integer()
            guard (0...store.regionStride).contains(touchedBytes) else { throw MalformedBytes() }
            parts.append((touchedBytes, Array(try reader.block())))
        }
    }

    /// The part of the arena that each shard has used.
    package var regions: [Range<Int>] {
        parts.enumerated().map { ($0 * store.regionStride)..<($0 * store.regionStride + $1.touchedBytes) }
    }

    /// The same checkpoint in today's format. The arena stays as it is.
    package func converted(reading arena: some ArenaReader) throws(MalformedBytes) -> StoreCheckpoint {
        var (shards, states): ([ShardImage], [[UInt8]]) = ([], [])
        for (shard, part) in parts.enumerated() {
            try ByteReader.read(part.state) { reader throws(MalformedBytes) in
                shards.append(
                    try store.readShard(
                        shard,
                        from: &reader,
                        arena: arena,
                        unixMilliseconds: origin.clusterMilliseconds
                    )
                )
                states.append(Array(try reader.bytes(reader.remaining)))
            }
        }
        return StoreCheckpoint(origin: origin, image: store.image(of: shards), parts: states)
    }
}
