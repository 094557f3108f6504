import CacheStore
package import ClusterCore
package import PeerProtocol
import SliceTable

// The streams from a slice's primary to its replicas, and their acknowledgements.

extension ShardPlane {
    // MARK: - The primary's side

    /// Adds a write to the watermark and to every flowing stream of the slice. Returns whether its reply must wait for
    /// a replica.
    ///
    /// `hash` is 0 if the write has no single key. `version` is the first number in the payload. `requester` is the
    /// coordinator to which a replica replies directly.
    mutating func emit(
        _ slice: Int,
        hash: UInt64,
        version: UInt64,
        request: CarriedOut? = nil,
        requester: Requester? = nil,
        _ turn: inout Turn,
        _ write: (borrowing Shard, inout ByteBuffer) -> EntryFrame.Kind
    ) -> Bool {
        let state = states + (slice - slices.lowerBound)
        let watermark = state.pointee.keeper.watermark
        state.pointee.streams.sendWrite(
            slice,
            watermark: watermark,
            request: request,
            requester: requester,
            answerer: services.answerer(slice - slices.lowerBound),
            &turn
        ) { write(store, &$0) }
        recordChange(hash, at: watermark, state)
        state.pointee.keeper.write(
            EntryFrame.digest(hash: hash, version: version),
            // A replica acknowledges it to the `requester`, or shows it during a failover, before this node hears of that.
            isAnsweredByReplica: (requester != nil || mayReplicasShowWrites) && configuration.rules.countsReplicaReplies
        )
        return state.pointee.awaitsReaders
            || state.pointee.acknowledgedPosition < state.pointee.keeper.watermark.position
    }

    /// Requests an acknowledgement from a replica that delays them because it replies directly to coordinators.
    mutating func inquire(_ slice: Int, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        guard let replica = state.pointee.answers.takeDelayingReplica() else { return }
        guard let stream = state.pointee.streams.flowing(to: replica) else { return }
        emit(slice, stream: stream, kind: .inquiry, &turn) { _ in }
    }

    /// Puts one entry that is no write into one stream. Returns its number.
    @discardableResult
    func emit(
        _ slice: Int,
        stream index: Int,
        kind: EntryFrame.Kind,
        _ turn: inout Turn,
        _ write: (inout ByteBuffer) -> Void
    ) -> UInt64 {
        let state = states + (slice - slices.lowerBound)
        let watermark = state.pointee.keeper.watermark
        return state.pointee.streams.send(slice, at: index, watermark: watermark, kind: kind, &turn, write)
    }

    /// A replica has applied a prefix of its stream, or has what was offered.
    package mutating func receive(_ acknowledgement: AcknowledgementFrame, from peer: PeerNumber, _ turn: inout Turn) {
        let slice = acknowledgement.slice
        let state = states + (slice - slices.lowerBound)
        guard let index = state.pointee.streams.index(of: acknowledgement.stream, to: peer) else { return }
        switch state.pointee.streams.acknowledge(acknowledgement, at: index, watermark: state.pointee.keeper.watermark)
        {
        case .acknowledged: break
        case .needsBatch: sendSnapshot(slice, stream: index, &turn)
        case .outdated:
            end(slice, stream: index)
            settle(slice, &turn)
            return
        }
        guard let position = acknowledgement.position else { return }
        let isFirst = state.pointee.keeper.acknowledge(
            state.pointee.streams.all[index].replica,
            stream: acknowledgement.stream,
            position: position,
            state.pointee.view
        )
        if isFirst, hasSharedEvictions,
            !state.pointee.view.row.inSync.contains(state.pointee.streams.all[index].replica)
        {
            if configuration.rules.repeatsAccessHints {
                accesses.repeatHints(of: slice, to: peer, peers, &counters, &turn)
            }
            repeatEvictions(of: slice, to: peer, &turn)
        }
        complete(slice, by: state.pointee.streams.all[index].replica, &turn)
        if isFirst || (!state.pointee.view.isPrimary && state.pointee.answers.isEmpty) {
            settle(slice, &turn)
        }
    }

