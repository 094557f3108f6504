import CacheStore
package import ClusterCore
package import PeerProtocol
package import SliceTable

// How a shard's slices react to changes of the log, the ring and the streams, and to timers.

extension ShardPlane {
    // MARK: - The log

    /// Entries of the log were applied that changed the slice's row, or what else the view shows.
    package mutating func apply(_ view: SliceView, to slice: Int, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        counters.visitedSlices += 1
        guard view != state.pointee.view else { return }
        let hasServed = state.pointee.servingEpoch > 0
        noteLostReaders(slice, view, now: turn.now.instant)
        if state.pointee.isRecovered { state.pointee.adoptRecovered(view, configuration.rules) }
        let isEmptied = state.pointee.keeper.apply(view)
        state.pointee.view = view
        if isEmptied { empty(slice, now: turn.now.instant) }
        if !hasServed, isForeign(slice) { return }
        invalidateCensus()
        // The node may serve the slice again at once. Its service must restart, or new writes would go uncounted.
        if isEmptied { refreshService(slice - slices.lowerBound) }
        if hasServed, state.pointee.servingEpoch == 0 { lose(slice, &turn) }
        state.pointee.streams.removeAll(except: state.pointee.keeper.followers)
        refreshReaders(slice, &turn)
        complete(slice, &turn)
        settle(slice, &turn)
        if let offer = state.pointee.earlyOffer, offer.epoch <= view.row.epoch {
            state.pointee.earlyOffer = nil
            take(offer, slice, target: .peer(offer.peer), &turn)
        }
    }

    /// Whether this node has nothing of a slice, and no part in it by either its old or its new view.
    private func isForeign(_ slice: Int) -> Bool {
        let local = slice - slices.lowerBound
        let view = states[local].view
        return !roles.involved[local] && view.own.map(view.row.inSync.contains) != true && !view.isPrevious
            && states[local].earlyOffer == nil && store.row(slice).pointee.count == 0
    }

    /// The log has restarted the slice empty, so its old items must never be served again.
    private mutating func empty(_ slice: Int, now: Instant) {
        // A write that was sent before may have been executed by a primary that is gone. A retry must not repeat it.
        if configuration.clusterRules.failsUnknownWrites { requests.restart(slice, at: now) }
        leaveStream(slice)
        endRecentWrites(slice)
        if store.row(slice).pointee.count > 0 { counters.emptied += 1 }
        while !store.drop(slice: slice, limit: 4096) {}
        store.scheduleFlush(slice: slice, atUnixMilliseconds: 0)
        keepItems(of: slice)
    }

    /// This node has lost the slice without a handoff. The outcome of its pending writes is unknown.
    mutating func lose(_ slice: Int, _ turn: inout Turn) {
        let local = slice - slices.lowerBound
        counters.lostWrites += UInt64(replies.abandon(local, &states[local].answers, &turn))
        counters.lost += 1
        endRecentWrites(slice)
    }

    /// From now on the slice may change without this node recording it.
    private mutating func endRecentWrites(_ slice: Int) {
        let local = slice - slices.lowerBound
        withRecentWrites { $0.endService(local) }
    }

    // MARK: - Steps

    /// Carries out the steps that the slice's `SliceKeeper` returns, until there are none.
    mutating func settle(_ slice: Int, _ turn: inout Turn) {
        let local = slice - slices.lowerBound
        let state = states + local
        var waiting = SliceSchedule.Waiting.nothing
        counters.visitedSlices += 1
        refreshReaders(slice, &turn)
        let view = state.pointee.view
        if let own = view.own, view.isPrimary || view.isPrevious || state.pointee.servingEpoch > 0 {
            while true {
                let situation = situation(slice, own, turn.context, &waiting)
                guard let step = state.pointee.keeper.next(view, situation) else { break }
                carryOut(step, slice, &turn)
            }
            // A resyncing replica may catch up without an event here once its resync is over. One that stops is not to
            // be added.
            let hasCandidate = state.pointee.streams.all.contains { stream in
                !stream.isResyncing && !view.row.inSync.contains(stream.replica)
                    && peers[slot: stream.replica].canResync
            }
            if hasCandidate, state.pointee.keeper.proposal == nil {
                waiting = .time
            }
        } else if store.row(slice).pointee.count > 0, view.own != nil, state.pointee.source == nil, !isWanted(slice) {
            state.pointee.keeper.stopCounting(as: nodeGeneration)
            dropItems(of: slice)
        }
        refreshService(local)
        if state.pointee.awaitsReaders { waiting = .time }
        let isBlocked = view.isPrimary && services.level(local) == .reads
        if isBlocked || state.pointee.awaitsReplicas {
            state.pointee.beginWait(now: turn.now.instant)
            waiting = .time
        } else {
            state.pointee.endWait()
        }
        schedule[local] = waiting
    }

