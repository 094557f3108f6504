package import ClusterCore
import Raft
import SliceTable

/// A member as gossip reports it to the log. Nodes that have left are not included.
package struct LogMember: Hashable, Sendable {
    package var nodeGeneration: NodeGeneration
    /// The node's failure domain; if empty, the node is a domain of its own.
    package var zone: String
    /// Whether it has finished joining.
    package var isSettled: Bool
    /// Whether it is down, so that slices whose last replica it had may start empty.
    package var isDown: Bool
    /// Whether it has failed a probe, and is not down yet.
    package var isSuspect = false
    /// Whether it has announced a stop or a restart.
    package var isStopping = false
    package var isDraining = false
    /// Whether it is quarantined or cannot write the log.
    package var isImpaired = false
    package var isWitness = false

    package init(nodeGeneration: NodeGeneration, zone: String = "", isSettled: Bool = true, isDown: Bool = false) {
        self.nodeGeneration = nodeGeneration
        self.zone = zone
        self.isSettled = isSettled
        self.isDown = isDown
    }

    /// Whether it runs and is not about to end.
    var isStaying: Bool { !isDown && !isStopping && !isDraining }

    /// Whether it can vote, as far as gossip and its reports tell.
    var standing: VoterCandidate.Standing {
        if isDown { return .failed }
        if isDraining { return .draining }
        if isStopping || isImpaired { return .unfit }
        return isSettled ? .ready : .joining
    }

    func candidate(_ standing: VoterCandidate.Standing) -> VoterCandidate {
        VoterCandidate(id: nodeGeneration.node, zone: zone, standing: standing)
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
