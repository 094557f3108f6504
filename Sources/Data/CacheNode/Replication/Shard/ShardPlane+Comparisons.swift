import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// The comparison at the start of each stream, from cluster version 4 on.
//
// Equal watermarks mean the same writes, not the same items: either node may have evicted or lost some. So once a replica
// follows its stream, it pulls the slice once more, with a digest in place of the inventory. Only the replica changes.
//
// The replica is in sync meanwhile, and can take over. Only a planned transfer to it waits, because afterwards its items
// would be the ones that count.

extension ShardPlane {
    // MARK: - The primary's side

    mutating func receiveComparison(
        _ request: PullRequest,
        _ slice: Int,
        stream: UInt64,
        from peer: PeerNumber,
        _ turn: inout Turn
    ) {
        let state = states + (slice - slices.lowerBound)
        if let index = state.pointee.streams.index(of: stream, to: peer),
            case .offered(let offered, _) = state.pointee.streams.all[index].state
        {
            // The acknowledgement is still on its way, on another connection.
            state.pointee.streams.setComparing(true, at: index)
            let implied = AcknowledgementFrame(slice: slice, stream: stream, sequence: 0, position: offered.position)
            receive(implied, from: peer, &turn)
        }
        guard let index = state.pointee.streams.index(of: stream, to: peer) else {
            return endComparison(slice, stream: stream, with: peer, &turn)
        }
        guard case .digest(let digest) = request.comparison else { return answer(request, slice, stream: index, &turn) }
        var own = request
        own.takeInventory(of: slice, in: store, countMax: 2 * configuration.inventoryMax, now: turn.now)
        let (isEqual, next) = (own.digest == digest, request.cursors.upperBound)
        if isEqual, next == PullRequest.end { return endComparison(slice, stream: stream, with: peer, &turn) }
        emit(slice, stream: index, kind: .part, &turn) {
            ResyncPart.append(isEqual ? .inventory : .unavailable, isCongested: areClientsSlow, to: &$0) { _ in
                ([], next)
            }
        }
    }

    /// Tells the replica that it need not ask for more.
    mutating func endComparison(_ slice: Int, stream: UInt64, with peer: PeerNumber, _ turn: inout Turn) {
        turn.send(to: .peer(peer)) {
            SliceMessage.comparison(slice: slice, stream: stream, isOver: true).append(to: &$0)
        }
        guard let index = states[slice - slices.lowerBound].streams.index(of: stream, to: peer) else { return }
        noteCompared(slice, stream: index, &turn)
    }

    mutating func noteCompared(_ slice: Int, stream index: Int, _ turn: inout Turn) {
        states[slice - slices.lowerBound].streams.setComparing(false, at: index)
        settle(slice, &turn)
    }

    // MARK: - The replica's side

    /// Call it before the offer is accepted, so that the primary does not transfer the slice first.
    mutating func announceComparison(_ offer: EarlyOffer, _ slice: Int, target: Turn.Target, _ turn: inout Turn) {
        guard comparesDigests, let size = offer.size, size.items > 0 || store.row(slice).pointee.count > 0 else {
            return
        }
        let whole = PullProgress(own: nil, offered: offer.watermark, size: size)
        states[slice - slices.lowerBound].source?.comparison =
            SliceComparison(partBytes: whole.bytesWanted(atMost: configuration.snapshotBytesMax))
        if roles.isComplete(slice - slices.lowerBound) { pulls.appendComparison(slice) }
        turn.send(to: target) {
            SliceMessage.comparison(slice: slice, stream: offer.stream, isOver: false).append(to: &$0)
        }
    }

    /// Uses the part of `allowance` that resyncs have left.
    mutating func startComparisons(allowance: inout Int, _ turn: inout Turn) {
        var start = slices.lowerBound
        while allowance > 0, let slice = pulls.nextComparison(from: start) {
            start = slice + 1
            let state = states + (slice - slices.lowerBound)
            guard let source = state.pointee.source,
                state.pointee.follows(source.id, of: source.peer, peers.nodeGeneration(of: source.peer))
            else {
                pulls.remove(slice)
                continue
            }
            guard peers[source.peer]?.isReachable == true else { continue }
            pulls.remove(slice)
            allowance -= pull(PullQueue.Resync(slice: slice, stream: source.id), target: .peer(source.peer), &turn)
        }
    }

    mutating func comparisonRequest(of slice: Int, _ turn: inout Turn) -> PullRequest? {
        guard let comparison = states[slice - slices.lowerBound].source?.comparison else { return nil }
        // Or the primary would send an item again, and then evict it.
        sendEvictions(&turn)
        return comparison.request(of: slice, in: store, inventoryMax: configuration.inventoryMax, now: turn.now)
    }

    /// A part has been applied. The reply to a repeated request may come after the end.
    mutating func continueComparison(_ resync: PullQueue.Resync, after part: ResyncPart) {
        let local = resync.slice - slices.lowerBound
        guard var comparison = states[local].source?.comparison else { return }
        comparison.advance(part.method, to: part.next)
        states[local].source?.comparison = comparison
        if comparison.isDone { finishComparison(resync.slice) } else { pulls.resume(resync, isUrgent: false) }
    }

    mutating func finishComparison(_ slice: Int) {
        guard let comparison = states[slice - slices.lowerBound].source?.comparison.take() else { return }
        if comparison.hasDifference { counters.comparedUnequal += 1 } else { counters.comparedEqual += 1 }
        pulls.remove(slice)
    }
}
