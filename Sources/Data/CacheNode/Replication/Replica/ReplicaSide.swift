import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// A shard's role as a replica of slices: it accepts streams, applies their entries in order, and acknowledges them.
struct ReplicaSide: ~Copyable {
    /// The stream whose entries are being applied, and where its acknowledgement goes.
    struct Delivery {
        let slice: ShardSlice
        let stream: UInt64
        let target: Turn.Target
        /// Whether the primary needs the acknowledgement at once.
        let isUrgent: Bool
    }

    /// How the application of entries has ended.
    enum Result {
        case done
        /// The primary has released the slice to this node. The keeper's steps follow, and then `applyHeld`.
        case handedOff
    }

    private let inPlace = InPlace()
    private var reordering: ReorderBuffer
    var resyncs = ResyncPuller()
    var failover = FailoverReader()

    init(_ configuration: ReplicationConfiguration) {
        reordering = ReorderBuffer(countMax: configuration.earlyEntriesMax, bytesMax: configuration.earlyBytesMax)
    }

    var heldEntryCount: Int { reordering.count }

    // MARK: - Transitions

    /// Accepts or refuses the offer of a stream whose epoch the log has reached.
    mutating func take(
        _ offer: StreamOffer,
        _ slice: ShardSlice,
        _ target: Turn.Target,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        guard let peer = core.peers[offer.peer] else { return }
        if core.configuration.rules.acceptsRepeatedOffers, slice.follows(offer.stream, of: offer.peer, core.peers) {
            return Self.repeatAcceptance(of: offer, slice, target, &turn)
        }
        let (base, view) = (core.itemCount(of: slice.number) > 0 ? slice.watermark : nil, slice.view)
        let change = slice.beginChange()
        let answer = change.state.keeper.offer(
            offer.stream,
            of: offer.epoch,
            by: peer.nodeGeneration,
            in: peer.slot,
            at: offer.watermark,
            view
        )
        guard answer != .refused else {
            change.endWithCurrentSummary()
            return Self.refuse(offer.stream, of: slice, target, &turn)
        }
        core.drops.cancel(slice.number)
        features.endService(slice)
        let resync = answer == .equal ? nil : PullProgress(own: base, offered: offer.watermark, size: offer.size)
        replaceSource(change, with: InStream(peer: offer.peer, id: offer.stream, resync: resync))
        core.commit(change)
        resyncs.announceComparison(offer, slice, target, core, &turn)
        guard answer == .equal else { return resyncs.begin(offer, slice, target, &features, &core, &turn) }
        core.store.beginFollowing(slice: slice.number)
        Self.acknowledge(offer, of: slice, target, &turn)
        features.didAcknowledge(slice, to: target, &core, &turn)
    }

    /// Answers the offer of the stream that this node follows already. The first answer is probably still on its way.
    private static func repeatAcceptance(
        of offer: StreamOffer,
        _ slice: ShardSlice,
        _ target: Turn.Target,
        _ turn: inout Turn
    ) {
        // The primary sends entries only when it has the answer.
        guard slice.state.source?.applied == 0 else { return }
        if !slice.isComplete {
            ResyncPuller.accept(offer, slice, target, &turn)
        } else if slice.watermark == offer.watermark {
            acknowledge(offer, of: slice, target, &turn)
        }
    }

    private static func acknowledge(
        _ offer: StreamOffer,
        of slice: ShardSlice,
        _ target: Turn.Target,
        _ turn: inout Turn
    ) {
        turn.send(to: target) {
            AcknowledgementFrame(
                slice: slice.number,
                stream: offer.stream,
                sequence: 0,
                position: offer.watermark.position
            )
            .append(to: &$0)
        }
    }

    /// Replaces the stream that the node follows, with its held entries and open pulls.
    mutating func replaceSource(_ change: borrowing StateChange, with new: InStream?) {
        precondition(
            new == nil || change.slice.servingEpoch == 0,
            "the primary of slice \(change.slice.number) follows a stream"
        )
        reordering.replace(&change.state.source, with: new)
        resyncs.cancel(change.slice)
    }

    /// Stops following the slice's stream. The items stay as the base of a later resync.
    mutating func leaveStream(_ slice: ShardSlice, _ core: inout ShardCore) {
        guard slice.state.source != nil else { return }
        let change = slice.beginChange()
        replaceSource(change, with: nil)
        change.state.keeper.abandonStream()
        core.commit(change)
    }

