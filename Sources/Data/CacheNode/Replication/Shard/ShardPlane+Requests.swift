import CacheStore
package import ClusterCore
package import PeerProtocol

// How a shard executes clients' requests.

extension ShardPlane {
    /// Executes a request on its slice. `frame.key` and `frame.value` need to be valid only during the call. `peer` is
    /// the coordinator, if that is another node or the link of `gateway`.
    package mutating func execute(
        _ frame: RequestFrame,
        hash: UInt64,
        origin: Origin,
        from peer: PeerNumber = .none,
        gateway: GatewayCaller? = nil,
        _ turn: inout Turn
    ) -> Execution {
        let (slice, now) = (core.slice(ofKey: hash), turn.now)
        turn.writtenVersion = 0
        if frame.isRead, let execution = read(frame, hash: hash, slice, origin, peer, &turn) { return execution }
        if let refusal = primary.admit(frame, hash: hash, slice, &core, &turn) { return refusal }
        if let until = features.delayWrite(frame, hash: hash, origin, from: peer, &core, &turn) {
            return .awaitsHolders(until: until)
        }
        var operation = frame.operation(hash: hash, now: now)
        let askedExpiry = operation.expiry
        switch features.willWrite(&operation, of: frame, slice, &core, &turn) {
        case .proceed: break
        case .later: return postpone(hash, from: peer, turn.now)
        case .awaitsItem: return .awaitsItem
        case .repeats(var reply):
            // The first attempt's version is not recorded. This reply waits until the replicas have all of the slice's.
            reply.head.version = core.store.row(slice.number).pointee.newest
            return primary.repeatReply(reply, slice, origin, &turn)
        case .skip:
            if frame.verb == .add { WriteRemovals.recordDroppedAdd(operation, &core, now) }
            return primary.answer(frame.outcomeOfSkippedWrite, to: frame, hash: hash, origin, &core, &turn)
        }
        let version = primary.stamp(slice, core, now)
        let base = frame.isJoin ? JoinBase(of: frame, hash: hash, slice, core, now) : nil
        let (decided, change) = core.store.apply(operation, version: version, now: now)
        features.didWrite(operation, of: frame, decided, change, &core, &turn)
        if case .miss = decided, change == .none { return answerMiss(frame, hash: hash, origin, &turn) }
        var write = PrimarySide.Write(hash: hash, version: version, change: change, origin: origin, coordinator: peer)
        write.base = base
        if change != .none { turn.writtenVersion = version }
        var outcome = frame.omittingKnownValue(decided)
        if case .removed = change {
            write.removal = WriteRemovals.reason(of: frame, operation, decided, core, now)
            WriteRemovals.record(write.removal, hash: hash, key: frame.key, version: version, &core, now)
            if write.removal == .dropped, case .stored(let unique, let valueBytes) = decided {
                outcome = .limited(unique: unique, valueBytes: valueBytes, seconds: 0)
            }
        } else if operation.expiry != askedExpiry, change != .none {
            outcome = WriteRemovals.recordShortened(operation, outcome, &core, now)
        }
        return primary.replicate(write, of: frame, for: gateway, outcome, &core, &turn)
    }

    /// Returns nil if the read has to be executed as a write, or this node does not serve it.
    @inline(__always)
    private mutating func read(
        _ frame: RequestFrame,
        hash: UInt64,
        _ slice: ShardSlice,
        _ origin: Origin,
        _ peer: PeerNumber,
        _ turn: inout Turn
    ) -> Execution? {
        let (read, now) = (KeyRead(frame, hash: hash, slice: slice.number), turn.now)
        switch lookUp(read, as: .primary, mayUsePermit: true, &turn, use: { (frame.outcome(ofHit: $0, now: now), $1) })
        {
        case .hit(let (outcome, isPermitted)):
            features.didHit(frame)
            return isPermitted ? .done(outcome) : primary.answer(outcome, to: frame, hash: hash, origin, &core, &turn)
        case .miss: return answerMiss(frame, hash: hash, origin, &turn)
        case .awaitsItem: return .awaitsItem
        case .elsewhere:
            switch features.didDeclineRead(hash, slice, origin, &core, &turn) {
            case .proceed: return nil
            case .retry: return executeAgain(frame, hash: hash, origin, peer, &turn)
            case .later: return postpone(hash, from: peer, now)
            case .awaitsHolders(let until): return .awaitsHolders(until: until)
            }
        }
    }

