import CLargeBlocks

/// Where a `ByteBuffer` gets its storage: small blocks from the thread's allocator, large ones from `CLargeBlocks`.
@usableFromInline
package enum BufferMemory {
    /// The size from which a block is large.
    static let largeBytesMin = Int(CLARGE_BYTES_MIN)

    /// The limit of `cachedBytes`.
    package static let cachedBytesMax = Int(CLARGE_CACHED_BYTES_MAX)

    /// Freed large blocks that the process keeps for reuse.
    package static var cachedBytes: Int { clarge_cached_bytes() }

    @usableFromInline
    static func allocate(_ bytes: Int) -> UnsafeMutableRawPointer {
        if bytes < largeBytesMin { return .allocate(byteCount: bytes, alignment: 16) }
        guard let block = clarge_allocate(bytes) else { fatalError("out of memory for a buffer of \(bytes) bytes") }
        return block
    }

    /// - Parameter bytes: the size that the block was allocated with.
    @usableFromInline
    static func free(_ block: UnsafeMutableRawPointer, _ bytes: Int) {
        if bytes < largeBytesMin { block.deallocate() } else { clarge_free(block, bytes) }
    }
}