    /// Removes the items of a slice that neither the log nor the ring puts on this node.
    static func dropIfUnwanted(_ change: borrowing StateChange, _ core: inout ShardCore) {
        let slice = change.slice
        guard core.itemCount(of: slice.number) > 0, slice.view.own != nil, slice.state.source == nil,
            !slice.view.isInSync,
            !core.placement.isOwner(slice.number)
        else { return }
        change.state.keeper.stopCounting(as: core.nodeGeneration)
        core.drops.add(slice.number)
    }

    /// Leaves a stream after this replica has not applied what the primary sent. None of the slice's items can be trusted.
    mutating func refuseMismatch(_ delivery: Delivery, _ core: inout ShardCore, _ turn: inout Turn) {
        core.counters.sumMismatches += 1
        leaveStream(delivery.slice, &core)
        core.drops.add(delivery.slice.number)
        Self.refuse(delivery.stream, of: delivery.slice, delivery.target, &turn)
    }

    private static func refuse(_ stream: UInt64, of slice: ShardSlice, _ target: Turn.Target, _ turn: inout Turn) {
        turn.send(to: target) { SliceMessage.refusal(slice: slice.number, stream: stream).append(to: &$0) }
    }

    // MARK: - The order of entries

    /// Applies an entry and those that have waited for it, or holds it back.
    @inline(__always)
    mutating func receive(
        _ entry: EntryFrame,
        body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        _ delivery: Delivery,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) throws(MalformedBytes) -> Result {
        let slice = delivery.slice
        guard slice.follows(entry.stream, of: peer, core.peers) else {
            core.counters.refusals += 1
            Self.refuse(entry.stream, of: slice, delivery.target, &turn)
            return .done
        }
        if core.hasDisk, entry.kind == .dismiss {
            // The entries before it may be held back for longer than the connection lasts.
            var reader = ByteReader(entry.payload)
            slice.noteDismissal(try reader.integer())
        }
        let next = (slice.state.source?.applied ?? 0) + 1
        if entry.sequence > next {
            guard !hold(entry, body: body, slice) else { return .done }
            core.counters.earlyOverflows += 1
            leaveStream(slice, &core)
            Self.refuse(entry.stream, of: slice, delivery.target, &turn)
            return .done
        }
        if entry.sequence == next {
            if let result = try applyNext(entry, body: body, isResumed: false, delivery, &features, &core, &turn) {
                return result
            }
            if reordering.count > 0 { return try applyHeld(delivery, &features, &core, &turn) }
        }
        Self.acknowledge(delivery, &features, &core, &turn)
        return .done
    }

    /// Applies held entries up to the next gap, and acknowledges them.
    @inline(never)
    mutating func applyHeld(
        _ delivery: Delivery,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) throws(MalformedBytes) -> Result {
        while let held = delivery.slice.updateSource({ reordering.takeNext(of: delivery.stream, from: &$0) }) ?? nil {
            let result: Result? = try ByteReader.read(held) { reader throws(MalformedBytes) in
                try applyNext(
                    EntryFrame(reader.bytes),
                    body: reader.bytes,
                    isResumed: true,
                    delivery,
                    &features,
                    &core,
                    &turn
                )
            }
            if result == .handedOff { return .handedOff }
            // The disk has held the entry back again, or the stream has ended.
            if result == .done { break }
        }
        Self.acknowledge(delivery, &features, &core, &turn)
        return .done
    }

    /// Returns false if there is no room for the entry.
    private mutating func hold(_ entry: EntryFrame, body: UnsafeRawBufferPointer, _ slice: ShardSlice) -> Bool {
        slice.updateSource { reordering.hold(entry.sequence, body: body, in: &$0) } ?? true
    }

