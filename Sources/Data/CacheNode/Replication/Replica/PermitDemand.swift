import ClusterCore
import SliceTable

/// Chooses the primaries that a node asks for read permits in one round.
///
/// A request and its permit wake two threads on each of two nodes, and so cost as much as many forwarded reads. The more
/// members a cluster has, the more permits a node needs, and the fewer reads each one covers. Beyond a few members, a node
/// therefore asks only for the permits that pay.
struct PermitDemand {
    /// Up to so many members, a single read is reason enough.
    static let smallMembersMax = 5
    /// The reads since the last round that pay for a request.
    static let readsMin = 16

    /// By the primary's slot; nil if no shard wants its permit.
    private var reads: [Int?] = []

    /// A shard wants a primary's permit, and has had so many reads of its slices since the last round.
    mutating func add(reads count: Int, of primary: NodeSlot) {
        let index = Int(primary)
        while reads.count <= index { reads.append(nil) }
        reads[index] = (reads[index] ?? 0) + count
    }

    /// The primaries to ask, in the order of their slots.
    func primaries(in topology: Topology, _ peers: PeerDirectory) -> [NodeSlot] {
        reads.indices.map { NodeSlot($0) }.filter { slot in
            guard let count = reads[Int(slot)] else { return false }
            if count >= Self.readsMin || topology.peers.count <= Self.smallMembersMax { return true }
            // The nodes and gateways of this zone send such reads here, and each refusal would cost them a round trip.
            return topology.isInOtherZone(peers[slot: slot].number)
        }
    }
}
