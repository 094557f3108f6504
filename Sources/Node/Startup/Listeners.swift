package import AdminServer
package import ClusterCore
import Glibc
package import HengeCommands
package import NodeRuntime
package import Reactor
package import Settings
import Synchronization

/// Binds the sockets of a node, or takes those that the previous process had at the same places.
package final class Listeners: ClientListenerSource {
    /// A place to listen at.
    package enum ListenAddress: Sendable {
        case tcp(Endpoint)
        case udp(Endpoint)
        case admin(HostAndPort)
        case unix(path: String)

        /// As the restart manifest and the preflight know it.
        package var name: String {
            switch self {
            case .tcp(let endpoint): "tcp \(endpoint)"
            case .udp(let endpoint): "udp \(endpoint)"
            case .admin(let address): "admin \(address.host):\(address.port)"
            case .unix(let path): "unix \(path)"
            }
        }

        init(_ place: ClientPlace) {
            switch place {
            case .open(let endpoint, _), .secured(let endpoint, _): self = .tcp(endpoint)
            case .local(let path, _, _): self = .unix(path: path)
            }
        }

        /// Throws if this host does not have the address. The place is left alone, because a node may be about to take it.
        func checkAddress() throws(CommandError) {
            switch self {
            case .tcp(let endpoint), .udp(let endpoint):
                if let descriptor = try ListenAddress.tcp(Endpoint(endpoint.address, port: 0)).bind() {
                    Socket.close(descriptor)
                }
            case .admin(let address): try ListenAddress.tcp(try Endpoint(resolving: address)).checkAddress()
            case .unix(let path):
                do throws(SystemError) {
                    try LocalListener.check(path: path)
                } catch {
                    // The node may run as another user, and a service manager creates directories below /run for it.
                    let mayAppear = error.code == ENOENT && (path.hasPrefix("/run/") || path.hasPrefix("/var/run/"))
                    guard mayAppear || error.code == EACCES else { throw CommandError(cannotStart: error) }
                }
            }
        }

        /// Returns a listening socket. Only its owner can reach a unix socket until it is handed out.
        ///
        /// - Parameter mayBeInUse: a port that is in use is no error, and the result is nil.
        func bind(mayBeInUse: Bool = false) throws(CommandError) -> Int32? {
            if case .admin(let address) = self {
                let endpoint = try Endpoint(resolving: address)
                do throws(ListenError) {
                    return try AdminListener(binding: .address(address)).descriptor
                } catch {
                    if mayBeInUse, error.code == EADDRINUSE { return nil }
                    guard let code = error.code else { throw CommandError(.usage, error.description) }
                    throw CommandError(cannotStart: SystemError(.listen(endpoint), code))
                }
            }
            do throws(SystemError) {
                switch self {
                case .tcp(let endpoint): return try Socket.listen(on: endpoint)
                case .udp(let endpoint): return try Socket.bindDatagrams(to: endpoint)
                case .unix(let path): return try LocalListener(path: path, mode: 0o600).descriptor
                case .admin: return nil
                }
            } catch {
                if mayBeInUse, error.code == EADDRINUSE { return nil }
                throw CommandError(cannotStart: error)
            }
        }
    }

    /// Sockets that nobody has asked for yet, and those that were handed out; by name.
    private let sockets: Mutex<(unused: [String: Int32], used: [String: Int32])>
    private let clientBacklog: Int32
    private let clientGroup: SocketGroup?

    /// Closes the inherited sockets that are not wanted any more.
    package init(
        inherited: [String: Int32],
        wanted: [ListenAddress],
        clientBacklog: Int,
        clientGroup: SocketGroup? = nil
    ) {
        (self.clientBacklog, self.clientGroup) = (Int32(clientBacklog), clientGroup)
        let names = Set(wanted.map(\.name))
        for (name, descriptor) in inherited where !names.contains(name) { Self.close(descriptor, named: name) }
        sockets = Mutex((inherited.filter { names.contains($0.key) }, [:]))
    }

    private static func close(_ descriptor: Int32, named name: String) {
        Socket.close(descriptor)
        if name.hasPrefix("unix ") { unlink(String(name.dropFirst("unix ".count))) }
    }

    /// Binds the places that were not inherited. Connections wait in the kernel until the sockets are handed out.
    ///
    /// - Parameter mayBeInUse: whether a place is to be skipped if its port is in use.
    package func bind(
        _ places: [ListenAddress],
        mayBeInUse: (ListenAddress) -> Bool = { _ in false }
    ) throws(CommandError) {
        for place in places where sockets.withLock({ $0.unused[place.name] == nil }) {
            let descriptor = try place.bind(mayBeInUse: mayBeInUse(place))
            sockets.withLock { $0.unused[place.name] = descriptor }
        }
    }

    /// The same for a node that refuses clients until it is ready. Their TCP ports are only checked: a client that reached
    /// a listener now would be reset when that closes, and would take the node for failed.
    package func bind(_ places: [ListenAddress], refusing clients: [ClientPlace]) throws(CommandError) {
        let ports = clients.map(ListenAddress.init).compactMap { place -> Endpoint? in
            if case .tcp(let endpoint) = place { endpoint } else { nil }
        }
        let checked = Set(ports.map { ListenAddress.tcp($0).name })
        try bind(places.filter { !checked.contains($0.name) })
        refuseClients(at: clients)
        do throws(SystemError) {
            for port in ports { try Socket.checkListening(on: port) }
        } catch {
            throw CommandError(cannotStart: error)
        }
    }

    /// Closes the sockets that were not handed out, and removes their files.
    package func closeUnused() {
        let unused = sockets.withLock { exchange(&$0.unused, with: [:]) }
        for (name, descriptor) in unused { Self.close(descriptor, named: name) }
    }

    /// All places of a node or gateway with these settings.
    static func places(_ settings: NodeSettings, _ configuration: RuntimeConfiguration) -> [ListenAddress] {
        let cluster = configuration.clusterListen
        var places: [ListenAddress] = (settings.gossip == .tcp ? [] : [.udp(cluster)]) + [.tcp(cluster)]
        if settings.isGateway { places = [] }
        places += configuration.clientPlaces.map(ListenAddress.init)
        if !settings.adminSocket.isEmpty { places.append(.unix(path: settings.adminSocket)) }
        places += settings.inspectionSockets.map { ListenAddress.unix(path: $0.path) }
        return places + [settings.adminListen, settings.metricsListen].compactMap { $0.map(ListenAddress.admin) }
    }

    /// The sockets that were handed out. They are all open as long as the node accepts clients.
    package var inUse: [String: Int32] { sockets.withLock { $0.used } }

    private func take(_ place: ListenAddress) -> Int32? {
        sockets.withLock { $0.unused.removeValue(forKey: place.name) }
    }

    private func use(_ descriptor: Int32, at place: ListenAddress) -> Int32 {
        sockets.withLock { $0.used[place.name] = descriptor }
        return descriptor
    }

    private func listen(on endpoint: Endpoint) throws(SystemError) -> Int32 {
        guard let inherited = take(.tcp(endpoint)) else {
            return use(try Socket.listen(on: endpoint), at: .tcp(endpoint))
        }
        return use(inherited, at: .tcp(endpoint))
    }

    /// Binds the cluster port: UDP unless gossip uses TCP only, and TCP.
    package func clusterSockets(_ configuration: RuntimeConfiguration) throws(SystemError) -> ClusterSockets {
        let endpoint = configuration.clusterListen
        var datagrams = take(.udp(endpoint))
        if datagrams == nil, configuration.gossip != .tcp { datagrams = try Socket.bindDatagrams(to: endpoint) }
        return ClusterSockets(
            datagrams: datagrams.map { use($0, at: .udp(endpoint)) },
            listener: try listen(on: endpoint)
        )
    }

    package func listener(at place: ClientPlace) throws(SystemError) -> ClientListener {
        let listener = try open(place)
        // On a socket that listens already, this only changes the length of its queue.
        _ = Glibc.listen(listener.descriptor, clientBacklog)
        return listener
    }

    private func open(_ place: ClientPlace) throws(SystemError) -> ClientListener {
        switch place {
        case .open(let endpoint, _), .secured(let endpoint, _):
            return ClientListener(descriptor: try listen(on: endpoint))
        case .local(let path, let mode, _):
            // A new file gets its group before its mode.
            let inherited = take(ListenAddress(place))
            let descriptor =
                if let inherited { inherited } else { try LocalListener(path: path, mode: 0o600).descriptor }
            _ = use(descriptor, at: ListenAddress(place))
            try giveToClientGroup(path)
            return ClientListener(LocalListener(inherited: descriptor, path: path, mode: mode))
        }
    }

    package func giveToClientGroup(_ path: String) throws(SystemError) {
        if let clientGroup, lchown(path, .max, clientGroup.id) != 0, errno != ENOENT {
            throw .last(.other("give \(path) to the group \(clientGroup)"))
        }
    }

    package func adminListener(at place: AdminPlace, mode: UInt32) throws(ListenError) -> AdminListener {
        let own: ListenAddress =
            switch place {
            case .address(let address), .secured(let address): .admin(address)
            case .socket(let path): .unix(path: path)
            }
        let listener = try AdminListener(binding: place, mode: mode, inherited: take(own))
        _ = use(listener.descriptor, at: own)
        return listener
    }

    /// Gives the client ports their backlog and permissions. Clients wait in the kernel until the listeners are handed out.
    package func queueClients(at places: [ClientPlace]) throws(SystemError) {
        for place in places {
            _ = try listener(at: place)
            let name = ListenAddress(place).name
            sockets.withLock { sockets in sockets.unused[name] = sockets.used.removeValue(forKey: name) }
        }
    }

    /// Closes the client ports until their listeners are asked for. No thread may be accepting on them.
    package func refuseClients(at places: [ClientPlace]) {
        for place in places.map(ListenAddress.init) {
            let descriptor = take(place) ?? sockets.withLock { $0.used.removeValue(forKey: place.name) }
            if let descriptor { Self.close(descriptor, named: place.name) }
        }
    }
}

extension CommandError {
    /// Why the node does not start. A port may be free in a moment, and an address may come up, so a service manager tries
    /// again.
    package init(cannotStart error: SystemError) {
        self.init(error.code == EADDRINUSE || error.code == EADDRNOTAVAIL ? .portTaken : .usage, "\(error)")
    }
}
