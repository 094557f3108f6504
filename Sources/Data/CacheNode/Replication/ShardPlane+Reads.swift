import CacheStore
package import ClusterCore
package import PeerProtocol
package import SliceTable

// Reads at replicas (`reads = nearest`).
//
// Problem. A node that has a replica of a slice could answer reads itself, but must never tell an older value than the last
// that anybody was told: the primary may go on without this replica, and this node not know.
//
// Idea. The primary permits it for a moment (Gray and Cheriton, 1989), counted at the replica from when it asked. As
// long as it lasts, no write is answered without that replica, whatever becomes of it (`ReaderWatch`). With the permit
// comes a version before which all replicas have everything; a later value is asked of the primary, and so is what the
// replica does not have. So a read here is as good as one there, and costs a miss nothing.

extension ShardPlane {
    // MARK: - The replica's side

    /// The part of `lookUp` that answers under a read permit. What the replica lacks is no miss: the primary is asked.
    @inline(never)
    mutating func findAsReplica(_ read: KeyRead, _ turn: inout Turn) -> Lookup<ItemView> {
        let now = turn.now
        guard case .nearest = configuration.reads, RequestFrame.isPlainRead(read.verb, read.options),
            turn.context.mayUsePermits, let permit = reading.permit(read.slice - slices.lowerBound, now: now.instant),
            store.row(read.slice).pointee.flushAt == 0
        else { return .elsewhere }
        let leavesNoTrace = read.options.contains(.leavesNoTrace)
        var found = store.look(hash: read.hash, key: read.key, leavesNoTrace: leavesNoTrace, now: now)
        if found == nil, hasDisk {
            switch findOnDisk(read, turn) {
            case .hit(let item): found = item
            case .pending: return .pending
            case .miss, .elsewhere: break
            }
        }
        guard let item = found,
            permit.pointee.covers(version: item.version, expiry: item.expiry, now: now.instant)
                || !configuration.rules.replicasReadSettled
        else { return .elsewhere }
        counters.replicaReads += 1
        turn.usedLease = true
        turn.permittedUntil = min(turn.permittedUntil, permit.pointee.until)
        // Only the primary can name the client that recomputes a value.
        guard read.verb == .get || item.metaFlags.isDisjoint(with: [.stale, .won]) else { return .elsewhere }
        return .hit(item)
    }

    /// Follows from a slice's state whether there is something to tell of it. Who is about to end tells nothing: the others go on
    /// without asking.
    ///
    /// - Returns: the slice's primary then.
    @discardableResult
    mutating func refreshReplica(_ local: Int) -> PeerNumber {
        guard case .nearest = configuration.reads else { return .none }
        let state = states + local
        let view = state.pointee.view
        guard placement.keepsReplica(view), let primary = view.row.primary,
            let source = state.pointee.source, source.resync == nil, peers[slot: primary].number == source.peer,
            state.pointee.follows(source.id, of: source.peer, peers.nodeGeneration(of: source.peer))
        else {
            reading.follow(local, nil, stream: 0)
            return .none
        }
        reading.follow(local, primary, stream: source.id)
        return source.peer
    }

    /// Whether the log takes the slice from this node, which may have answered reads of it.
    package func isLeaving(_ slice: Int, _ view: SliceView) -> Bool {
        guard case .nearest = configuration.reads, let own = view.own else { return false }
        return states[slice - slices.lowerBound].view.row.inSync.contains(own) && !view.row.inSync.contains(own)
    }

    /// Primaries that are to be asked for a permit: clients read here what they serve.
    package mutating func beginReadRequest(now: Instant) -> [NodeSlot] { reading.beginRequest(now: now) }

    package mutating func take(_ permit: ReadPermit, from primary: NodeSlot) { reading.take(permit, from: primary) }

    // MARK: - The primary's side

    /// Lets a replica answer reads, whose node knows the log up to an index.
    ///
    /// - Returns: the version before which all replicas have what this node has written. Nil where it may not: it knows
    ///   too little, or this node prepares to serve a slice of which some replica may lack something.
    package mutating func permitReads(at replica: NodeSlot, appliedIndex: UInt64, _ now: Now) -> UInt64? {
        let known = configuration.rules.readPermitsNeedLog ? appliedIndex : .max
        var start = 0
        while let local = schedule.nextDue(from: start, mayResync: true) {
            if states[local].keeper.awaitsReplicas(states[local].view) { return nil }
            start = local + 1
        }
        guard readers.permit(replica, appliedIndex: known, now: now.instant) else { return nil }
        return settleVersions(now)
    }

    /// A replica has applied the log up to an index: nobody has to wait for what it does not know.
    package mutating func noteReader(_ replica: NodeSlot, appliedIndex: UInt64, _ turn: inout Turn) {
        for slice in readers.note(replica, appliedIndex: appliedIndex) { settle(slice, &turn) }
    }

    /// The log names other replicas than before.
    mutating func noteLostReaders(_ slice: Int, _ view: SliceView, now: Instant) {
        let state = states + (slice - slices.lowerBound)
        let row = state.pointee.view.row
        if state.pointee.servingEpoch > 0 { readers.noteChange(at: view.row.revision) }
        guard row.inSync != view.row.inSync, configuration.rules.awaitsReadPermits else { return }
        let since = state.pointee.servingEpoch > 0 ? state.pointee.servingSince : nil
        for replica in row.inSync where replica != view.own && !view.row.inSync.contains(replica) {
            // Who served reads by nobody's leave.
            if since == nil, replica == row.previous ?? row.primary { continue }
            readers.lose(replica, of: slice, index: view.row.revision, servingSince: since, now: now)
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
    var isPlainRead: Bool { Self.isPlainRead(verb, parameters.options) }

    /// Whether a request is a read that changes nothing and is answered from the item alone.
    @inline(__always)
    static func isPlainRead(_ verb: Verb, _ options: OperationParameters.Options) -> Bool {
        verb == .get || (verb == .metaGet && options.isSubset(of: .plainRead))
    }
}