    /// Keeps the rare recursion out of `execute`.
    @inline(never)
    private mutating func executeAgain(
        _ frame: RequestFrame,
        hash: UInt64,
        _ origin: Origin,
        _ peer: PeerNumber,
        _ turn: inout Turn
    ) -> Execution {
        execute(frame, hash: hash, origin: origin, from: peer, &turn)
    }

    @inline(never)
    private mutating func postpone(_ hash: UInt64, from peer: PeerNumber, _ now: Now) -> Execution {
        features.didPostpone(hash, from: peer, &core, now)
        return .later
    }

    private mutating func answerMiss(
        _ frame: RequestFrame,
        hash: UInt64,
        _ origin: Origin,
        _ turn: inout Turn
    ) -> Execution {
        guard let head = cacheAsideMiss(frame, hash: hash, origin: origin, turn.context) else {
            return primary.answer(.miss, to: frame, hash: hash, origin, &core, &turn)
        }
        return primary.answer(cacheAsideMiss: head, to: frame, hash: hash, origin, &core, &turn)
    }

    /// The reply to a read that has found nothing here as the primary; nil unless the key is a cache-aside key.
    @inline(__always)
    mutating func cacheAsideMiss(_ frame: RequestFrame, hash: UInt64, origin: Origin, _ context: Context) -> ReplyHead?
    {
        features.didMiss(frame, hash: hash, origin, &core, context)
    }

    /// Handles the close of the client that was to refill a key.
    mutating func endRefill(_ frame: RequestFrame, _ turn: inout Turn) {
        features.endRefill(frame, core, &turn)
    }

    /// See `NearValidator.response`.
    @inline(__always)
    mutating func response(to frame: RequestFrame, _ outcome: Outcome) -> (head: ReplyHead, value: ItemValue) {
        NearValidator.response(to: frame, outcome, &core)
    }

    /// The epoch in which this node serves the slice, if the request was sent in an earlier one; otherwise 0.
    ///
    /// A write may have been stuck on a connection during a partition or a pause, while its sender retried it
    /// successfully at another primary. Executing it now would undo later writes. Outdated reads are harmless.
    func laterEpoch(than epoch: UInt32, slice: Int) -> UInt32 {
        let served = core.states.epoch(core.local(slice))
        return served > epoch && core.configuration.rules.refusesLateWrites ? served : 0
    }

    /// See `Predecessors.admit`.
    mutating func hasExecutedPredecessor(of frame: RequestFrame, hash: UInt64, _ turn: inout Turn) -> Bool {
        Predecessors.admit(frame, core.slice(ofKey: hash), &core, &turn)
    }

    /// Nil if the request may go to `execute`.
    @inline(__always)
    func refusal(of frame: RequestFrame, hash: UInt64, _ context: Context) -> LateWrite? {
        features.refusal(of: frame, hash: hash, core, context)
    }

    /// Flushes a slice. A pending flush completes with the status `done`.
    mutating func flush(_ number: Int, _ flush: SliceFlush, origin: Origin, _ turn: inout Turn) -> FlushExecution {
        let slice = core.slice(number)
        guard primary.admit(flush, slice, core, &turn) else { return .elsewhere }
        if let filter = flush.filter, !core.store.flushRules.admits(filter, in: number, byClients: flush.isByClients) {
            core.counters.flushRuleRefusals += 1
            return .awaitsSweep
        }
        if features.delayFlush(slice, tenant: flush.tenant ?? flush.filter?.tenant, &core, &turn) { return .elsewhere }
        let isRepeated = self.isRepeated(flush, in: number)
        let execution = isRepeated ? .done : primary.flush(slice, flush, origin, &core, &turn)
        features.didFlush(slice, flush, isRepeated: isRepeated, core, turn.context)
        return execution
    }

    /// Whether a flush would change nothing in the slice; see `LastFlushes`.
    mutating func isRepeated(_ flush: SliceFlush, in slice: Int) -> Bool {
        flush.exptime == 0 && primary.isFlushedEverywhere(core.slice(slice), tenant: flush.tenant, core)
    }
}
