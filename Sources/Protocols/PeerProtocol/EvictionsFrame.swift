package import ClusterCore

/// Items that the sender has evicted, for another node that has their slices. Like access hints, they may be lost.
package struct EvictionsFrame {
    /// Items in one frame, at most: 8 KiB.
    package static let countMax = 512
    private static let entryBytes = 16

    private let entries: UnsafeRawBufferPointer

    /// The body must outlive the frame. Malformed: a part of an entry, or more than `countMax`.
    package init(_ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = try ByteReader(behindFieldsOf: body)
        entries = try reader.rest()
        guard entries.count % Self.entryBytes == 0, count <= Self.countMax else { throw MalformedBytes() }
    }

    package var count: Int { entries.count / Self.entryBytes }

    package subscript(index: Int) -> InventoryEntry {
        let offset = index * Self.entryBytes
        return InventoryEntry(
            hash: UInt64(littleEndian: entries.loadUnaligned(fromByteOffset: offset, as: UInt64.self)),
            version: UInt64(littleEndian: entries.loadUnaligned(fromByteOffset: offset + 8, as: UInt64.self))
        )
    }

    /// Appends a frame of at most `countMax` items.
    package static func append(_ items: ArraySlice<InventoryEntry>, to buffer: inout ByteBuffer) {
        precondition(items.count <= countMax, "\(items.count) evictions are more than a frame's \(countMax)")
        Frame.append(.evictions, to: &buffer) { $0.append(inventory: items) }
    }
}
