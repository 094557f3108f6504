package import ClusterCore

/// Access hints: the hashes of keys that were read, sent to another node that stores their slices.
///
/// With hints, a replica that sees only writes evicts the same items as its primary. Hints get no response and nothing
/// waits for them, so a lost one only makes eviction slightly less accurate.
package struct AccessesFrame {
    /// Hashes in one frame, at most: 8 KiB, so that nothing behind it on the connection waits long.
    package static let countMax = 1024
    /// Bytes of one hash.
    package static let hashBytes = 8

    private let hashes: UnsafeRawBufferPointer

    /// The body of a frame; it must live as long as what is made of it. Malformed: a part of a hash, or more than
    /// `countMax`.
    package init(_ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = try ByteReader(behindFieldsOf: body)
        hashes = try reader.rest()
        guard hashes.count % Self.hashBytes == 0, hashes.count <= Self.countMax * Self.hashBytes else {
            throw MalformedBytes()
        }
    }

    /// How many hashes there are: 0 to `countMax`.
    package var count: Int { hashes.count / Self.hashBytes }

    /// The hash at an index from 0 to below `count`.
    package subscript(index: Int) -> UInt64 {
        UInt64(littleEndian: hashes.loadUnaligned(fromByteOffset: index * Self.hashBytes, as: UInt64.self))
    }

    /// Appends a frame of at most `countMax` hashes.
    package static func append(_ hashes: ArraySlice<UInt64>, to buffer: inout ByteBuffer) {
        precondition(hashes.count <= countMax, "\(hashes.count) hashes are more than a frame's \(countMax)")
        Frame.append(.accesses, to: &buffer) { buffer in
            for hash in hashes { buffer.appendInteger(hash) }
        }
    }
}