    /// Whether this node has a replica of the slice, or should have one.
    private func isWanted(_ slice: Int) -> Bool {
        let view = states[slice - slices.lowerBound].view
        if let own = view.own, view.row.inSync.contains(own) { return true }
        return placement.isOwner(slice)
    }

    private mutating func situation(
        _ slice: Int,
        _ own: NodeSlot,
        _ context: Context,
        _ waiting: inout SliceSchedule.Waiting
    ) -> SliceKeeper.Situation {
        let state = states + (slice - slices.lowerBound)
        let inSync = state.pointee.view.row.inSync
        let owners = placement.owners(of: slice, own, inSync: inSync, peers)
        let now = context.now.instant
        var reachable = SlotList()
        var late = SlotList()
        var stopping = SlotList()
        func look(_ slot: NodeSlot, hasPlace: Bool) {
            let peer = peers[slot: slot]
            guard slot != own, peer.number != .none else { return }
            if peer.isLate { late.append(slot) }
            if peer.isStopping { stopping.append(slot) }
            guard peer.isReachable else { return }
            if !hasPlace {
                if waiting == .nothing { waiting = .place }
            } else if state.pointee.streams.mayOffer(now: now) {
                reachable.append(slot)
            } else {
                waiting = .time
            }
        }
        // In-sync replicas do not wait for a resync slot, because writes wait for them.
        for slot in inSync { look(slot, hasPlace: true) }
        for slot in owners where !inSync.contains(slot) && !peers[slot: slot].isStopping {
            look(slot, hasPlace: resyncs.hasRoom)
        }
        // While replies wait for a read permit to expire, the replicas are not to blame.
        let isLate = noteLateness(state, context, &waiting) && !state.pointee.awaitsReaders
        let waited =
            state.pointee.awaitsReaders
            ? 0 : state.pointee.answers.first.map { now.milliseconds(since: $0.since) } ?? 0
        if !context.mayServe { schedule.noteMissingLease() }
        var progressing = SlotList()
        if !state.pointee.answers.isEmpty, isLate || !late.isEmpty {
            for slot in state.pointee.keeper.awaitedReplicas(state.pointee.view)
            where peers.isProgressing(slot, waited: waited, context) {
                progressing.append(slot)
            }
        }
        return SliceKeeper.Situation(
            owners: owners,
            hasLease: context.mayServe,
            hasUnanswered: !state.pointee.answers.isEmpty,
            isLate: isLate,
            late: late,
            progressing: progressing,
            hasWaited: waited >= configuration.lateDeadlineMilliseconds,
            appliedIndex: applied[slice].index,
            reachable: reachable,
            stopping: stopping,
            comparing: placement.isHandingOff ? SlotList() : state.pointee.streams.comparingReplicas
        )
    }

    /// Whether the slice has waited for replicas for too long.
    private mutating func noteLateness(
        _ state: UnsafeMutablePointer<SliceState>,
        _ context: Context,
        _ waiting: inout SliceSchedule.Waiting
    ) -> Bool {
        let now = context.now.instant
        var since = state.pointee.answers.first?.since ?? now
        if let waits = state.pointee.waitsSince, !mayAwaitOffers(state, since: waits, context) {
            since = min(since, waits)
        }
        if state.pointee.streams.hasOpenOffer { waiting = .time }
        return peers.isOverdue(since, context)
    }

