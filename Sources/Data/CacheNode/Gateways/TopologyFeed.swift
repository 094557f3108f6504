package import ClusterCore
package import PeerProtocol

/// Answers the topology requests of the gateways that follow this worker, each with the slices that have changed.
///
/// It keeps when each slice last changed, so it needs no copy of what each gateway knows.
package struct TopologyFeed: Sendable {
    /// A request is answered after this long even if nothing has changed, which shows that the node is alive.
    static let heartbeatMilliseconds: UInt64 = 250

    private let inPlace = InPlace()
    /// Empty until the first request.
    private var history = RouteHistory()
    /// Requests for the present version, oldest first; one for each link.
    private var waiting: [(link: UInt32, until: Instant)] = []
    /// The links whose requests have `takesTenantSettings`.
    private var tenantSettingsTakers: Set<UInt32> = []

    package var users = UserFeed()

    package init() {}

    /// When `advance` has something to do, unless the topology changes.
    package var nextDeadline: Instant { waiting.first?.until ?? .distantFuture }

    package mutating func serve(
        _ request: TopologyRequest,
        link: UInt32,
        _ topology: Topology,
        _ turn: inout Turn
    ) {
        waiting.removeAll { $0.link == link }
        if request.takesTenantSettings { tenantSettingsTakers.insert(link) }
        guard request.knownVersion == topology.version, topology === history.topology, turn.mayServe else {
            return respond(on: link, since: request.knownVersion, topology, &turn)
        }
        waiting.append((link, turn.now.instant.advanced(byMilliseconds: Self.heartbeatMilliseconds)))
    }

    /// The link is closed.
    package mutating func end(_ link: UInt32) {
        waiting.removeAll { $0.link == link }
        tenantSettingsTakers.remove(link)
        users.end(link)
    }

    /// Call it at `nextDeadline`, and with each new topology before any request is served with that.
    package mutating func advance(_ topology: Topology, _ turn: inout Turn) {
        guard let known = history.topology?.version else { return }
        history.follow(topology)
        let now = turn.now.instant
        let due = waiting.prefix { topology.version != known || $0.until <= now }
        waiting.removeFirst(due.count)
        for (link, _) in due { respond(on: link, since: known, topology, &turn) }
    }

    private mutating func respond(
        on link: UInt32,
        since known: UInt64,
        _ topology: Topology,
        _ turn: inout Turn
    ) {
        var update = TopologyUpdate()
        if turn.mayServe {
            history.follow(topology)
            (update.version, update.clusterMilliseconds) = (topology.version, turn.now.unixMilliseconds)
            (update.clusterVersion, update.ownerCount) = (topology.clusterVersion, topology.ownerCount)
            if known != topology.version {
                history.addChanges(since: known < topology.version ? known : 0, to: &update)
            }
        }
        if !tenantSettingsTakers.contains(link) {
            update.cacheAside = update.cacheAside.withoutTenants
            if !update.cacheAside.isOn { update.sessions = .empty }
        }
        turn.send(to: .link(link)) { update.append(to: &$0) }
    }
}
