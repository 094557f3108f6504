package import ClusterCore
import Membership
package import PeerProtocol

/// A member as a node remembers it across restarts.
package struct RememberedMember: Hashable, Sendable {
    /// The id and the name are nil if they were stored by a program that kept only addresses.
    package var id: NodeID?
    package var name: String?
    package var endpoint: Endpoint

    package init(id: NodeID?, name: String?, endpoint: Endpoint) {
        self.id = id
        self.name = name
        self.endpoint = endpoint
    }

    var label: String { name ?? endpoint.description }

    /// Whether this member is not running out of reach: it is alive here, was drained, or a new node has its address.
    ///
    /// - Parameter isNew: whether a record belongs to a node that is not a known member at a new address.
    func isAccounted(for records: [MemberRecord], isNew: (MemberRecord) -> Bool) -> Bool {
        records.contains { record in
            if record.id == id { return record.isLiving || record.lifecycle == .left }
            return record.isLiving && record.cluster == endpoint && (record.name == name || isNew(record))
        }
    }
}

/// What a node persists about its cluster, beside the log. Nodes without a vote store no log.
package struct ClusterMemory: Hashable, Sendable {
    /// The other members when the node last had a lease; nil if it has never had one.
    package var members: [RememberedMember]?
    package var clusterID: UInt64?
    package var hold = UpgradeHold()
    /// The node has discarded its side of a split, and the other side has not yet emptied the slices that it wrote to.
    package var hasUnreportedWrites = false

    package init() {}

    /// The remembered members that may be running out of reach.
    ///
    /// - Parameter records: all that gossip knows, including this node and tombstones.
    func missing(from records: [MemberRecord], own: NodeID) -> [RememberedMember] {
        let known = Set((members ?? []).compactMap(\.id) + [own])
        let living = Set<NodeID?>(records.lazy.filter(\.isLiving).map(\.id))
        return (members ?? []).filter { member in
            !living.contains(member.id) && !member.isAccounted(for: records) { !known.contains($0.id) }
        }
    }

    /// Remembers the present members. Call it only with a lease: without one, gossip may know just a part of the cluster.
    /// A member that has left gossip is kept for as long as it is a voter, unless a new node has its address. That node is
    /// remembered in its place, and would no longer count as new.
    mutating func remember(_ others: [MemberRecord], isVoter: (NodeID) -> Bool) {
        let known = Set((members ?? []).compactMap(\.id))
        let absentVoters = (members ?? []).filter { member in
            guard let id = member.id, isVoter(id), !others.contains(where: { $0.id == id }) else { return false }
            return !member.isAccounted(for: others) { !known.contains($0.id) }
        }
        members = others.map { RememberedMember(id: $0.id, name: $0.name, endpoint: $0.cluster) } + absentVoters
    }
}
