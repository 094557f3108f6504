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
    /// The coordinator is to ask that node next, or this one again if it is nil.
    case ask(PeerNumber?, ReplicaCheck)
    /// The item is on disk. The read has to be executed again, with the same check.
    case awaitsItem
    case unavailable
}

/// Decides whether a replica answers a plain read in its primary's place.
struct FailoverReader {
    /// The cluster times of two nodes differ by less than this.
    private static var clockMarginMilliseconds: UInt64 { 100 }

    private var rounds = ConfirmationRounds()

    mutating func confirm(_ round: UInt64) { rounds.confirm(round) }

    func isConfirmed(_ check: ReplicaCheck) -> Bool { rounds.isConfirmed(check.round) }

    /// Compares this replica's version with the others'. Returns nil if this node is to look the key up.
    ///
    /// A slice that is served here is unavailable: the client's own write may be pending in it.
    func prepare(
        _ frame: RequestFrame,
        hash: UInt64,
        _ check: inout ReplicaCheck,
        _ core: borrowing ShardCore,
        _ context: Context
    ) -> FailoverAnswer? {
        let slice = core.slice(ofKey: hash)
        let (view, row, rules) = (slice.view, core.store.row(slice.number).pointee, core.configuration.rules)
        guard !core.serves(slice.number), view.row.previous == nil, let own = view.own else { return .unavailable }
        guard view.isInSync else {
            guard let replica = view.row.inSync.first(where: { $0 != view.row.primary }) else { return .unavailable }
            return Self.ask(replica, ReplicaCheck(), core.peers)
        }
        guard context.mayServe, slice.isComplete, !Self.isFlushNear(row, context.now) else { return .unavailable }

        let found = core.store.peek(hash: hash, key: frame.key, now: context.now)
        if found?.isTombstone == false || rules.failoverReadsCompareMisses {
            // Without a tombstone, the key was removed by the last flush or the floor at the latest.
            let version = found?.version ?? max(row.flushVersion, row.floor)
            let isTentative = version >= slice.state.tentativeVersion && rules.failoverReadsSkipTentative
            // Only the primary can name the client that recomputes a value.
            guard !isTentative, frame.verb == .get || found?.metaFlags.isDisjoint(with: [.stale, .won]) != false else {
                return .unavailable
            }
            // A version that came after the round began may be from after a change of the replicas that is unknown here.
            if !check.versions.contains(.init(slot: own, version: version)) { check.round = 0 }
            if let next = Self.compare(version, of: own, slice, &check, core) {
                check.round = 0
                return Self.ask(next, check, core.peers)
            }
        }
        if check.round == 0 { check.round = rounds.next }
        return nil
    }

    /// Turns the result of the lookup into the answer, and asks for a confirmation if that was lacking.
    mutating func answer(
        _ frame: RequestFrame,
        hash: UInt64,
        with lookup: Lookup<ItemView>,
        _ check: ReplicaCheck,
        _ core: borrowing ShardCore,
        _ turn: inout Turn
    ) -> FailoverAnswer {
        let now = turn.now
        switch lookup {
        case .hit(let item):
            // A stub does not show the meta flags, so they are checked again.
            guard frame.verb == .get || item.metaFlags.isDisjoint(with: [.stale, .won]) else { return .unavailable }
            return .done(frame.outcome(ofHit: item, now: now))
        case .miss: return .done(.miss)
        case .awaitsItem: return .awaitsItem
        case .elsewhere:
            if isConfirmed(check), core.store.peek(hash: hash, key: frame.key, now: now)?.isOnDisk == true {
                return .unavailable
            }
            if let round = rounds.begin(now: now.instant) {
                turn.signals.append(.wantsReadRound(ReadRound(firstSlice: core.slices.lowerBound, number: round)))
            }
            return .ask(nil, check)
        }
    }

    /// Adds this replica's version, and returns the replica that is still to be asked or has an older one.
    private static func compare(
        _ version: UInt64,
        of own: NodeSlot,
        _ slice: ShardSlice,
        _ check: inout ReplicaCheck,
        _ core: borrowing ShardCore
    ) -> NodeSlot? {
        let row = slice.view.row
        if check.revision != row.revision { (check.revision, check.versions) = (row.revision, []) }
        check.versions.removeAll { $0.slot == own || !row.inSync.contains($0.slot) }
        check.versions = check.versions.prefix(SlotSet.countMax - 1) + [.init(slot: own, version: version)]
        guard core.configuration.rules.failoverReadsCompareReplicas else { return nil }
        let unasked = row.inSync.first { slot in
            // The primary has what it has sent.
            let isSource = slot == row.primary && core.peers[slot: slot].number == slice.state.source?.peer
            return !isSource && !check.versions.contains { $0.slot == slot }
        }
        return unasked ?? check.versions.first { $0.version < version }?.slot
    }

    private static func ask(_ slot: NodeSlot, _ check: ReplicaCheck, _ peers: PeerDirectory) -> FailoverAnswer {
        let peer = peers[slot: slot].number
        return peer == .none ? .unavailable : .ask(peer, check)
    }

    /// Whether a delayed flush may be due by the primary's clock, and is not yet by this node's.
    private static func isFlushNear(_ row: CacheStore.SliceRow, _ now: Now) -> Bool {
        row.flushAt != 0 && now.unixMilliseconds < row.flushDeadline
            && now.unixMilliseconds + clockMarginMilliseconds >= row.flushDeadline
    }
}
