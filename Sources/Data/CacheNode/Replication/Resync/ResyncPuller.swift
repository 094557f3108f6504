import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// The replica's side of a shard's resyncs and comparisons. `ResyncServer` describes both.
struct ResyncPuller {
    private(set) var pulls = PullQueue()

    mutating func takeArrivals() -> PullQueue.Arrivals { pulls.takeArrivals() }

    /// Forgets the requests of a slice whose stream ends.
    mutating func cancel(_ slice: ShardSlice) { pulls.remove(slice.number) }

    // MARK: - Requests

    /// Starts the resync of an accepted stream. If writes wait for this replica, the first part is requested at once.
    mutating func begin(
        _ offer: StreamOffer,
        _ slice: ShardSlice,
        _ target: Turn.Target,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        let resync = PullQueue.Resync(slice: slice.number, stream: offer.stream)
        if slice.view.isInSync {
            pull(resync, target, &features, &core, &turn)
        } else {
            pulls.append(resync)
            Self.accept(offer, slice, target, &turn)
        }
    }

    /// Has the primary start the stream, without asking for a part.
    static func accept(_ offer: StreamOffer, _ slice: ShardSlice, _ target: Turn.Target, _ turn: inout Turn) {
        turn.send(to: target) {
            SliceMessage.pull(slice: slice.number, stream: offer.stream, PullRequest(bytesMax: 0)).append(to: &$0)
        }
    }

    /// Asks for parts while `allowance` is positive, and subtracts their bytes from it. Comparisons get what resyncs leave.
    mutating func pullParts(
        allowance: inout Int,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        for _ in 0..<pulls.resyncCount {
            guard let resync = pulls.takeNext(hasRoom: allowance > 0) else { return }
            guard let source = core.slice(resync.slice).state.source?.peer, let peer = core.peers[source] else {
                continue
            }
            if peer.isReachable {
                allowance -= pull(resync, .peer(source), &features, &core, &turn)
            } else {
                pulls.append(resync)
            }
        }
        var start = core.slices.lowerBound
        while allowance > 0, let number = pulls.nextComparison(from: start) {
            start = number + 1
            let slice = core.slice(number)
            guard let source = slice.state.source, slice.follows(source.id, of: source.peer, core.peers) else {
                pulls.remove(number)
                continue
            }
            guard core.peers[source.peer]?.isReachable == true else { continue }
            pulls.remove(number)
            allowance -= pull(
                PullQueue.Resync(slice: number, stream: source.id),
                .peer(source.peer),
                &features,
                &core,
                &turn
            )
        }
    }

    /// Frees the window of requests that will get no reply.
    mutating func expirePulls(_ core: borrowing ShardCore, now: Instant) {
        pulls.expire(after: core.configuration.pullMilliseconds, now: now) { resync in
            guard let peer = core.slice(resync.slice).state.source?.peer else { return true }
            return core.peers[peer]?.isReachable != true
        }
    }

