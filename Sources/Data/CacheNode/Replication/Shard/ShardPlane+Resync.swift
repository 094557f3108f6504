import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// The resync of a slice at cluster version 1: the replica sends an inventory, and the primary pushes the content in batches
// while new writes keep flowing. At every version, a last entry carries the slice's versions and its recorded requests.

extension ShardPlane {
    // MARK: - The primary's side

    /// Sends the next batch of a stream's resync, and after the last batch its end.
    mutating func sendSnapshot(_ slice: Int, stream index: Int, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        guard case .copying(var resync) = state.pointee.streams.all[index].state else { return }
        let batch = resync.nextBatch(of: slice, in: store, bytesMax: configuration.snapshotBytesMax, now: turn.now)
        counters.snapshotBytes += UInt64(batch.bytes.count)
        peers.recordResync(bytes: batch.bytes.count, to: state.pointee.streams.all[index].replica)
        if !batch.bytes.isEmpty {
            resync.noteSent(sequence: emit(slice, stream: index, kind: .snapshot, &turn) { $0.append(batch.bytes) })
        }
        guard batch.isLast else {
            state.pointee.streams.setResync(resync, at: index)
            return
        }
        sendResyncEnd(slice, stream: index, &turn)
    }

    mutating func sendResyncEnd(_ slice: Int, stream index: Int, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        let versions = versions(of: slice)
        let deadline = store.row(slice).pointee.flushDeadline
        if versions.flushAt != 0, deadline < versions.flushAt {
            // The versions have no room for the deadline, so an inquiry carries it.
            emit(slice, stream: index, kind: .inquiry, &turn) { buffer in
                buffer.appendInteger(versions.flushAt)
                buffer.appendInteger(deadline)
            }
        }
        let now = turn.now.instant
        emit(slice, stream: index, kind: .snapshotEnd, &turn) { buffer in
            versions.append(to: &buffer)
            requests.append(slice, to: &buffer, now: now)
        }
        state.pointee.streams.finishResync(at: index)
    }

    // MARK: - The replica's side

    /// Applies one batch.
    mutating func applySnapshot(_ reader: inout ByteReader, _ slice: Int, now: Now) throws(MalformedBytes) {
        let state = states + (slice - slices.lowerBound)
        while reader.remaining > 0 {
            if try reader.integer(UInt8.self) == 1 {
                let hash = try reader.integer(UInt64.self)
                state.pointee.source?.resync?.confirm(hash)
            } else {
                let item = try WireItem(&reader)
                let hash = put(item, slice: slice, now: now)
                state.pointee.source?.resync?.noteReceived(hash: hash, version: item.version)
            }
        }
    }

    /// Applies the last entry, after which this node has what the primary had at `watermark`.
    mutating func finishResync(
        _ reader: inout ByteReader,
        _ slice: Int,
        at watermark: StreamWatermark,
        now: Now
    ) throws(MalformedBytes) {
        let state = states + (slice - slices.lowerBound)
        let versions = try SliceVersions(&reader)
        try requests.replace(slice, from: &reader, now: now.instant)
        guard let resync = state.pointee.source?.resync else { throw MalformedBytes() }
        if configuration.rules.resyncDropsSurplus { resync.removeSurplus(of: slice, from: &store, now: now) }
        set(versions, of: slice)
        state.pointee.source?.resync = nil
        state.pointee.keeper.complete(watermark)
        counters.resynced += 1
        if let source = state.pointee.source, source.comparison != nil {
            pulls.resume(PullQueue.Resync(slice: slice, stream: source.id), isUrgent: false)
        }
        invalidateCensus()
        refreshService(slice - slices.lowerBound)
    }
}
