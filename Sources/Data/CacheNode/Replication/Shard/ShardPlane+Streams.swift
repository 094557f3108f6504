import CacheStore
package import ClusterCore
package import PeerProtocol
import SliceTable

// Passes the frames of other nodes, and finished disk jobs, to the role that they are for.

extension ShardPlane {
    /// Handles another node's message about one slice.
    package mutating func receive(
        _ message: SliceMessage,
        from peer: PeerNumber,
        target: Turn.Target,
        _ turn: inout Turn
    ) {
        let slice = core.slice(message.slice)
        func endOutdated(_ stream: UInt64, _ turn: inout Turn) {
            // The replica would otherwise wait for its resync forever.
            turn.send(to: target) { SliceMessage.end(slice: slice.number, stream: stream).append(to: &$0) }
        }
        switch message {
        case .offer(_, let epoch, let stream, let watermark, let size):
            let offer = StreamOffer(peer: peer, epoch: epoch, stream: stream, watermark: watermark, size: size)
            guard epoch <= slice.view.row.epoch else { return slice.keepEarlyOffer(offer) }
            replica.take(offer, slice, target, &features, &core, &turn)
        case .comparison(_, let stream, isOver: true):
            if slice.hasSource(stream, of: peer) { replica.resyncs.finishComparison(slice, &core) }
        case .end(_, let stream):
            guard slice.hasSource(stream, of: peer) else { return }
            let change = slice.beginChange()
            change.state.keeper.leaveStream()
            replica.leaveStream(slice, &core)
            reconcile(change, &turn)
        case .comparison(_, let stream, isOver: false):
            if let index = slice.stream(stream, to: peer) { slice.expectComparison(on: index) }
        case .pull(_, let stream, let request):
            guard request.comparison == nil else { return compare(request, slice, stream: stream, with: peer, &turn) }
            guard let index = slice.stream(stream, to: peer) else { return endOutdated(stream, &turn) }
            answer(request, slice, on: index, records: nil, &turn)
        case .refusal(_, let stream):
            guard let index = slice.stream(stream, to: peer) else { return }
            core.counters.refusals += 1
            let change = slice.beginChange()
            change.state.endStream(at: index)
            let retryAt = turn.now.instant.advanced(byMilliseconds: core.configuration.retryMilliseconds)
            change.state.streams.delayOffers(until: retryAt)
            reconcile(change, &turn)
        }
    }

    // MARK: - At the primary

    /// Handles a replica's report that it has applied a prefix of its stream, or has what was offered.
    package mutating func receive(_ acknowledgement: AcknowledgementFrame, from peer: PeerNumber, _ turn: inout Turn) {
        let slice = core.slice(acknowledgement.slice)
        guard let index = slice.stream(acknowledgement.stream, to: peer) else { return }
        switch slice.state.streams.progress(of: acknowledgement, at: index, watermark: slice.watermark) {
        case .acknowledged: break
        case .completes:
            let change = slice.beginChange()
            change.state.streams.follow(at: index)
            let hasSteps = primary.count(acknowledgement, slice, on: index, &features, &core, &turn)
            if hasSteps { reconcile(change, &turn) } else { core.commit(change) }
            return
        case .outdated:
            let change = slice.beginChange()
            change.state.endStream(at: index)
            return reconcile(change, &turn)
        }
        if primary.count(acknowledgement, slice, on: index, &features, &core, &turn) {
            reconcile(slice.beginChange(), &turn)
        }
    }

    /// Sends a part of a resync or of a comparison. `records` is nil unless the request has waited for them.
    private mutating func answer(
        _ request: PullRequest,
        _ slice: ShardSlice,
        on index: Int,
        records: DiskBatch?,
        _ turn: inout Turn
    ) {
        let isOver = primary.resyncs.answer(request, slice, on: index, records: records, &features, &core, &turn)
        if isOver { noteCompared(slice, on: index, &turn) }
    }