    func versions(of slice: Int) -> SliceVersions {
        let row = store.row(slice).pointee
        return SliceVersions(newest: row.newest, floor: row.floor, flushVersion: row.flushVersion, flushAt: row.flushAt)
    }

    mutating func set(_ versions: SliceVersions, of slice: Int) {
        let row = store.row(slice)
        row.pointee.newest = max(row.pointee.newest, versions.newest)
        row.pointee.floor = max(row.pointee.floor, versions.floor)
        if versions.flushVersion > row.pointee.flushVersion {
            store.flush(slice: slice, version: versions.flushVersion)
        }
        // The same flush keeps the deadline that came with it.
        if versions.flushAt != row.pointee.flushAt {
            store.scheduleFlush(slice: slice, atUnixMilliseconds: versions.flushAt)
        }
    }

    /// A stream is over; the keeper opens another where one is needed.
    mutating func end(_ slice: Int, stream index: Int) {
        let state = states + (slice - slices.lowerBound)
        let stream = state.pointee.streams.remove(at: index)
        state.pointee.keeper.interrupt(stream.replica, stream: stream.id)
    }

    // MARK: - The replica's side

    /// An entry of a slice's stream from its primary. `target` is where the acknowledgement goes.
    package mutating func receive(
        _ entry: EntryFrame,
        body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        target: Turn.Target,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        let slice = entry.slice
        let state = states + (slice - slices.lowerBound)
        guard state.pointee.follows(entry.stream, of: peer, peers.nodeGeneration(of: peer)) else {
            counters.refusals += 1
            refuse(slice, entry.stream, target, &turn)
            return
        }
        if hasDisk, entry.kind == .dismiss {
            // The entries before it may be held back for longer than the connection lasts.
            var reader = ByteReader(entry.payload)
            state.pointee.keeper.noteDismissal(try reader.integer())
        }
        let applied = state.pointee.source?.applied ?? 0
        if entry.sequence > applied + 1 {
            if !reordering.hold(entry.sequence, body: body, in: &state.pointee.source) {
                counters.earlyOverflows += 1
                leaveStream(slice)
                refuse(slice, entry.stream, target, &turn)
            }
            return
        }
        if entry.sequence == applied + 1 {
            if hasDisk, holdForDisk(entry, body: body, isResumed: false, now: turn.now.instant) { return }
            var isInOrder = try apply(entry, &turn)
            if isInOrder, reordering.count > 0 { isInOrder = try applyHeld(slice, entry.stream, &turn) }
            guard isInOrder else {
                refuseMismatch(slice, entry.stream, target, &turn)
                return
            }
        }
        // If the entry names a requester, this replica has responded to it already.
        acknowledge(slice, entry.stream, to: target, isUrgent: entry.requester == nil, &turn)
    }

    /// Goes on with a stream whose next entry was held back for the disk.
    mutating func resumeStream(of slice: Int, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        guard let stream = state.pointee.source?.id, let peer = state.pointee.source?.peer,
            state.pointee.follows(stream, of: peer, peers.nodeGeneration(of: peer))
        else { return }
        guard (try? applyHeld(slice, stream, &turn)) == true else {
            return refuseMismatch(slice, stream, .peer(peer), &turn)
        }
        acknowledge(slice, stream, to: .peer(peer), isUrgent: true, &turn)
    }

    /// Applies buffered out-of-order entries up to the next gap. Returns false as `apply` does.
    @inline(never)
    private mutating func applyHeld(_ slice: Int, _ stream: UInt64, _ turn: inout Turn) throws(MalformedBytes) -> Bool {
        while let held = reordering.takeNext(of: stream, from: &states[slice - slices.lowerBound].source) {
            let isApplied: Bool? = try ByteReader.read(held) { reader throws(MalformedBytes) -> Bool? in
                let entry = try EntryFrame(reader.bytes)
                if hasDisk, holdForDisk(entry, body: reader.bytes, isResumed: true, now: turn.now.instant) {
                    return nil
                }
                return try apply(entry, &turn)
            }
            guard isApplied == true else { return isApplied == nil }
        }
        return true
    }