    /// Whether a slice that serves reads keeps the replicas that have not accepted its streams yet.
    ///
    /// A handoff starts hundreds of streams at once. If a short stall of a replica removed it from all those slices, a
    /// crash of the new primary would lose them.
    private mutating func mayAwaitOffers(
        _ state: UnsafeMutablePointer<SliceState>,
        since: Instant,
        _ context: Context
    ) -> Bool {
        let waited = context.now.instant.milliseconds(since: since)
        guard state.pointee.servingEpoch > 0, waited < peers.progressDeadlineMilliseconds else { return false }
        return state.pointee.awaitedReplicas.allSatisfy { replica in
            guard let stream = state.pointee.streams.all.first(where: { $0.replica == replica }) else { return false }
            return stream.isFlowing || !state.pointee.hasDeferredWrite
                || peers.isProgressing(replica, waited: waited, context)
        }
    }

    private mutating func carryOut(_ step: SliceKeeper.Step, _ slice: Int, _ turn: inout Turn) {
        let (local, time) = (slice - slices.lowerBound, turn.context.monotonicMilliseconds)
        let state = states + local
        switch step {
        case .open(let follower, let epoch):
            let (peer, now) = (peers[slot: follower.replica].number, turn.now.instant)
            let watermark = state.pointee.keeper.watermark
            state.pointee.streams.open(follower.stream, to: follower.replica, peer: peer, at: watermark, now: now)
            peers.noteStream(to: peer)
            // Counts towards the resyncs at once.
            refreshService(slice - slices.lowerBound)
            let row = store.row(slice).pointee
            let size = pullsResyncs ? SliceSize(items: row.count, bytes: row.bytes) : nil
            turn.send(to: .peer(peer)) {
                SliceMessage.offer(
                    slice: slice,
                    epoch: epoch,
                    stream: follower.stream,
                    watermark: watermark,
                    size: size
                )
                .append(to: &$0)
            }
        case .close(let follower):
            guard
                let index = state.pointee.streams.all.firstIndex(where: {
                    $0.replica == follower.replica && $0.id == follower.stream
                })
            else { return }
            // The replica may have been fenced, and then its slot in the log's table is empty.
            let stream = state.pointee.streams.remove(at: index)
            turn.send(to: .peer(stream.peer)) {
                SliceMessage.end(slice: slice, stream: stream.id).append(to: &$0)
            }
        case .dismiss(let follower, let index):
            if let stream = state.pointee.streams.flowing(to: follower.replica) {
                emit(slice, stream: stream, kind: .dismiss, &turn) { $0.appendInteger(index) }
            }
        case .serve:
            reordering.replace(&state.pointee.source, with: nil)
            pulls.remove(slice)
            keepItems(of: slice)
            _ = takeMissing(of: slice)
            store.beginServing(slice: slice)
            // Items that a delayed flush removed at an earlier primary must not reappear.
            store.settle(slice: slice, now: turn.now)
            state.pointee.servingSince = turn.now.instant
            withRecentWrites { $0.beginService(local, now: time) }
            forgetInvalidations(of: slice, turn.context)
            readers.serve(slice, now: turn.now.instant)
            refreshReaders(slice, &turn)
            counters.begun += 1
        case .release(let nextPrimary, let epoch):
            if configuration.rules.sendsHintsBeforeHandoff { sendAccessesNow(&turn) }
            sendEvictions(&turn)
            if let stream = state.pointee.streams.flowing(to: nextPrimary) {
                let versions = versions(of: slice)
                emit(slice, stream: stream, kind: .handOff, &turn) {
                    $0.appendInteger(epoch)
                    versions.append(to: &$0)
                    guard passesRecentWrites, configuration.rules.handsOffRecentWrites else { return }
                    recentWrites.append(local, to: &$0, now: time)
                }
            }
            endRecentWrites(slice)
            state.pointee.streams.removeAll()
            counters.handedOff += 1
        case .propose(let proposal):
            turn.signals.append(.proposes(proposal, slice: slice, logNumber: applied[slice].logNumber))
        }
    }

    // MARK: - Offers and their answers

