import ClusterCore

/// How much a node keeps about others: what must stay bounded by the number of members.
package struct MembershipLoad: Hashable, Sendable {
    /// Members and tombstones, without the node itself.
    package var records: Int
    /// Members with updates in the gossip queue.
    package var gossipQueued: Int
    /// The most queued updates about any one member.
    package var gossipPiecesMax: Int
    /// The length of the longest outbox.
    package var outboxMax: Int
    package var probes: Int
    package var relays: Int
    package var contacts: Int
}

extension Membership {
    /// Scans all members.
    package var load: MembershipLoad {
        var pieces: [NodeID: Int] = [:]
        for item in gossip.items { pieces[item.id, default: 0] += 1 }
        return MembershipLoad(
            records: view.table.peers.count,
            gossipQueued: pieces.count,
            gossipPiecesMax: pieces.values.max() ?? 0,
            outboxMax: directUpdates.longestOutbox,
            probes: detector.probeCount,
            relays: detector.relayCount,
            contacts: formation.contactCount
        )
    }
}
