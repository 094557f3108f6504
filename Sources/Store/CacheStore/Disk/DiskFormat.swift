import ClusterCore

/// The first block of the file.
///
///     "henge-disk 1\n" │ node id │ file id │ region count │ region bytes │ checksum │ zeros
struct DiskHeader: Equatable {
    private static let magic = Array("henge-disk 1\n".utf8)

    var owner: NodeID
    /// A random id that changes whenever the node discards its items. Summaries with another id are ignored.
    var fileID: UInt64
    var regionCount: Int
    var regionBytes: Int

    init(_ configuration: DiskConfiguration, owner: NodeID, fileID: UInt64) {
        (self.owner, self.fileID) = (owner, fileID)
        (regionCount, regionBytes) = (configuration.regionCount, configuration.regionBytes)
    }

    /// Nil unless that node has written the block.
    init?(_ bytes: UnsafeRawBufferPointer, owner: NodeID) {
        func number(_ index: Int) -> UInt64 {
            bytes.loadUnaligned(fromByteOffset: Self.magic.count + 16 + 8 * index, as: UInt64.self)
        }
        (self.owner, fileID) = (owner, number(0))
        (regionCount, regionBytes) = (Int(clamping: number(1)), Int(clamping: number(2)))
        guard bytes.elementsEqual(block), regionBytes >= 4 * DiskConfiguration.blockBytes,
            regionBytes <= UInt32.max, regionBytes.isMultiple(of: DiskConfiguration.blockBytes)
        else { return nil }
    }

    /// The header of a file that this node has made with regions of that size; nil for any other.
    static func read(_ configuration: DiskConfiguration, owner: NodeID, from host: any DiskHost) -> DiskHeader? {
        let header = host.withBlocks(0..<DiskConfiguration.blockBytes) { DiskHeader($0, owner: owner) }
        return header?.regionBytes == configuration.regionBytes ? header : nil
    }

    var block: [UInt8] {
        var buffer = ByteBuffer()
        buffer.append(Self.magic)
        buffer.append(owner)
        for number in [fileID, UInt64(regionCount), UInt64(regionBytes)] { buffer.appendInteger(number) }
        buffer.appendInteger(Checksum.of(buffer.bytes))
        return buffer.array() + repeatElement(0, count: DiskConfiguration.blockBytes - buffer.count)
    }
}

/// Where in the cluster's history a region was written. Two forks of the cluster log may give one version to different values.
package struct DiskLabel: Hashable, Sendable {
    package var branch: UInt64
    package var appliedIndex: UInt64

    package init(branch: UInt64, appliedIndex: UInt64) { (self.branch, self.appliedIndex) = (branch, appliedIndex) }
}

/// The last blocks of a region: the stubs of its records, as they were when those were written.
///
///     entries │ zeros │ footer
///     entry:  hash │ version │ expiry │ tenant │ offset in the region │ length
///     footer: file id │ position │ sequence │ time │ has label │ branch │ applied index │ entry count │ checksum of the
///             entries │ checksum of the footer
struct RegionSummary {
    private static let entryBytes = 32
    private static let footerBytes = 80

    var fileID: UInt64
    /// The `position` and `sequence` of its `Region`.
    var position: UInt64
    var sequence: UInt64
    var openedAt: UInt64
    /// Nil if the node did not know its branch.
    var label: DiskLabel?
    private(set) var recordCount = 0
    private var checksum: UInt64 = 0

    init(of region: Region, fileID: UInt64, label: DiskLabel?) {
        (self.fileID, self.label) = (fileID, label)
        (position, sequence, openedAt) = (region.position, region.sequence, region.openedAt)
    }

    /// Reads the footer at the end of `bytes`; nil if there is none.
    init?(_ bytes: UnsafeRawBufferPointer) {
        let footer = UnsafeRawBufferPointer(rebasing: bytes.suffix(Self.footerBytes))
        func number(_ index: Int) -> UInt64 { footer.loadUnaligned(fromByteOffset: 8 * index, as: UInt64.self) }
        guard Checksum.of(.init(rebasing: footer.dropLast(8))) == number(9), number(7) <= UInt32.max else { return nil }
        (fileID, position, sequence, openedAt) = (number(0), number(1), number(2), number(3))
        label = number(4) == 0 ? nil : DiskLabel(branch: number(5), appliedIndex: number(6))
        (recordCount, checksum) = (Int(number(7)), number(8))
    }

    /// Reads a region's footer at a start.
    static func read(ofRegion region: Int, _ configuration: DiskConfiguration, from host: any DiskHost) -> Self? {
        host.withBlocks(range(ofRegion: region, recordCount: 0, configuration)) { RegionSummary($0) }
    }

    static func byteCount(recordCount: Int) -> Int {
        DiskConfiguration.wholeBlocks(recordCount * entryBytes + footerBytes)
    }

    /// The summary's byte range in the file.
    static func range(ofRegion region: Int, recordCount: Int, _ configuration: DiskConfiguration) -> Range<Int> {
        let end = configuration.offset(ofRegion: region + 1)
        return (end - min(byteCount(recordCount: recordCount), configuration.regionBytes))..<end
    }

    /// - Parameter start: the region's offset in the file.
    static func append(_ stub: Stub.Fields, start: Int, to entries: inout ByteBuffer) {
        entries.appendInteger(stub.hash)
        entries.appendInteger(stub.version)
        entries.appendInteger(stub.expiry)
        entries.appendInteger(stub.tenant)
        entries.appendInteger(UInt32(stub.range.lowerBound - start))
        entries.appendInteger(UInt32(stub.range.count))
    }

    /// Makes whole blocks of the entries.
    func finish(_ entries: inout ByteBuffer) {
        let (count, checksum) = (entries.count / Self.entryBytes, Checksum.of(entries.bytes))
        let start = Self.byteCount(recordCount: count) - Self.footerBytes
        entries.append([UInt8](repeating: 0, count: start - entries.count))
        let place: [UInt64] = label.map { [1, $0.branch, $0.appliedIndex] } ?? [0, 0, 0]
        for number in [fileID, position, sequence, openedAt] + place + [UInt64(count), checksum] {
            entries.appendInteger(number)
        }
        entries.appendInteger(Checksum.of(.init(rebasing: entries.bytes[start...])))
    }

    /// The entries of all its blocks; nil if they are damaged.
    func stubs(in bytes: UnsafeRawBufferPointer, start: Int) -> [Stub.Fields]? {
        let entries = UnsafeRawBufferPointer(rebasing: bytes.prefix(recordCount * Self.entryBytes))
        guard entries.count == recordCount * Self.entryBytes, Checksum.of(entries) == checksum else { return nil }
        return stride(from: 0, to: entries.count, by: Self.entryBytes).map { at in
            func half(_ offset: Int) -> UInt32 { entries.loadUnaligned(fromByteOffset: at + offset, as: UInt32.self) }
            let offset = start + Int(half(24))
            return Stub.Fields(
                hash: entries.loadUnaligned(fromByteOffset: at, as: UInt64.self),
                version: entries.loadUnaligned(fromByteOffset: at + 8, as: UInt64.self),
                expiry: half(16),
                tenant: half(20),
                range: offset..<(offset + Int(half(28)))
            )
        }
    }
}
