import Accounts
import ClusterCore
import NodeRuntime

/// Finds the client ports that other hosts can use without a login.
enum OpenPorts {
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
