/// Keeps the segments of a `StoreBuilder` within a size.
struct ArenaLimit {
    /// A record may open a segment of its own and one of the index.
    fileprivate static let recordBlocksMax = 2

    let bytes: Int
    /// A lower bound on the blocks that are left. An exact count has to visit every shard.
    private var blocksLeft = 0

    init(bytes: Int) { self.bytes = bytes }

    /// Whether a record of another store is certain to fit.
    mutating func admits(_ record: Record, to store: borrowing StoreBuilder) -> Bool {
        let layout = store.pool.layout
        let recordBytes = record.isStub ? record.byteCount : record.plainByteCount
        let isChunked = record.isChunked || recordBytes > layout.recordBytesMax
        let blocks = Self.recordBlocksMax + (isChunked ? layout.segmentCount(valueBytes: recordBytes) - 1 : 0)
        if blocksLeft < blocks { blocksLeft = bytes / layout.segmentBytes - store.usedBlockCount }
        guard blocksLeft >= blocks else { return false }
        blocksLeft -= blocks
        return true
    }
}

// What a stop needs to know to save a part of a store.
extension StoreImage {
    package var usedBytes: Int { usedRanges.reduce(0) { $0 + $1.count } }

    /// The same without the gaps between segments.
    package var segmentBytes: Int { blocks.count * layout.segmentBytes }

    package var diskItemCount: Int { shards.reduce(0) { $0 + $1.stubs.count } }

    /// About the `bytesMax` with which a copy keeps all items on disk.
    package var diskIndexBytes: Int {
        let openBlocks = (shards.count + 1) * ArenaLimit.recordBlocksMax
        return shards.reduce(0) { $0 + $1.stubs.indexBytes } / 8 * 9 + openBlocks * layout.segmentBytes
    }

    /// The number of items in each slice.
    package var itemCounts: [UInt32] { shards.flatMap { $0.slices.map(\.count) } }

    /// The disk's file could not be synced after the image was taken.
    package mutating func loseUnsyncedRegions() { disk?.loseUnsyncedRegions() }
}
