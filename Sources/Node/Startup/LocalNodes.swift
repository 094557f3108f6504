import ClusterControl
import ClusterCore
import Membership
package import NodeRuntime

/// Finds out whether another node may run in this network namespace.
///
/// A blank node without seeds may be a reinstalled first node, so it listens for its former cluster before it bootstraps. On
/// loopback, only a node of this host can call it. Such a node has a UDP socket and a TCP listener with the same port.
package enum LocalNodes {
    /// Nodes that are started together with this one have this long to call it.
    private static let listenMilliseconds: UInt64 = 100
    /// DNS, the port mapper and LLMNR have both sockets too, on many hosts.
    private static let systemPorts: Set<UInt16> = [53, 111, 5355]

    /// Shortens the waits before a bootstrap if they wait for nobody. Call it once the cluster port is bound.
    package static func hastenBootstrap(_ configuration: inout RuntimeConfiguration) {
        let (listen, advertised) = (configuration.clusterListen, configuration.own.cluster)
        guard configuration.startsAlone, listen.address.isLoopback, advertised.address.isLoopback else { return }
        let (udp, tcp) = (SocketTable.unconnectedUDPPorts(), SocketTable.tcpPorts(in: .listening))
        guard isAlone(port: listen.port, udpPorts: udp, tcpPorts: tcp) else { return }
        configuration.control.listenMilliseconds = listenMilliseconds
        configuration.control.foundMilliseconds = 0
    }

    /// False if this node's own sockets are missing: the tables are unreadable, or its cluster gossips over TCP.
    ///
    /// - Parameter udpPorts: one for each socket.
    static func isAlone(port: UInt16, udpPorts: [UInt16], tcpPorts: Set<UInt16>) -> Bool {
        udpPorts.filter { tcpPorts.contains($0) && ($0 == port || !systemPorts.contains($0)) } == [port]
    }
}
