import CLZ4
public import ClusterCore

/// The values of a shard that wait for the `Recompressor`.
struct RecompressionQueue {
    /// A further value stays as it is.
    static let countMax = 4096

    fileprivate var entries: [(hash: UInt64, dictionaryID: Int)] = []
    /// The next batch waits until then, which keeps the shard within its budget.
    fileprivate var dueAt = Instant(nanoseconds: 0)

    /// Adds an item that the cleaner has kept for the first time, if it is likely to stay. A large value is left alone,
    /// because it would take longer to decompress.
    @inline(never)
    mutating func offer(_ record: Record, _ hash: UInt64, frequency: UInt8) {
        guard record.kind == .item, !record.isChunked, record.valueBytes < HotValues.valueBytesMin,
            entries.count < (frequency > 1 ? Self.countMax : Self.countMax / 8)
        else { return }
        entries.append((hash, CompressedBlock(record.body).dictionaryID))
    }
}

/// Compresses the values that the cleaner keeps once more, with LZ4-HC. The blocks have the same format, and are smaller.
///
/// That takes about eight times as long as the first compression. So it runs in the background, within a budget, and holds a
/// shard's lock only to copy some blocks out and to put the results back.
public struct Recompressor {
    /// Blocks that share a dictionary.
    fileprivate struct Batch {
        var dictionaryID: Int
        /// The reference keeps the samples alive, and they never change.
        var dictionary: ValueDictionary?
        var samples: UnsafeRawBufferPointer
        var blocks: [(hash: UInt64, old: [UInt8], new: [UInt8])] = []
    }

    /// Higher levels gain about 2% for twice the time.
    private static let level: Int32 = 4
    /// Work is measured in plain bytes. Copying LZ4's state for a value counts as so many, and a lookup in vain as a quarter.
    fileprivate static let valueCost = 700
    fileprivate static let batchCost = 96 << 10
    /// The budget of a node in a millisecond, which is about a tenth of a core.
    static let costPerMillisecond = 8 << 10

    private let shardCount: Int

    public init(_ pool: SegmentPool) { shardCount = pool.layout.shardCount }

    /// Recompresses one batch, and returns whether there was one.
    ///
    /// - Parameter withShard: runs a step on the shard of a number, under its lock.
    public func step(now: Now, withShard: (Int, (inout Shard) -> Void) -> Void) -> Bool {
        for shard in 0..<shardCount {
            var taken: Batch?
            withShard(shard) { taken = $0.items.takeRecompressionBatch(now: now) }
            guard var batch = taken else { continue }
            Self.compress(&batch)
            withShard(shard) { $0.items.replaceBlocks(with: batch) }
            return true
        }
        return false
    }

    private static func compress(_ batch: inout Batch) {
        let (stateBytes, valueBytes) = (Int(LZ4_sizeofStateHC()), HotValues.valueBytesMin)
        let loaded = UnsafeMutableRawPointer.allocate(byteCount: 2 * stateBytes + 2 * valueBytes, alignment: 64)
        defer { loaded.deallocate() }
        let (state, plain) = (loaded + stateBytes, loaded + 2 * stateBytes)
        let (output, samples) = (plain + valueBytes, batch.samples)
        clz4_load_dictionary_hc(loaded, samples.baseAddress, Int32(samples.count), level)
        for index in batch.blocks.indices {
            batch.blocks[index].new = batch.blocks[index].old.withUnsafeBytes { bytes in
                let (block, header) = (CompressedBlock(bytes), bytes.prefix(CompressedBlock.headerBytes))
                let room = bytes.count - header.count - Record.unitBytes
                guard room > 0, block.decompress(to: plain, samples: samples) else { return [] }
                state.copyMemory(from: loaded, byteCount: stateBytes)
                let count = clz4_compress_hc(
                    state,
                    plain,
                    Int32(block.plainBytes),
                    output,
                    Int32(min(room, valueBytes))
                )
                return count > 0 ? Array(header) + UnsafeRawBufferPointer(start: output, count: Int(count)) : []
            }
        }
    }
}

extension ItemTable {
    /// The record of a hash's item, if that is one block of a dictionary.
    private func locateBlock(_ hash: UInt64, dictionaryID: Int) -> UInt64? {
        index.first(hash) { slot in
            let record = record(slot)
            return record.isCompressed && !record.isChunked && record.valueBytes < HotValues.valueBytesMin
                && CompressedBlock(record.body).dictionaryID == dictionaryID && self.hash(of: slot) == hash
        }.map { Slot.location($0.pointee) }
    }

    /// Copies the blocks of the longest waiting dictionary. Nil if none wait, or the budget is used up.
    fileprivate mutating func takeRecompressionBatch(now: Now) -> Recompressor.Batch? {
        guard let id = compressor.queue.entries.first?.dictionaryID, compressor.queue.dueAt <= now.instant else {
            return nil
        }
        let dictionary = compressor.dictionary(id)
        let samples = dictionary?.samples ?? UnsafeRawBufferPointer(start: nil, count: 0)
        var (batch, cost) = (Recompressor.Batch(dictionaryID: id, dictionary: dictionary, samples: samples), 0)
        var entries = exchange(&compressor.queue.entries, with: [])
        entries.removeAll { entry in
            guard entry.dictionaryID == id, cost < Recompressor.batchCost else { return false }
            let record = locateBlock(entry.hash, dictionaryID: id).map(segments.record)
            if let record { batch.blocks.append((entry.hash, Array(record.body), [])) }
            cost += record.map { Recompressor.valueCost + $0.valueBytes } ?? Recompressor.valueCost / 4
            return true
        }
        // A small batch pays for a whole one, since loading the dictionary takes as long.
        let wait = max(cost, Recompressor.batchCost) * layout.shardCount / Recompressor.costPerMillisecond
        compressor.queue = RecompressionQueue(
            entries: entries,
            dueAt: now.instant.advanced(byMilliseconds: UInt64(wait))
        )
        return batch.blocks.isEmpty ? nil : batch
    }

    /// Shrinks the records in place. One that has changed since its block was copied stays as it is.
    fileprivate mutating func replaceBlocks(with batch: Recompressor.Batch) {
        guard compressor.dictionary(batch.dictionaryID) === batch.dictionary else { return }
        for (hash, old, new) in batch.blocks where !new.isEmpty {
            guard let location = locateBlock(hash, dictionaryID: batch.dictionaryID),
                segments.record(location).body.elementsEqual(old)
            else { continue }
            let record = segments.record(location)
            let oldBytes = record.byteCount
            new.withUnsafeBytes { record.replacePayload(with: CompressedBlock($0)) }
            compressor.countRecompression(savedBytes: old.count - new.count)
            segments.fill(location + UInt64(record.byteCount / Record.unitBytes), bytes: oldBytes - record.byteCount)
            resize(hash, record.key, to: record.byteCount, from: oldBytes)
        }
    }
}