    @inline(__always)
    private mutating func acknowledge(
        _ slice: Int,
        _ stream: UInt64,
        to target: Turn.Target,
        isUrgent: Bool,
        _ turn: inout Turn
    ) {
        let state = states + (slice - slices.lowerBound)
        guard state.pointee.source?.id == stream, let sequence = state.pointee.source?.applied else { return }
        let isComplete = state.pointee.source?.resync == nil
        // The next pull says all that an acknowledgement would.
        if !isComplete, state.pointee.source?.resync?.progress != nil { return }
        let position = isComplete ? state.pointee.keeper.watermark.position : nil
        turn.send(to: target, isUrgent: isUrgent) {
            AcknowledgementFrame(slice: slice, stream: stream, sequence: sequence, position: position)
                .append(to: &$0)
        }
        if isComplete, !missing.isEmpty { reportMissing(of: slice, to: target, &turn) }
    }

    func refuse(_ slice: Int, _ stream: UInt64, _ target: Turn.Target, _ turn: inout Turn) {
        turn.send(to: target) { SliceMessage.refusal(slice: slice, stream: stream).append(to: &$0) }
    }

    /// This replica has not applied what the primary sent: nothing that it has of the slice can be trusted.
    private mutating func refuseMismatch(_ slice: Int, _ stream: UInt64, _ target: Turn.Target, _ turn: inout Turn) {
        counters.sumMismatches += 1
        leaveStream(slice)
        dropItems(of: slice)
        refuse(slice, stream, target, &turn)
    }

    /// Stops following the slice's stream. The items stay as the base of a later resync.
    mutating func leaveStream(_ slice: Int) {
        let local = slice - slices.lowerBound
        guard states[local].source != nil else { return }
        reordering.replace(&states[local].source, with: nil)
        states[local].keeper.abandonStream()
        pulls.remove(slice)
        refreshService(local)
    }

    /// Applies a peer's access hints, which are all for this shard's slices.
    package mutating func receive(_ frame: AccessesFrame, _ range: Range<Int>, from peer: PeerNumber) {
        let isReader = peers.slot(of: peer).map(readers.isReader) ?? false
        accesses.receive(frame, range, from: peer, isReader: isReader, &store, &counters)
    }

