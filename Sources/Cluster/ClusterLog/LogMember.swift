package import ClusterCore
import Raft
import SliceTable

/// A member as gossip reports it to the log. Nodes that have left are not included.
package struct LogMember: Hashable, Sendable {
    package var nodeGeneration: NodeGeneration
    /// The node's failure domain; if empty, the node is a domain of its own.
    package var zone: String
    /// Whether it has been a full member for long enough to vote.
    package var isSettled: Bool
    /// Whether it is down, so that slices whose last replica it had may start empty.
    package var isDown: Bool
    /// Whether it has been down for so long that another takes its place as a voter.
    package var isGone: Bool

    package init(
        nodeGeneration: NodeGeneration,
        zone: String = "",
        isSettled: Bool = true,
        isDown: Bool = false,
        isGone: Bool = false
    ) {
        self.nodeGeneration = nodeGeneration
        self.zone = zone
        self.isSettled = isSettled
        self.isDown = isDown
        self.isGone = isGone
    }

    var candidate: VoterCandidate {
        VoterCandidate(id: nodeGeneration.node, zone: zone, isSettled: isSettled, isGone: isGone)
    }
}

/// The desired placement of all slices.
package struct DesiredOwners: Hashable, Sendable {
    /// Those who own slices.
    package let owners: [NodeGeneration]
    /// How many owners a slice has.
    package let width: Int
    /// For each slice, `width` indices into `owners`, starting with the preferred primary.
    package let places: [UInt16]

    /// The placement of an empty ring.
    package static let none = DesiredOwners(owners: [], width: 0, places: [])

    package init(owners: [NodeGeneration], width: Int, places: [UInt16]) {
        precondition(width == 0 ? places.isEmpty : places.count.isMultiple(of: width), "\(places.count) / \(width)")
        precondition(places.allSatisfy { Int($0) < owners.count }, "a place beyond \(owners.count) owners")
        self.owners = owners
        self.width = width
        self.places = places
    }

    /// The desired owners of a slice, starting with the preferred primary. Empty if the ring has no nodes.
    package func owners(of slice: Int) -> [NodeGeneration] {
        places.isEmpty ? [] : places[(slice * width)..<((slice + 1) * width)].map { owners[Int($0)] }
    }
}
