import ClusterCore
import PeerProtocol

/// A gateway's copy of a node's topology, from which it makes the topologies of its own workers.
struct GatewayRoutes {
    private static let ownNumber = PeerNumber(1)

    private let own: Topology.Peer
    private let clients: Topology.Clients
    /// The last that it has published.
    private var topology: Topology?
    /// The slices whose primary or epoch has changed since then; nil if the nodes or the owners have.
    private var changedSlices: [Int]?
    /// The gateway's number for each number of the node that is followed, sorted by the latter.
    private var translation: [(theirs: PeerNumber, ours: PeerNumber)] = []
    /// Nodes that are among the peers only as primaries, and so leave them with their last slice.
    private var departing: [PeerNumber] = []
    /// The gateway's numbers for the nodes that it sends requests to. A number is never used again.
    private var numbers: [NodeGeneration: PeerNumber] = [:]
    private var lastNumber = Self.ownNumber

    // By the peer numbers of the node that is followed.
    private var nodes: [TopologyUpdate.Node] = []
    private var primaries = [PeerNumber](repeating: .none, count: Slice.count)
    private var epochs = [UInt32](repeating: 0, count: Slice.count)
    private var desired = [PeerNumber](repeating: .none, count: Slice.count)
    private var ownerCount = 1
    private var clusterVersion = ClusterVersion.oldest
    private var cacheAside = CacheAsideSettings()
    private var sessions = SessionPrefixes.empty
    private var failoverMillisecondsMax: UInt64?
    private var capacityBytes: UInt64 = 0

    init(nodeGeneration: NodeGeneration, name: String, zone: String, clients: Topology.Clients) {
        own = Topology.Peer(
            number: Self.ownNumber,
            nodeGeneration: nodeGeneration,
            name: name,
            cluster: Endpoint(.v4(0), port: 0),
            zone: zone
        )
        self.clients = clients
    }

    mutating func apply(_ update: TopologyUpdate) {
        if update.nodes != nodes || update.ownerCount != ownerCount { changedSlices = nil }
        (nodes, clusterVersion, cacheAside) = (update.nodes, update.clusterVersion, update.cacheAside)
        (sessions, capacityBytes) = (update.sessions, update.capacityBytes)
        failoverMillisecondsMax = update.failoverMillisecondsMax.map(UInt64.init)
        if ownerCount != update.ownerCount {
            ownerCount = update.ownerCount
            desired = Array(repeating: .none, count: Slice.count * ownerCount)
        }
        for (index, route) in update.routes.enumerated() {
            (primaries[route.slice], epochs[route.slice]) = (route.primary, route.epoch)
            changedSlices?.append(route.slice)
            if route.primary != .none, translate(route.primary) == .none { changedSlices = nil }
            for place in 0..<(update.owners.isEmpty ? 0 : ownerCount) {
                let owner = update.owners[index * ownerCount + place]
                if exchange(&desired[route.slice * ownerCount + place], with: owner) != owner { changedSlices = nil }
            }
        }
    }

    /// The next topology. It leaves out the nodes without slices, such as witnesses.
    mutating func publish(isCutOff: Bool, lacksQuorum: Bool = false) -> Topology {
        var next: (peers: [Topology.Peer], primaries: [PeerNumber], desired: [PeerNumber])
        if !departing.allSatisfy(primaries.contains) { changedSlices = nil }
        if let topology, let changedSlices {
            next = (topology.peers, topology.primaries, topology.desired)
            for slice in changedSlices { next.primaries[slice] = translate(primaries[slice]) }
        } else {
            let peers = renumber()
            next = (peers, primaries.map(translate), desired.map(translate))
        }
        let new = Topology(
            version: (topology?.version ?? 0) + 1,
            own: own.number,
            ringHash: 0,
            peers: next.peers,
            primaries: next.primaries,
            epochs: epochs,
            changedSlices: exchange(&changedSlices, with: []),
            ownerCount: ownerCount,
            desired: next.desired,
            clients: clients,
            clusterVersion: clusterVersion,
            replicas: ownerCount - 1,
            isCutOff: isCutOff,
            lacksQuorum: lacksQuorum,
            failoverMillisecondsMax: failoverMillisecondsMax,
            capacityBytes: capacityBytes,
            cacheAside: cacheAside,
            sessions: sessions
        )
        topology = new
        return new
    }

    private func translate(_ number: PeerNumber) -> PeerNumber {
        let index = translation.partitionPoint { $0.theirs < number }
        return index < translation.count && translation[index].theirs == number ? translation[index].ours : .none
    }

    /// Gives numbers to the nodes that have slices, and returns them with the gateway itself.
    private mutating func renumber() -> [Topology.Peer] {
        var peers = [own]
        (translation, departing) = ([], [])
        for node in nodes {
            if !desired.contains(node.number) {
                guard primaries.contains(node.number) else { continue }
                departing.append(node.number)
            }
            let number = numbers[node.nodeGeneration] ?? PeerNumber(lastNumber.value + 1)
            lastNumber = max(lastNumber, number)
            translation.append((node.number, number))
            peers.append(
                Topology.Peer(
                    number: number,
                    nodeGeneration: node.nodeGeneration,
                    name: node.name,
                    cluster: node.cluster,
                    zone: node.zone,
                    readsReplicas: node.readsReplicas
                )
            )
        }
        translation.sort { $0.theirs < $1.theirs }
        numbers = Dictionary(peers.dropFirst().map { ($0.nodeGeneration, $0.number) }) { first, _ in first }
        return peers
    }
}
