import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// The resync of a slice from cluster version 2 on. The replica pulls one part at a time, so it sets the pace, and new
// writes keep flowing on the same stream. A part is an entry of that stream: it is true at its place among the writes.

extension ShardPlane {
    // MARK: - The primary's side

    /// - Parameter records: nil unless the request has waited for them.
    mutating func answer(
        _ request: PullRequest,
        _ slice: Int,
        stream index: Int,
        records: DiskBatch? = nil,
        _ turn: inout Turn
    ) {
        let state = states + (slice - slices.lowerBound)
        let isComparison = request.comparison != nil
        guard isComparison || state.pointee.streams.acceptPull(at: index), request.bytesMax > 0 else { return }
        var request = request
        request.bytesMax = min(request.bytesMax, UInt32(clamping: configuration.snapshotBytesMax))
        let hashes = request.base.flatMap {
            changes.hashes(since: $0, until: state.pointee.keeper.watermark, state.pointee.changes)
        }
        let method: ResyncPart.Method = request.base == nil ? .inventory : hashes == nil ? .unavailable : .changedKeys
        let writer = PartWriter(request: request, slice: slice, changed: hashes, now: turn.now)
        if records == nil, method != .unavailable, store.hasItemsOnDisk {
            let ((items, lost), stream) = (writer.diskItems(in: store), state.pointee.streams.all[index])
            // The part ends before the first of them, and the replica asks again.
            for hash in lost { repair(hash, &turn) }
            if !items.isEmpty {
                self.request(items, for: .pull(slice: slice, stream: stream.id, from: stream.peer, request))
                return
            }
        }
        let start = turn.bytes.count
        var result: PartWriter.Result = ([], 0)
        var reads: [UInt64] = []
        // An empty replica gets all that it asks for, so growing the buffer by steps would copy the part again.
        if request.base == nil, request.inventory.isEmpty { _ = turn.bytes.reserve(Int(request.bytesMax) / 8 * 9) }
        emit(slice, stream: index, kind: .part, &turn) { buffer in
            ResyncPart.append(method, isCongested: areClientsSlow, to: &buffer) { buffer in
                if method != .unavailable {
                    result = writer.append(from: store, records: records, to: &buffer, reads: &reads)
                }
                return result
            }
        }
        // Stubs that the replica has recovered from its disk count as unread.
        if hasDisk, !isComparison {
            AccessReports.tell(state.pointee.streams.all[index].peer, reads, peers, &counters, &turn)
        }
        counters.snapshotBytes += UInt64(turn.bytes.count - start)
        peers.recordResync(bytes: turn.bytes.count - start, to: state.pointee.streams.all[index].replica)
        guard result.next == PullRequest.end else { return }
        if isComparison {
            noteCompared(slice, stream: index, &turn)
        } else {
            sendResyncEnd(slice, stream: index, &turn)
        }
    }

    // MARK: - The replica's side

    /// Accepts an offer. If writes wait for this replica, the first part is requested at once.
    mutating func beginPulls(_ resync: PullQueue.Resync, target: Turn.Target, _ turn: inout Turn) {
        if roles.isReplica(resync.slice - slices.lowerBound) {
            pull(resync, target: target, &turn)
            return
        }
        pulls.append(resync)
        turn.send(to: target) {
            SliceMessage.pull(slice: resync.slice, stream: resync.stream, PullRequest(bytesMax: 0)).append(to: &$0)
        }
    }

    /// Asks for parts while `allowance` is positive, and subtracts their bytes from it.
    mutating func pullParts(allowance: inout Int, _ turn: inout Turn) {
        for _ in 0..<pulls.resyncCount {
            guard let resync = pulls.takeNext(hasRoom: allowance > 0) else { return }
            guard let source = states[resync.slice - slices.lowerBound].source?.peer, let peer = peers[source] else {
                continue
            }
            if peer.isReachable {
                allowance -= pull(resync, target: .peer(source), &turn)
            } else {
                pulls.append(resync)
            }
        }
        startComparisons(allowance: &allowance, &turn)
    }

    /// Frees the window of requests that will get no reply.
    mutating func expirePulls(now: Instant) {
        guard !pulls.isIdle else { return }
        let (states, first, peers) = (states, slices.lowerBound, peers)
        pulls.expire(after: configuration.pullMilliseconds, now: now) {
            states[$0.slice - first].source.flatMap { peers[$0.peer] }?.isReachable != true
        }
    }

    /// Returns the bytes that were asked for.
    @discardableResult
    mutating func pull(_ resync: PullQueue.Resync, target: Turn.Target, _ turn: inout Turn) -> Int {
        let (slice, state, now) = (resync.slice, states + (resync.slice - slices.lowerBound), turn.now)
        guard state.pointee.source?.id == resync.stream else { return 0 }
        store.beginFollowing(slice: slice)
        // The inventory leaves out what a due flush has taken, so that must never return.
        if state.pointee.source?.resync != nil { store.settle(slice: slice, now: now) }
        let next = state.pointee.source?.resync?.progress.map {
            let bytes = $0.bytesWanted(atMost: configuration.snapshotBytesMax)
            return $0.request(of: slice, in: store, bytesMax: bytes, inventoryMax: configuration.inventoryMax, now: now)
        }
        guard let request = next ?? comparisonRequest(of: slice, &turn) else { return 0 }
        let bytes = Int(request.bytesMax)
        turn.send(to: target) { SliceMessage.pull(slice: slice, stream: resync.stream, request).append(to: &$0) }
        pulls.noteRequest(resync, bytes: bytes, now: now.instant)
        return bytes
    }

    /// Removes before it stores, and compacts before it evicts, so that a full replica loses nothing that fits.
    mutating func applyPart(_ reader: inout ByteReader, _ slice: Int, now: Now) throws(MalformedBytes) {
        let (local, bytes) = (slice - slices.lowerBound, reader.remaining)
        let part = try ResyncPart(&reader)
        guard let stream = states[local].source?.id,
            roles.isComplete(local) || states[local].source?.resync?.progress != nil
        else { throw MalformedBytes() }
        var removals = ByteReader(part.removals)
        while removals.remaining > 0 {
            let hash = try removals.integer(UInt64.self)
            guard Slice.index(of: hash) == slice else { throw MalformedBytes() }
            if configuration.rules.resyncDropsSurplus { store.remove(hash: hash) }
        }
        store.prefersCompaction = true
        defer { store.prefersCompaction = false }
        var items = ByteReader(part.items)
        while items.remaining > 0 { _ = put(try WireItem(&items), slice: slice, now: now) }
        pulls.noteArrival(bytes: bytes, isCongested: part.isCongested)
        let resync = PullQueue.Resync(slice: slice, stream: stream)
        guard var progress = states[local].source?.resync?.progress else {
            return continueComparison(resync, after: part)
        }
        progress.advance(part.method, to: part.next)
        states[local].source?.resync?.progress = progress
        if part.method == .unavailable { counters.repairsUnavailable += 1 }
        if progress.isDone {
            pulls.remove(slice)
            if progress.usesChangedKeys { counters.repaired += 1 }
        } else {
            pulls.resume(resync, isUrgent: roles.isReplica(local))
        }
    }
}
