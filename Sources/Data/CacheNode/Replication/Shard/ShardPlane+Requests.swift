package import CacheStore
package import ClusterCore
import MemcacheProtocol
package import PeerProtocol
import SliceTable

// How a shard executes requests.

/// The result of executing a request.
package enum Execution {
    /// Decided; a view in the outcome is valid until the shard changes.
    case done(Outcome)
    /// A miss of a cache-aside key, or `refilling`.
    case missed(ReplyHead)
    /// Taken effect here; the answer follows as a completion when the replicas have it.
    case pending
    /// Its item is on disk. Nothing took effect, and it has to be executed again.
    case awaitsItem
    /// This node does not serve the slice now; it may know who serves it. Nothing took effect.
    case elsewhere(PeerNumber)
    /// A limit is reached. Nothing took effect, and the request is to wait at its coordinator.
    case later
}

/// The result of flushing a slice.
enum FlushExecution {
    case done
    /// Taken effect here; a completion follows when the replicas have it.
    case pending
    /// This node does not serve the slice now, or too many writes wait.
    case elsewhere
}

extension ShardPlane {
    /// Whether a reply about the key would reveal a write that some replica may lack. If this node then failed, a value
    /// that a client has seen would be lost.
    private func showsWriteUnderWay(_ slice: Int, hash: UInt64, key: UnsafeRawBufferPointer, now: Now) -> Bool {
        let local = slice - slices.lowerBound
        if replies.isReplicated(local) { return false }
        let oldest = replies.oldestVersion(local)
        if store.row(slice).pointee.flushVersion >= oldest { return true }
        // A removal that has left no tombstone has raised the floor.
        return (store.peek(hash: hash, key: key, now: now)?.version ?? store.row(slice).pointee.floor) >= oldest
    }

