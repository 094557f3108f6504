import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// A shard's role as the primary of slices: it stamps writes, sends them to the replicas, and holds replies back until
/// the replicas have what they reveal.
struct PrimarySide: ~Copyable {
    /// A request that the store has applied.
    struct Write {
        let hash: UInt64
        let version: UInt64
        let change: Change
        let origin: Origin
        /// `none` if this node is the coordinator.
        let coordinator: PeerNumber
        /// Why the change is `removed`, if it is.
        var removal = RemovalReason.unknown
        /// What an append or a prepend has extended, if the replicas get only the added bytes.
        var base: JoinBase?
    }

    private let inPlace = InPlace()
    private(set) var replies: PendingReplies
    private var stamps = VersionStamps()
    /// The read permits that this node has granted.
    private(set) var readers: ReaderWatch
    private var lastFlushes: LastFlushes
    /// When a client last had a whole slice flushed here, with or without its sessions.
    private(set) var flushRequestedAt = Instant(nanoseconds: 0)
    var resyncs: ResyncServer

    init(slices: Int, _ configuration: ReplicationConfiguration) {
        replies = PendingReplies(slices: slices, configuration)
        readers = ReaderWatch(configuration)
        lastFlushes = LastFlushes(slices: slices)
        resyncs = ResyncServer(slices: slices, configuration)
    }

    // MARK: - Admission

