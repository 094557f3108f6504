import ClusterCore

/// The limits of a store.
public struct StoreConfiguration: Sendable, Hashable {
    /// All memory of the store in bytes: items, index, rows, ghosts and removals. More means fewer evictions.
    public var memoryBytes: Int
    /// The part of `memoryBytes` that is not used. A store that continues from an image of the same `memoryBytes` keeps
    /// what it has used of it already.
    public var withheldBytes = 0
    /// A further part, which the store gives up on request while it is free; see `SegmentPool.yieldMemory`.
    public var yieldedBytes = 0
    /// The largest value in bytes; larger ones are refused. A greater limit lets one store push out more small items.
    public var itemBytesMax: Int
    /// How long a tombstone stays at least, in seconds, unless a cap drops it. More protects replicas that were away
    /// longer and costs memory per delete.
    public var tombstoneSeconds: UInt32
    /// How long a tombstone stays at most, in seconds, held or not; one that is dropped by this cap raises the floor.
    public var tombstoneSecondsMax: UInt32
    /// The most that tombstones may take, in bytes; beyond it the oldest go and raise the floor.
    public var tombstoneBytesMax: Int
    /// Nil without a disk tier. Its buffer counts towards `memoryBytes`.
    public var disk: DiskConfiguration?

    /// `tombstoneBytesMax` nil means 2 % of the memory.
    public init(
        memoryBytes: Int,
        itemBytesMax: Int = 1_048_576,
        tombstoneSeconds: UInt32 = 60,
        tombstoneSecondsMax: UInt32 = 3600,
        tombstoneBytesMax: Int? = nil
    ) {
        self.memoryBytes = memoryBytes
        self.itemBytesMax = itemBytesMax
        self.tombstoneSeconds = tombstoneSeconds
        self.tombstoneSecondsMax = tombstoneSecondsMax
        self.tombstoneBytesMax = tombstoneBytesMax ?? memoryBytes / 50
    }

    /// The longest key in bytes.
    public static let keyBytesMax = StoredKey.bytesMax

    /// The part of the memory that ghosts take: 3,600 of them a megabyte, about one for each item of 290 bytes.
    private static let ghostShare = 128
    /// The part that is kept for the pages of the index: a new page has 392 items, and the smallest item takes 37 bytes.
    private static let pageShare = 192

    /// The part that the `RemovalTable`s take: 1,310 removals a megabyte.
    private static let removalShare = 100

    /// The size of one shard's removal table.
    func removalBytes(shardCount: Int) -> Int {
        max(1, memoryBytes / shardCount / Self.removalShare / RemovalTable.setBytes) * RemovalTable.setBytes
    }

    /// The size of one shard's ghost table.
    func ghostBytes(shardCount: Int) -> Int {
        max(1, memoryBytes / shardCount / Self.ghostShare / GhostTable.setBytes) * GhostTable.setBytes
    }

    /// The memory that is not in the arena: ghosts, removals, pages, the rows of slices and segments, and the disk's buffer.
    func tableBytes(_ layout: StoreLayout, sliceCount: Int) -> Int {
        let segmentRowBytes = MemoryLayout<SegmentRow>.stride + MemoryLayout<UnsafeRawPointer>.stride
        return memoryBytes / Self.ghostShare + memoryBytes / Self.pageShare + sliceCount * MemoryLayout<SliceRow>.stride
            + memoryBytes / layout.segmentBytes * segmentRowBytes + (disk?.memoryBytes ?? 0)
            + memoryBytes / Self.removalShare
    }

    /// The blocks that fit into the memory.
    func blockCount(_ layout: StoreLayout, sliceCount: Int) -> Int {
        let bytes = memoryBytes - withheldBytes - tableBytes(layout, sliceCount: sliceCount) - layout.firstOffset
        return max(0, bytes / layout.segmentBytes)
    }

    /// The memory in bytes that a store of one shard takes before it holds anything; items need more.
    public func fixedBytes(sliceCount: Int) -> Int {
        tableBytes(StoreLayout(memoryBytes: memoryBytes, shardCount: 1), sliceCount: sliceCount)
    }

    /// Names the first two settings that contradict each other, for a store of so many slices and shards.
    public func validate(sliceCount: Int, shardCount: Int = 1) throws(StoreConfigurationError) {
        let layout = StoreLayout(memoryBytes: memoryBytes, shardCount: shardCount)
        let segmentCount = max(0, memoryBytes - tableBytes(layout, sliceCount: sliceCount)) / layout.segmentBytes
        if segmentCount < shardCount * StoreLayout.segmentsMin {
            throw StoreConfigurationError(
                message: "memoryBytes is \(memoryBytes), which leaves \(segmentCount) segments beside the rows "
                    + "of \(sliceCount) slices; at least \(shardCount * StoreLayout.segmentsMin) are needed"
            )
        }
        if memoryBytes / shardCount > StoreLayout.shardBytesMax {
            throw StoreConfigurationError(
                message:
                    "memoryBytes is \(memoryBytes), above \(StoreLayout.shardBytesMax) for each of \(shardCount) shards"
            )
        }
        if itemBytesMax < 1 || itemBytesMax > 1 << 30 {
            throw StoreConfigurationError(message: "itemBytesMax is \(itemBytesMax), which is not in 1...\(1 << 30)")
        }
        if tombstoneSeconds > tombstoneSecondsMax {
            throw StoreConfigurationError(
                message: "tombstoneSeconds is \(tombstoneSeconds), above tombstoneSecondsMax \(tombstoneSecondsMax)"
            )
        }
        if tombstoneBytesMax < 0 || tombstoneBytesMax > memoryBytes {
            throw StoreConfigurationError(
                message: "tombstoneBytesMax is \(tombstoneBytesMax), which is not in 0...memoryBytes \(memoryBytes)"
            )
        }
    }
}

/// Settings of a store that cannot work together.
public struct StoreConfigurationError: Error, Hashable, CustomStringConvertible {
    /// Names the setting and what it conflicts with.
    public var message: String

    public var description: String { message }
}
