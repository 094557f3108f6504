/// Reads what another node wrote: every length is checked before it is used, and what does not fit is an error.
///
/// Inlinable, because an unspecialized generic function in another module looks up type metadata on every call.
public struct ByteReader {
    public let bytes: UnsafeRawBufferPointer
    /// Where the next read starts.
    @inlinable
    public var offset: Int { position }
    @usableFromInline var position: Int

    /// `bytes` must outlive the reader.
    @inlinable
    public init(_ bytes: UnsafeRawBufferPointer) {
        self.bytes = bytes
        self.position = 0
    }

    /// How many bytes are left.
    @inlinable
    public var remaining: Int { bytes.count &- position }

    @inlinable @inline(__always)
    public mutating func integer<Integer: FixedWidthInteger>(
        _ type: Integer.Type = Integer.self
    ) throws(MalformedBytes) -> Integer {
        let size = MemoryLayout<Integer>.size
        guard remaining >= size else { throw MalformedBytes() }
        let value = bytes.loadUnaligned(fromByteOffset: position, as: Integer.self)
        position &+= size
        return Integer(littleEndian: value)
    }

    @inlinable @inline(__always)
    public mutating func bytes(_ count: Int) throws(MalformedBytes) -> UnsafeRawBufferPointer {
        guard count >= 0, remaining >= count else { throw MalformedBytes() }
        defer { position &+= count }
        return UnsafeRawBufferPointer(rebasing: bytes[position..<(position &+ count)])
    }

    /// Reads text with a one-byte length prefix. Throws if it is not UTF-8.
    public mutating func shortText() throws(MalformedBytes) -> String {
        let count = Int(try integer(UInt8.self))
        let slice = try bytes(count)
        // A fast path for ASCII, which most names are. UTF-8 validation would take longer than the rest of a record.
        if slice.allSatisfy({ $0 < 128 }) { return String(decoding: slice, as: UTF8.self) }
        guard let text = String(validating: slice, as: UTF8.self) else { throw MalformedBytes() }
        return text
    }
}

/// Bytes from another node that do not follow the protocol.
public struct MalformedBytes: Error, Hashable {
    @inlinable
    public init() {}
}

extension ByteBuffer {
    /// Text with a length of one byte before it. Text longer than 255 bytes of UTF-8 is a fault of the caller.
    public mutating func appendShortText(_ text: String) {
        let count = text.utf8.count
        precondition(count <= 255, "text of \(count) bytes does not fit its length byte")
        append(UInt8(count))
        if text.utf8.withContiguousStorageIfAvailable({ append(UnsafeRawBufferPointer($0)) }) == nil {
            append(Array(text.utf8))
        }
    }
}

extension ByteBuffer {
    /// Appends what `body` appends, after its length in eight bytes.
    public mutating func appendBlock(_ body: (inout ByteBuffer) -> Void) {
        let start = count
        appendInteger(0 as UInt64)
        body(&self)
        replaceInteger(at: start, with: UInt64(count - start - 8))
    }
}

extension ByteReader {
    /// Reads what `appendBlock` wrote.
    public mutating func block() throws(MalformedBytes) -> UnsafeRawBufferPointer { try bytes(try integer(Int.self)) }

    /// Runs `body` on a reader of an array.
    public static func read<Result>(
        _ bytes: [UInt8],
        _ body: (inout ByteReader) throws(MalformedBytes) -> Result
    ) throws(MalformedBytes) -> Result {
        try bytes.withUnsafeBufferPointer { buffer throws(MalformedBytes) in
            var reader = ByteReader(UnsafeRawBufferPointer(buffer))
            return try body(&reader)
        }
    }
}
