public import ClusterCore
import Glibc

/// The context that is needed to read a shard's values that are in chunks or compressed.
struct ValueSource {
    var addresses: SegmentAddresses
    let chunkBytes: Int
    /// `Compressor.table`.
    let dictionaries: UnsafePointer<UnsafeRawBufferPointer>
}

/// A borrowed view of a value: contiguous bytes, or a shard's record that is chunked or compressed.
public struct ItemValue {
    /// The value's length in bytes, without compression.
    public let count: Int
    /// The bytes, or with `source` the record; nil if they are elsewhere.
    private let start: UnsafeRawPointer?
    /// Nil where the value is one run.
    private let source: UnsafePointer<ValueSource>?

    /// A value in one run.
    public init(_ bytes: UnsafeRawBufferPointer) {
        count = bytes.count
        start = bytes.baseAddress
        source = nil
    }

    /// Stands for a value whose bytes are sent by another way: it has a length, and appends nothing.
    public init(elsewhere count: Int) {
        self.count = count
        start = nil
        source = UnsafePointer(bitPattern: 8)
    }

    /// The value of a record that is in chunks or compressed.
    init(_ record: Record, source: UnsafePointer<ValueSource>) {
        count = record.valueBytes
        start = UnsafeRawPointer(record.raw)
        self.source = source
    }

    /// The bytes, where they are one plain run.
    @inline(__always)
    public var whole: UnsafeRawBufferPointer? {
        source == nil ? UnsafeRawBufferPointer(start: start, count: count) : nil
    }

    private var record: Record? { source == nil ? nil : UnsafeMutableRawPointer(mutating: start).map(Record.init) }

    public var isCompressed: Bool { record?.isCompressed ?? false }

    /// The bytes that it takes in memory.
    public var storedCount: Int {
        guard isCompressed else { return count }
        var bytes = 0
        forEachRecord { bytes += $0.bodyBytes }
        return bytes
    }

    /// Visits the chunks, or the one record.
    private func forEachRecord(_ body: (Record) -> Void) {
        guard let record, let source else { return }
        guard record.isChunked else { return body(record) }
        for chunk in 0..<record.chunkCount {
            body(Record(source.pointee.addresses[Int(truncatingIfNeeded: record.chunkLocation(chunk)) << 2]))
        }
    }

    /// Visits the runs of bytes in order. If the value `isCompressed`, they are valid only during `body`.
    public func forEachPart(_ body: (UnsafeRawBufferPointer) -> Void) {
        if source == nil || isCompressed { withBytes(body) } else { forEachRecord { body($0.payload) } }
    }

    /// Puts the bytes behind what the buffer holds.
    public func append(to buffer: inout ByteBuffer) {
        if let whole {
            buffer.append(whole)
            return
        }
        guard start != nil, let target = buffer.reserve(count).baseAddress else { return }
        copy(to: target)
        buffer.commit(count)
    }

    /// Writes the bytes to `target`, which has room for `count`.
    public func copy(to target: UnsafeMutableRawPointer) {
        guard let source else {
            if let start { memcpy(target, start, count) }
            return
        }
        var target = target
        forEachRecord { record in
            if record.isCompressed {
                let block = CompressedBlock(record.payload)
                let isRead = block.decompress(to: target, dictionary: source.pointee.dictionaries[block.dictionaryID])
                precondition(isRead, "a damaged block of \(block.bytes.count) bytes, dictionary \(block.dictionaryID)")
            } else if let part = record.payload.baseAddress {
                memcpy(target, part, record.bodyBytes)
            }
            target += source.pointee.chunkBytes
        }
    }

    /// Hands out the bytes in one run, for the call only; they are copied unless they are `whole`.
    @inlinable
    public func withBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        if let whole { return body(whole) }
        return withUnsafeTemporaryAllocation(byteCount: count, alignment: 8) { bytes in
            if let start = bytes.baseAddress { copy(to: start) }
            return body(UnsafeRawBufferPointer(bytes))
        }
    }

    /// A copy of the bytes.
    public var array: [UInt8] {
        [UInt8](unsafeUninitializedCapacity: count) { buffer, initialized in
            if let start = buffer.baseAddress { copy(to: UnsafeMutableRawPointer(start)) }
            initialized = count
        }
    }
}
