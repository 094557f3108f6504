import CacheNode
import CacheStore
import ClusterCore

// The store of a starting process.

extension World {
    /// With `Load.hasLightNodes`, each start has one of these. The largest needs another layout than the others.
    private static let changingMemoryBytes = [1 << 20, 3 << 19, 4 << 20, 64 << 20]
    private static let smallItemBytesMax = 64 << 10

    /// A light node has about a dozen of the slices.
    func weight(of index: Int) -> UInt32 {
        if options.hasWitness, index == options.nodes - 1 { return 0 }
        return options.load.hasLightNodes && index % 2 == 1 ? 20 : 1000
    }

    /// - Returns: also where the kept or recovered items are from, and whether some were left out because they did not fit.
    func makeStore(
        _ node: SimulatedNode,
        from kept: KeptMemory?,
        disk: DiskLog?,
        _ replication: ReplicationConfiguration
    ) -> (shards: ShardTable, arena: SimulatedArena, origin: StoreCheckpoint.Origin?, hasEvicted: Bool) {
        var store = StoreConfiguration(
            memoryBytes: options.load.memoryBytes,
            tombstoneBytesMax: options.load.tombstoneBytesMax
        )
        var count = Self.shardsPerNode
        if options.load.hasLightNodes {
            let choice = Int(KeyHash.mix(time &+ UInt64(node.index)) % UInt64(Self.changingMemoryBytes.count))
            store = StoreConfiguration(
                memoryBytes: Self.changingMemoryBytes[choice],
                itemBytesMax: Self.smallItemBytesMax,
                tombstoneBytesMax: options.load.tombstoneBytesMax
            )
            if choice == Self.changingMemoryBytes.count - 1 { count /= 2 }
        }
        if disk != nil { store.disk = options.load.disk?.configuration }
        let now = node.instant(at: time)
        var used = kept
        if let kept, kept.bytesMax != nil || options.load.hasLightNodes && !kept.checkpoint.image.layout.suits(store) {
            let memory = SimulatedArena()
            guard
                let copy = try? kept.checkpoint.copy(
                    from: kept,
                    to: memory,
                    store,
                    shardCount: count,
                    bytesMax: kept.bytesMax,
                    rules: replication.clusterRules,
                    now: now
                )
            else {
                preconditionFailure("the store of \(node.name) cannot be copied")
            }
            memory.freeze(at: copy)
            used = KeptMemory(checkpoint: copy, contents: memory.frozen)
        }
        if kept == nil, let disk {
            let memory = SimulatedArena()
            if let recovered = StoreCheckpoint.recover(from: disk, to: memory, store, shardCount: count) {
                memory.freeze(at: recovered)
                used = KeptMemory(checkpoint: recovered, contents: memory.frozen)
            }
        }
        let arena = SimulatedArena(contents: used?.contents ?? [])
        let shards = ShardTable(
            count: used?.checkpoint.image.layout.shardCount ?? count,
            store: store,
            memory: arena,
            kept: used.map { ($0.checkpoint, now) },
            disk: disk,
            configuration: replication,
            locks: nil
        )
        let hasEvicted = kept != nil && used?.checkpoint.image.itemCount != kept?.checkpoint.image.itemCount
        return (shards, arena, used?.checkpoint.origin, hasEvicted)
    }
}

extension KeptMemory: ArenaReader {
    func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) {
        bytes.copyBytes(from: contents[offset..<(offset + bytes.count)])
    }

    func discard(_ range: Range<Int>) {}
}
