package import ClusterCore
package import PeerProtocol

/// Answers the topology requests of the gateways that follow this worker, each with the slices that have changed.
///
/// It keeps when each slice last changed, so it needs no copy of what each gateway knows.
package struct TopologyFeed: Sendable {
    /// A request is answered after this long even if nothing has changed, which shows that the node is alive.
    static let heartbeatMilliseconds: UInt64 = 250

    /// The topology up to which `changedIn` is current.
    private var compared: Topology?
    /// For each slice, the version in which it was last seen to have changed.
    private var changedIn: [UInt64] = []
    /// Requests for the present version, oldest first; one for each link.
    private var waiting: [(link: UInt32, until: Instant)] = []

    package init() {}

    /// When `advance` has something to do, unless the topology changes.
    package var nextDeadline: Instant { waiting.first?.until ?? .distantFuture }

    package mutating func serve(_ request: TopologyRequest, link: UInt32, _ topology: Topology, _ turn: inout Turn) {
        end(link)
        guard request.knownVersion == topology.version, topology === compared, turn.mayServe else {
            return respond(on: link, since: request.knownVersion, topology, &turn)
        }
        waiting.append((link, turn.now.instant.advanced(byMilliseconds: Self.heartbeatMilliseconds)))
    }

    /// The link is closed.
    package mutating func end(_ link: UInt32) { waiting.removeAll { $0.link == link } }

    /// Call it at `nextDeadline`, and with each new topology before any request is served with that.
    package mutating func advance(_ topology: Topology, _ turn: inout Turn) {
        guard let known = compared?.version else { return }
        let now = turn.now.instant
        let due = waiting.prefix { topology.version != known || $0.until <= now }
        waiting.removeFirst(due.count)
        for (link, _) in due { respond(on: link, since: known, topology, &turn) }
    }

    private mutating func respond(on link: UInt32, since known: UInt64, _ topology: Topology, _ turn: inout Turn) {
        var update = TopologyUpdate()
        if turn.mayServe {
            compare(topology)
            (update.version, update.clusterMilliseconds) = (topology.version, turn.now.unixMilliseconds)
            (update.clusterVersion, update.ownerCount) = (topology.clusterVersion, topology.ownerCount)
            if known != topology.version {
                addChanges(since: known < topology.version ? known : 0, topology, to: &update)
            }
        }
        turn.send(to: .link(link)) { update.append(to: &$0) }
    }

    private func addChanges(since known: UInt64, _ topology: Topology, to update: inout TopologyUpdate) {
        update.cacheAside = topology.cacheAside
        update.nodes = topology.peers.map {
            TopologyUpdate.Node(
                number: $0.number,
                nodeGeneration: $0.nodeGeneration,
                name: $0.name,
                cluster: $0.cluster,
                zone: $0.zone,
                readsReplicas: $0.readsReplicas
            )
        }
        for slice in changedIn.indices where changedIn[slice] > known {
            update.routes.append(.init(slice: slice, primary: topology.primaries[slice], epoch: topology.epochs[slice]))
            update.owners += topology.desiredOwners(of: slice)
        }
    }

    private mutating func compare(_ topology: Topology) {
        guard topology !== compared else { return }
        defer { compared = topology }
        guard let old = compared, old.ownerCount == topology.ownerCount else {
            changedIn = Array(repeating: topology.version, count: Slice.count)
            return
        }
        for slice in changedIn.indices
        where old.primaries[slice] != topology.primaries[slice] || old.epochs[slice] != topology.epochs[slice] {
            changedIn[slice] = topology.version
        }
        guard old.desired != topology.desired else { return }
        for place in topology.desired.indices where old.desired[place] != topology.desired[place] {
            changedIn[place / topology.ownerCount] = topology.version
        }
    }
}
