import ClusterCore
import Reactor
import TLS

/// One side's address. It is kept until it fails, because the old server's name may later resolve to the bridge.
struct Destination: Sendable {
    let name: HostAndPort
    let tls: TLSContext?
    private(set) var address: Endpoint
    /// The bridge's listeners.
    private let own: [Endpoint]

    /// Nil if the name leads only to the bridge itself.
    init?(_ name: HostAndPort, _ addresses: [Endpoint], tls: TLSContext?, own: [Endpoint]) {
        guard let address = addresses.first(where: { !Self.reaches($0, own) }) else { return nil }
        (self.name, self.tls, self.address, self.own) = (name, tls, address, own)
    }

    /// Moves on to the next of the name's current addresses.
    mutating func failOver(among addresses: [Endpoint]) {
        let usable = addresses.filter { !Self.reaches($0, own) }.sorted()
        address = usable.first { $0 > address } ?? usable.first ?? address
    }

    private static func reaches(_ endpoint: Endpoint, _ listeners: [Endpoint]) -> Bool {
        if listeners.contains(endpoint) { return true }
        guard listeners.contains(where: { $0.port == endpoint.port && $0.address.isUnspecified }) else { return false }
        return endpoint.address.isLoopback || (try? Socket.localAddress(toward: endpoint)) == endpoint.address
    }
}