    private mutating func compare(
        _ request: PullRequest,
        _ slice: ShardSlice,
        stream: UInt64,
        with peer: PeerNumber,
        _ turn: inout Turn
    ) {
        if let index = slice.stream(stream, to: peer),
            case .offered(let offered, _, _) = slice.state.streams.all[index].state
        {
            // The acknowledgement is still on its way, on another connection.
            slice.expectComparison(on: index)
            let implied = AcknowledgementFrame(
                slice: slice.number,
                stream: stream,
                sequence: 0,
                position: offered.position
            )
            receive(implied, from: peer, &turn)
        }
        if let index = slice.stream(stream, to: peer) {
            guard case .digest = request.comparison else {
                return answer(request, slice, on: index, records: nil, &turn)
            }
            guard primary.resyncs.compareDigest(request, slice, on: index, core, &turn) else { return }
        }
        endComparison(slice, stream: stream, with: peer, &turn)
    }

    /// Tells the replica that it need not ask for more.
    private mutating func endComparison(_ slice: ShardSlice, stream: UInt64, with peer: PeerNumber, _ turn: inout Turn)
    {
        turn.send(to: .peer(peer)) {
            SliceMessage.comparison(slice: slice.number, stream: stream, isOver: true).append(to: &$0)
        }
        if let index = slice.stream(stream, to: peer) { noteCompared(slice, on: index, &turn) }
    }

    private mutating func noteCompared(_ slice: ShardSlice, on index: Int, _ turn: inout Turn) {
        let change = slice.beginChange()
        change.state.streams.setComparing(false, at: index)
        reconcile(change, &turn)
    }

    // MARK: - At a replica

    /// Handles an entry of a slice's stream. `target` is where the acknowledgement goes.
    package mutating func receive(
        _ entry: EntryFrame,
        body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        target: Turn.Target,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        // If this replica responds to a member, the primary can wait. A gateway's next read of the key would wait with it.
        let mayWait = if case .member = entry.requester?.coordinator { true } else { false }
        let delivery = ReplicaSide.Delivery(
            slice: core.slice(entry.slice),
            stream: entry.stream,
            target: target,
            isUrgent: !mayWait
        )
        var result = try replica.receive(entry, body: body, from: peer, delivery, &features, &core, &turn)
        while result == .handedOff {
            reconcile(delivery.slice.beginChange(), &turn)
            result = try replica.applyHeld(delivery, &features, &core, &turn)
        }
    }

    /// Applies held entries while the disk keeps up. Returns whether nothing waits for the disk afterwards.
    mutating func resumeHeldStreams(_ turn: inout Turn) -> Bool {
        for _ in 0..<min(features.heldSliceCount, Self.slicesPerStep) {
            guard let slice = features.takeHeldSlice(core, now: turn.now.instant) else { break }
            guard let delivery = ReplicaSide.Delivery(resuming: slice, core.peers) else { continue }
            do {
                while try replica.applyHeld(delivery, &features, &core, &turn) == .handedOff {
                    reconcile(slice.beginChange(), &turn)
                }
            } catch {
                replica.refuseMismatch(delivery, &core, &turn)
            }
        }
        return features.isDiskIdle
    }

    /// See `ResyncPuller.pullParts`.
    mutating func pullParts(allowance: inout Int, _ turn: inout Turn) {
        replica.resyncs.pullParts(allowance: &allowance, &features, &core, &turn)
    }

    // MARK: - At either

    /// Applies a peer's access hints, which are all for this shard's slices.
    package mutating func receive(_ frame: AccessesFrame, _ range: Range<Int>, from peer: PeerNumber, _ now: Now) {
        let isReader = core.peers.slot(of: peer).map(primary.readers.isReader) ?? false
        features.receive(frame, range, from: peer, isReader: isReader, &core, now)
    }

    /// Continues the work that has waited for these records.
    mutating func finish(_ job: DiskJob, _ batch: DiskBatch, _ turn: inout Turn) {
        features.didReadRecords(of: job, batch, &core, &turn)
        guard case .pull(let number, let stream, let peer, let request) = job.purpose else { return }
        let slice = core.slice(number)
        guard let index = slice.stream(stream, to: peer) else { return }
        if batch.isAbandoned {
            if request.comparison != nil { return endComparison(slice, stream: stream, with: peer, &turn) }
            // The replica will count as in sync, so the primary must not keep what it cannot send.
            for item in job.items where batch[item.hash] == nil { discard(unreadable: item, now: turn.now) }
        }
        answer(request, slice, on: index, records: batch, &turn)
    }
}
