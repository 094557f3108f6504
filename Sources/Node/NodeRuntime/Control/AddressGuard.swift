package import ClusterCore
import Reactor
import Synchronization

/// Holds back a node's gossip while its advertised address may be wrong, so that it cannot join with that address.
///
/// The address is chosen at the start, when a network or the name service may still be missing. `AddressWatch` restarts the
/// node with the right one, but a hello could be faster.
package final class AddressGuard: Sendable {
    package let address: IPAddress
    /// Whether the routes have decided. Otherwise a setting's host name has.
    package let isRouted: Bool
    /// The seed or member whose route has decided.
    private let peer: Mutex<Endpoint?>

    package init(_ address: IPAddress, isRouted: Bool, peer: Endpoint?) {
        (self.address, self.isRouted) = (address, isRouted)
        self.peer = Mutex(peer)
    }

    /// A later choice has led to the same address.
    package func confirm(by peer: Endpoint) { self.peer.withLock { $0 = peer } }

    /// - Parameter source: this host's end of a route.
    package func allows(
        _ destination: Endpoint,
        isJoined: Bool,
        source: (Endpoint) -> IPAddress? = { try? Socket.localAddress(toward: $0) }
    ) -> Bool {
        if destination.address.isLoopback { return true }
        // Only another node of this host can reach a loopback address.
        if address.isLoopback { return source(destination) == destination.address }
        return isJoined || !isRouted || source(destination) == address
            || peer.withLock { $0 }.flatMap(source) == address
    }
}
