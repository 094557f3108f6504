import CacheStore
package import ClusterCore
package import PeerProtocol
package import SliceTable

// Reads at replicas (`reads = nearest`).
//
// Problem. A replica could serve reads itself, but must never return an older value than any client has seen. The
// primary may have continued without this replica, unknown to the replica.
//
// Approach. The primary grants a short read permit (Gray and Cheriton, 1989), which the replica times from its request.
// While it lasts, no write is acknowledged without that replica, even a removed one (`ReaderWatch`). The permit has a
// version below which all replicas have every write. Reads of newer or missing items go to the primary. So a replica
// read is as consistent as one at the primary, and a miss costs nothing extra.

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

    /// Derives from a slice's state whether this replica may serve reads. A stopping node serves none, because
    /// primaries do not wait for its permits to expire.
    ///
    /// - Returns: the slice's primary if it may; otherwise `none`.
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

    /// The primaries from which to request a permit, because clients read their slices here.
    package mutating func beginReadRequest(now: Instant) -> [NodeSlot] { reading.beginRequest(now: now) }

    package mutating func take(_ permit: ReadPermit, from primary: NodeSlot) { reading.take(permit, from: primary) }

    // MARK: - The primary's side

    /// Grants a read permit to a replica that has applied the log up to `appliedIndex`.
    ///
    /// - Returns: the version below which all replicas have this node's writes. Nil if the replica's log is too old, or
    ///   if this node is preparing to serve a slice whose replicas may lack writes.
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

    /// A replica has applied the log up to an index. Replies no longer wait for it where it knows of its removal.
    package mutating func noteReader(_ replica: NodeSlot, appliedIndex: UInt64, _ turn: inout Turn) {
        for slice in readers.note(replica, appliedIndex: appliedIndex) { settle(slice, &turn) }
    }

    /// Records the replicas that the log has removed from the slice, because they may still have read permits.
    mutating func noteLostReaders(_ slice: Int, _ view: SliceView, now: Instant) {
        let state = states + (slice - slices.lowerBound)
        let row = state.pointee.view.row
        if state.pointee.servingEpoch > 0 { readers.noteChange(at: view.row.revision) }
        guard row.inSync != view.row.inSync, configuration.rules.awaitsReadPermits else { return }
        let since = state.pointee.servingEpoch > 0 ? state.pointee.servingSince : nil
        for replica in row.inSync where replica != view.own && !view.row.inSync.contains(replica) {
            // The former primary served reads without a permit.
            if since == nil, replica == row.previous ?? row.primary { continue }
            readers.lose(replica, of: slice, index: view.row.revision, servingSince: since, now: now)
        }
    }

    /// Updates whether the slice's replies wait for removed replicas' permits, and releases those that need not.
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
