import ClusterCore
import PeerProtocol

/// A gateway's copy of a node's topology, from which it makes the topologies of its own workers.
struct GatewayRoutes {
    private static let ownNumber = PeerNumber(1)

    private let own: Topology.Peer
    private let clients: Topology.Clients
    private var version: UInt64 = 0
    /// The gateway's numbers for the nodes that it sends requests to. A number is never used again.
    private var numbers: [NodeGeneration: PeerNumber] = [:]
    private var lastNumber = Self.ownNumber

    // By the peer numbers of the node that is followed.
    private var nodes: [TopologyUpdate.Node] = []
    private var primaries = [PeerNumber](repeating: .none, count: Slice.count)
    private var epochs = [UInt32](repeating: 0, count: Slice.count)
    private var desired = [PeerNumber](repeating: .none, count: Slice.count)
    private var ownerCount = 1
    private var clusterVersion = ClusterVersion.first
    private var cacheAside = CacheAsideSettings()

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
        (nodes, clusterVersion, cacheAside) = (update.nodes, update.clusterVersion, update.cacheAside)
        if ownerCount != update.ownerCount {
            ownerCount = update.ownerCount
            desired = Array(repeating: .none, count: Slice.count * ownerCount)
        }
        for (index, route) in update.routes.enumerated() {
            (primaries[route.slice], epochs[route.slice]) = (route.primary, route.epoch)
            for place in 0..<ownerCount {
                desired[route.slice * ownerCount + place] = update.owners[index * ownerCount + place]
            }
        }
    }

    /// The next topology. It leaves out the nodes without slices, such as witnesses.
    mutating func publish(isCutOff: Bool) -> Topology {
        var peers = [own]
        var translation: [(theirs: PeerNumber, ours: PeerNumber)] = []
        for node in nodes where primaries.contains(node.number) || desired.contains(node.number) {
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
        numbers = Dictionary(peers.dropFirst().map { ($0.nodeGeneration, $0.number) }) { first, _ in first }
        func translate(_ number: PeerNumber) -> PeerNumber { translation.first { $0.theirs == number }?.ours ?? .none }
        version += 1
        return Topology(
            version: version,
            own: own.number,
            ringHash: 0,
            peers: peers.sorted { $0.number < $1.number },
            primaries: primaries.map(translate),
            epochs: epochs,
            ownerCount: ownerCount,
            desired: desired.map(translate),
            clients: clients,
            clusterVersion: clusterVersion,
            replicas: ownerCount - 1,
            // A replica has no link on which it could respond to a gateway unasked.
            needsPrimaryResponses: true,
            isCutOff: isCutOff,
            cacheAside: cacheAside
        )
    }
}
