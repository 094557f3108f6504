package import ClusterCore

/// A slice and one of its epochs. An epoch rises with each change of primary.
package struct SliceEpoch: Hashable, Sendable {
    package var slice: Int
    package var epoch: UInt32

    /// The highest epoch that is taken from another node: far from any that is reached by rising one at a time, and
    /// with room above, so that raising it cannot overflow.
    package static let epochMax = UInt32.max >> 1

    package init(slice: Int, epoch: UInt32) {
        self.slice = slice
        self.epoch = epoch
    }
}

/// Which slices a node shall flush, each with the epoch that the coordinator knows: the value of a flush request.
package struct FlushList: Sequence, IteratorProtocol {
    private static let entryBytes = 6

    private var reader: ByteReader

    /// Reads a list. One that is cut short, or names a slice that does not exist, is malformed; so is one whose slices do
    /// not rise, since it could name one twice.
    package init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        guard bytes.count % Self.entryBytes == 0 else { throw MalformedBytes() }
        reader = ByteReader(bytes)
        var check = reader
        var last = -1
        while check.remaining > 0 {
            let slice = try check.slice()
            guard slice > last else { throw MalformedBytes() }
            last = slice
            _ = try check.epoch()
        }
    }

    package mutating func next() -> SliceEpoch? {
        guard let slice = try? reader.slice(), let epoch = try? reader.epoch() else { return nil }
        return SliceEpoch(slice: slice, epoch: epoch)
    }

    package static func append(_ entry: SliceEpoch, to buffer: inout ByteBuffer) {
        buffer.appendInteger(UInt16(truncatingIfNeeded: entry.slice))
        buffer.appendInteger(entry.epoch)
    }
}

/// Which slices were flushed: the value of the response.
package struct FlushedSlices: Sequence, IteratorProtocol {
    private var reader: ByteReader

    /// Reads a list; what a slice's number cannot be is malformed.
    package init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        reader = ByteReader(bytes)
        var check = reader
        while check.remaining > 0 { _ = try check.slice() }
    }

    package mutating func next() -> Int? { try? reader.slice() }

    package static func append(_ slice: Int, to buffer: inout ByteBuffer) {
        buffer.appendInteger(UInt16(truncatingIfNeeded: slice))
    }
}
