import ClusterCore
import SliceTable

/// Decides when a primary has waited too long for a replica.
enum ReplicaDeadlines {
    /// Adds the replicas for which a reply has waited too long to `late`. Returns whether one was already marked as
    /// late or should have been, in which case the slice continues without it now.
    static func findLate(
        _ slice: ShardSlice,
        _ answer: PendingAnswer,
        _ late: inout Set<PeerNumber>,
        _ core: inout ShardCore,
        _ context: Context
    ) -> Bool {
        let since = start(ofWaitSince: answer.since, slice, core.peers, context)
        let waited = context.now.instant.milliseconds(since: since)
        guard waited >= core.configuration.lateDeadlineMilliseconds, !slice.state.awaitsReaders else { return false }
        // The mark expires between two ticks of a slow thread.
        let hasOutlastedMark =
            waited >= core.configuration.writeDeadlineMilliseconds + core.configuration.lateMilliseconds
        var isKnown = false
        for follower in slice.state.keeper.followers
        where follower.acknowledged.map({ $0 < answer.position }) ?? true
            && slice.view.row.inSync.contains(follower.replica)
        {
            let peer = core.peers[slot: follower.replica]
            if waited >= RemovalGate.reportMilliseconds {
                core.peers.removals.noteWait(for: peer.number, since: since)
            }
            guard peer.isLate || waited >= core.configuration.writeDeadlineMilliseconds else { continue }
            if follower.acknowledged != nil, core.peers.isProgressing(follower.replica, waited: waited, context) {
                continue
            }
            late.insert(peer.number)
            isKnown = isKnown || peer.isLate || hasOutlastedMark
        }
        return isKnown
    }

    /// Since when a reply or the start of the slice's service has waited for replicas; now if nothing waits.
    static func waitsSince(_ slice: ShardSlice, _ peers: inout PeerDirectory, _ context: Context) -> Instant {
        let since = slice.answers.first?.since ?? context.now.instant
        guard let waits = slice.state.waitsSince, !mayAwaitOffers(slice, since: waits, &peers, context) else {
            return start(ofWaitSince: since, slice, peers, context)
        }
        return start(ofWaitSince: min(since, waits), slice, peers, context)
    }

    /// From when a wait counts against the deadlines: after two round trips to the slice's farthest replica, as a new
    /// stream may need them. Never later than now.
    static func start(
        ofWaitSince since: Instant,
        _ slice: ShardSlice,
        _ peers: PeerDirectory,
        _ context: Context
    ) -> Instant {
        if peers.roundTrips.isEmpty { return since }
        var longest: UInt64 = 0
        for slot in slice.view.row.inSync { longest = max(longest, peers.roundTrips[peers[slot: slot].number] ?? 0) }
        for follower in slice.state.keeper.followers {
            longest = max(longest, peers.roundTrips[peers[slot: follower.replica].number] ?? 0)
        }
        return min(context.now.instant, since.advanced(byMilliseconds: 2 * longest))
    }

    /// The lagging replicas that the `RemovalGate` keeps. Reports the wait for them, so that it can open.
    static func unconfirmed(
        _ slice: ShardSlice,
        since: Instant,
        _ peers: inout PeerDirectory,
        now: Instant
    ) -> SlotList {
        var result = SlotList()
        let hasWaited = now.milliseconds(since: since) >= RemovalGate.reportMilliseconds
        for slot in slice.view.row.inSync where slot != slice.view.own {
            let peer = peers[slot: slot]
            guard hasWaited || peer.isLate, !slice.has(slot, upTo: slice.watermark.position) else { continue }
            peers.removals.noteWait(for: peer.number, since: since)
            if !peers.removals.allowsRemoval(of: peer.number, awaitedSince: since) { result.append(slot) }
        }
        return result
    }

    /// Whether a slice that serves reads keeps the replicas that have not accepted its streams yet.
    ///
    /// A handoff starts hundreds of streams at once. If a short stall of a replica removed it from all those slices, a
    /// crash of the new primary would lose them.
    private static func mayAwaitOffers(
        _ slice: ShardSlice,
        since: Instant,
        _ peers: inout PeerDirectory,
        _ context: Context
    ) -> Bool {
        let waited = context.now.instant.milliseconds(since: since)
        guard slice.servingEpoch > 0, waited < peers.progressDeadlineMilliseconds else { return false }
        return slice.awaitedReplicas.allSatisfy { replica in
            guard let stream = slice.state.streams.all.first(where: { $0.replica == replica }) else { return false }
            return stream.isFlowing || !slice.state.hasDeferredWrite
                || peers.isProgressing(replica, waited: waited, context)
        }
    }
}