    /// Executes a request on its slice. `frame.key` and `frame.value` need to be valid only during the call. `peer` is
    /// the coordinator, if that is another node.
    package mutating func execute(
        _ frame: RequestFrame,
        hash: UInt64,
        origin: Origin,
        from peer: PeerNumber = .none,
        _ turn: inout Turn
    ) -> Execution {
        let now = turn.now
        let slice = Slice.index(of: hash)
        let local = slice - slices.lowerBound
        if frame.isRead {
            let read = KeyRead(frame, hash: hash, slice: slice)
            switch lookUp(
                read,
                as: .primary,
                mayUsePermit: true,
                &turn,
                use: { (frame.outcome(ofHit: $0, now: now), $1) }
            ) {
            case .hit(let (outcome, isPermitted)):
                if frame.cacheAside.isAfterWait { withRefills { $0.noteHitAfterWait(frame.key) } }
                return isPermitted ? .done(outcome) : answer(outcome, frame, slice, hash: hash, origin: origin, &turn)
            case .miss: return answerMiss(frame, slice, hash: hash, origin: origin, &turn)
            case .pending: return .awaitsItem
            case .elsewhere: if hasDisk, serves(slice), turn.mayServe, repair(hash, &turn) { return .later }
            }
        }
        let level = services.level(local)
        guard level != .none, turn.mayServe else { return .elsewhere(hint(local)) }
        turn.usedLease = true
        guard level != .reads else {
            states[local].noteDeferredWrite()
            return .elsewhere(.none)
        }
        guard replies.hasRoom else { return .later }
        if level == .replicated, isShortOfBuffers(turn), mustThrottle(frame, local, hash: hash, turn) {
            counters.throttledRequests += 1
            return .later
        }
        if hasDisk, let wait = prepareDisk(for: frame, hash: hash, &turn) { return wait }
        if frame.ageMilliseconds > 0, let reply = recall(frame, slice, hash: hash, now) {
            reanswer(slice, reply, origin, &turn)
            return .pending
        }
        store.settle(slice: slice, now: now)
        if frame.isKeptDelete, spareItem(from: frame, hash: hash, &turn) {
            return answer(.exists, frame, slice, hash: hash, origin: origin, &turn)
        }
        let version = stamp(slice, now)
        var operation = frame.operation(hash: hash, now: now)
        if refills != nil || frame.cacheAside.isWrite, !admit(&operation, of: frame, &turn) {
            let outcome = frame.verb == .add ? Outcome.notStored : .stored(unique: 0, valueBytes: frame.value.count)
            return answer(outcome, frame, slice, hash: hash, origin: origin, &turn)
        }
        let (decided, applied) = store.apply(operation, version: version, now: now)
        noteWrite(frame, hash: hash, decided, applied, &turn)
        let outcome = Self.told(decided, frame)
        if case .miss = outcome, applied == .none { return answerMiss(frame, slice, hash: hash, origin: origin, &turn) }
        if frame.cacheAside.isAfterWait { withRefills { $0.noteHitAfterWait(frame.key) } }
        withObserver {
            $0.noteWrite(
                frame,
                hash: hash,
                isExpired: operation.isExpired,
                isApplied: applied != .none,
                now: now.instant
            )
        }
        var change = applied
        if change != .none || frame.isCarriedOutOnce {
            let time = turn.context.monotonicMilliseconds
            withRecentWrites { $0.note(hash, by: frame.writer, local, now: time) }
        }
        if change == .none {
            guard level == .replicated, addTombstoneIfMissing(frame, hash: hash, version: version, now) else {
                return answer(outcome, frame, slice, hash: hash, origin: origin, &turn)
            }
            change = .removed
        }
        let isNoted = frame.requestID != 0 && (frame.isCarriedOutOnce || outcome.isWin)
        let request = isNoted ? CarriedOut(requestID: frame.requestID, outcome.head) : nil
        if let request { requests.note(RequestMemory.Entry(slice: slice, request: request, at: now.instant)) }
        guard level == .replicated else { return .done(outcome) }
        if case .notFound = outcome, !configuration.rules.replicatesAbsentDeletes {
            return .done(outcome)
        }
        let requester = peer == .none ? nil : requester(frame, outcome.head, slice, origin, peer)
        let isWaited = emit(
            slice,
            hash: hash,
            version: version,
            request: request,
            requester: requester,
            &turn
        ) { store, buffer in
            // A stored item whose expiry is this very second is gone again already.
            if change != .removed, let item = store.peek(hash: hash, key: frame.key, now: now) {
                guard case .altered(let before) = change else {
                    item.append(to: &buffer)
                    return .stored
                }
                buffer.appendInteger(before)
                item.append(to: &buffer, withValue: false)
                return .altered
            }
            buffer.appendInteger(version)
            buffer.append(frame.key)
            return .removed
        }
        guard isWaited, configuration.rules.awaitsReplicas else { return .done(outcome) }
        replies.suspend(
            local,
            &states[local],
            version,
            Reply(outcome.head, value: outcome.value(for: frame)),
            origin,
            now.instant,
            answerer: requester == nil ? nil : services.answerer(local) - 1
        )
        return .pending
    }

    /// Leaves a tombstone for a write that was refused because its key is missing, and returns whether it did. A replica may
    /// still have the item that this node has evicted, and the client has just tried to change that value.
    @inline(never)
    private mutating func addTombstoneIfMissing(
        _ frame: RequestFrame,
        hash: UInt64,
        version: UInt64,
        _ now: Now
    ) -> Bool {
        guard frame.isCarriedOutOnce, configuration.rules.replicatesRefusals,
            store.peek(hash: hash, key: frame.key, now: now) == nil
        else { return false }
        store.addTombstone(hash: hash, key: frame.key, version: version, now: now)
        return true
    }

