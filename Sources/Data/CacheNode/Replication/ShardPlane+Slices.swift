import CacheStore
package import ClusterCore
import DequeModule
package import PeerProtocol
package import SliceTable

// What a shard does for its slices when the log, the ring, a stream or the clock says something new.

extension ShardPlane {
    // MARK: - The log

    /// Entries of the log were applied that changed the slice's row, or what else the view shows.
    package mutating func apply(_ view: SliceView, to slice: Int, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        guard view != state.pointee.view else { return }
        let hasServed = state.pointee.keeper.servingEpoch > 0
        noteLostReaders(slice, view, now: turn.now.instant)
        let isEmptied = state.pointee.keeper.apply(view)
        state.pointee.view = view
        revision += 1
        if isEmptied {
            empty(slice, now: turn.now.instant)
            // It may serve again at once: that is a new beginning, or its writes would not count as any.
            refreshService(slice - slices.lowerBound)
        }
        if hasServed, state.pointee.keeper.servingEpoch == 0 { lose(slice, &turn) }
        state.pointee.streams.removeAll { stream in
            !state.pointee.keeper.followers.contains { $0.copy == stream.copy && $0.stream == stream.id }
        }
        refreshReaders(slice, &turn)
        complete(slice, &turn)
        settle(slice, &turn)
        if let offer = state.pointee.earlyOffer, offer.epoch <= view.row.epoch {
            state.pointee.earlyOffer = nil
            take(offer, slice, target: .peer(offer.peer), &turn)
        }
    }

    /// The slice began with nothing: what was here before may never be seen again.
    private mutating func empty(_ slice: Int, now: Instant) {
        // A write that was sent before may have been executed by a primary that is gone. A retry must not repeat it.
        if configuration.clusterRules.failsUnknownWrites {
            states[slice - slices.lowerBound].requestsKnownSince = now
        }
        leaveStream(slice)
        if store.row(slice).pointee.count > 0 { counters.emptied += 1 }
        while !store.drop(slice: slice, limit: 4096) {}
        store.scheduleFlush(slice: slice, atUnixMilliseconds: 0)
        dropping.removeAll { $0 == slice }
    }

    /// The slice is another's without this node's doing: the fate of what waits is unknown.
    mutating func lose(_ slice: Int, _ turn: inout Turn) {
        let local = slice - slices.lowerBound
        while let answer = states[local].answers.popFirst() {
            pendingCount -= 1
            counters.lostWrites += 1
            turn.completions.append(Turn.Completion(origin: answer.origin, reply: Reply(ReplyHead(.unknown))))
        }
        underWay[local] = .max
        counters.lost += 1
    }

    // MARK: - Steps

    /// Does for the slice what its keeper says, until there is nothing.
    mutating func settle(_ slice: Int, _ turn: inout Turn) {
        let local = slice - slices.lowerBound
        let state = states + local
        var waiting = Waiting.nothing
        refreshReaders(slice, &turn)
        let view = state.pointee.view
        if let own = view.own, view.isHolder || view.isPrevious || state.pointee.keeper.servingEpoch > 0 {
            while true {
                let situation = situation(slice, own, turn.context, &waiting)
                guard let step = state.pointee.keeper.next(view, situation) else { break }
                carryOut(step, slice, &turn)
            }
            // A learner may be as far as the others; one that stops is not to be added.
            let hasLearner = state.pointee.streams.contains { stream in
                !view.row.copies.contains(stream.copy) && peers[slot: stream.copy].canLearn
            }
            if state.pointee.keeper.proposal == nil, hasLearner {
                waiting = .time
            }
        } else if store.row(slice).pointee.count > 0, view.own != nil, state.pointee.source == nil, !isWanted(slice) {
            state.pointee.keeper.stopCounting(as: life)
            if !dropping.contains(slice) { dropping.append(slice) }
        }
        refreshService(local)
        if state.pointee.awaitsReaders { waiting = .time }
        let isBlocked = view.isHolder && service[local] == Service.reads.rawValue
        if isBlocked || state.pointee.keeper.awaitsCopies(view) {
            state.pointee.waitsSince = state.pointee.waitsSince ?? turn.now.instant
            waiting = .time
        } else {
            state.pointee.waitsSince = nil
        }
        dueCount += (waiting == .nothing ? 0 : 1) - (due[local] == Waiting.nothing.rawValue ? 0 : 1)
        due[local] = waiting.rawValue
    }

