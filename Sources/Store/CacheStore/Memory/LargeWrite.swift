public import ClusterCore

/// Does the slow parts of a large write before it, so that no single hold of the shard's lock is long.
///
/// Compressing a megabyte takes about 2 ms, and so can evicting the small items whose place it takes. A worker that needs the shard
/// meanwhile stops its whole event loop. So the value is compressed without the lock, and room is made in short steps. The write
/// itself does not depend on either, and does whatever is left.
public struct LargeWrite {
    /// A shorter value is compressed within about 40 microseconds.
    @inlinable
    public static var valueBytesMin: Int { 24 << 10 }
    /// A write takes at most one step of cleaning for so many of its bytes.
    private static let bytesPerStep = 256

    private let hash: UInt64
    private let key: UnsafeRawBufferPointer
    private let value: UnsafeRawBufferPointer

    /// The bytes must stay as they are until `end`.
    public init(hash: UInt64, key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
        self.hash = hash
        self.key = key
        self.value = value
    }

    /// Returns the value's blocks; nil if the shard is not expected to compress it.
    ///
    /// - Parameter withShard: runs a step on the key's shard, under its lock.
    public func prepare(now: Now, withShard: ((inout Shard) -> Void) -> Void) -> PreparedValue? {
        let prepared = compress(withShard: withShard)
        var effort = Cleaner.Effort()
        for _ in 0..<(value.count / Self.bytesPerStep) {
            var (goesOn, needsAssistance) = (false, false)
            withShard { shard in (goesOn, needsAssistance) = (makeRoom(&shard, &effort, now), shard.needsAssistance) }
            guard goesOn else { break }
            if needsAssistance { CleanerAssistance.give(now: now, withShard: withShard) }
        }
        return prepared
    }

    /// `prepare` without making room.
    public func compress(withShard: ((inout Shard) -> Void) -> Void) -> PreparedValue? {
        var prepared: PreparedValue?
        withShard { shard in prepared = planCompression(&shard) }
        prepared?.compress()
        return prepared
    }

    /// Lets the shard use the results of `prepare`. `end` must follow before its lock is released.
    public static func begin(with prepared: [PreparedValue], in shard: inout Shard) {
        shard.items.compressor.prepared = prepared
    }

    public static func end(in shard: inout Shard) { shard.items.compressor.prepared = [] }

    private func fits(_ shard: borrowing Shard) -> Bool {
        value.count <= shard.configuration.itemBytesMax && shard.mayHold(valueBytes: value.count)
    }

    private func planCompression(_ shard: inout Shard) -> PreparedValue? {
        guard fits(shard), shard.cleaner.compresses(shard.items) else { return nil }
        if shard.items.keepsPlain(valueBytes: value.count, hash: hash, in: .small) { return nil }
        let partBytes = shard.items.layout.chunkBytes
        return shard.items.compressor.prepare(value, tenant: StoredKey.tenant(of: key), partBytes: partBytes)
    }

    /// Cleans a few records, and returns whether more should follow.
    private func makeRoom(_ shard: inout Shard, _ effort: inout Cleaner.Effort, _ now: Now) -> Bool {
        guard fits(shard) else { return false }
        // Items that the disk cannot take now would be evicted, although the write may have to wait for the disk.
        if let disk = shard.items.disk, disk.pressure(now: now.instant) != .none { return false }
        let layout = shard.items.layout
        var count = value.count < layout.recordBytesMax ? 1 : layout.segmentCount(valueBytes: value.count) - 1
        if let slot = shard.items.locate(hash, key), Slot.isInMemory(slot.pointee) {
            // The old value leaves before a new one in chunks is stored.
            count -= shard.items.bytes(of: shard.items.record(slot.pointee)) / layout.segmentBytes
        }
        // A conditional write needs the old item.
        shard.cleaner.sparedHash = hash
        defer { shard.cleaner.sparedHash = nil }
        return shard.cleaner.makeFreeAhead(count, &effort, &shard.items, now: now)
    }
}
