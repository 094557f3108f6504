import ClusterCore
import SliceTable

/// When data last came from each member's workers.
///
/// Any data counts, because an entry and its acknowledgement may both be queued behind requests and responses.
package struct ReplicaProgress: Sendable {
    /// The times by slot; 0 stands for never.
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

// Each worker records progress in a shard of its own, and the replication plane passes the sum to all with each tick.
extension ShardTable {
    package var replicaProgress: ReplicaProgress {
        var all = ReplicaProgress()
        withEach { all.merge($0.core.peers.recordedProgress) }
        return all
    }

    func recordProgress(of peer: PeerNumber, by worker: UInt16 = 0, now: Instant) {
        withShard(Int(worker) & (count - 1)) { $0.core.peers.recordProgress(of: peer, now) }
    }
}

/// Decides when a worker passes its reads from other nodes to `ReplicaProgress`, rarely enough that the lock costs nothing.
struct ProgressReporter {
    private static let intervalMilliseconds: UInt64 = 5

    /// When each member is to be reported again, by its number.
    private var due: [Instant] = []

    mutating func takeReport(of peer: PeerNumber, now: Instant) -> Bool {
        let index = Int(peer.value)
        while due.count <= index { due.append(now) }
        guard due[index] <= now else { return false }
        due[index] = now.advanced(byMilliseconds: Self.intervalMilliseconds)
        return true
    }
}