    /// A quick test that is true whenever `mustThrottle` may be.
    @inline(__always)
    private func isShortOfBuffers(_ turn: borrowing Turn) -> Bool {
        turn.unsentBytes >= configuration.buffers.entryBacklogBytes
            || replies.valueBytes >= configuration.buffers.pendingValueBytes
    }

    /// Whether a request that may write has to be retried later, because its entry or its reply would exceed a limit.
    @inline(never)
    private func mustThrottle(_ frame: RequestFrame, _ local: Int, hash: UInt64, _ turn: borrowing Turn) -> Bool {
        let itemBytes = store.peek(hash: hash, key: frame.key, now: turn.now)?.value.count ?? 0
        if frame.returnsValue, !mayHoldReply(valueBytes: itemBytes) { return true }
        guard configuration.rules.boundsLinkBacklog else { return false }
        // The entry of an append carries the whole item.
        let entryBytes = frame.value.count + (frame.verb == .append || frame.verb == .prepend ? itemBytes : 0)
        if entryBytes > configuration.buffers.smallBytes,
            turn.backlog.isFull(limit: configuration.buffers.totalBacklogBytes)
        {
            return true
        }
        // Small writes have headroom, so that large ones do not stop them.
        let limit = configuration.buffers.entryBacklogBytes * (entryBytes > configuration.buffers.smallBytes ? 1 : 2)
        return states[local].streams.all.contains { $0.isFlowing && turn.isCongested($0.peer, limit: limit) }
    }

    /// Whether a copy of a value may wait for the replicas.
    private func mayHoldReply(valueBytes: Int) -> Bool {
        valueBytes <= configuration.buffers.tinyBytes || replies.valueBytes < configuration.buffers.pendingValueBytes
    }

    /// The coordinator to which the only replica replies directly once it has the write, which saves a message and an
    /// iteration here. Nil if the replica could not build the whole reply, or might not reach the coordinator.
    private func requester(
        _ frame: RequestFrame,
        _ head: ReplyHead,
        _ slice: Int,
        _ origin: Origin,
        _ peer: PeerNumber
    ) -> Requester? {
        guard frame.answerableTo > 0, services.answerer(slice - slices.lowerBound) > 0, frame.requestID != 0,
            head.flags == 0,
            frame.isCarriedOutOnce, head.facts == nil, let slot = peers.slot(of: peer)
        else { return nil }
        let place = peers[slot: slot]
        return place.number == peer
            ? Requester(slot: slot, tag: place.tag, worker: frame.answerableTo, id: origin.id) : nil
    }

    /// The reply to a retried request that may have been executed already; nil if it was not.
    private func recall(_ frame: RequestFrame, _ slice: Int, hash: UInt64, _ now: Now) -> Reply? {
        guard configuration.rules.executesOnce else { return nil }
        let known = requests.find(frame.requestID, slice: slice)
        guard let known else {
            let matters = frame.isCarriedOutOnce || mayHaveCreatedItem(frame, hash: hash, now)
            return matters && !wouldRecall(frame, slice, delay: 0, now) ? Reply(ReplyHead(.forgotten)) : nil
        }
        guard frame.isCarriedOutOnce else { return recallWin(frame, known, hash: hash, now) }
        var head = ReplyHead(known.status, number: known.number, unique: known.unique)
        if known.status == .number { head.facts = store.peek(hash: hash, key: frame.key, now: now)?.facts(now: now) }
        return Reply(head)
    }

    /// Whether the key has the empty item that such a meta get creates. If its winner is unknown, the client gets a miss and
    /// recomputes the value. Otherwise it might wait for itself.
    private func mayHaveCreatedItem(_ frame: RequestFrame, hash: UInt64, _ now: Now) -> Bool {
        guard frame.parameters.options.contains(.creates), let item = store.peek(hash: hash, key: frame.key, now: now)
        else { return false }
        return item.metaFlags.contains(.won) && item.value.count == 0
    }