    /// Applies the stream's next entry, unless the disk is behind. Returns nil if further entries may follow.
    ///
    /// - Parameter isResumed: the entry has waited before, so it does not queue behind other slices for the disk.
    @inline(__always)
    private mutating func applyNext(
        _ entry: EntryFrame,
        body: UnsafeRawBufferPointer,
        isResumed: Bool,
        _ delivery: Delivery,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) throws(MalformedBytes) -> Result? {
        let slice = delivery.slice
        if features.mustHold(entry, isResumed: isResumed, core, now: turn.now.instant),
            hold(entry, body: body, slice)
        {
            features.didHold(slice, &core)
            return .done
        }
        guard !slice.isComplete || entry.watermark == slice.watermark else {
            refuseMismatch(delivery, &core, &turn)
            return .done
        }
        if entry.kind == .snapshotEnd, try features.restartsResync(before: entry, slice, &core) {
            leaveStream(slice, &core)
            Self.refuse(delivery.stream, of: slice, delivery.target, &turn)
            return .done
        }
        if entry.kind == .joined, try requestsWholeValue(of: entry, delivery, &core, &turn) { return .done }
        try apply(entry, slice, &features, &core, &turn)
        return entry.kind == .handOff ? .handedOff : nil
    }

    /// Leaves the stream if this node lacks the value that a `joined` entry extends, and returns whether it did. The watermark
    /// stays valid, so the next resync needs only the changed keys.
    @inline(never)
    private mutating func requestsWholeValue(
        of entry: EntryFrame,
        _ delivery: Delivery,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) throws(MalformedBytes) -> Bool {
        var reader = ByteReader(entry.payload)
        let join = try ValueJoin(&reader, slice: entry.slice)
        guard core.configuration.rules.joinsNeedPreviousValue, join.needsWholeValue(in: &core.store, now: turn.now)
        else {
            return false
        }
        let change = delivery.slice.beginChange()
        replaceSource(change, with: nil)
        change.state.keeper.leaveStream()
        core.commit(change)
        Self.refuse(delivery.stream, of: delivery.slice, delivery.target, &turn)
        return true
    }

    @inline(__always)
    private static func acknowledge(
        _ delivery: Delivery,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        let (slice, stream) = (delivery.slice, delivery.stream)
        // During a resync, the next pull says all that an acknowledgement would.
        guard slice.state.source?.id == stream, slice.isComplete, let sequence = slice.state.source?.applied else {
            return
        }
        let position = slice.watermark.position
        turn.send(to: delivery.target, isUrgent: delivery.isUrgent) {
            AcknowledgementFrame(slice: slice.number, stream: stream, sequence: sequence, position: position).append(
                to: &$0
            )
        }
        features.didAcknowledge(slice, to: delivery.target, &core, &turn)
    }

    // MARK: - The content of entries

    private mutating func apply(
        _ entry: EntryFrame,
        _ slice: ShardSlice,
        _ features: inout ShardFeatures,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        var reader = ByteReader(entry.payload)
        var written: UInt64 = 0
        switch entry.kind {
        case .stored, .removed, .altered, .joined, .flush, .flushTenant, .flushAt, .flushPrefix:
            let (hash, version) = try Self.applyWrite(
                entry.kind,
                removal: entry.removal,
                &reader,
                slice,
                &core,
                turn.now
            )
            slice.countReplicatedWrite(hash: hash, version: version, isTentative: entry.isTentative)
            written = version
        case .snapshot: try ResyncPuller.restoreItems(&reader, slice, &core, turn.now)
        case .flushRules: try features.applyFlushRules(&reader, to: slice, &core)
        case .part: try resyncs.applyPart(&reader, slice, &core, turn.now)
        case .snapshotEnd: try resyncs.finish(entry, &reader, slice, &core, turn.now)
        case .handOff:
            let epoch = try reader.epoch()
            let versions = try SliceVersions(&reader)
            guard slice.isComplete else { throw MalformedBytes() }
            core.store.adopt(versions, of: slice.number)
            if reader.remaining > 0 {
                try features.restoreState(of: slice.local, from: &reader, now: turn.context.monotonicMilliseconds)
            }
            slice.noteGrant(epoch: epoch)
        case .dismiss: slice.noteDismissal(try reader.integer())
        case .inquiry:
            // In a resync it carries the deadline of a delayed flush.
            guard !slice.isComplete, reader.remaining > 0 else { break }
            let due = try reader.integer(UInt64.self)
            core.store.scheduleFlush(slice: slice.number, atUnixMilliseconds: due, deadline: try reader.integer())
        }
        slice.updateSource { $0.noteApplied(entry.sequence) }
        guard let request = entry.request else { return }
        core.requests.note(RequestMemory.Entry(slice: slice.number, request: request, at: turn.now.instant))
        if let requester = entry.requester { Self.answer(requester, request, version: written, core, &turn) }
    }

