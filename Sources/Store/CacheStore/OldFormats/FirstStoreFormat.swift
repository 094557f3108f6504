public import ClusterCore

/// Format 1, which release 0.3 writes. Each shard has a region of its own, with its tables before its segments:
///
///     ghosts │ slice rows │ segment rows │ page headers │ directory │ segments …
///
/// Records, slots and extents are the same as today, and the segments of all regions lie on one grid. So a store takes over
/// the whole arena in place, and only the tables are read into an image. The numbers here must never change.
public struct FirstStoreFormat: Sendable {
    private static let sliceRowBytes = 64
    private static let segmentRowBytes = 28
    private static let pageBytes = 64

    public let layout: StoreLayout
    /// The distance from one region to the next, in bytes.
    public let regionStride: Int
    /// Names these settings of format 1, and the hash function of keys.
    public let format: UInt64
    private let memoryBytes: Int
    private let sliceCount: Int
    private let offsets: (sliceRows: Int, segmentRows: Int, pages: Int, segments: Int)
    private let segmentCount: Int

    /// - Parameter shardCount: a power of two, up to the number of slices.
    public init(memoryBytes: Int, shardCount: Int) {
        func align(_ offset: Int, _ boundary: Int) -> Int { (offset + boundary - 1) & -boundary }
        let (bytes, slices) = (memoryBytes / shardCount, Slice.count / shardCount)
        let segmentBytes = min(max(StoreLayout.powerOfTwo(notAbove: bytes / 512), 4096), 1 << 20)
        let depth = min(max(1, StoreLayout.powerOfTwo(notAbove: bytes >> 20).trailingZeroBitCount), 20)
        let pagesMax = bytes / 12_288 + 2 << depth
        let depthMax = min(depth + 19, StoreLayout.powerOfTwo(notAbove: pagesMax).trailingZeroBitCount + 3)
        let sliceRows = max(1, bytes / 128 / 16) * 16
        let segmentRows = align(sliceRows + slices * Self.sliceRowBytes, 64)
        let pages = align(segmentRows + bytes / segmentBytes * Self.segmentRowBytes, 64)
        let directory = pages + pagesMax * Self.pageBytes
        let segments = align(directory + 4 << depthMax, 4096)
        let count = max(0, (bytes - segments) / segmentBytes)
        var buffer = ByteBuffer()
        for number in [
            1, bytes, slices, Slice.count, segmentBytes, depth, sliceRows, segmentRows, pages, directory, segments,
            segments + count * segmentBytes, 20, max(3, count / 16),
        ] {
            buffer.appendInteger(number)
        }
        format = KeyHash.hash(buffer.bytes)
        layout = StoreLayout(
            shardCount: shardCount,
            segmentBytes: segmentBytes,
            initialDepth: depth,
            firstOffset: segments % segmentBytes
        )
        regionStride = align(bytes, 2 << 20)
        (self.memoryBytes, sliceCount, segmentCount) = (memoryBytes, slices, count)
        offsets = (sliceRows, segmentRows, pages, segments)
    }

    public func image(of shards: [ShardImage]) -> StoreImage {
        StoreImage(layout: layout, memoryBytes: memoryBytes, capacity: segmentCount * shards.count, shards: shards)
    }

    /// Reads the store's part of a shard's checkpoint, and the tables in its region.
    ///
    /// - Parameter unixMilliseconds: counts as the time at which all segments were opened.
    public func readShard(
        _ shard: Int,
        from reader: inout ByteReader,
        arena: some ArenaReader,
        unixMilliseconds: UInt64
    ) throws(MalformedBytes) -> ShardImage {
        // The skipped fields are derived from the tables, or reset.
        var oldest: [UInt32] = []
        for _ in 0..<4 {
            oldest.append(try reader.integer())
            _ = try reader.bytes(4 + 8)
        }
        _ = try reader.bytes(4 + 8 + 8)
        let pageCount: Int = try reader.integer()
        guard (1...(offsets.segments - offsets.pages) / Self.pageBytes).contains(pageCount) else {
            throw MalformedBytes()
        }
        _ = try reader.bytes(3 * 8 + 4)
        for _ in 0..<2 {
            _ = try reader.bytes(4)
            _ = try reader.bytes(12 * Int(clamping: UInt32(clamping: reader.integer(Int.self))))
        }
        _ = try reader.bytes(7 * 8 + 4 + 4 + 8 + 8 + 4 + 8 + 1)
        let shares = try ShardImage.readShares(&reader)

        let start = shard * regionStride
        let tables = UnsafeMutableRawBufferPointer.allocate(
            byteCount: offsets.pages + pageCount * Self.pageBytes - offsets.sliceRows,
            alignment: 8
        )
        defer { tables.deallocate() }
        try arena.read(at: start + offsets.sliceRows, into: tables)
        func table(at offset: Int, _ byteCount: Int) -> UnsafeRawBufferPointer {
            UnsafeRawBufferPointer(rebasing: tables.dropFirst(offset - offsets.sliceRows).prefix(byteCount))
        }
        var segments: [SegmentImage] = []
        let firstBlock = UInt32((start + offsets.segments) / layout.segmentBytes)
        for var number in oldest {
            while number != SegmentTable.none {
                guard number < segmentCount, segments.count < segmentCount else { throw MalformedBytes() }
                var row = try Self.segmentRow(
                    table(at: offsets.segmentRows + Int(number) * Self.segmentRowBytes, Self.segmentRowBytes)
                )
                (row.block, row.openedAt) = (firstBlock + number, unixMilliseconds)
                if let used = SegmentImage(number: number, row) { segments.append(used) }
                number = row.next
            }
        }
        return ShardImage(
            slices: try Array(
                bytes: table(at: offsets.sliceRows, sliceCount * Self.sliceRowBytes),
                stride: Self.sliceRowBytes
            ),
            segments: segments,
            pages: try Array(bytes: table(at: offsets.pages, pageCount * Self.pageBytes), stride: Self.pageBytes),
            shares: shares
        )
    }

    private static func segmentRow(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) -> SegmentRow {
        var (reader, row) = (ByteReader(bytes), SegmentRow())
        (row.used, row.live, row.expiry) = (try reader.integer(), try reader.integer(), try reader.integer())
        (row.next, row.previous, row.freeExtent) = (try reader.integer(), try reader.integer(), try reader.integer())
        guard let role = SegmentRow.Role(rawValue: try reader.integer()), role != .free else { throw MalformedBytes() }
        (row.role, row.isOpen, row.isExpiring) = (
            role, try reader.integer(UInt8.self) != 0, try reader.integer(UInt8.self) != 0
        )
        return row
    }
}
