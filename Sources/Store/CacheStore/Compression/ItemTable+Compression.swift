import ClusterCore

// The unit of compression is the record: a whole value, or one chunk of a large one. So no step works on more than a
// quarter of a segment.
extension ItemTable {
    /// `compressStart` looks at so many records or bytes, which must shrink by one part in `probeGainShare`.
    private static let probeRecords = 32
    private static let probeBytes = 64 << 10
    private static let probeGainShare = 16

    /// See `Compressor.compress`.
    mutating func compress(
        _ plain: UnsafeRawBufferPointer,
        key: UnsafeRawBufferPointer,
        version: UInt64,
        bytesMax: Int
    ) -> CompressedBlock? {
        compressor.noteFlush(upTo: rows.highestFlush)
        return compressor.compress(plain, tenant: StoredKey.tenant(of: key), version: version, bytesMax: bytesMax)
    }

    /// - Parameter head: the record itself, or the item that it is a chunk of.
    private mutating func compress(_ record: Record, of head: Record) -> CompressedBlock? {
        guard !record.isStub, !record.isChunked, !record.isCompressed else { return nil }
        return compress(record.payload, key: head.key, version: head.version, bytesMax: record.bodyBytes)
    }

    /// Compresses a live record in place, if it shrinks. The rest of its place becomes a filler.
    @inline(never)
    mutating func compressRecord(at location: UInt64, of head: Record, hash: UInt64) {
        let record = segments.record(location)
        guard let block = compress(record, of: head) else { return }
        let oldBytes = record.byteCount
        record.replacePayload(with: block)
        compressor.count(record, sign: 1)
        if !head.isCompressed {
            head.word |= Record.compressedBit
            compressor.count(head, sign: 1)
        }
        let bytes = record.byteCount
        guard bytes < oldBytes else { return }
        segments.fill(location + UInt64(bytes / Record.unitBytes), bytes: oldBytes - bytes)
        resize(hash, head.key, to: bytes, from: oldBytes)
    }

    /// Compresses the first records of a segment, and returns whether that has gained enough to go on with the rest.
    mutating func compressStart(of segment: UInt32) -> Bool {
        guard segment != SegmentTable.none else { return false }
        let (segments, before) = (segments, itemBytes)
        var bytes = 0
        segments.visitFirst(Self.probeRecords, of: segment) { record, location in
            bytes += record.byteCount
            if !record.isCompressed {
                let isChunk = record.kind == .chunk
                let head = isChunk ? self.record(slot(ofChunk: location).pointee) : record
                compressRecord(at: location, of: head, hash: hash(head.key))
            }
            return bytes < Self.probeBytes
        }
        return (before - itemBytes) * Self.probeGainShare > bytes
    }
}
