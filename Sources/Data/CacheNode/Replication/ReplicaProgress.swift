import ClusterCore
import SliceTable

/// When data last came from each member's workers.
///
/// Any data counts, because an entry and its acknowledgement may both be queued behind requests and responses.
package struct ReplicaProgress: Sendable {
    /// By slot; 0 is never.
    private var times: [Instant] = []

    subscript(slot: NodeSlot) -> Instant? {
        Int(slot) < times.count && times[Int(slot)].nanoseconds > 0 ? times[Int(slot)] : nil
    }

    mutating func record(_ slot: NodeSlot, at time: Instant) {
        while times.count <= Int(slot) { times.append(Instant(nanoseconds: 0)) }
        times[Int(slot)] = max(times[Int(slot)], time)
    }

    mutating func merge(_ other: ReplicaProgress) {
        for (slot, time) in other.times.enumerated() { record(NodeSlot(slot), at: time) }
    }
}

// The workers record progress in the first shard, and the replication plane passes it to the others with each tick.
extension ShardTable {
    package var replicaProgress: ReplicaProgress { withShard(0) { $0.peers.progress } }

    func recordProgress(of peer: PeerNumber, now: Instant) { withShard(0) { $0.peers.recordProgress(of: peer, now) } }
}

/// Passes a worker's reads from other nodes to `ReplicaProgress`, rarely enough that the lock costs nothing.
struct ProgressReporter {
    private static let intervalMilliseconds: UInt64 = 5

    /// The members that were reported in the present interval, and its end.
    private var reported: [PeerNumber] = []
    private var until = Instant(nanoseconds: 0)

    mutating func note(_ peer: PeerNumber, to shards: ShardTable, now: Instant) {
        if until <= now {
            reported.removeAll(keepingCapacity: true)
            until = now.advanced(byMilliseconds: Self.intervalMilliseconds)
        }
        guard !reported.contains(peer) else { return }
        reported.append(peer)
        shards.recordProgress(of: peer, now: now)
    }
}