    /// Applies a write to the store. Returns its key's hash, or 0 for a flush, and its version.
    @inline(__always)
    private static func applyWrite(
        _ kind: EntryFrame.Kind,
        removal: UInt8,
        _ reader: inout ByteReader,
        _ slice: ShardSlice,
        _ core: inout ShardCore,
        _ now: Now
    ) throws(MalformedBytes) -> (hash: UInt64, version: UInt64) {
        let number = slice.number
        switch kind {
        case .stored:
            let item = try WireItem(&reader)
            let isMissed = !core.configuration.rules.streamsDuringResync && !slice.isComplete
            return (isMissed ? KeyHash.hash(item.key) : core.store.put(item, slice: number, now: now), item.version)
        case .removed:
            let version = try reader.version()
            let key = try reader.rest()
            guard !key.isEmpty, key.count <= RequestFrame.keyBytesMax else { throw MalformedBytes() }
            let hash = KeyHash.hash(key)
            guard Slice.index(of: hash) == number else { throw MalformedBytes() }
            if core.configuration.rules.replicatesDeletes {
                core.store.addTombstone(hash: hash, key: key, version: version, now: now)
            }
            let reason = RemovalReason(rawValue: removal) ?? .unknown
            WriteRemovals.record(reason, hash: hash, key: key, version: version, &core, now)
            return (hash, version)
        case .altered:
            let before = try reader.version()
            let item = try WireItem(&reader)
            let hash = KeyHash.hash(item.key)
            guard Slice.index(of: hash) == number, !item.isTombstone, item.value.isEmpty else { throw MalformedBytes() }
            core.store.alter(item.view(hash: hash), from: before, now: now)
            return (hash, item.version)
        case .joined:
            let join = try ValueJoin(&reader, slice: number)
            join.apply(to: &core.store, now: now)
            return (join.item.hash, join.item.version)
        case .flush:
            let version = try reader.version()
            core.store.flushNow(number, version: version)
            return (0, version)
        case .flushTenant:
            let version = try reader.version()
            core.store.flushNow(number, tenant: try reader.integer(), version: version)
            return (0, version)
        case .flushPrefix:
            let rule = try FlushRule(&reader, reusing: core.store.flushRules.filters)
            if core.configuration.rules.replicatesFlushRules { core.store.flushNow(number, by: rule) }
            return (0, rule.version)
        case .flushAt:
            let due = try reader.integer(UInt64.self)
            let deadline = try reader.integer(UInt64.self)
            // The flush that this one replaces may have been due at the primary, but not yet here.
            let flushed = try reader.version()
            if flushed > core.store.row(number).pointee.flushVersion {
                core.store.flush(slice: number, version: flushed)
            }
            core.store.scheduleFlush(slice: number, atUnixMilliseconds: due, deadline: deadline)
            return (0, due)
        case .snapshot, .part, .snapshotEnd, .handOff, .dismiss, .inquiry, .flushRules:
            preconditionFailure("\(kind) is no write")
        }
    }

    /// Replies to the coordinator on the primary's behalf, now that the write is replicated. A coordinator that is
    /// unknown here gets no reply, and retries at the primary.
    private static func answer(
        _ requester: Requester,
        _ request: CarriedOut,
        version: UInt64,
        _ core: borrowing ShardCore,
        _ turn: inout Turn
    ) {
        var completion = Turn.Completion(
            origin: Origin(worker: 0, link: 0, id: requester.id),
            reply: Reply(request.head, version: version)
        )
        switch requester.coordinator {
        case .gateway(let caller): completion.gateway = caller
        case .member(let slot, let tag, let worker):
            let (member, isOwn) = (core.peers[slot: slot], tag == Requester.tag(of: core.nodeGeneration))
            guard isOwn || member.tag == tag else { return }
            (completion.origin.worker, completion.origin.peer) = (UInt16(worker) - 1, isOwn ? .none : member.number)
        }
        turn.completions.append(completion)
    }
}

extension ReplicaSide.Delivery {
    /// Continues a stream whose next entry was held back for the disk. Nil if the node no longer follows it.
    init?(resuming slice: ShardSlice, _ peers: PeerDirectory) {
        guard let stream = slice.state.source?.id, let peer = slice.state.source?.peer,
            slice.follows(stream, of: peer, peers)
        else { return nil }
        self.init(slice: slice, stream: stream, target: .peer(peer), isUrgent: true)
    }
}