    /// Whether this node has a copy of the slice, or should have one.
    private func isWanted(_ slice: Int) -> Bool {
        let view = states[slice - slices.lowerBound].view
        if let own = view.own, view.row.copies.contains(own) { return true }
        return isOwner(slice)
    }

    /// The same by the ring alone.
    private func isOwner(_ slice: Int) -> Bool {
        guard let wish else { return true }
        return (0..<wish.copies).contains { wish.owners[slice * wish.copies + $0] == wish.own }
    }

    private mutating func situation(
        _ slice: Int,
        _ own: NodeSlot,
        _ context: Context,
        _ waiting: inout Waiting
    ) -> SliceKeeper.Situation {
        let state = states + (slice - slices.lowerBound)
        let copies = state.pointee.view.row.copies
        let owners = owners(of: slice, own)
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
            } else if state.pointee.retryAt <= now {
                reachable.append(slot)
            } else {
                waiting = .time
            }
        }
        // Copies that count need no place: writes wait for them.
        for slot in copies { look(slot, hasPlace: true) }
        for slot in owners where !copies.contains(slot) && !peers[slot: slot].isStopping {
            look(slot, hasPlace: learnerCount < configuration.learnersMax)
        }
        // Where answers wait for somebody else, it is not the copies that are late.
        let isLate = noteLateness(state, context, &waiting) && !state.pointee.awaitsReaders
        let waited =
            state.pointee.awaitsReaders
            ? 0 : state.pointee.answers.first.map { now.milliseconds(since: $0.since) } ?? 0
        if !context.mayServe { couldServe = false }
        return SliceKeeper.Situation(
            owners: owners,
            hasLease: context.mayServe,
            hasUnanswered: !state.pointee.answers.isEmpty,
            isLate: isLate,
            late: late,
            hasWaited: waited >= configuration.lateDeadlineMilliseconds,
            appliedIndex: appliedIndex,
            reachable: reachable,
            stopping: stopping
        )
    }

    /// Who should have the slice, whoever should serve it first, as the log names them; those who have it, where the log does
    /// not know all of them yet.
    private func owners(of slice: Int, _ own: NodeSlot) -> SlotList {
        let copies = states[slice - slices.lowerBound].view.row.copies
        // Who ends gives the slice to whoever has it already, if anybody does.
        if isStopping, let heir = copies.first(where: { $0 != own && peers[slot: $0].canLearn }) {
            return SlotList(first: heir, copies.removing(own))
        }
        guard let wish else { return SlotList(first: own, copies) }
        let mayGo = !isOwner(slice)
        var owners = SlotList()
        for place in (slice * wish.copies)..<((slice + 1) * wish.copies) {
            let peer = wish.owners[place]
            if peer == .none { continue }
            if peer == wish.own {
                owners.append(own)
            } else if let slot = peers.slot(of: peer) {
                owners.append(slot)
            } else if !mayGo || peers[peer]?.canLearn == true {
                return SlotList(first: own, copies)
            }
        }
        let isTaken = owners.contains { $0 == own ? !isStopping : peers[slot: $0].canLearn }
        if !isTaken, mayGo, isStopping, let substitute = substitute(for: slice) {
            return SlotList(first: substitute, CopySet())
        }
        return owners.isEmpty ? SlotList(first: own, copies) : owners
    }

    /// The next live member of the ring, for a slice whose owners are all gone or stopping.
    private func substitute(for slice: Int) -> NodeSlot? {
        guard let wish, configuration.clusterRules.substitutesOwners else { return nil }
        // The owners of the following slices are a sample of the ring, so the search is short and spreads the load.
        let start = (slice + 1) * wish.copies
        for place in start..<(start + Self.substituteSearchMax) {
            guard let slot = peers.slot(of: wish.owners[place % wish.owners.count]) else { continue }
            if peers[slot: slot].canLearn { return slot }
        }
        return nil
    }

    /// With a tenth of the ring alive, a search of this length fails for fewer than one slice in 100 billion.
    private static let substituteSearchMax = 256

    /// Whether the slice has waited for copies for too long.
    private mutating func noteLateness(
        _ state: UnsafeMutablePointer<SliceState>,
        _ context: Context,
        _ waiting: inout Waiting
    ) -> Bool {
        let now = context.now.instant
        var since = state.pointee.answers.first?.since ?? now
        if let waits = state.pointee.waitsSince { since = min(since, waits) }
        for stream in state.pointee.streams { if case .offered = stream.state { waiting = .time } }
        return isOverdue(since, context)
    }

    /// Whether something has waited for a copy for too long, and it is not this node that is cut off: it has had its lease
    /// renewed since. What it gives up alone could be lost with it, though the copy has all.
    mutating func isOverdue(_ since: Instant, _ context: Context) -> Bool {
        guard context.now.instant.milliseconds(since: since) >= configuration.writeDeadlineMilliseconds else {
            return false
        }
        if context.leaseUntil >= since.advanced(byMilliseconds: configuration.leaseMilliseconds) { return true }
        wantsLease = true
        return false
    }

    private mutating func carryOut(_ step: SliceKeeper.Step, _ slice: Int, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        switch step {
        case .open(let follower, let epoch):
            let (peer, now) = (peers[slot: follower.copy].number, turn.now.instant)
            let mark = state.pointee.keeper.mark
            state.pointee.streams.append(
                OutStream(copy: follower.copy, peer: peer, id: follower.stream, state: .offered(mark, since: now))
            )
            // Counts towards the learners at once.
            refreshService(slice - slices.lowerBound)
            turn.send(to: .peer(peer)) {
                SliceMessage.offer(slice: slice, epoch: epoch, stream: follower.stream, mark: mark).append(to: &$0)
            }
        case .close(let follower):
            guard
                let index = state.pointee.streams.firstIndex(where: {
                    $0.copy == follower.copy && $0.id == follower.stream
                })
            else { return }
            // Its life may have ended: the log's table has nobody there any more.
            let stream = state.pointee.streams.remove(at: index)
            turn.send(to: .peer(stream.peer)) {
                SliceMessage.end(slice: slice, stream: stream.id).append(to: &$0)
            }
        case .dismiss(let follower, let index):
            if let stream = flowing(to: follower.copy, state.pointee) {
                emit(slice, stream: stream, kind: .dismiss, &turn) { $0.appendInteger(index) }
            }
        case .serve:
            if let source = state.pointee.source { earlyCount -= source.early.count }
            state.pointee.source = nil
            dropping.removeAll { $0 == slice }
            // What a delayed flush has taken at an earlier holder is not to be seen again.
            store.settle(slice: slice, now: turn.now)
            state.pointee.servingSince = turn.now.instant
            readers.serve(slice, now: turn.now.instant)
            refreshReaders(slice, &turn)
            counters.begun += 1
        case .release(let heir, let epoch):
            if let stream = flowing(to: heir, state.pointee) {
                let marks = marks(of: slice)
                emit(slice, stream: stream, kind: .handOver, &turn) {
                    $0.appendInteger(epoch)
                    marks.append(to: &$0)
                }
            }
            state.pointee.streams = []
            counters.handedOver += 1
        case .propose: turn.signals.append(.proposes(slice: slice))
        }
    }

    func flowing(to copy: NodeSlot, _ state: borrowing SliceState) -> Int? {
        state.streams.firstIndex { $0.copy == copy && $0.isFlowing }
    }

    /// Derives from a slice's state how it is served, and what else is kept beside it.
    mutating func refreshService(_ local: Int) {
        let state = states + local
        let epoch = state.pointee.keeper.servingEpoch
        var level = Service.none
        if epoch > 0 {
            let awaited = state.pointee.keeper.awaitedCopies(state.pointee.view)
            // A copy that counts takes part from here on, or nobody knows what it has. And who lets go takes no more writes.
            let areAllFlowing = awaited.allSatisfy { copy in
                state.pointee.streams.contains { $0.copy == copy && $0.isFlowing }
            }
            if !state.pointee.view.isHolder || !areAllFlowing {
                level = .reads
            } else {
                let isAlone = awaited.isEmpty && state.pointee.streams.isEmpty && !state.pointee.awaitsReaders
                level = isAlone ? .alone : .replicated
            }
        }
        answerers[local] = level == .replicated ? answerer(state.pointee) : 0
        if level == .alone, service[local] != Service.alone.rawValue { state.pointee.keeper.stopCounting(as: life) }
        if level.rawValue != service[local] || epoch != servedEpochs[local] { revision += 1 }
        service[local] = level.rawValue
        servedEpochs[local] = epoch
        sources[local] = state.pointee.source?.peer.value ?? 0
        let learners = state.pointee.streams.reduce(into: 0) { $0 += $1.isLearning ? 1 : 0 }
        if learners != Int(learnerCounts[local]) { revision += 1 }
        learnerCount += learners - Int(learnerCounts[local])
        learnerCounts[local] = UInt8(clamping: learners)
        let holder = refreshCopy(local)
        setListener(local, epoch > 0 ? listener(state.pointee) : holder)
    }

    /// See `listeners`.
    private func listener(_ state: borrowing SliceState) -> PeerNumber {
        var result = PeerNumber.none
        for stream in state.streams where stream.isFlowing {
            result = result == .none ? stream.peer : Self.severalPeers
        }
        return result
    }

    /// See `answerers`. A copy that is late has not answered before the others go on without it; and one knows nothing of others
    /// that may still answer reads.
    private func answerer(_ state: borrowing SliceState) -> NodeSlot {
        if state.awaitsReaders { return 0 }
        let awaited = state.keeper.awaitedCopies(state.view)
        guard awaited.count == 1, let copy = awaited.first, !peers[slot: copy].isLate,
            state.streams.contains(where: { $0.copy == copy && !$0.isLearning })
        else { return 0 }
        return copy + 1
    }

    // MARK: - Offers and their answers

    /// What another node says of one slice.
    package mutating func receive(
        _ message: SliceMessage,
        from peer: PeerNumber,
        target: Turn.Target,
        _ turn: inout Turn
    ) {
        let slice = message.slice
        let state = states + (slice - slices.lowerBound)
        switch message {
        case .offer(_, let epoch, let stream, let mark):
            let offer = EarlyOffer(peer: peer, epoch: epoch, stream: stream, mark: mark)
            if epoch > state.pointee.view.row.epoch {
                state.pointee.earlyOffer = offer
            } else {
                take(offer, slice, target: target, &turn)
            }
        case .learn(_, let stream, let inventory):
            guard let index = state.pointee.streams.firstIndex(where: { $0.id == stream && $0.peer == peer }),
                case .offered = state.pointee.streams[index].state
            else {
                // The offer is over; the other must not learn for ever.
                turn.send(to: target) { SliceMessage.end(slice: slice, stream: stream).append(to: &$0) }
                return
            }
            var known: [UInt64: UInt64] = [:]
            for entry in inventory { known[entry.hash] = entry.version }
            // 0 as the number of the awaited batch: nothing is awaited yet.
            state.pointee.streams[index].state = .copying(cursor: 0, inventory: known, awaiting: 0)
            sendSnapshot(slice, stream: index, &turn)
            refreshService(slice - slices.lowerBound)
        case .refusal(_, let stream):
            guard let index = state.pointee.streams.firstIndex(where: { $0.id == stream && $0.peer == peer }) else {
                return
            }
            counters.refusals += 1
            end(slice, stream: index)
            state.pointee.retryAt = turn.now.instant.advanced(byMilliseconds: configuration.retryMilliseconds)
            settle(slice, &turn)
        case .end(_, let stream):
            guard state.pointee.source?.id == stream, state.pointee.source?.peer == peer else { return }
            leaveStream(slice)
            settle(slice, &turn)
        }
    }

    private mutating func take(_ offer: EarlyOffer, _ slice: Int, target: Turn.Target, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        guard let peer = peers[offer.peer] else { return }
        let answer = state.pointee.keeper.offer(
            offer.stream,
            of: offer.epoch,
            by: peer.life,
            in: peer.slot,
            at: offer.mark,
            state.pointee.view
        )
        if answer == .refused {
            refuse(slice, offer.stream, target, &turn)
            return
        }
        dropping.removeAll { $0 == slice }
        if let source = state.pointee.source { earlyCount -= source.early.count }
        let (isEqual, now) = (answer == .equal, turn.now)
        state.pointee.source = InStream(peer: offer.peer, id: offer.stream, confirmed: isEqual ? nil : [])
        refreshService(slice - slices.lowerBound)
        turn.send(to: target) { buffer in
            if isEqual {
                AcknowledgementFrame(slice: slice, stream: offer.stream, sequence: 0, position: offer.mark.position)
                    .append(to: &buffer)
            } else {
                SliceMessage.learn(slice: slice, stream: offer.stream, inventory: inventory(of: slice, now))
                    .append(to: &buffer)
            }
        }
    }

    /// What there is of the slice; nothing where that is too long to be told.
    private func inventory(of slice: Int, _ now: Now) -> [InventoryEntry] {
        var inventory: [InventoryEntry] = []
        var cursor: UInt64? = 0
        while let position = cursor {
            cursor = store.scan(slice: slice, from: position, now: now) { item in
                if !item.isTombstone { inventory.append(InventoryEntry(hash: item.hash, version: item.version)) }
                return inventory.count <= configuration.inventoryMax
            }
            if inventory.count > configuration.inventoryMax { return [] }
        }
        return inventory
    }
}
