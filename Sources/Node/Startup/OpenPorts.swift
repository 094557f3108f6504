import Accounts
import ClusterCore
import NodeRuntime
import Settings

/// Finds the client ports that other hosts, or other users of a gateway's host, can use without a login.
enum OpenPorts {
    /// The loopback ports at which a gateway lends its key to every local user. `henge init` wrote them up to release 0.6.
    static func warnings(ofGateway settings: NodeSettings) -> [String] {
        guard settings.isGateway, settings.gatewayKeyFile != nil else { return [] }
        return settings.tenantListeners.compactMap { listener in
            guard case .open(let place) = listener.place, NodeSettings.isLoopback(place) else { return nil }
            return """
                every user of this host can use tenant \(listener.tenant) at client port \(place.port) without a login: \
                unless you trust them all, replace it with a unix socket or a users file, as docs/gateway.md describes
                """
        }
    }

    /// - Parameters:
    ///   - verifiesClients: whether TLS listeners have an authority for client certificates.
    ///   - tenants: the names of the tenants that have listeners.
    static func warnings(
        _ places: [ClientPlace],
        users: Users?,
        verifiesClients: Bool,
        tenants: [String] = []
    ) -> [String] {
        func openPorts(of tenant: UInt32) -> [UInt16] {
            let ports: [UInt16] = places.filter { $0.tenant == tenant }.compactMap { place in
                switch place {
                case .open(let endpoint, _): endpoint.address.isLoopback ? nil : endpoint.port
                // Without a users file, every client needs a certificate from that authority.
                case .secured(let endpoint, _):
                    endpoint.address.isLoopback || (users == nil && verifiesClients) ? nil : endpoint.port
                case .local: nil
                }
            }
            return Set(ports).sorted()
        }
        let ofTenants = Set(tenants).sorted().flatMap { name in
            openPorts(of: StoredKey.number(ofTenant: name)).map {
                """
                client port \($0) of tenant \(name) is open beyond loopback without a login: listen at \(name)=\($0), \
                unless you trust the whole network
                """
            }
        }
        if let users, users.fallback == nil { return ofTenants }
        let remedy = users == nil ? "set client.users-file" : "remove the user '\(Users.defaultName)'"
        return openPorts(of: 0).map {
            "client port \($0) is open beyond loopback without a login: \(remedy), unless you trust the whole network"
        } + ofTenants
    }
}
