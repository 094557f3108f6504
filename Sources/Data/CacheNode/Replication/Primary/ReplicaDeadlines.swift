import ClusterCore
import SliceTable

/// Decides when a primary has waited too long for a replica.
enum ReplicaDeadlines {
    /// Adds the replicas for which a reply has waited too long to `late`. Returns whether one was already marked as
    /// late, in which case the slice continues without it now.
    static func findLate(
        _ slice: ShardSlice,
        _ answer: PendingAnswer,
        _ late: inout Set<PeerNumber>,
        _ core: inout ShardCore,
        _ context: Context
    ) -> Bool {
        let waited = context.now.instant.milliseconds(since: answer.since)
        guard waited >= core.configuration.lateDeadlineMilliseconds, !slice.state.awaitsReaders else { return false }
        var isKnown = false
        for follower in slice.state.keeper.followers
        where follower.acknowledged.map({ $0 < answer.position }) ?? true
            && slice.view.row.inSync.contains(follower.replica)
        {
            let peer = core.peers[slot: follower.replica]
            guard peer.isLate || waited >= core.configuration.writeDeadlineMilliseconds else { continue }
            if follower.acknowledged != nil, core.peers.isProgressing(follower.replica, waited: waited, context) {
                continue
            }
            late.insert(peer.number)
            isKnown = isKnown || peer.isLate
        }
        return isKnown
    }

    /// Whether a reply or the start of the slice's service has waited too long.
    static func isOverdue(_ slice: ShardSlice, _ peers: inout PeerDirectory, _ context: Context) -> Bool {
        var since = slice.answers.first?.since ?? context.now.instant
        if let waits = slice.state.waitsSince, !mayAwaitOffers(slice, since: waits, &peers, context) {
            since = min(since, waits)
        }
        return peers.isOverdue(since, context)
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
