import CacheStore
import ClusterCore
import SliceTable

// A shard's items outlive the process together with what says how current they are: each slice's watermark and empty epoch.

extension ShardPlane {
    /// Makes a checkpoint and stops serving all slices. Both happen under one acquisition of the shard's lock, so the
    /// checkpoint has every write that this node ever acknowledged.
    ///
    /// - Parameter spare: an empty store, which is exchanged for the shard's. Unmapping takes long, so the caller destroys
    ///   that one after it has released the lock.
    mutating func checkpoint(exchanging spare: inout Shard, _ turn: inout Turn) -> (image: ShardImage, part: [UInt8]) {
        var buffer = ByteBuffer()
        for local in 0..<slices.count {
            buffer.appendInteger(states[local].keeper.watermark.position)
            buffer.appendInteger(states[local].keeper.watermark.sum)
            buffer.appendInteger(states[local].keeper.emptyEpoch)
        }
        requests.appendCheckpoint(to: &buffer, now: turn.now.instant)
        if passesRecentWrites, configuration.rules.checkpointsRecentWrites {
            buffer.appendInteger(RequestMemory.checkpointEnd)
            for slice in slices where serves(slice) {
                buffer.appendInteger(UInt16(slice))
                recentWrites.append(slice - slices.lowerBound, to: &buffer, now: turn.context.monotonicMilliseconds)
            }
        }
        let image = store.image
        if configuration.clusterRules.checkpointEndsService {
            swap(&store, &spare)
            forgetSlices(&turn)
        }
        return (image, buffer.array())
    }

    /// Gives a slice in a part of a checkpoint a watermark that equals no other.
    static func spoilWatermark(_ local: Int, in part: inout [UInt8], as nodeGeneration: NodeGeneration) {
        let start = local * (2 * MemoryLayout<UInt64>.size + MemoryLayout<UInt32>.size)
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
    mutating func restore(_ part: Range<Int>, from reader: inout ByteReader, now: Instant) throws(MalformedBytes) {
        let rules = configuration.clusterRules
        for slice in part {
            let watermark = StreamWatermark(position: try reader.integer(), sum: try reader.integer())
            let emptyEpoch: UInt32 = try reader.integer()
            guard slices.contains(slice) else { continue }
            states[slice - slices.lowerBound].keeper = SliceKeeper(
                watermark: rules.checkpointKeepsMarks ? watermark : StreamWatermark(),
                emptyEpoch: rules.checkpointKeepsEmptyEpochs ? emptyEpoch : 0
            )
        }
        try requests.restore(part, from: &reader, now: now)
        while reader.remaining > 0 {
            let slice = Int(try reader.integer(UInt16.self))
            guard part.contains(slice) else { throw MalformedBytes() }
            guard slices.contains(slice) else {
                try RecentWrites.skip(&reader)
                continue
            }
            let local = slice - slices.lowerBound
            try withRecentWrites { list throws(MalformedBytes) in
                try list.replace(local, from: &reader, now: now.nanoseconds / 1_000_000)
            }
        }
    }
}