    /// Applies the stream's next entry. Returns false, without a change, if this replica's earlier writes differ from
    /// those that the primary sent.
    private mutating func apply(_ entry: EntryFrame, _ turn: inout Turn) throws(MalformedBytes) -> Bool {
        let slice = entry.slice
        let state = states + (slice - slices.lowerBound)
        let isComplete = state.pointee.source?.resync == nil
        guard !isComplete || entry.watermark == state.pointee.keeper.watermark else { return false }
        /// The key and version of a write.
        var written: (hash: UInt64, version: UInt64)?
        var reader = ByteReader(entry.payload)
        switch entry.kind {
        case .stored:
            let item = try WireItem(&reader)
            let isMissed = !isComplete && !configuration.rules.streamsDuringResync
            let hash = isMissed ? KeyHash.hash(item.key) : put(item, slice: slice, now: turn.now)
            written = (hash, item.version)
        case .removed:
            let version = try reader.version()
            let key = try reader.rest()
            guard !key.isEmpty, key.count <= RequestFrame.keyBytesMax else { throw MalformedBytes() }
            let hash = KeyHash.hash(key)
            guard Slice.index(of: hash) == slice else { throw MalformedBytes() }
            if configuration.rules.replicatesDeletes {
                store.addTombstone(hash: hash, key: key, version: version, now: turn.now)
            }
            written = (hash, version)
        case .altered:
            let before = try reader.version()
            let item = try WireItem(&reader)
            let hash = KeyHash.hash(item.key)
            guard Slice.index(of: hash) == slice, !item.isTombstone, item.value.isEmpty else { throw MalformedBytes() }
            store.alter(item.view(hash: hash), from: before, now: turn.now)
            written = (hash, item.version)
        case .flush:
            let version = try reader.version()
            flushNow(slice, version)
            written = (0, version)
        case .flushTenant:
            let version = try reader.version()
            flush(slice, tenant: try reader.integer(), version)
            written = (0, version)
        case .flushAt:
            let due = try reader.integer(UInt64.self)
            let deadline = try reader.integer(UInt64.self)
            // The flush that this one replaces may have been due at the primary, but not yet here.
            let flushed = try reader.version()
            if flushed > store.row(slice).pointee.flushVersion { store.flush(slice: slice, version: flushed) }
            store.scheduleFlush(slice: slice, atUnixMilliseconds: due, deadline: deadline)
            written = (0, due)
        case .snapshot: try applySnapshot(&reader, slice, now: turn.now)
        case .part: try applyPart(&reader, slice, now: turn.now)
        case .snapshotEnd:
            try finishResync(&reader, slice, at: entry.watermark, now: turn.now)
            state.pointee.noteApplied(from: 0, isTentative: entry.isTentative)
        case .handOff:
            let epoch = try reader.epoch()
            let versions = try SliceVersions(&reader)
            guard isComplete else { throw MalformedBytes() }
            set(versions, of: slice)
            if reader.remaining > 0 {
                let (local, time) = (slice - slices.lowerBound, turn.context.monotonicMilliseconds)
                try withRecentWrites { list throws(MalformedBytes) in try list.replace(local, from: &reader, now: time)
                }
            }
            state.pointee.keeper.grant(epoch: epoch)
        case .dismiss:
            state.pointee.keeper.noteDismissal(try reader.integer())
        case .inquiry:
            guard !isComplete, reader.remaining > 0 else { break }
            let due = try reader.integer(UInt64.self)
            store.scheduleFlush(slice: slice, atUnixMilliseconds: due, deadline: try reader.integer())
        }
        state.pointee.source?.applied = entry.sequence
        if let request = entry.request {
            requests.note(RequestMemory.Entry(slice: slice, request: request, at: turn.now.instant))
            if let requester = entry.requester { answer(requester, request, &turn) }
        }
        if let written {
            state.pointee.noteApplied(from: written.version, isTentative: entry.isTentative)
            _ = state.pointee.keeper.take(EntryFrame.digest(hash: written.hash, version: written.version))
            // The stream has made this key current, so the end of the resync must not remove it.
            state.pointee.source?.resync?.noteReceived(hash: written.hash, version: written.version)
        }
        if case .handOff = entry.kind { settle(slice, &turn) }
        return true
    }

    /// Replies to the coordinator on the primary's behalf, now that the write is replicated. A coordinator that is
    /// unknown here gets no reply, and retries at the primary.
    private func answer(_ requester: Requester, _ request: CarriedOut, _ turn: inout Turn) {
        let place = peers[slot: requester.slot]
        let isOwn = requester.tag == Requester.tag(of: nodeGeneration)
        guard isOwn || place.tag == requester.tag else { return }
        let head = ReplyHead(request.status, number: request.number, unique: request.unique)
        let peer = isOwn ? PeerNumber.none : place.number
        let origin = Origin(worker: UInt16(requester.worker) - 1, link: 0, id: requester.id, peer: peer)
        turn.completions.append(Turn.Completion(origin: origin, reply: Reply(head)))
    }

    /// Stores an item from the primary, unless it belongs to another slice. Returns the key's hash.
    mutating func put(_ item: WireItem, slice: Int, now: Now) -> UInt64 {
        let hash = KeyHash.hash(item.key)
        guard Slice.index(of: hash) == slice else { return hash }
        if item.isTombstone {
            store.addTombstone(hash: hash, key: item.key, version: item.version, now: now)
        } else {
            // Without room the old value is gone, which is a miss and therefore safe.
            _ = store.put(item.view(hash: hash), now: now)
        }
        return hash
    }
}
