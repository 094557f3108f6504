import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// The resync of a slice, and the comparison at the start of a stream.
//
// The replica pulls one part at a time, so it sets the pace. New writes keep flowing on the same stream: a part is an entry
// of that stream, and is true at its place among the writes. A last entry carries the slice's versions and its recorded
// requests.
//
// Equal watermarks mean the same writes, not the same items: either node may have evicted or lost some. So a replica
// that follows its stream pulls the slice once more, with a digest in place of the inventory. Only the replica changes. It
// is in sync meanwhile, and can take over. Only a planned transfer to it waits, because afterwards its items would be the
// ones that count.

/// The primary's side of a shard's resyncs and comparisons.
struct ResyncServer {
    var slots: ResyncSlots
    /// Replicas that resync from this node are told so, and slow down.
    var areClientsSlow = false

    init(slices: Int, _ configuration: ReplicationConfiguration) {
        slots = ResyncSlots(slices: slices, totalMax: configuration.resyncsMax)
    }

    /// Whether the resync of a new replica may start.
    func hasRoom(_ core: borrowing ShardCore) -> Bool { slots.hasRoom(running: core.states.resyncTotal) }

    // MARK: - Pulls

    /// Answers a replica's request for a part. Returns whether that has completed a comparison.
    ///
    /// - Parameter records: nil unless the request has waited for them.
    func answer(
        _ request: PullRequest,
        _ slice: ShardSlice,
        on index: Int,
        records: DiskBatch?,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Bool {
        guard request.comparison == nil else {
            return sendPart(request, slice, on: index, records: records, &features, &core, &turn)
        }
        let change = slice.beginChange()
        if change.state.streams.acceptPull(at: index),
            sendPart(request, slice, on: index, records: records, &features, &core, &turn)
        {
            Self.sendEnd(slice, on: index, core, &turn)
        }
        core.commit(change)
        return false
    }

    /// Sends a part, or asks the disk for its records. Returns whether the last part was sent.
    private func sendPart(
        _ request: PullRequest,
        _ slice: ShardSlice,
        on index: Int,
        records: DiskBatch?,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Bool {
        guard request.bytesMax > 0 else { return false }
        var request = request
        request.bytesMax = min(request.bytesMax, UInt32(clamping: core.configuration.snapshotBytesMax))
        let stream = slice.state.streams.all[index]
        let hashes = request.base.flatMap { core.changes.hashes(since: $0, until: slice.watermark, slice.changes) }
        let method: ResyncPart.Method = request.base == nil ? .inventory : hashes == nil ? .unavailable : .changedKeys
        let writer = PartWriter(request: request, slice: slice.number, changed: hashes, now: turn.now)
        if records == nil, method != .unavailable, core.store.hasItemsOnDisk {
            let (items, lost) = writer.diskItems(in: core.store)
            // The part ends before the first lost item, and the replica asks again.
            for hash in lost { features.repairIfLost(hash, &core, &turn) }
            if !items.isEmpty {
                features.requestRecords(
                    items,
                    for: .pull(slice: slice.number, stream: stream.id, from: stream.peer, request),
                    core
                )
                return false
            }
        }
        if request.comparison == nil { features.willSendPart(of: slice, on: index, core, &turn) }
        let start = turn.bytes.count
        var result: PartWriter.Result = ([], 0)
        var reads: [UInt64] = []
        // An empty replica gets all that it asks for, so growing the buffer by steps would copy the part again.
        if request.base == nil, request.inventory.isEmpty { _ = turn.bytes.reserve(Int(request.bytesMax) / 8 * 9) }
        slice.send(.part, on: index, &turn) { buffer in
            ResyncPart.append(method, isCongested: areClientsSlow, to: &buffer) { buffer in
                if method != .unavailable {
                    result = writer.append(from: core.store, records: records, to: &buffer, reads: &reads)
                }
                return result
            }
        }
        if request.comparison == nil { features.didSendPart(reads: reads, to: stream.peer, &core, &turn) }
        core.counters.snapshotBytes += UInt64(turn.bytes.count - start)
        core.peers.recordResync(bytes: turn.bytes.count - start, to: stream.replica)
        return result.next == PullRequest.end
    }

    /// Compares a replica's digest with this node's items. Returns true if the comparison is over, and otherwise sends
    /// the result.
    func compareDigest(
        _ request: PullRequest,
        _ slice: ShardSlice,
        on index: Int,
        _ core: borrowing ShardCore,
        _ turn: inout Turn
    ) -> Bool {
        guard case .digest(let digest) = request.comparison else { preconditionFailure("\(request) has no digest") }
        var own = request
        own.takeInventory(
            of: slice.number,
            in: core.store,
            countMax: 2 * core.configuration.inventoryMax,
            now: turn.now
        )
        let (isEqual, next) = (own.digest == digest, request.cursors.upperBound)
        if isEqual, next == PullRequest.end { return true }
        slice.send(.part, on: index, &turn) {
            ResyncPart.append(isEqual ? .inventory : .unavailable, isCongested: areClientsSlow, to: &$0) { _ in
                ([], next)
            }
        }
        return false
    }

    // MARK: - The end

    private static func sendEnd(_ slice: ShardSlice, on index: Int, _ core: borrowing ShardCore, _ turn: inout Turn) {
        let (versions, now) = (core.store.versions(of: slice.number), turn.now.instant)
        let deadline = core.store.row(slice.number).pointee.flushDeadline
        if versions.flushAt != 0, deadline < versions.flushAt {
            // The versions have no room for the deadline, so an inquiry carries it.
            slice.send(.inquiry, on: index, &turn) { buffer in
                buffer.appendInteger(versions.flushAt)
                buffer.appendInteger(deadline)
            }
        }
        slice.send(.snapshotEnd, on: index, &turn) { buffer in
            versions.append(to: &buffer)
            core.requests.append(slice.number, to: &buffer, now: now)
        }
        slice.finishResync(on: index)
    }
}
