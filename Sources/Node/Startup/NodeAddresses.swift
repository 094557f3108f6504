import ClusterCore
import Glibc
import HengeCommands
import NodeRuntime
import Reactor
import Settings

/// The addresses that a node listens on and advertises, with all names resolved.
struct NodeAddresses {
    let advertised: IPAddress
    private(set) var cluster: Endpoint
    private(set) var clients: [Endpoint]
    private(set) var secured: [Endpoint]
    /// The listeners that belong to tenants.
    private(set) var tenantPlaces: [ClientPlace] = []

    private static let anyV4 = IPAddress.v4(0)
    private static let anyV6 = IPAddress.v6(0, 0)

    init(_ settings: NodeSettings) throws(CommandError) {
        cluster = try Endpoint(resolving: settings.clusterListen)
        clients = try Self.listeners(settings.clientListen)
        secured = try Self.listeners(settings.tlsListen)
        advertised = try Self.advertised(settings, listening: cluster.address)
        // No node could reach the default address, which is IPv4.
        if cluster.address == Self.anyV4, case .v6 = advertised {
            cluster = Endpoint(Self.anyV6, port: cluster.port)
            (clients, secured) = (Self.addingV6(clients), Self.addingV6(secured))
        }
        for listener in settings.tenantListeners {
            let tenant = StoredKey.number(ofTenant: listener.tenant)
            switch listener.place {
            case .open(let place): tenantPlaces += try Self.listeners([place]).map { .open($0, tenant: tenant) }
            case .secured(let place): tenantPlaces += try Self.listeners([place]).map { .secured($0, tenant: tenant) }
            case .local(let path):
                tenantPlaces.append(.local(path: path, mode: UInt32(settings.unixMode), tenant: tenant))
            }
        }
    }

    private static func addingV6(_ endpoints: [Endpoint]) -> [Endpoint] {
        endpoints
            + endpoints.filter { $0.address == anyV4 }.map { Endpoint(anyV6, port: $0.port) }.filter {
                !endpoints.contains($0)
            }
    }

    /// Every address of every name. Of a name's further addresses, those that this host lacks are left out.
    private static func listeners(_ places: [HostAndPort]) throws(CommandError) -> [Endpoint] {
        var all: [Endpoint] = []
        for place in places {
            for (index, endpoint) in try Endpoint.all(of: place).enumerated() where !all.contains(endpoint) {
                if index > 0 {
                    guard let probe = try? Socket.listen(on: Endpoint(endpoint.address, port: 0)) else { continue }
                    Socket.close(probe)
                }
                all.append(endpoint)
            }
        }
        return all
    }

    /// The setting, else the address of the cluster port, else this end of the route to a seed.
    private static func advertised(_ settings: NodeSettings, listening: IPAddress) throws(CommandError) -> IPAddress {
        let port = settings.clusterListen.port
        guard settings.advertise != nil || !listening.isUnspecified else {
            return routeToSeeds(settings.seeds, port: port)
        }
        let host = settings.advertise ?? settings.clusterListen.host
        let address =
            settings.advertise == nil ? listening : try Endpoint(resolving: HostAndPort(host: host, port: port)).address
        func isRemote(_ seed: HostAndPort) -> Bool { lookUp(seed).first?.address.isLoopback == false }
        guard address.isLoopback, let remote = settings.seeds.first(where: isRemote) else { return address }
        throw CommandError(
            .usage,
            """
            \(host) resolves to the loopback address \(address), which seed \(remote) cannot reach: pass this node's IP \
            address, or correct /etc/hosts
            """
        )
    }

    /// Debian maps a host's own name to 127.0.1.1, so loopback counts only if every seed is there.
    private static func routeToSeeds(_ seeds: [HostAndPort], port: UInt16) -> IPAddress {
        var (loopback, areAllLocal): (IPAddress?, Bool) = (nil, true)
        for seed in seeds {
            let routes = lookUp(seed).compactMap { try? Socket.localAddress(toward: $0) }.filter { !$0.isUnspecified }
            if let route = routes.first(where: { !$0.isLoopback }) { return route }
            // The node listens on IPv4 by default.
            loopback = loopback ?? routes.first { if case .v4 = $0 { true } else { false } } ?? routes.first
            areAllLocal = areAllLocal && !routes.isEmpty
        }
        if let loopback, areAllLocal { return loopback }
        // The default route. Nothing is sent to these documentation addresses (RFC 5737, RFC 3849).
        let outside = [IPAddress.v4(203 << 24 | 113 << 8 | 1), .v6(0x2001_0db8 << 32, 1)]
        let route = outside.lazy.compactMap { try? Socket.localAddress(toward: Endpoint($0, port: port)) }.first
        return route ?? loopback ?? .v4(127 << 24 | 1)
    }

    private static func lookUp(_ place: HostAndPort) -> [Endpoint] { (try? Resolver.look(up: place).get()) ?? [] }
}

extension Endpoint {
    /// The first address of a place to listen on.
    init(resolving place: HostAndPort) throws(CommandError) { self = try Self.all(of: place)[0] }

    /// At least one.
    fileprivate static func all(of place: HostAndPort) throws(CommandError) -> [Endpoint] {
        switch Resolver.look(up: place) {
        case .success(let endpoints):
            guard !endpoints.isEmpty else { throw CommandError(.usage, "cannot resolve \(place.host)") }
            return endpoints
        case .failure(let error):
            throw CommandError(error.code == EAI_AGAIN ? .portTaken : .usage, "cannot listen on \(place): \(error)")
        }
    }
}
