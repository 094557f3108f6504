import ClusterCore
import PeerProtocol

/// The routes as gateways get them, and the version in which each last changed.
///
/// A node keeps its number here when it restarts, so that the slices which it owns do not count as changed.
struct RouteHistory: Sendable {
    private static let blockSize = 64

    private(set) var topology: Topology?
    private var nodes: [TopologyUpdate.Node] = []
    /// The number for gateways, indexed by the topology's number; `none` for a generation that is not a member.
    private var aliases: [PeerNumber] = []
    private var primaries: [PeerNumber] = []
    private var owners: [PeerNumber] = []
    /// For each slice, and the highest of each block of slices.
    private var changedIn: [UInt64] = []
    private var blocksChangedIn: [UInt64] = []
    private var ownersChangedIn: UInt64 = 0

    mutating func follow(_ new: Topology) {
        let old = exchange(&topology, with: new)
        guard new !== old else { return }
        if new.peers != old?.peers { renumber(new.peers) }
        guard let old, old.ownerCount == new.ownerCount else { return reset(to: new) }
        let isSamePlacement = new.hasPlacement(of: old)
        for slice in (isSamePlacement ? new.changedSlices(since: old) : nil) ?? Array(0..<Slice.count) {
            let primary = alias(of: new.primaries[slice])
            if exchange(&primaries[slice], with: primary) != primary || new.epochs[slice] != old.epochs[slice] {
                noteChange(of: slice, in: new.version)
            }
        }
        if isSamePlacement { return }
        for (place, owner) in new.desired.enumerated() where owners[place] != alias(of: owner) {
            (owners[place], ownersChangedIn) = (alias(of: owner), new.version)
            noteChange(of: place / new.ownerCount, in: new.version)
        }
    }

    /// Adds what has changed after a version; everything after version 0.
    func addChanges(since known: UInt64, to update: inout TopologyUpdate) {
        guard let topology else { return }
        (update.nodes, update.cacheAside, update.sessions) = (nodes, topology.cacheAside, topology.sessions)
        update.failoverMillisecondsMax = UInt32(clamping: topology.failoverMillisecondsMax)
        update.capacityBytes = topology.capacityBytes
        update.clusterID = topology.clusterID
        let width = ownersChangedIn > known ? topology.ownerCount : 0
        for block in blocksChangedIn.indices where blocksChangedIn[block] > known {
            for slice in (block * Self.blockSize)..<((block + 1) * Self.blockSize) where changedIn[slice] > known {
                update.routes.append(.init(slice: slice, primary: primaries[slice], epoch: topology.epochs[slice]))
                for place in 0..<width { update.owners.append(owners[slice * width + place]) }
            }
        }
    }

    private func alias(of peer: PeerNumber) -> PeerNumber {
        Int(peer.value) < aliases.count ? aliases[Int(peer.value)] : .none
    }

    private mutating func noteChange(of slice: Int, in version: UInt64) {
        (changedIn[slice], blocksChangedIn[slice / Self.blockSize]) = (version, version)
    }

    private mutating func reset(to topology: Topology) {
        (primaries, owners) = (topology.primaries.map(alias), topology.desired.map(alias))
        changedIn = Array(repeating: topology.version, count: Slice.count)
        blocksChangedIn = Array(repeating: topology.version, count: Slice.count / Self.blockSize)
        ownersChangedIn = topology.version
    }

    private mutating func renumber(_ peers: [Topology.Peer]) {
        let known = Dictionary(nodes.map { ($0.nodeGeneration.node, $0.number) }) { first, _ in first }
        nodes = peers.map {
            TopologyUpdate.Node(
                number: known[$0.nodeGeneration.node] ?? $0.number,
                nodeGeneration: $0.nodeGeneration,
                name: $0.name,
                cluster: $0.cluster,
                zone: $0.zone,
                readsReplicas: $0.readsReplicas
            )
        }
        aliases = Array(repeating: .none, count: Int(peers.last?.number.value ?? 0) + 1)
        for (peer, node) in zip(peers, nodes) { aliases[Int(peer.number.value)] = node.number }
    }
}
