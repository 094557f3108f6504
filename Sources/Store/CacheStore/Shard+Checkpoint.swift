public import ClusterCore

// A shard's arena contains no pointers, so another process can map it. The checkpoint is the rest of the shard's state.

extension Shard {
    /// Raise it with any change to the meaning of the arena's bytes or of the checkpoint. Formats are never converted.
    private static let formatVersion = 1

    /// Equal for programs and settings whose shards can use each other's arena and checkpoint.
    public static func checkpointFormat(memoryBytes: Int, sliceCount: Int) -> UInt64 {
        let layout = StoreLayout(memoryBytes: memoryBytes, sliceCount: sliceCount)
        var buffer = ByteBuffer()
        for number in [
            formatVersion, memoryBytes, sliceCount, Slice.count, layout.segmentBytes, layout.initialDepth,
            layout.rowsOffset, layout.segmentRowsOffset, layout.pagesOffset, layout.directoryOffset,
            layout.segmentsOffset, layout.totalBytes, Record.headerBytes, openLimit(segmentCount: layout.segmentCount),
        ] {
            buffer.appendInteger(number)
        }
        // This covers the hash function of keys, too.
        return KeyHash.hash(buffer.bytes)
    }

    /// The length of the arena's start that has ever been in use. The rest is zero.
    public var touchedBytes: Int { layout.segmentsOffset + segments.touchedCount * layout.segmentBytes }

    /// Appends the state that is not in the arena. It is valid only while nothing changes the arena.
    ///
    /// Counters and the reports for other nodes are left out. The sweeps start again.
    public func appendCheckpoint(to buffer: inout ByteBuffer) {
        segments.appendCheckpoint(to: &buffer)
        index.appendCheckpoint(to: &buffer)
        for pool in 0..<2 {
            buffer.appendInteger(open[pool].lasting)
            open[pool].windows.appendCheckpoint(to: &buffer)
        }
        for number in [openCount, expiringCount, sweepsPending, itemCount, itemBytes, tombstoneCount, tombstoneBytes] {
            buffer.appendInteger(number)
        }
        buffer.appendInteger(openTombstones)
        buffer.appendInteger(earliestExpiry)
        buffer.appendInteger(earliestFlush)
        buffer.appendInteger(highestFlush)
        buffer.appendInteger(cleaning?.segment ?? SegmentTable.none)
        buffer.appendInteger(cleaning?.offset ?? 0)
        buffer.append(cleaning?.purpose.rawValue ?? 0)
        buffer.appendInteger(shares.count)
        for (tenant, share) in shares.sorted(by: { $0.key < $1.key }) {
            buffer.appendInteger(tenant)
            buffer.appendInteger(share.items)
            buffer.appendInteger(share.bytes)
        }
    }

    /// Continues from a checkpoint of the same `checkpointFormat`. The caller has verified its checksum.
    public mutating func restore(from reader: inout ByteReader) throws(MalformedBytes) {
        try segments.restore(from: &reader)
        try index.restore(from: &reader)
        for pool in 0..<2 {
            open[pool].lasting = try reader.integer()
            try open[pool].windows.restore(from: &reader)
        }
        (openCount, expiringCount, sweepsPending) = (try reader.integer(), try reader.integer(), try reader.integer())
        (itemCount, itemBytes) = (try reader.integer(), try reader.integer())
        (tombstoneCount, tombstoneBytes) = (try reader.integer(), try reader.integer())
        (openTombstones, earliestExpiry) = (try reader.integer(), try reader.integer())
        (earliestFlush, highestFlush) = (try reader.integer(), try reader.integer())
        let (segment, offset): (UInt32, Int) = (try reader.integer(), try reader.integer())
        guard let purpose = Cleaning.Purpose(rawValue: try reader.integer()) else { throw MalformedBytes() }
        cleaning = segment == SegmentTable.none ? nil : Cleaning(segment: segment, offset: offset, purpose: purpose)
        for _ in 0..<(try reader.integer(UInt64.self)) {
            let tenant: UInt32 = try reader.integer()
            var share = TenantShare()
            (share.items, share.bytes) = (try reader.integer(), try reader.integer())
            shares[tenant] = share
        }
    }
}
