package import ClusterCore
import Raft
import SliceTable

/// A member as gossip reports it to the log. Nodes that have left are not included.
package struct LogMember: Hashable, Sendable {
    package var nodeGeneration: NodeGeneration
    /// What fails together with the node; empty: the node fails alone.
    package var zone: String
    /// Whether it has been a full member for long enough to vote.
    package var isSettled: Bool
    /// Whether it is down: nobody waits for what only it has.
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

/// Who should have each slice, by the ring.
package struct DesiredOwners: Hashable, Sendable {
    /// Those who own slices.
    package let owners: [NodeGeneration]
    /// How many owners a slice has.
    package let width: Int
    /// For each slice the places in `owners` of those who should have it, whoever should serve first.
    package let places: [UInt16]

    /// Nobody should have anything.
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