    /// Asks for the next part of a resync or a comparison. Returns the bytes that were asked for.
    @discardableResult
    private mutating func pull(
        _ resync: PullQueue.Resync,
        _ target: Turn.Target,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Int {
        let (slice, now, inventoryMax) = (core.slice(resync.slice), turn.now, core.configuration.inventoryMax)
        guard slice.state.source?.id == resync.stream else { return 0 }
        core.store.beginFollowing(slice: slice.number)
        // The inventory leaves out what a due flush has taken, so that must never return.
        if !slice.isComplete { core.store.settle(slice: slice.number, now: now) }
        let request: PullRequest
        if let progress = slice.state.source?.resync {
            let bytes = progress.bytesWanted(atMost: core.configuration.snapshotBytesMax)
            request = progress.request(
                of: slice.number,
                in: core.store,
                bytesMax: bytes,
                inventoryMax: inventoryMax,
                now: now
            )
        } else if let comparison = slice.state.source?.comparison {
            features.willCompare(&core, &turn)
            request = comparison.request(of: slice.number, in: core.store, inventoryMax: inventoryMax, now: now)
        } else {
            return 0
        }
        turn.send(to: target) { SliceMessage.pull(slice: slice.number, stream: resync.stream, request).append(to: &$0) }
        pulls.noteRequest(resync, bytes: Int(request.bytesMax), now: now.instant)
        return Int(request.bytesMax)
    }

    // MARK: - Content

    /// Removes before it stores, and compacts before it evicts, so that a full replica loses nothing that fits.
    mutating func applyPart(
        _ reader: inout ByteReader,
        _ slice: ShardSlice,
        _ core: inout ShardCore,
        _ now: Now
    ) throws(MalformedBytes) {
        let bytes = reader.remaining
        let part = try ResyncPart(&reader)
        guard let stream = slice.state.source?.id else { throw MalformedBytes() }
        var removals = ByteReader(part.removals)
        while removals.remaining > 0 {
            let hash = try removals.integer(UInt64.self)
            guard Slice.index(of: hash) == slice.number else { throw MalformedBytes() }
            if core.configuration.rules.resyncDropsSurplus { core.store.remove(hash: hash) }
        }
        core.store.prefersCompaction = true
        defer { core.store.prefersCompaction = false }
        var items = ByteReader(part.items)
        while items.remaining > 0 { _ = core.store.put(try WireItem(&items), slice: slice.number, now: now) }
        pulls.noteArrival(bytes: bytes, isCongested: part.isCongested)
        let resync = PullQueue.Resync(slice: slice.number, stream: stream)
        slice.updateSource { $0.advanceResync(past: part) }
        guard let progress = slice.state.source?.resync else { return continueComparison(resync, after: part, &core) }
        if part.method == .unavailable { core.counters.repairsUnavailable += 1 }
        if progress.isDone {
            pulls.remove(slice.number)
            if progress.usesChangedKeys { core.counters.repaired += 1 }
        } else {
            pulls.resume(resync, isUrgent: slice.view.isInSync)
        }
    }

    /// Applies the items that the primary sends again after an eviction.
    static func restoreItems(
        _ reader: inout ByteReader,
        _ slice: ShardSlice,
        _ core: inout ShardCore,
        _ now: Now
    ) throws(MalformedBytes) {
        while reader.remaining > 0 {
            guard try reader.integer(UInt8.self) == 0 else { throw MalformedBytes() }
            _ = core.store.put(try WireItem(&reader), slice: slice.number, now: now)
        }
    }

    /// Applies the last entry of a resync, after which this node has what the primary had at the entry's watermark.
    mutating func finish(
        _ entry: EntryFrame,
        _ reader: inout ByteReader,
        _ slice: ShardSlice,
        _ core: inout ShardCore,
        _ now: Now
    ) throws(MalformedBytes) {
        let versions = try SliceVersions(&reader)
        try core.requests.replace(slice.number, from: &reader, now: now.instant)
        guard let progress = slice.state.source?.resync else { throw MalformedBytes() }
        // An inventory does not show the keys that were written and removed again in this node's absence.
        if !progress.usesChangedKeys, core.configuration.rules.resyncsForgetRemovals {
            core.store.removals.forget(slice: slice.number, resyncedAt: now)
        }
        core.store.adopt(versions, of: slice.number)
        let change = slice.beginChange()
        change.state.source?.finishResync()
        change.state.keeper.complete(entry.watermark)
        change.state.noteApplied(from: 0, isTentative: entry.isTentative)
        core.commit(change)
        core.counters.resynced += 1
        if slice.state.source?.comparison != nil {
            pulls.resume(PullQueue.Resync(slice: slice.number, stream: entry.stream), isUrgent: false)
        }
    }

    // MARK: - Comparisons

    /// Tells the primary that a comparison will follow. It must precede the acceptance of the offer, or the primary could
    /// transfer the slice first.
    mutating func announceComparison(
        _ offer: StreamOffer,
        _ slice: ShardSlice,
        _ target: Turn.Target,
        _ core: borrowing ShardCore,
        _ turn: inout Turn
    ) {
        guard core.configuration.rules.comparesDigests, offer.size.items > 0 || core.itemCount(of: slice.number) > 0
        else { return }
        let whole = PullProgress(own: nil, offered: offer.watermark, size: offer.size)
        let partBytes = whole.bytesWanted(atMost: core.configuration.snapshotBytesMax)
        slice.updateSource { $0.comparison = SliceComparison(partBytes: partBytes) }
        if slice.isComplete { pulls.appendComparison(slice.number) }
        turn.send(to: target) {
            SliceMessage.comparison(slice: slice.number, stream: offer.stream, isOver: false).append(to: &$0)
        }
    }

    /// Continues after a part was applied. The reply to a repeated request may come after the comparison's end.
    private mutating func continueComparison(
        _ resync: PullQueue.Resync,
        after part: ResyncPart,
        _ core: inout ShardCore
    ) {
        let slice = core.slice(resync.slice)
        slice.updateSource { $0.comparison?.advance(part.method, to: part.next) }
        guard let comparison = slice.state.source?.comparison else { return }
        if comparison.isDone { finishComparison(slice, &core) } else { pulls.resume(resync, isUrgent: false) }
    }

    mutating func finishComparison(_ slice: ShardSlice, _ core: inout ShardCore) {
        guard let comparison = slice.updateSource({ $0.comparison.take() }) ?? nil else { return }
        if comparison.hasDifference { core.counters.comparedUnequal += 1 } else { core.counters.comparedEqual += 1 }
        pulls.remove(slice.number)
    }
}