    /// Repeats the reply to a winner; nil if the value has been recomputed or removed meanwhile.
    private func recallWin(_ frame: RequestFrame, _ known: CarriedOut, hash: UInt64, _ now: Now) -> Reply? {
        guard let item = store.peek(hash: hash, key: frame.key, now: now), item.unique == known.unique,
            item.metaFlags.contains(.won)
        else { return nil }
        var facts = item.facts(now: now)
        facts.isWinner = true
        facts.metaFlags.remove(.won)
        let outcome = Self.told(.told(item, facts), frame)
        return Reply(outcome.head, value: outcome.value(for: frame))
    }

    /// Repeats a reply once the slice's pending writes are replicated, because the original write may be among them.
    private mutating func reanswer(_ slice: Int, _ reply: Reply, _ origin: Origin, _ turn: inout Turn) {
        let local = slice - slices.lowerBound
        if let oldest = states[local].answers.first?.version {
            replies.suspend(local, &states[local], oldest, reply, origin, turn.now.instant)
        } else {
            turn.completions.append(Turn.Completion(origin: origin, reply: reply))
        }
    }

    /// Replies to a request that changed nothing: at once, or when the write that it reveals is replicated.
    private mutating func answer(
        _ outcome: Outcome,
        _ frame: RequestFrame,
        _ slice: Int,
        hash: UInt64,
        origin: Origin,
        _ turn: inout Turn
    ) -> Execution {
        guard showsWriteUnderWay(slice, hash: hash, key: frame.key, now: turn.now) else { return .done(outcome) }
        let (head, value) = response(to: frame, outcome)
        return hold(head, value: value, slice, origin: origin, &turn)
    }

    private mutating func answerMiss(
        _ frame: RequestFrame,
        _ slice: Int,
        hash: UInt64,
        origin: Origin,
        _ turn: inout Turn
    ) -> Execution {
        guard let head = cacheAsideMiss(frame, hash: hash, origin: origin, turn.context) else {
            return answer(.miss, frame, slice, hash: hash, origin: origin, &turn)
        }
        // `refilling` is not held back, or `refillEnded` could overtake it.
        guard head.status == .miss, showsWriteUnderWay(slice, hash: hash, key: frame.key, now: turn.now) else {
            return .missed(head)
        }
        return hold(head, value: nil, slice, origin: origin, &turn)
    }

    /// Holds a reply back until the replicas have the slice's writes.
    private mutating func hold(
        _ head: ReplyHead,
        value: ItemValue?,
        _ slice: Int,
        origin: Origin,
        _ turn: inout Turn
    ) -> Execution {
        guard replies.hasRoom else { return .later }
        inquire(slice, &turn)
        guard mayHoldReply(valueBytes: value?.count ?? 0) else {
            counters.throttledRequests += 1
            return .later
        }
        let reply = Reply(head, value: value)
        let local = slice - slices.lowerBound
        replies.suspend(local, &states[local], replies.oldestVersion(local), reply, origin, turn.now.instant)
        return .pending
    }

    /// Omits the value if a meta get has passed the item's current CAS unique.
    static func told(_ outcome: Outcome, _ frame: RequestFrame) -> Outcome {
        guard case .told(let item, var facts) = outcome, frame.parameters.options.contains(.compares),
            frame.unique == item.unique
        else { return outcome }
        facts.isKnown = true
        return .told(item, facts)
    }

