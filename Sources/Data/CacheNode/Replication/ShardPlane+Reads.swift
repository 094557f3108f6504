import CacheStore
package import ClusterCore
package import PeerProtocol
package import SliceTable

// Reads at copies (`reads = nearest`).
//
// Problem. A node that has a copy of a slice could answer reads itself, but must never tell an older value than the last
// that anybody was told: the holder may go on without this copy, and this node not know.
//
// Idea. The holder permits it for a moment (Gray and Cheriton, 1989), counted at the copy from when it asked. As long as it
// lasts, no write is answered without that copy, whatever becomes of it (`ReaderWatch`). With the permit comes a version
// before which all copies have everything; a later value is asked of the holder, and so is what the copy does not have.
// So a read here is as good as one there, and costs a miss nothing.

extension ShardPlane {
    // MARK: - The copy's side

    /// A read that this node's copy answers; nil where the holder is to be asked.
    mutating func readCopy(_ frame: RequestFrame, _ slice: Int, hash: UInt64, _ turn: inout Turn) -> Outcome? {
        guard frame.isPlainRead else { return nil }
        let leavesNoTrace = frame.terms.options.contains(.leavesNoTrace)
        let found = findInCopy(slice, hash: hash, key: frame.key, leavesNoTrace: leavesNoTrace, &turn)
        guard let item = found else { return nil }
        if frame.verb == .get { return .hit(item) }
        // Who is to make a value anew is for the holder to say.
        return item.marks.isDisjoint(with: [.stale, .won]) ? .told(item, item.facts(now: turn.now)) : nil
    }

    /// An item that this node may show as a copy of the slice.
    mutating func findInCopy(
        _ slice: Int,
        hash: UInt64,
        key: UnsafeRawBufferPointer,
        leavesNoTrace: Bool = false,
        _ turn: inout Turn
    ) -> ItemView? {
        let now = turn.now
        guard turn.context.mayUsePermits, let permit = reading.permit(slice - slices.lowerBound, now: now.instant),
            store.row(slice).pointee.flushAt == 0,
            let item = store.look(hash: hash, key: key, leavesNoTrace: leavesNoTrace, now: now),
            permit.pointee.covers(version: item.version, expiry: item.expiry, now: now.instant)
                || !configuration.rules.replicasReadSettled
        else { return nil }
        counters.copyReads += 1
        turn.usedLease = true
        turn.permittedUntil = min(turn.permittedUntil, permit.pointee.until)
        return item
    }

    /// Follows from a slice's state whether there is something to tell of it. Who is about to end tells nothing: the others go on
    /// without asking.
    ///
    /// - Returns: the slice's holder then.
    @discardableResult
    mutating func refreshCopy(_ local: Int) -> PeerNumber {
        guard case .nearest = configuration.reads else { return .none }
        let state = states + local
        let view = state.pointee.view
        guard placement.keepsReplica(view), let holder = view.row.holder,
            let source = state.pointee.source, source.resync == nil, peers[slot: holder].number == source.peer,
            state.pointee.follows(source.id, of: source.peer, peers.life(of: source.peer))
        else {
            reading.follow(local, nil, stream: 0)
            return .none
        }
        reading.follow(local, holder, stream: source.id)
        return source.peer
    }

    /// Whether the log takes the slice from this node, which may have answered reads of it.
    package func isLeaving(_ slice: Int, _ view: SliceView) -> Bool {
        guard case .nearest = configuration.reads, let own = view.own else { return false }
        return states[slice - slices.lowerBound].view.row.copies.contains(own) && !view.row.copies.contains(own)
    }

    /// Holders that are to be asked for a permit: clients read here what they serve.
    package mutating func beginReadRequest(now: Instant) -> [NodeSlot] { reading.beginRequest(now: now) }

    package mutating func take(_ permit: ReadPermit, from holder: NodeSlot) { reading.take(permit, from: holder) }

    // MARK: - The holder's side

    /// Lets a copy answer reads, whose node knows the log up to an index.
    ///
    /// - Returns: the version before which all copies have what this node has written. Nil where it may not: it knows too little,
    ///   or this node prepares to serve a slice of which some copy may lack something.
    package mutating func permitReads(at copy: NodeSlot, appliedIndex: UInt64, _ now: Now) -> UInt64? {
        let known = configuration.rules.readPermitsNeedLog ? appliedIndex : .max
        var start = 0
        while let local = schedule.nextDue(from: start, mayResync: true) {
            if states[local].keeper.awaitsCopies(states[local].view) { return nil }
            start = local + 1
        }
        guard readers.permit(copy, appliedIndex: known, now: now.instant) else { return nil }
        return settleVersions(now)
    }

    /// A copy has applied the log up to an index: nobody has to wait for what it does not know.
    package mutating func noteReader(_ copy: NodeSlot, appliedIndex: UInt64, _ turn: inout Turn) {
        for slice in readers.note(copy, appliedIndex: appliedIndex) { settle(slice, &turn) }
    }

    /// The log names other copies than before.
    mutating func noteLostReaders(_ slice: Int, _ view: SliceView, now: Instant) {
        let state = states + (slice - slices.lowerBound)
        let row = state.pointee.view.row
        if state.pointee.servingEpoch > 0 { readers.noteChange(at: view.row.revision) }
        guard row.copies != view.row.copies, configuration.rules.awaitsReadPermits else { return }
        let since = state.pointee.servingEpoch > 0 ? state.pointee.servingSince : nil
        for copy in row.copies where copy != view.own && !view.row.copies.contains(copy) {
            // Who served reads by nobody's leave.
            if since == nil, copy == row.previous ?? row.holder { continue }
            readers.lose(copy, of: slice, index: view.row.revision, servingSince: since, now: now)
        }
    }

    /// Notes until when the slice's answers wait for those who may still read; what need not wait any longer leaves.
    mutating func refreshReaders(_ slice: Int, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        let until = readers.isEmpty ? nil : readers.end(of: slice)
        let isOver = until.map { $0 <= turn.now.instant } ?? true
        guard !isOver || state.pointee.awaitsReaders else { return }
        state.pointee.awaitsReaders = !isOver
        if isOver { complete(slice, &turn) }
    }
}

extension RequestFrame {
    var isPlainRead: Bool { Self.isPlainRead(verb, terms.options) }

    /// Whether a request is a read that changes nothing and is answered from the item alone.
    @inline(__always)
    static func isPlainRead(_ verb: Verb, _ options: OperationTerms.Options) -> Bool {
        verb == .get || (verb == .metaGet && options.isSubset(of: .plainRead))
    }
}
