package import ClusterCore

/// The ports and the data directory of a node with memcached's options that cannot have the usual defaults.
///
/// memcached needs only its client port, so its command lines use the ports 11212 and 11213, and run side by side. These
/// defaults follow from the first client listener. They replace the usual ones only where the node would not start.
package struct InstanceDefaults: Sendable {
    /// Large enough that instances with adjacent client ports do not collide.
    private static let portDistance = 10_000
    /// Stand in for the client port of a node that has only a unix socket.
    private static let socketNumbers = 11_300..<12_700

    /// The settings that nothing sets: their usual address, and the port to use instead.
    package private(set) var ports: [(key: String, usual: HostAndPort, derived: UInt16)] = []
    let dataDirectory: String

    /// - Parameter isDefault: whether no layer sets that key.
    init(_ settings: NodeSettings, host: HostFacts, isDefault: (String) -> Bool) {
        let (number, label): (Int, String)
        if let client = settings.clientAddresses.first?.place {
            number = Int(client.port)
            label = IPAddress(client.host)?.isUnspecified == true ? "\(number)" : "\(client.host)-\(number)"
        } else {
            let hash = KeyHash.hash(Array((settings.unixSocket ?? settings.tenantListeners.first?.path ?? "").utf8))
            number = Self.socketNumbers.lowerBound + Int(hash % UInt64(Self.socketNumbers.count))
            label = String(hash >> 32, radix: 16)
        }
        let step = number + 2 * Self.portDistance > Int(UInt16.max) ? -Self.portDistance : Self.portDistance
        if isDefault("admin.listen") { ports.append(("admin.listen", settings.adminListen, UInt16(number + 2 * step))) }
        if isDefault("cluster.listen") {
            ports.append(("cluster.listen", settings.clusterListen, UInt16(number + step)))
        }
        // No node has `@` in its name. A unit can write only below its own directory.
        dataDirectory = host.dataDirectory(forNode: settings.name) + (host.stateDirectory == nil ? "@" : "/@") + label
    }
}

extension NodeSettings {
    /// Whether no setting suggests other nodes, which would rely on this one's cluster port and identity.
    var isStandalone: Bool { seeds.isEmpty && clusterKeyFile == nil && advertise == nil && !isInsecure }

    /// Whether a client listener takes the port of that place.
    func hasClients(at place: HostAndPort) -> Bool {
        clientAddresses.contains { _, client in
            Self.overlap(client.host == "localhost" ? HostAndPort(host: "127.0.0.1", port: client.port) : client, place)
        }
    }
}
