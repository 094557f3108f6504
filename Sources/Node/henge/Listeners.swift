import ClusterCore
import Glibc
import HengeCommands
import NodeRuntime
import Reactor
import Settings

/// Binds the sockets that a node is handed.
struct Listeners: ClientListenerSource {
    /// Binds the cluster port: UDP unless gossip uses TCP only, and TCP.
    func clusterSockets(_ configuration: RuntimeConfiguration) throws(SystemError) -> ClusterSockets {
        let endpoint = configuration.clusterListen
        let datagrams = configuration.gossip == .tcp ? nil : try Socket.bindDatagrams(to: endpoint)
        return ClusterSockets(datagrams: datagrams, listener: try Socket.listen(on: endpoint))
    }

    func listener(at place: ClientPlace) throws(SystemError) -> ClientListener {
        switch place {
        case .open(let endpoint), .secured(let endpoint): ClientListener(descriptor: try Socket.listen(on: endpoint))
        case .local(let path, let mode): ClientListener(try LocalListener(path: path, mode: mode))
        }
    }

    /// The client port is opened when the node may serve; that it can be opened shows now.
    func probeClientPorts(_ places: [ClientPlace]) throws(SystemError) {
        for place in places { try listener(at: place).close() }
    }

    /// Whether the admin port can be opened, before the node says anything to anybody.
    func probeAdminPorts(_ settings: NodeSettings) throws(CommandError) {
        for place in [settings.adminListen] + (settings.metricsListen.map { [$0] } ?? []) {
            let endpoint = try Endpoint(resolving: place)
            do throws(SystemError) {
                Socket.close(try Socket.listen(on: endpoint))
            } catch {
                throw CommandError(cannotStart: error)
            }
        }
    }
}

extension CommandError {
    /// Why the node does not start. A port that is taken may be free in a moment, so a service manager tries again.
    init(cannotStart error: SystemError) {
        self.init(error.code == EADDRINUSE ? .portTaken : .usage, "\(error)")
    }
}
