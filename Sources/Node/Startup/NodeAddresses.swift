package import ClusterCore
import Glibc
package import HengeCommands
import NodeRuntime
import Reactor
package import Settings

/// The addresses that a node listens on and advertises, with all names resolved.
package struct NodeAddresses {
    let choice: AddressChoice
    private(set) var cluster: Endpoint
    let clients: [Endpoint]
    let secured: [Endpoint]
    /// The listeners that belong to tenants.
    private(set) var tenantPlaces: [ClientPlace] = []

    private static let anyV4 = IPAddress.v4(0)
    private static let anyV6 = IPAddress.v6(0, 0)

    /// - Parameter members: the cluster addresses of the members that the node remembers.
    init(_ settings: NodeSettings, members: [Endpoint]) throws(CommandError) {
        cluster = try Endpoint(resolving: settings.clusterListen)
        let choice = try Self.choose(settings, members: members)
        // Others reach a wildcard at the advertised address, so it must have that IP version.
        if cluster.address.isUnspecified { cluster.address = choice.address.isV4 ? Self.anyV4 : Self.anyV6 }
        func listeners(_ places: [HostAndPort]) throws(CommandError) -> [Endpoint] {
            let endpoints = try Self.listeners(places)
            return choice.address.isV4 ? endpoints : Self.addingV6(endpoints)
        }
        self.choice = choice
        (clients, secured) = (try listeners(settings.clientListen), try listeners(settings.tlsListen))
        for listener in settings.tenantListeners {
            let tenant = StoredKey.number(ofTenant: listener.tenant)
            switch listener.place {
            case .open(let place): tenantPlaces += try listeners([place]).map { .open($0, tenant: tenant) }
            case .secured(let place): tenantPlaces += try listeners([place]).map { .secured($0, tenant: tenant) }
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

    /// The setting, else the address of the cluster port, else this end of the route to the other nodes.
    package static func choose(_ settings: NodeSettings, members: [Endpoint]) throws(CommandError) -> AddressChoice {
        guard let host = settings.advertisedHost else {
            let prefersV6 = IPAddress(settings.clusterListen.host) == anyV6
            return AddressChoice(seeds: settings.seeds, members: members, prefersV6: prefersV6)
        }
        let address = try Endpoint(resolving: HostAndPort(host: host, port: settings.clusterListen.port)).address
        func isRemote(_ seed: HostAndPort) -> Bool {
            (try? Resolver.look(up: seed).get())?.first?.address.isLoopback == false
        }
        guard address.isLoopback, let remote = settings.seeds.first(where: isRemote) else {
            return AddressChoice(given: address)
        }
        throw CommandError(
            .usage,
            """
            \(host) resolves to the loopback address \(address), which seed \(remote) cannot reach: pass this node's IP \
            address, or correct /etc/hosts
            """
        )
    }

    /// The place of an admin port. One on `[::]` accepts IPv4 too.
    static func adminPlace(_ place: HostAndPort, advertised: IPAddress) -> HostAndPort {
        !advertised.isV4 && IPAddress(place.host) == anyV4 ? HostAndPort(host: "::", port: place.port) : place
    }
}

extension NodeSettings {
    /// The name or address that other nodes are to use; nil if the routes decide.
    package var advertisedHost: String? {
        advertise ?? (IPAddress(clusterListen.host)?.isUnspecified == true ? nil : clusterListen.host)
    }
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
