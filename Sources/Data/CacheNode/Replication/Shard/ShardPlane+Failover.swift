import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// Reads at a replica whose primary is silent.
//
// A replica that the log names has every acknowledged write. It may have been removed without knowing, so it first has a
// quorum of voters confirm that it has applied all that they have stored (Raft's read index, without a leader).
//
// It may also have a write that was never acknowledged. Showing that is safe only if whoever takes over has it too. So with
// several replicas the read visits each, and the one with the oldest version answers. A removal is such a write too.

/// What a replica does with such a read.
enum FailoverAnswer {
    /// A view in the outcome is valid until the shard changes.
    case done(Outcome)
    /// Ask that node next, or this one again if it is nil.
    case ask(PeerNumber?, ReplicaCheck)
    /// The lookup is pending. The read has to be executed again, with the same check.
    case awaitsItem
    case unavailable
}

extension ShardPlane {
    /// The cluster times of two nodes differ by less than this.
    private static var clockMarginMilliseconds: UInt64 { 100 }

    /// For a plain read. A slice that is served here is unavailable: the client's own write may be pending in it.
    mutating func readInFailover(
        _ frame: RequestFrame,
        hash: UInt64,
        _ received: ReplicaCheck,
        _ turn: inout Turn
    ) -> FailoverAnswer {
        let slice = Slice.index(of: hash)
        let state = states + (slice - slices.lowerBound)
        let (view, now) = (state.pointee.view, turn.now)
        guard !serves(slice), view.row.previous == nil, let own = view.own else { return .unavailable }
        guard view.row.inSync.contains(own) else {
            let replica = view.row.inSync.first { $0 != view.row.primary }
            return replica.map { ask($0, ReplicaCheck()) } ?? .unavailable
        }
        guard turn.mayServe, let source = state.pointee.source, source.resync == nil, !isFlushNear(slice, now) else {
            return .unavailable
        }

        var check = received
        let found = store.peek(hash: hash, key: frame.key, now: now)
        if found?.isTombstone == false || configuration.rules.failoverReadsCompareMisses {
            // Without a tombstone, the key was removed by the last flush or the floor at the latest.
            let version = found?.version ?? max(store.row(slice).pointee.flushVersion, store.row(slice).pointee.floor)
            let isTentative =
                version >= state.pointee.tentativeVersion && configuration.rules.failoverReadsSkipTentative
            // Only the primary can name the client that recomputes a value.
            guard !isTentative, frame.verb == .get || found?.metaFlags.isDisjoint(with: [.stale, .won]) != false else {
                return .unavailable
            }
            // A version that came after the round began may be from after a change of the replicas that is unknown here.
            if !check.versions.contains(.init(slot: own, version: version)) { check.round = 0 }
            if let next = compare(version, of: own, from: source.peer, in: view, &check) {
                check.round = 0
                return ask(next, check)
            }
        }

        if check.round == 0 { check.round = rounds.next }
        let read = KeyRead(frame, hash: hash, slice: slice)
        switch lookUp(read, as: .failover(round: check.round), mayUsePermit: false, &turn, use: { item, _ in item }) {
        case .hit(let item):
            // A stub does not show the meta flags.
            guard frame.verb == .get || item.metaFlags.isDisjoint(with: [.stale, .won]) else { return .unavailable }
            return .done(frame.outcome(ofHit: item, now: now))
        case .miss: return .done(.miss)
        case .pending: return .awaitsItem
        case .elsewhere:
            if found?.isOnDisk == true, rounds.isConfirmed(check.round) { return .unavailable }
            if let round = beginRound(now: now.instant) {
                turn.signals.append(.wantsReadRound(ReadRound(firstSlice: slices.lowerBound, number: round)))
            }
            return .ask(nil, check)
        }
    }

    /// Adds this replica's version, and returns the replica that is still to be asked or has an older one.
    private func compare(
        _ version: UInt64,
        of own: NodeSlot,
        from source: PeerNumber,
        in view: SliceView,
        _ check: inout ReplicaCheck
    ) -> NodeSlot? {
        if check.revision != view.row.revision { (check.revision, check.versions) = (view.row.revision, []) }
        check.versions.removeAll { $0.slot == own || !view.row.inSync.contains($0.slot) }
        check.versions = check.versions.prefix(SlotSet.countMax - 1) + [.init(slot: own, version: version)]
        guard configuration.rules.failoverReadsCompareReplicas else { return nil }
        let unasked = view.row.inSync.first { slot in
            // The primary has what it has sent.
            let isSource = slot == view.row.primary && peers[slot: slot].number == source
            return !isSource && !check.versions.contains { $0.slot == slot }
        }
        return unasked ?? check.versions.first { $0.version < version }?.slot
    }

    private func ask(_ slot: NodeSlot, _ check: ReplicaCheck) -> FailoverAnswer {
        let peer = peers[slot: slot].number
        return peer == .none ? .unavailable : .ask(peer, check)
    }

    /// Whether a delayed flush may be due by the primary's clock, and is not yet by this node's.
    private func isFlushNear(_ slice: Int, _ now: Now) -> Bool {
        let row = store.row(slice).pointee
        return row.flushAt != 0 && now.unixMilliseconds < row.flushDeadline
            && now.unixMilliseconds + Self.clockMarginMilliseconds >= row.flushDeadline
    }
}