    /// Flushes a slice, immediately or at `exptime`. A tenant's items are always flushed immediately. A pending flush
    /// completes with the status `done`.
    mutating func flush(
        _ slice: Int,
        exptime: Int64,
        tenant: UInt32? = nil,
        origin: Origin,
        _ turn: inout Turn
    ) -> FlushExecution {
        let local = slice - slices.lowerBound
        let level = services.level(local)
        if level == .reads { states[local].noteDeferredWrite() }
        guard level == .alone || level == .replicated, turn.mayServe, replies.hasRoom else {
            return .elsewhere
        }
        turn.usedLease = true
        let time = turn.context.monotonicMilliseconds
        withRecentWrites { $0.noteAll(local, now: time) }
        defer {
            let flushVersion = store.row(slice).pointee.flushVersion
            withRefills { $0.noteFlush(local, tenant: tenant, flushVersion: flushVersion, now: time) }
        }
        if exptime == 0, tenant == nil { noteFlushRequest(at: turn.now.instant) }
        if exptime <= 0 { withObserver { $0.noteFlush(of: slice, tenant: tenant) } }
        if exptime == 0, isFlushedEverywhere(slice) { return .done }
        store.settle(slice: slice, now: turn.now)
        let version = stamp(slice, turn.now)
        let expiry = Exptime.absoluteSeconds(exptime, now: turn.now.unixSeconds)
        // A time in the past, or none, flushes at once.
        let deadline: UInt64? = if tenant == nil, case .at(let seconds) = expiry { UInt64(seconds) * 1000 } else { nil }
        // If the slice's versions are ahead of the clock, the boundary between flushed and later versions is ahead by as
        // much. Writes before the deadline stay below it, and the flush raises the slice's versions above it.
        let lead = max(version >> 16, turn.now.unixMilliseconds) - turn.now.unixMilliseconds
        let due = deadline.map { $0 + lead }
        withSampler { $0.record(KeySamples.Flush(tenant: tenant, time: deadline.map { UInt32($0 / 1000) })) }
        if let tenant {
            flush(slice, tenant: tenant, version)
        } else if let due, let deadline {
            store.scheduleFlush(slice: slice, atUnixMilliseconds: due, deadline: deadline)
        } else {
            flushAsPrimary(slice, version)
        }
        guard level == .replicated else { return .done }
        let isWaited = emit(slice, hash: 0, version: due ?? version, &turn) { store, buffer in
            buffer.appendInteger(due ?? version)
            if let deadline {
                buffer.appendInteger(deadline)
                buffer.appendInteger(store.row(slice).pointee.flushVersion)
            }
            if let tenant { buffer.appendInteger(tenant) }
            return tenant != nil ? .flushTenant : due == nil ? .flush : .flushAt
        }
        guard isWaited else { return .done }
        replies.suspend(local, &states[local], version, Reply(ReplyHead(.done)), origin, turn.now.instant)
        return .pending
    }

    /// Flushes a slice immediately. This cancels a pending delayed flush, because the newest flush wins.
    mutating func flushNow(_ slice: Int, _ version: UInt64) {
        store.scheduleFlush(slice: slice, atUnixMilliseconds: 0)
        store.flush(slice: slice, version: version)
    }

    /// Removes a tenant's items. They leave no tombstones, so the floor stands for their removal.
    mutating func flush(_ slice: Int, tenant: UInt32, _ version: UInt64) {
        store.flush(slice: slice, tenant: tenant, version: version)
        store.row(slice).pointee.floor = max(store.row(slice).pointee.floor, version)
    }

    @inline(__always)
    private func stamp(_ slice: Int, _ now: Now) -> UInt64 {
        stamps.next(store.row(slice), epoch: services.epoch(slice - slices.lowerBound), now)
    }

    /// Sends the replies whose writes all in-sync replicas have. `replica`: whose acknowledgement has come.
    @inline(__always)
    mutating func complete(_ slice: Int, by replica: NodeSlot? = nil, _ turn: inout Turn) {
        let local = slice - slices.lowerBound
        replies.complete(local, &states[local], by: replica, &peers, &turn)
    }

    /// The node to redirect to, for a slice that is not served here.
    private func hint(_ local: Int) -> PeerNumber {
        let view = states[local].view
        // Until a handoff has ended, the next primary refers to the previous one.
        guard let slot = view.isPrimary ? view.row.previous : view.row.primary, slot != view.own else { return .none }
        return peers[slot: slot].number
    }
}
