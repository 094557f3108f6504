public import ClusterCore

/// What cannot change while a store's items stay where they are.
///
/// The store's *arena* is an array of equal blocks. Each can hold one segment of any shard. Nothing in it is a pointer, so
/// another process can map it at another address.
public struct StoreLayout: Hashable, Sendable {
    /// A power of two.
    public let shardCount: Int
    /// A power of two.
    public let segmentBytes: Int
    /// A shard's index begins with 2^initialDepth pages.
    let initialDepth: Int
    /// Where the first block begins in the arena. It is 0 unless the arena is from release 0.3.
    let firstOffset: Int

    static let segmentBytesMin = 4096
    static let segmentBytesMax = 1 << 20
    /// A shard with fewer segments could not clean one.
    static let segmentsMin = 8
    /// A slot cannot point further.
    static let shardBytesMax = 1 << 36
    /// The factor by which the segments may be smaller or larger than those of an empty store with the same settings.
    private static let segmentFactorMax = 4

    /// The layout of an empty store.
    public init(memoryBytes: Int, shardCount: Int) {
        let shardBytes = memoryBytes / shardCount
        self.init(
            shardCount: shardCount,
            segmentBytes: min(
                max(Self.powerOfTwo(notAbove: shardBytes / 512), Self.segmentBytesMin),
                Self.segmentBytesMax
            ),
            initialDepth: min(max(1, Self.powerOfTwo(notAbove: shardBytes >> 20).trailingZeroBitCount), 20),
            firstOffset: 0
        )
    }

    init(shardCount: Int, segmentBytes: Int, initialDepth: Int, firstOffset: Int) {
        self.shardCount = shardCount
        self.segmentBytes = segmentBytes
        self.initialDepth = initialDepth
        self.firstOffset = firstOffset
    }

    public init(_ reader: inout ByteReader) throws(MalformedBytes) {
        (shardCount, segmentBytes) = (try reader.integer(), try reader.integer())
        (initialDepth, firstOffset) = (try reader.integer(), try reader.integer())
        guard (1...Slice.count).contains(shardCount), shardCount.nonzeroBitCount == 1,
            (Self.segmentBytesMin...Self.segmentBytesMax).contains(segmentBytes), segmentBytes.nonzeroBitCount == 1,
            (1...20).contains(initialDepth), (0..<segmentBytes).contains(firstOffset)
        else { throw MalformedBytes() }
    }

    public func append(to buffer: inout ByteBuffer) {
        for number in [shardCount, segmentBytes, initialDepth, firstOffset] { buffer.appendInteger(number) }
    }

    /// The largest record that is not cut into chunks, in bytes.
    @inline(__always)
    var recordBytesMax: Int { segmentBytes &>> 2 }

    /// Bytes of a value that a chunk holds: four chunks fill a segment.
    @inline(__always)
    var chunkBytes: Int { recordBytesMax &- ChunkRecord.headerBytes }

    func chunkCount(valueBytes: Int) -> Int { (valueBytes + chunkBytes - 1) / chunkBytes }

    /// The free segments that storing a value in chunks needs. Its head, and the rest of an open segment, may take two.
    func segmentCount(valueBytes: Int) -> Int { (chunkCount(valueBytes: valueBytes) + 3) / 4 + 2 }

    /// Whether the head of a value in chunks fits into a segment, with any key.
    func hasRoomForHead(valueBytes: Int) -> Bool {
        let tableBytes = Record.tableHeaderBytes + chunkCount(valueBytes: valueBytes) * Record.tableEntryBytes
        return Record.headerBytes + Record.optionalBytesMax + StoreConfiguration.keyBytesMax + tableBytes
            <= segmentBytes
    }

    /// Where a block begins in the arena.
    func offset(of block: Int) -> Int { firstOffset + block * segmentBytes }

    /// Whether a store of this layout works well with other settings. If not, its items must be copied into a new one.
    public func suits(_ configuration: StoreConfiguration) -> Bool {
        let fresh = StoreLayout(memoryBytes: configuration.memoryBytes, shardCount: shardCount)
        let shardBytes = configuration.memoryBytes / shardCount
        return max(fresh.segmentBytes, segmentBytes) <= Self.segmentFactorMax * min(fresh.segmentBytes, segmentBytes)
            && shardBytes <= Self.shardBytesMax
            && shardBytes / segmentBytes >= min(128, shardBytes / fresh.segmentBytes)
            && configuration.itemBytesMax <= shardBytes / 2
            && hasRoomForHead(valueBytes: configuration.itemBytesMax)
                == fresh.hasRoomForHead(valueBytes: configuration.itemBytesMax)
    }

    static func powerOfTwo(notAbove value: Int) -> Int { 1 << (Int.bitWidth - 1 - max(1, value).leadingZeroBitCount) }
}
