import ClusterCore
import PeerProtocol
import SliceTable

/// Counts the slices whose writes have waited for a replica for longer than its removal should take.
struct ReplicaWaits {
    /// By the replica. A slice that waits for several counts for the first.
    private var sliceCounts: [NodeSlot: Int] = [:]

    /// Nil if no slice waits.
    var blockedWrites: BlockedWrites? {
        guard let most = sliceCounts.max(by: { ($0.value, $0.key) < ($1.value, $1.key) }) else { return nil }
        return BlockedWrites(slices: UInt16(clamping: sliceCounts.values.reduce(0, +)), replicaSlot: most.key)
    }

    /// Adds a shard's slices.
    ///
    /// - Parameter replying: those with replies that wait for replicas.
    mutating func add(_ core: borrowing ShardCore, replying: [LocalSlice], now: Instant) {
        let limit = core.configuration.progressDeadlineMilliseconds
        var start = 0
        while let local = core.schedule.nextDue(from: start, mayResync: false) {
            start = local.offset + 1
            let slice = core.states[local]
            if let since = slice.state.waitsSince, now.milliseconds(since: since) > limit { count(slice) }
        }
        for local in replying {
            let slice = core.states[local]
            guard slice.state.waitsSince == nil, let since = slice.answers.first?.since else { continue }
            if now.milliseconds(since: since) > limit { count(slice) }
        }
    }

    private mutating func count(_ slice: ShardSlice) {
        let position = slice.watermark.position
        guard let replica = slice.awaitedReplicas.first(where: { !slice.has($0, upTo: position) }) else { return }
        sliceCounts[replica, default: 0] += 1
    }
}
