package import ClusterCore

/// The limits of a node's disk tier. Its file is one block with a header, followed by equal regions.
public struct DiskConfiguration: Hashable, Sendable {
    /// Writes begin and end at multiples of this, in the file and in memory.
    public static let blockBytes = 4096
    /// A stub cannot point further.
    public static let sizeBytesMax = 1 << 44
    /// The cleaner needs many regions to choose from.
    private static let regionCountMin = 16

    public private(set) var regionCount: Int
    public private(set) var regionBytes: Int
    /// Records wait in this much memory until they are written.
    public let bufferBytes: Int
    /// Items with shorter values are evicted: their stubs would save little memory.
    public var itemBytesMin = 256
    /// The bytes that may be written in a day; 0 is unlimited.
    public var writeBudgetBytes = 0
    /// For tests: items go to the disk within this time, even if the memory has room.
    public var demotesAfterMilliseconds: UInt64?

    /// - Parameter sizeBytes: more than 64 MiB, and at most `sizeBytesMax`.
    public init(sizeBytes: Int, memoryBytes: Int, itemBytesMax: Int) {
        let usable = sizeBytes - Self.blockBytes
        // A large item may leave the end of a region unused.
        let wanted = max(min(max(sizeBytes / 128, 4 << 20), 16 << 20), min(8 * itemBytesMax - 1, 128 << 20))
        let regionBytes = StoreLayout.powerOfTwo(notAbove: min(wanted, usable / Self.regionCountMin))
        let bufferBytes = max(min(memoryBytes / 16, 64 << 20), min(8 * itemBytesMax, memoryBytes / 4, 256 << 20))
        self.init(
            regionCount: usable / regionBytes,
            regionBytes: regionBytes,
            bufferBytes: Self.wholeBlocks(max(bufferBytes, 1 << 20))
        )
    }

    public init(regionCount: Int, regionBytes: Int, bufferBytes: Int) {
        precondition(
            regionCount >= 8 && regionCount * regionBytes <= Self.sizeBytesMax
                && [regionBytes, bufferBytes].allSatisfy { $0 >= 4 * Self.blockBytes && $0 % Self.blockBytes == 0 },
            "\(regionCount) regions of \(regionBytes) bytes, and a buffer of \(bufferBytes)"
        )
        (self.regionCount, self.regionBytes, self.bufferBytes) = (regionCount, regionBytes, bufferBytes)
    }

    /// The limits for a file that exists, whose regions cannot change. Nil if `sizeBytes` has too few of them.
    package func keeping(_ file: DiskGeometry, sizeBytes: Int) -> DiskConfiguration? {
        var kept = self
        (kept.regionCount, kept.regionBytes) = ((sizeBytes - Self.blockBytes) / file.regionBytes, file.regionBytes)
        return kept.regionCount >= Self.regionCountMin ? kept : nil
    }

    public var fileBytes: Int { offset(ofRegion: regionCount) }

    /// Items that take more on the disk are evicted.
    public var recordBytesMax: Int { min(regionBytes / 2, bufferBytes / 2, Stub.recordBytesMax) }

    /// The tier's share of the store's memory, apart from stubs.
    public var memoryBytes: Int { bufferBytes + regionCount * MemoryLayout<Region>.stride }

    func offset(ofRegion region: Int) -> Int { Self.blockBytes + region * regionBytes }

    func region(at offset: Int) -> Int { (offset - Self.blockBytes) / regionBytes }

    static func wholeBlocks(_ bytes: Int) -> Int { (bytes + blockBytes - 1) / blockBytes * blockBytes }
}

/// How an existing file is divided.
package struct DiskGeometry: Hashable, Sendable {
    package let regionCount: Int
    package let regionBytes: Int

    /// Reads the file's first block. Nil unless that node has written it.
    package init?(header block: UnsafeRawBufferPointer, owner: NodeID) {
        guard let header = DiskHeader(block, owner: owner) else { return nil }
        (regionCount, regionBytes) = (header.regionCount, header.regionBytes)
    }
}