    /// Handles another node's message about one slice.
    package mutating func receive(
        _ message: SliceMessage,
        from peer: PeerNumber,
        target: Turn.Target,
        _ turn: inout Turn
    ) {
        let slice = message.slice
        let state = states + (slice - slices.lowerBound)
        switch message {
        case .offer(_, let epoch, let stream, let watermark, let size):
            let offer = EarlyOffer(peer: peer, epoch: epoch, stream: stream, watermark: watermark, size: size)
            if epoch > state.pointee.view.row.epoch {
                state.pointee.earlyOffer = offer
            } else {
                take(offer, slice, target: target, &turn)
            }
        case .resyncRequest(_, let stream, let inventory):
            guard let index = state.pointee.streams.index(of: stream, to: peer),
                !state.pointee.streams.all[index].isFlowing
            else {
                // The offer is no longer valid. End the stream, or the replica would wait for its resync forever.
                turn.send(to: target) { SliceMessage.end(slice: slice, stream: stream).append(to: &$0) }
                return
            }
            state.pointee.streams.setResync(ResyncSender(inventory: inventory), at: index)
            sendSnapshot(slice, stream: index, &turn)
            refreshService(slice - slices.lowerBound)
        case .pull(_, let stream, let request) where request.comparison != nil:
            receiveComparison(request, slice, stream: stream, from: peer, &turn)
        case .comparison(_, let stream, let isOver):
            if isOver {
                if state.pointee.source?.id == stream, state.pointee.source?.peer == peer { finishComparison(slice) }
            } else if let index = state.pointee.streams.index(of: stream, to: peer),
                !state.pointee.streams.all[index].isFlowing
            {
                state.pointee.streams.setComparing(true, at: index)
            }
        case .pull(_, let stream, let request):
            guard let index = state.pointee.streams.index(of: stream, to: peer) else {
                turn.send(to: target) { SliceMessage.end(slice: slice, stream: stream).append(to: &$0) }
                return
            }
            answer(request, slice, stream: index, &turn)
            refreshService(slice - slices.lowerBound)
        case .refusal(_, let stream):
            guard let index = state.pointee.streams.index(of: stream, to: peer) else {
                return
            }
            counters.refusals += 1
            end(slice, stream: index)
            let retryAt = turn.now.instant.advanced(byMilliseconds: configuration.retryMilliseconds)
            state.pointee.streams.delayOffers(until: retryAt)
            settle(slice, &turn)
        case .end(_, let stream):
            guard state.pointee.source?.id == stream, state.pointee.source?.peer == peer else { return }
            state.pointee.keeper.leaveStream()
            leaveStream(slice)
            settle(slice, &turn)
        }
    }

    private mutating func take(_ offer: EarlyOffer, _ slice: Int, target: Turn.Target, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        guard let peer = peers[offer.peer] else { return }
        let base = store.row(slice).pointee.count > 0 ? state.pointee.keeper.watermark : nil
        let answer = state.pointee.keeper.offer(
            offer.stream,
            of: offer.epoch,
            by: peer.nodeGeneration,
            in: peer.slot,
            at: offer.watermark,
            state.pointee.view
        )
        if answer == .refused {
            refuse(slice, offer.stream, target, &turn)
            return
        }
        keepItems(of: slice)
        endRecentWrites(slice)
        let (isEqual, now) = (answer == .equal, turn.now)
        let progress = offer.size.map { PullProgress(own: base, offered: offer.watermark, size: $0) }
        let resync = isEqual ? nil : ResyncReceiver(progress: progress)
        reordering.replace(&state.pointee.source, with: InStream(peer: offer.peer, id: offer.stream, resync: resync))
        pulls.remove(slice)
        refreshService(slice - slices.lowerBound)
        announceComparison(offer, slice, target: target, &turn)
        if !isEqual, progress != nil {
            beginPulls(PullQueue.Resync(slice: slice, stream: offer.stream), target: target, &turn)
            return
        }
        store.beginFollowing(slice: slice)
        turn.send(to: target) { buffer in
            if isEqual {
                AcknowledgementFrame(
                    slice: slice,
                    stream: offer.stream,
                    sequence: 0,
                    position: offer.watermark.position
                )
                .append(to: &buffer)
            } else {
                let inventory = ResyncReceiver.inventory(
                    of: slice,
                    in: store,
                    countMax: configuration.inventoryMax,
                    now: now
                )
                SliceMessage.resyncRequest(slice: slice, stream: offer.stream, inventory: inventory).append(to: &buffer)
            }
        }
        if isEqual { reportMissing(of: slice, to: target, &turn) }
    }
}