    /// Decides whether a request that may write can be executed now. Returns nil if it can.
    @inline(__always)
    func admit(
        _ frame: RequestFrame,
        hash: UInt64,
        _ slice: ShardSlice,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Execution? {
        let level = core.states.level(slice.local)
        guard level != .none, turn.mayServe else { return .elsewhere(Self.redirection(slice, core.peers)) }
        turn.useLease()
        guard level != .reads else {
            slice.noteDeferredWrite()
            return .elsewhere(.none)
        }
        guard replies.hasRoom else { return .later }
        guard level == .replicated, isShortOfBuffers(core, turn), mustThrottle(frame, hash: hash, slice, core, turn)
        else {
            return nil
        }
        core.counters.throttledRequests += 1
        return .later
    }

    /// Whether `admit` would let the request pass. It records nothing.
    func wouldAdmit(
        _ frame: RequestFrame,
        hash: UInt64,
        _ slice: ShardSlice,
        _ core: borrowing ShardCore,
        _ turn: borrowing Turn
    ) -> Bool {
        let level = core.states.level(slice.local)
        guard level == .alone || level == .replicated, turn.mayServe, replies.hasRoom else { return false }
        guard level == .replicated, isShortOfBuffers(core, turn) else { return true }
        return !mustThrottle(frame, hash: hash, slice, core, turn)
    }

    /// The node to redirect to, for a slice that is not served here.
    private static func redirection(_ slice: ShardSlice, _ peers: PeerDirectory) -> PeerNumber {
        let view = slice.view
        // Until a handoff has ended, the next primary refers to the previous one.
        guard let slot = view.isPrimary ? view.row.previous : view.row.primary, slot != view.own else { return .none }
        return peers[slot: slot].number
    }

    /// A quick test that is true whenever `mustThrottle` may be.
    @inline(__always)
    private func isShortOfBuffers(_ core: borrowing ShardCore, _ turn: borrowing Turn) -> Bool {
        turn.unsentBytes >= core.configuration.buffers.entryBacklogBytes
            || replies.valueBytes >= core.configuration.buffers.pendingValueBytes
    }

    /// Whether a request that may write has to be retried later, because its entry or its reply would exceed a limit.
    @inline(never)
    private func mustThrottle(
        _ frame: RequestFrame,
        hash: UInt64,
        _ slice: ShardSlice,
        _ core: borrowing ShardCore,
        _ turn: borrowing Turn
    ) -> Bool {
        let buffers = core.configuration.buffers
        let itemBytes = core.store.peek(hash: hash, key: frame.key, now: turn.now)?.value.count ?? 0
        if frame.returnsValue, !mayHoldReply(valueBytes: itemBytes, core) { return true }
        guard core.configuration.rules.boundsLinkBacklog else { return false }
        let sendsItem = frame.isJoin && JoinBase(of: frame, hash: hash, slice, core, turn.now) == nil
        let entryBytes = frame.value.count + (sendsItem ? itemBytes : 0)
        if entryBytes > buffers.smallBytes, turn.backlog.isFull(limit: buffers.totalBacklogBytes) { return true }
        // Small writes have headroom, so that large ones do not stop them.
        let limit = buffers.entryBacklogBytes * (entryBytes > buffers.smallBytes ? 1 : 2)
        return slice.state.streams.all.contains { $0.isFlowing && turn.isCongested($0.peer, limit: limit) }
    }

    /// Whether a copy of a value may wait for the replicas.
    private func mayHoldReply(valueBytes: Int, _ core: borrowing ShardCore) -> Bool {
        valueBytes <= core.configuration.buffers.tinyBytes
            || replies.valueBytes < core.configuration.buffers.pendingValueBytes
    }

    // MARK: - Writes

    /// The version of the slice's next write.
    @inline(__always)
    func stamp(_ slice: ShardSlice, _ core: borrowing ShardCore, _ now: Now) -> UInt64 {
        stamps.next(core.store.row(slice.number), epoch: core.states.epoch(slice.local), now)
    }

    /// Sends what a request has changed to the replicas, and replies at once or when they have it.
    @inline(__always)
    mutating func replicate(
        _ write: Write,
        of frame: RequestFrame,
        for gateway: GatewayCaller?,
        _ outcome: Outcome,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Execution {
        let (slice, now) = (core.slice(ofKey: write.hash), turn.now)
        let isReplicated = core.states.level(slice.local) == .replicated
        var change = write.change
        lastFlushes.noteWrite(of: frame.key, slice.local, core)
        if change == .none {
            // After a split brain, the other side empties the slices that have a newer version here.
            guard isReplicated || !core.peers.members.isEmpty, Self.addTombstoneIfMissing(write, of: frame, &core, now)
            else {
                if frame.requestID != 0, frame.isNonIdempotent {
                    Predecessors.noteUnchanged(frame, outcome.head, slice.number, &core, now)
                }
                return answer(outcome, to: frame, hash: write.hash, write.origin, &core, &turn)
            }
            change = .removed
        }
        let isNoted = frame.requestID != 0 && (frame.isNonIdempotent || outcome.isWin)
        let request = isNoted ? CarriedOut(requestID: frame.requestID, outcome.head) : nil
        if let request {
            core.requests.note(RequestMemory.Entry(slice: slice.number, request: request, at: now.instant))
        }
        guard isReplicated else { return .done(outcome) }
        if case .notFound = outcome, !core.configuration.rules.replicatesAbsentDeletes { return .done(outcome) }
        let requester =
            write.coordinator == .none ? nil : Self.requester(of: write, frame, gateway, outcome.head, slice, core)
        var entry = StreamedWrite(hash: write.hash, version: write.version, request: request, requester: requester)
        entry.removal = write.removal
        let isAwaited = entry.send(slice, &core, &turn) { store, buffer in
            // A stored item whose expiry is this very second is gone again already.
            guard change != .removed, let item = store.peek(hash: write.hash, key: frame.key, now: now) else {
                buffer.appendInteger(write.version)
                buffer.append(frame.key)
                return .removed
            }
            if let base = write.base, base.isExtended(to: item, by: frame) {
                base.append(item, of: frame, to: &buffer)
                return .joined
            }
            guard case .altered(let before) = change else {
                item.append(to: &buffer)
                return .stored
            }
            buffer.appendInteger(before)
            item.append(to: &buffer, withValue: false)
            return .altered
        }
        guard isAwaited, core.configuration.rules.awaitsReplicas else { return .done(outcome) }
        let reply = Reply(outcome.head, value: outcome.value(for: frame), version: write.version)
        let answerer = requester == nil ? nil : core.states.answerer(slice.local) - 1
        replies.suspend(slice, write.version, reply, write.origin, now.instant, answerer: answerer)
        return .awaitsReplicas
    }

    /// Leaves a tombstone for a write that was refused because its key is missing, and returns whether it did. A replica may
    /// still have the item that this node has evicted, and the client has just tried to change that value.
    @inline(never)
    private static func addTombstoneIfMissing(
        _ write: Write,
        of frame: RequestFrame,
        _ core: inout ShardCore,
        _ now: Now
    ) -> Bool {
        guard frame.isNonIdempotent, core.configuration.rules.replicatesRefusals,
            core.store.peek(hash: write.hash, key: frame.key, now: now) == nil
        else { return false }
        core.store.addTombstone(hash: write.hash, key: frame.key, version: write.version, now: now)
        return true
    }

    /// The coordinator to which the only replica replies directly once it has the write, which saves a message and an
    /// iteration here. Nil if the replica could not build the whole reply, or might not reach the coordinator.
    private static func requester(
        of write: Write,
        _ frame: RequestFrame,
        _ gateway: GatewayCaller?,
        _ head: ReplyHead,
        _ slice: ShardSlice,
        _ core: borrowing ShardCore
    ) -> Requester? {
        let answerer = core.states.answerer(slice.local)
        guard frame.answerableTo > 0, answerer > 0, frame.requestID != 0, head.flags == 0, frame.isNonIdempotent,
            head.facts == nil
        else { return nil }
        if let gateway {
            let replica = core.peers[slot: answerer - 1]
            let isReached = frame.replicaTag == replica.tag && !replica.isStopping
            return isReached ? Requester(.gateway(gateway), id: write.origin.id) : nil
        }
        guard let slot = core.peers.slot(of: write.coordinator), case let member = core.peers[slot: slot],
            member.number == write.coordinator
        else { return nil }
        return Requester(.member(slot: slot, tag: member.tag, worker: frame.answerableTo), id: write.origin.id)
    }

    // MARK: - Flushes

    /// Whether the slice can be flushed now.
    mutating func admit(
        _ flush: SliceFlush,
        _ slice: ShardSlice,
        _ core: borrowing ShardCore,
        _ turn: inout Turn
    ) -> Bool {
        let level = core.states.level(slice.local)
        if level == .reads { slice.noteDeferredWrite() }
        guard level == .alone || level == .replicated, turn.mayServe, replies.hasRoom else { return false }
        if flush.filter != nil {
            // The filter makes these entries much longer than those of other flushes.
            let limit = 2 * core.configuration.buffers.entryBacklogBytes
            let isCongested = slice.state.streams.all.contains {
                $0.isFlowing && turn.isCongested($0.peer, limit: limit)
            }
            if isCongested { return false }
        }
        turn.useLease()
        if flush.exptime == 0, flush.tenant == nil, flush.filter?.sparesOnlySessions ?? true {
            flushRequestedAt = turn.now.instant
        }
        return true
    }

    /// Whether an immediate flush of the slice would change nothing; see `LastFlushes`.
    mutating func isFlushedEverywhere(_ slice: ShardSlice, tenant: UInt32?, _ core: borrowing ShardCore) -> Bool {
        lastFlushes.isFlushedEverywhere(slice, tenant: tenant, core)
    }

    /// Carries out a flush that was admitted, and sends it to the replicas.
    mutating func flush(
        _ slice: ShardSlice,
        _ flush: SliceFlush,
        _ origin: Origin,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> FlushExecution {
        let now = turn.now
        core.store.settle(slice: slice.number, now: now)
        let version = stamp(slice, core, now)
        // If the slice's versions are ahead of the clock, the boundary between flushed and later versions is ahead by as
        // much. Writes before the deadline stay below it, and the flush raises the slice's versions above it.
        let lead = max(version >> 16, now.unixMilliseconds) - now.unixMilliseconds
        let due = flush.deadline.map { $0 + lead }
        let rule = flush.filter.map { FlushRule(filter: $0, version: version) }
        if let rule {
            core.store.flushNow(slice.number, by: rule)
        } else if let tenant = flush.tenant {
            core.store.flushNow(slice.number, tenant: tenant, version: version)
        } else if let due, let deadline = flush.deadline {
            core.store.scheduleFlush(slice: slice.number, atUnixMilliseconds: due, deadline: deadline)
        } else {
            core.store.flushNow(slice.number, version: version)
        }
        defer { if rule == nil, due == nil { lastFlushes.note(slice, tenant: flush.tenant, version: version, core) } }
        guard core.states.level(slice.local) == .replicated else { return .done }
        let isAwaited = StreamedWrite(hash: 0, version: due ?? version).send(slice, &core, &turn) { store, buffer in
            if let rule {
                rule.append(to: &buffer)
                return .flushPrefix
            }
            buffer.appendInteger(due ?? version)
            if let deadline = flush.deadline {
                buffer.appendInteger(deadline)
                buffer.appendInteger(store.row(slice.number).pointee.flushVersion)
            }
            if let tenant = flush.tenant { buffer.appendInteger(tenant) }
            return flush.tenant != nil ? .flushTenant : due == nil ? .flush : .flushAt
        }
        guard isAwaited else { return .done }
        replies.suspend(slice, version, Reply(PeerReply.done.head), origin, now.instant)
        return .awaitsReplicas
    }

    // MARK: - Replies that change nothing

    /// Replies to a request that changed nothing: at once, or when the write that it reveals is replicated.
    mutating func answer(
        _ outcome: Outcome,
        to frame: RequestFrame,
        hash: UInt64,
        _ origin: Origin,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Execution {
        guard revealsPendingWrite(hash: hash, key: frame.key, core, turn.now) else { return .done(outcome) }
        let (head, value) = NearValidator.response(to: frame, outcome, &core)
        return hold(head, value: value, core.slice(ofKey: hash), origin, &core, &turn)
    }

    /// The same for the miss of a cache-aside key.
    mutating func answer(
        cacheAsideMiss head: ReplyHead,
        to frame: RequestFrame,
        hash: UInt64,
        _ origin: Origin,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Execution {
        // `refilling` is not held back, or `refillEnded` could overtake it.
        guard head.status == .miss, revealsPendingWrite(hash: hash, key: frame.key, core, turn.now) else {
            return .missed(head)
        }
        return hold(head, value: nil, core.slice(ofKey: hash), origin, &core, &turn)
    }

    /// Repeats a reply once the slice's pending writes are replicated, because the original write may be among them.
    mutating func repeatReply(_ reply: Reply, _ slice: ShardSlice, _ origin: Origin, _ turn: inout Turn) -> Execution {
        if let oldest = slice.answers.first?.version {
            replies.suspend(slice, oldest, reply, origin, turn.now.instant)
        } else {
            turn.completions.append(Turn.Completion(origin: origin, reply: reply))
        }
        return .awaitsReplicas
    }

    /// Whether a reply about the key would reveal a write that some replica may lack. If this node then failed, a value
    /// that a client has seen would be lost.
    private func revealsPendingWrite(
        hash: UInt64,
        key: UnsafeRawBufferPointer,
        _ core: borrowing ShardCore,
        _ now: Now
    ) -> Bool {
        let local = core.local(ofKey: hash)
        if replies.isReplicated(local) { return false }
        let (oldest, row) = (replies.oldestVersion(local), core.store.row(Slice.index(of: hash)))
        if row.pointee.flushVersion >= oldest { return true }
        // A removal that has left no tombstone has raised the floor.
        return (core.store.peek(hash: hash, key: key, now: now)?.version ?? row.pointee.floor) >= oldest
    }

    /// Holds a reply back until the replicas have the slice's writes.
    private mutating func hold(
        _ head: ReplyHead,
        value: ItemValue?,
        _ slice: ShardSlice,
        _ origin: Origin,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Execution {
        guard replies.hasRoom else { return .later }
        // A replica that replies directly to coordinators delays its acknowledgements until it is asked.
        if let replica = slice.answers.takeDelayingReplica(), let stream = slice.state.streams.flowing(to: replica) {
            slice.send(.inquiry, on: stream, &turn) { _ in }
        }
        guard mayHoldReply(valueBytes: value?.count ?? 0, core) else {
            core.counters.throttledRequests += 1
            return .later
        }
        replies.suspend(slice, replies.oldestVersion(slice.local), Reply(head, value: value), origin, turn.now.instant)
        return .awaitsReplicas
    }

    // MARK: - Acknowledgements

    /// Records a replica's position, and sends the replies that have waited for it. Returns whether the slice's keeper
    /// may have a next step.
    @inline(__always)
    mutating func count(
        _ acknowledgement: AcknowledgementFrame,
        _ slice: ShardSlice,
        on index: Int,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Bool {
        guard let position = acknowledgement.position else { return false }
        let (isFirst, replica) = (slice.acknowledge(position, on: index), slice.state.streams.all[index].replica)
        if isFirst, !slice.view.row.inSync.contains(replica) {
            features.replicaDidCatchUp(slice.state.streams.all[index].peer, slice, &core, &turn)
        }
        replies.complete(slice, by: replica, &core.peers, &turn)
        return isFirst || (!slice.view.isPrimary && slice.answers.isEmpty)
    }

    /// Starts a tick's check of the waiting replies. Returns the first position for `checkReplies`.
    mutating func beginReplyCheck() -> Int {
        // Most slices in the list have sent all their replies long ago.
        replies.unlistReplicated()
        return 0
    }

    /// Sends the replies that are ready, and adds the replicas for which others have waited too long to `late`.
    ///
    /// - Returns: the next slice that has to continue without a late replica; nil once all are checked.
    mutating func checkReplies(
        from position: inout Int,
        late: inout Set<PeerNumber>,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> ShardSlice? {
        while position < replies.waiting.count {
            let slice = core.states[replies.waiting[position]]
            replies.complete(slice, by: nil, &core.peers, &turn)
            guard let first = slice.answers.first else {
                replies.unlist(at: position)
                continue
            }
            position += 1
            if ReplicaDeadlines.findLate(slice, first, &late, &core, turn.context) { return slice }
        }
        return nil
    }

    // MARK: - Transitions

    /// Returns the keeper's next step; nil once there is none.
    ///
    /// - Parameters:
    ///   - isHeld: holders may still read keys of the slice locally, so the next primary must not begin.
    ///   - waiting: gets what the slice waits for, if a later tick may bring a step.
    func nextStep(
        _ change: borrowing StateChange,
        _ own: NodeSlot,
        isHeld: Bool,
        _ waiting: inout SliceSchedule.Waiting,
        _ core: inout ShardCore,
        _ context: Context
    ) -> SliceKeeper.Step? {
        let (slice, view, mayResync) = (change.slice, change.slice.view, resyncs.hasRoom(core))
        if isHeld, slice.servingEpoch == 0 { return nil }
        var situation = SliceKeeper.Situation(slice, own, mayResync: mayResync, &waiting, &core, context)
        if isHeld { situation.hasUnanswered = true }
        if let step = change.state.keeper.next(view, situation) { return step }
        // A replica may catch up without an event here once its resync is over. One that stops is not to be added.
        let hasCandidate = slice.state.streams.all.contains { stream in
            !stream.isResyncing && !view.row.inSync.contains(stream.replica)
                && core.peers[slot: stream.replica].canResync
        }
        if hasCandidate, slice.state.keeper.proposal == nil { waiting = .time }
        return nil
    }

    /// Offers a stream. That is a change of its own, so that the resync takes its slot before the next step.
    static func open(
        _ follower: SliceKeeper.Follower,
        epoch: UInt32,
        _ slice: ShardSlice,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        let (peer, watermark) = (core.peers[slot: follower.replica].number, slice.watermark)
        slice.answers.forgetAnswerer(follower.replica)
        let change = slice.beginChange()
        change.state.streams.open(
            follower.stream,
            to: follower.replica,
            peer: peer,
            at: watermark,
            now: turn.now.instant
        )
        core.peers.noteStream(to: peer)
        core.commit(change)
        offer(follower.stream, of: slice, epoch: epoch, at: watermark, to: peer, core, &turn)
    }

    /// Sends the overdue offers again as they were, so that a late answer to the first one still starts the stream.
    static func repeatOffers(_ change: borrowing StateChange, _ core: borrowing ShardCore, _ turn: inout Turn) {
        let (slice, limit, now) = (change.slice, core.configuration.offerMilliseconds, turn.now.instant)
        while let stream = change.state.streams.takeOverdueOffer(after: limit, now: now),
            case .offered(let watermark, _, _) = stream.state
        {
            let epoch = slice.state.keeper.streamEpoch
            offer(stream.id, of: slice, epoch: epoch, at: watermark, to: stream.peer, core, &turn)
        }
    }

    private static func offer(
        _ stream: UInt64,
        of slice: ShardSlice,
        epoch: UInt32,
        at watermark: StreamWatermark,
        to peer: PeerNumber,
        _ core: borrowing ShardCore,
        _ turn: inout Turn
    ) {
        let row = core.store.row(slice.number).pointee
        let size = SliceSize(items: row.count, bytes: row.bytes)
        turn.send(to: .peer(peer)) {
            SliceMessage.offer(slice: slice.number, epoch: epoch, stream: stream, watermark: watermark, size: size)
                .append(to: &$0)
        }
    }

    static func close(_ follower: SliceKeeper.Follower, _ change: borrowing StateChange, _ turn: inout Turn) {
        guard let index = change.state.streams.all.firstIndex(where: { $0.belongs(to: follower) }) else {
            preconditionFailure("slice \(change.slice.number) has no stream for \(follower)")
        }
        // The stream names the peer, because a fenced replica's slot in the log's table is empty.
        let (stream, slice) = (change.state.streams.remove(at: index), change.slice.number)
        turn.send(to: .peer(stream.peer)) { SliceMessage.end(slice: slice, stream: stream.id).append(to: &$0) }
    }

    mutating func beginService(_ change: borrowing StateChange, _ core: inout ShardCore, _ turn: inout Turn) {
        precondition(change.state.answers.isEmpty, "slice \(change.slice.number) has replies of an earlier service")
        change.state.servingSince = turn.now.instant
        readers.serve(change.slice.number, now: turn.now.instant)
        refreshReaders(change, &core, &turn)
        core.counters.begun += 1
    }

    /// Grants the slice to the next primary, with the last entry of its stream, and ends all streams.
    static func handOff(
        _ change: borrowing StateChange,
        to nextPrimary: NodeSlot,
        epoch: UInt32,
        _ features: borrowing ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        let (slice, time) = (change.slice, turn.context.monotonicMilliseconds)
        precondition(slice.answers.isEmpty, "slice \(slice.number) is handed off with \(slice.answers.count) replies")
        if let stream = slice.state.streams.flowing(to: nextPrimary) {
            let versions = core.store.versions(of: slice.number)
            let hasRecentWrites = core.configuration.rules.handsOffRecentWrites
            slice.send(.handOff, on: stream, &turn) { buffer in
                buffer.appendInteger(epoch)
                versions.append(to: &buffer)
                if hasRecentWrites { features.appendState(of: slice.local, to: &buffer, now: time) }
            }
        }
        change.state.streams.removeAll()
        core.counters.handedOff += 1
    }

    /// Replies `unknown` to the pending writes of a slice that this node has lost without a handoff.
    mutating func lose(_ slice: ShardSlice, _ core: inout ShardCore, _ turn: inout Turn) {
        core.counters.lostWrites += UInt64(replies.abandon(slice, &turn))
        core.counters.lost += 1
    }

    /// Ends the streams that a new view has ended, and sends the replies that no longer wait for a replica.
    mutating func adoptView(_ change: borrowing StateChange, _ core: inout ShardCore, _ turn: inout Turn) {
        let followers = change.state.keeper.followers
        change.state.streams.removeAll(except: followers)
        refreshReaders(change, &core, &turn)
        replies.complete(change.slice, by: nil, &core.peers, &turn)
    }

    // MARK: - Read permits

    /// Grants a replica a read permit; see `PermittedRead`.
    ///
    /// - Returns: the version below which all replicas have this node's writes, future ones included. Nil if the
    ///   replica's log is too old, or if this node is preparing to serve a slice whose replicas may lack writes.
    mutating func permitReads(
        at replica: NodeSlot,
        _ request: ReadRequest,
        _ core: borrowing ShardCore,
        _ now: Now
    ) -> UInt64? {
        var start = 0
        while let local = core.schedule.nextDue(from: start, mayResync: true) {
            if core.states[local].awaitsReplicas { return nil }
            start = local.offset + 1
        }
        let known = core.configuration.rules.readPermitsNeedLog ? request.appliedIndex : .max
        guard readers.permit(replica, appliedIndex: known, milliseconds: request.milliseconds, now: now.instant) else {
            return nil
        }
        return stamps.settle(oldestPending: replies.oldestVersion(), now)
    }

    mutating func noteReader(_ replica: NodeSlot, isReader: Bool) { readers.note(replica, isReader: isReader) }

    /// Returns the slices that may have waited until the replica knows of its removal.
    mutating func noteReader(_ replica: NodeSlot, _ request: ReadRequest) -> [Int] {
        readers.note(replica, appliedIndex: request.appliedIndex)
    }

    /// Records the replicas that a new view removes from the slice, because they may still have read permits.
    mutating func noteLostReaders(_ slice: ShardSlice, _ view: SliceView, _ rules: ReplicationRules, now: Instant) {
        let (row, isServed) = (slice.view.row, slice.servingEpoch > 0)
        if isServed { readers.noteChange(at: view.row.revision) }
        guard row.inSync != view.row.inSync, rules.awaitsReadPermits else { return }
        let since = isServed ? slice.state.servingSince : nil
        for replica in row.inSync where replica != view.own && !view.row.inSync.contains(replica) {
            // The former primary served reads without a permit.
            if !isServed, replica == row.previous ?? row.primary { continue }
            readers.lose(replica, of: slice.number, index: view.row.revision, servingSince: since, now: now)
        }
    }

    /// Updates whether the slice's replies wait for removed replicas' permits, and releases those that need not.
    mutating func refreshReaders(_ change: borrowing StateChange, _ core: inout ShardCore, _ turn: inout Turn) {
        let until = readers.isEmpty ? nil : readers.end(of: change.slice.number)
        let isOver = until.map { $0 <= turn.now.instant } ?? true
        guard !isOver || change.state.awaitsReaders else { return }
        change.state.awaitsReaders = !isOver
        if isOver { replies.complete(change.slice, by: nil, &core.peers, &turn) }
    }

    mutating func expireReaders(now: Instant) { if !readers.isEmpty { readers.advance(to: now) } }

    mutating func forgetReaders(_ core: borrowing ShardCore) { readers = ReaderWatch(core.configuration) }
}
