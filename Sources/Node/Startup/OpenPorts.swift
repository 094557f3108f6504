import Accounts
import ClusterCore
import NodeRuntime

/// Finds the client ports that other hosts can use without a login.
enum OpenPorts {
    /// - Parameter verifiesClients: whether TLS listeners have an authority for client certificates.
    static func warnings(_ places: [ClientPlace], users: Users?, verifiesClients: Bool) -> [String] {
        if let users, users.fallback == nil { return [] }
        let ports: [UInt16] = places.compactMap { place in
            switch place {
            case .open(let endpoint): endpoint.address.isLoopback ? nil : endpoint.port
            // Without a users file, every client needs a certificate from that authority.
            case .secured(let endpoint):
                endpoint.address.isLoopback || (users == nil && verifiesClients) ? nil : endpoint.port
            case .local: nil
            }
        }
        let remedy = users == nil ? "set client.users-file" : "remove the user '\(Users.defaultName)'"
        return Set(ports).sorted().map {
            "client port \($0) is open beyond loopback without a login: \(remedy), unless you trust the whole network"
        }
    }
}
