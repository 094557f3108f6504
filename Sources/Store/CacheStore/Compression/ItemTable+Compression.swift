import ClusterCore
import Glibc

// The unit of compression is the record: a whole value, or one chunk of a large one. So no step works on more than a
// quarter of a segment.
extension ItemTable {
    /// `compressStart` looks at so many records or bytes, which must shrink by one part in `probeGainShare`.
    private static let probeRecords = 32
    private static let probeBytes = 64 << 10
    private static let probeGainShare = 16
    /// It judges a record that `isSlowToCompress` by so many bytes from its middle.
    private static let sampleBytes = 8 << 10

    // MARK: Values that stay plain

    /// Counts a read of a record that `mayBeLarge`.
    @inline(never)
    mutating func noteLargeRead(_ record: Record, _ hash: UInt64) {
        compressor.hot.noteUse(hash, valueBytes: record.valueBytes, needsExpansion: record.isCompressed)
    }

    /// Counts a write over an item in memory, and returns whether it appends or prepends. The next one would have to
    /// compress the whole value again, so such a value is left to the cleaner.
    @inline(never)
    mutating func noteOverwrite(_ slot: SlotPointer?, with draft: RecordDraft, hash: UInt64) -> Bool {
        guard let slot, Slot.isInMemory(slot.pointee) else { return false }
        compressor.hot.noteUse(hash, valueBytes: draft.bodyBytes, needsExpansion: false)
        if !draft.second.isEmpty { return true }
        // A replica gets the result of an append, not the command.
        let old = view(slot.pointee, hash)
        guard draft.first.count > old.value.count, draft.expiry == old.expiry, let new = draft.first.baseAddress
        else { return false }
        var (start, end) = (new, new + (draft.first.count - old.value.count))
        var (isPrefix, isSuffix) = (old.value.count > 0, old.value.count > 0)
        old.value.forEachPart { part in
            guard let bytes = part.baseAddress else { return }
            isPrefix = isPrefix && memcmp(start, bytes, part.count) == 0
            isSuffix = isSuffix && memcmp(end, bytes, part.count) == 0
            (start, end) = (start + part.count, end + part.count)
        }
        return isPrefix || isSuffix
    }

    /// A large value stays plain while it is hot. One that has not been read also does while `UnreadValues` says so.
    mutating func keepsPlain(valueBytes: Int, hash: UInt64, in pool: Slot.Kind) -> Bool {
        guard valueBytes >= HotValues.valueBytesMin else { return false }
        compressor.hot.start()
        if compressor.hot.isHot(hash) { return true }
        return compressor.mode == .whenFull && pool == .small && valueBytes >= UnreadValues.valueBytesMin
            && compressor.unread.stayPlain
    }

    // MARK: Compressing

    /// Compresses a part of a new value, which may grow by so many bytes; see `Compressor.compress`.
    @inline(never)
    mutating func compress(
        _ part: Range<Int>,
        of draft: RecordDraft,
        hash: UInt64,
        at place: Place,
        growth: Int = 0
    ) -> CompressedBlock? {
        if keepsPlain(valueBytes: draft.bodyBytes, hash: hash, in: place.pool) { return nil }
        let isSplit = part.upperBound > draft.first.count
        return withUnsafeTemporaryAllocation(byteCount: isSplit ? part.count : 0, alignment: 1) { joined in
            if isSplit, let start = joined.baseAddress { draft.copy(part, to: start) }
            let plain = isSplit ? UnsafeRawBufferPointer(joined) : UnsafeRawBufferPointer(rebasing: draft.first[part])
            return compress(plain, key: draft.key, version: draft.version, bytesMax: part.count + growth)
        }
    }

    private mutating func compress(
        _ plain: UnsafeRawBufferPointer,
        key: UnsafeRawBufferPointer,
        version: UInt64,
        bytesMax: Int
    ) -> CompressedBlock? {
        compressor.noteFlush(upTo: rows.highestFlush)
        return compressor.compress(plain, tenant: StoredKey.tenant(of: key), version: version, bytesMax: bytesMax)
    }

    /// Whether `compressRecord` might hold the shard's lock for longer than a write below `LargeWrite` does.
    @inline(__always)
    mutating func isSlowToCompress(_ record: Record, of head: Record, hash: UInt64, for pool: Slot.Kind) -> Bool {
        !record.isStub && !record.isChunked && !record.isCompressed && record.bodyBytes >= LargeWrite.valueBytesMin
            && !keepsPlain(valueBytes: head.valueBytes, hash: hash, in: pool)
    }

    /// Compresses a live record in place, if it shrinks. The rest of its place becomes a filler.
    ///
    /// - Parameter head: the record itself, or the item that it is a chunk of.
    /// - Returns: false if the value is kept plain on purpose.
    @inline(never)
    @discardableResult
    mutating func compressRecord(at location: UInt64, of head: Record, hash: UInt64, for pool: Slot.Kind) -> Bool {
        let record = segments.record(location)
        guard !record.isStub, !record.isChunked, !record.isCompressed else { return true }
        if keepsPlain(valueBytes: head.valueBytes, hash: hash, in: pool) { return false }
        guard let block = compress(record.payload, key: head.key, version: head.version, bytesMax: record.bodyBytes)
        else { return true }
        let oldBytes = record.byteCount
        record.replacePayload(with: block)
        compressor.count(record, sign: 1)
        if !head.isCompressed {
            head.word |= Record.compressedBit
            compressor.count(head, sign: 1)
        }
        let bytes = record.byteCount
        if bytes < oldBytes {
            segments.fill(location + UInt64(bytes / Record.unitBytes), bytes: oldBytes - bytes)
            resize(hash, head.key, to: bytes, from: oldBytes)
        }
        return true
    }

    /// Compresses the first records of a segment, and returns whether that has gained enough to go on with the rest.
    mutating func compressStart(of segment: UInt32) -> Bool {
        guard segment != SegmentTable.none else { return false }
        let (segments, before) = (segments, itemBytes)
        let pool: Slot.Kind = segments.rows[Int(segment)].role == .main ? .main : .small
        var (bytes, expectedGain) = (0, 0)
        segments.visitFirst(Self.probeRecords, of: segment) { record, location in
            let oldBytes = record.byteCount
            if !record.isCompressed {
                let isChunk = record.kind == .chunk
                let head = isChunk ? self.record(slot(ofChunk: location).pointee) : record
                let (hash, pool) = (hash(head.key), head.isFetched ? .main : pool)
                if isSlowToCompress(record, of: head, hash: hash, for: pool) {
                    let sample = record.payload.dropFirst((record.bodyBytes - Self.sampleBytes) / 2).prefix(
                        Self.sampleBytes
                    )
                    let tenant = StoredKey.tenant(of: head.key)
                    let saved = compressor.savedBytes(
                        ofSample: UnsafeRawBufferPointer(rebasing: sample),
                        of: record.bodyBytes,
                        tenant: tenant
                    )
                    expectedGain += saved * record.bodyBytes / Self.sampleBytes
                } else if !compressRecord(at: location, of: head, hash: hash, for: pool) {
                    // A value that is kept plain says nothing about the others.
                    return true
                }
            }
            bytes += oldBytes
            return bytes < Self.probeBytes
        }
        return (before - itemBytes + expectedGain) * Self.probeGainShare > bytes
    }
}
