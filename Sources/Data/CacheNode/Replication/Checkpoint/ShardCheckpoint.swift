import CacheStore
import ClusterCore
import SliceTable

/// The codec of a shard's part of a `StoreCheckpoint`. The items outlive the process together with what says how current
/// they are: each slice's watermark and empty epoch.
enum ShardCheckpoint {
    static func encode(
        _ core: borrowing ShardCore,
        _ features: borrowing ShardFeatures,
        _ context: Context
    ) -> [UInt8] {
        var buffer = ByteBuffer()
        for number in core.slices {
            let slice = core.slice(number)
            buffer.appendInteger(slice.watermark.position)
            buffer.appendInteger(slice.watermark.sum)
            buffer.appendInteger(slice.state.keeper.emptyEpoch)
        }
        core.requests.appendCheckpoint(to: &buffer, now: context.now.instant)
        if core.configuration.rules.checkpointsRecentWrites {
            buffer.appendInteger(RequestMemory.checkpointEnd)
            for slice in core.slices where core.serves(slice) {
                buffer.appendInteger(UInt16(slice))
                features.appendState(of: core.local(slice), to: &buffer, now: context.monotonicMilliseconds)
            }
        }
        return buffer.array()
    }

    /// Gives the slice at an offset of a part a watermark that equals no other.
    static func spoilWatermark(_ offset: Int, in part: inout [UInt8], as nodeGeneration: NodeGeneration) {
        let start = offset * (2 * MemoryLayout<UInt64>.size + MemoryLayout<UInt32>.size)
        part.withUnsafeMutableBytes { bytes in
            let position = bytes.loadUnaligned(fromByteOffset: start, as: UInt64.self)
            let sum = bytes.loadUnaligned(fromByteOffset: start + 8, as: UInt64.self)
            var keeper = SliceKeeper(watermark: StreamWatermark(position: position, sum: sum), emptyEpoch: 0)
            keeper.stopCounting(as: nodeGeneration)
            bytes.storeBytes(of: keeper.watermark.sum, toByteOffset: start + 8, as: UInt64.self)
        }
    }

    /// Continues from one part of a checkpoint. The shard has no role in any slice until the log gives it one.
    ///
    /// - Parameter part: the slices of that part. Those of other shards are skipped.
    static func restore(
        _ part: Range<Int>,
        from reader: inout ByteReader,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        now: Instant
    ) throws(MalformedBytes) {
        let rules = core.configuration.clusterRules
        for slice in part {
            let watermark = StreamWatermark(position: try reader.integer(), sum: try reader.integer())
            let emptyEpoch: UInt32 = try reader.integer()
            guard core.slices.contains(slice) else { continue }
            core.inherit(slice) {
                $0.keeper = SliceKeeper(
                    watermark: rules.checkpointKeepsMarks ? watermark : StreamWatermark(),
                    emptyEpoch: rules.checkpointKeepsEmptyEpochs ? emptyEpoch : 0
                )
            }
        }
        try core.requests.restore(part, from: &reader, now: now)
        while reader.remaining > 0 {
            let slice = Int(try reader.integer(UInt16.self))
            guard part.contains(slice) else { throw MalformedBytes() }
            let local = core.slices.contains(slice) ? core.local(slice) : nil
            try features.restoreState(of: local, from: &reader, now: now.nanoseconds / 1_000_000)
        }
    }
}
