package import ClusterCore
import Reactor

/// The address that a node advertises if no setting gives one: its end of the route to the other nodes.
package struct AddressChoice: Equatable, Sendable {
    /// The name service and the routing table. Tests make them up.
    struct Network {
        var lookUp: (HostAndPort) -> [Endpoint] = { (try? Resolver.look(up: $0).get()) ?? [] }
        /// This host's end of the route; nil without one.
        var source: (Endpoint) -> IPAddress? = { try? Socket.localAddress(toward: $0) }

        fileprivate func routes(to peers: [Endpoint]) -> [Route] {
            peers.compactMap { peer in source(peer).flatMap { $0.isUnspecified ? nil : Route(peer: peer, source: $0) } }
        }
    }

    fileprivate struct Route {
        var peer: Endpoint
        var source: IPAddress
    }

    /// These show the default routes. Nothing is sent to them (RFC 5737, RFC 3849).
    private static let outside = [IPAddress.v4(203 << 24 | 113 << 8 | 1), .v6(0x2001_0db8 << 32, 1)]

    /// The first is the choice. The others are as good, and come first when a name server changes its order.
    private(set) var addresses: [IPAddress]
    /// The seed or member whose route has decided; nil if none had one.
    package private(set) var peer: Endpoint?

    package var address: IPAddress { addresses[0] }

    /// An address that a setting gives.
    init(given address: IPAddress) { addresses = [address] }

    /// - Parameters:
    ///   - members: the cluster addresses of the members that this node knows or remembers.
    ///   - prefersV6: the cluster port is set to listen on IPv6.
    init(seeds: [HostAndPort], members: [Endpoint], prefersV6: Bool = false, on network: Network = Network()) {
        let isV4 = prefersV6 ? false : members.first?.address.isV4
        let (remote, loopback) = Self.routes(toSeeds: seeds, isV4: isV4, on: network)
        let toMembers = network.routes(to: members).filter { !$0.source.isLoopback }
        var defaults = network.routes(to: Self.outside.map { Endpoint($0, port: 1) }).map(\.source)
        if prefersV6 { defaults.reverse() }
        if let first = remote.first {
            (addresses, peer) = (remote.map(\.source), first.peer)
        } else if let first = toMembers.first, !seeds.isEmpty || defaults.isEmpty {
            (addresses, peer) = ([first.source], first.peer)
        } else {
            addresses = [loopback ?? defaults.first ?? .v4(127 << 24 | 1)]
        }
    }

    /// Debian maps a host's own name to 127.0.1.1, so loopback counts only if every seed is there.
    ///
    /// - Parameter isV4: the IP version to take if a seed has both; nil for the one that reaches more seeds.
    /// - Returns: the routes of one IP version to the first seed that has any, or else the loopback address.
    private static func routes(
        toSeeds seeds: [HostAndPort],
        isV4: Bool?,
        on network: Network
    ) -> (remote: [Route], loopback: IPAddress?) {
        var (loopback, areAllLocal): (IPAddress?, Bool) = (nil, true)
        for (index, seed) in seeds.enumerated() {
            let routes = network.routes(to: network.lookUp(seed))
            let remote = routes.filter { !$0.source.isLoopback }
            guard let preferred = remote.first?.source.isV4 else {
                // The node listens on IPv4 by default.
                loopback = loopback ?? (routes.first(where: \.source.isV4) ?? routes.first)?.source
                areAllLocal = areAllLocal && !routes.isEmpty
                continue
            }
            if remote.allSatisfy({ $0.source.isV4 == preferred }) { return (remote, nil) }
            let version = isV4 ?? commonerVersion(of: remote, and: seeds[(index + 1)...], on: network) ?? preferred
            return (remote.filter { $0.source.isV4 == version }, nil)
        }
        return ([], areAllLocal ? loopback : nil)
    }

    /// Whether more seeds have IPv4 than IPv6, or more addresses of a last name; nil in a tie.
    private static func commonerVersion(
        of first: [Route],
        and rest: ArraySlice<HostAndPort>,
        on network: Network
    ) -> Bool? {
        let others = rest.map { network.routes(to: network.lookUp($0)).filter { !$0.source.isLoopback } }
        let lists = rest.isEmpty ? first.map { [$0] } : others
        let lead = lists.count { $0.contains(where: \.source.isV4) } - lists.count { $0.contains { !$0.source.isV4 } }
        return lead == 0 ? nil : lead > 0
    }

    /// Whether a node that advertises another address should change to this one.
    ///
    /// - Parameter needsPeer: a default route proves nothing, because the seeds may be on another network.
    package func replaces(_ running: IPAddress, needsPeer: Bool) -> Bool {
        !address.isLoopback && !addresses.contains(running) && (peer != nil || !needsPeer)
    }
}
