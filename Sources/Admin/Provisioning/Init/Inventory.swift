import ClusterCore
import HengeCommands
import Settings

/// The contents of `cluster.json`: the nodes and applications of a cluster, and the first settings for them.
struct Inventory: Codable, Equatable {
    static let fileName = "cluster.json"
    static let defaultPort = 11211
    /// The limit leaves room for the gateways' ports.
    static let portRange = 1...64_000
    /// The nodes' certificate names every node, and must fit into a TLS handshake.
    private static let nodesMax = 256
    /// Only the first nodes are seeds, so that a further node changes no settings and restarts nothing.
    private static let seedsMax = 3
    // The distances from `port`. Each gateway has a client port, and its admin port after that.
    private static let (clusterOffset, adminOffset, tlsOffset, gatewayOffset) = (1, 2, 3, 10)
    private static let seedsComment =
        "# 'henge init' never changes this file. When the seeds change, only the bundle gets the new ones."

    let name: String
    /// The plain client port, which stays closed. All other ports follow it.
    let port: Int
    private(set) var nodes: [String] = []
    private(set) var applications: [String] = []
    /// Ports are not reused: a removed application that still runs must not reach another tenant.
    private var gatewaysMade = 0
    /// The revision of the newest bundle. It is 0 until the first run has written all secrets.
    var revision = 0
    /// The seeds that each settings file had when `seeds` last changed, by its path in the directory. Its bundle gets `seeds`
    /// instead, until the operator gives the file others.
    var outdatedSeeds: [String: [String]]?

    init(port: Int) {
        (name, self.port) = ("henge-" + [UInt8].random(6).hexadecimal, port)
    }

    var seeds: [String] { nodes.prefix(Self.seedsMax).map { address($0, Self.clusterOffset) } }

    /// Throws if an edit of the file has left it unusable.
    func validate() throws {
        guard Self.portRange.contains(port), (0...Int(UInt16.max)).contains(gatewaysMade),
            (0..<1 << 40).contains(revision)
        else { throw CommandError(.usage, "\(Self.fileName) has a number that is out of range: restore the file") }
        for node in nodes { _ = try Names.host(node) }
        for application in applications { try Names.checkApplication(application) }
    }

    mutating func changeNodes(adding added: [String], removing removed: [String]) throws {
        for host in removed where !nodes.contains(host) {
            throw CommandError(.usage, "the cluster has no node \(host); it has \(nodes.joined(separator: ", "))")
        }
        for host in added where !nodes.contains(host) { nodes.append(host) }
        nodes.removeAll(where: removed.contains)
        guard (1...Self.nodesMax).contains(nodes.count) else {
            throw CommandError(.usage, "a cluster needs 1 to \(Self.nodesMax) nodes, not \(nodes.count)")
        }
        if let local = nodes.first(where: Names.isLoopback), let remote = nodes.first(where: { !Names.isLoopback($0) })
        {
            throw CommandError(.usage, "\(remote) cannot reach \(local), which is a loopback address: name its host")
        }
    }

    /// Returns the settings of the application's gateways.
    mutating func add(application: String) throws -> String {
        let offset = Self.gatewayOffset + 2 * gatewaysMade
        guard port + offset < UInt16.max else {
            throw CommandError(.usage, "no port is left for the gateway of \(application): create a new cluster")
        }
        applications.append(application)
        gatewaysMade += 1
        return """
            # Settings of the gateways of \(application). 'henge config sample' explains every setting.
            \(Self.seedsComment)

            [client]
            # 'henge setup' adds the unix socket \(ClientSocket.fileName(of: application)), which needs no login.
            listen = \(SettingValue.list([address("127.0.0.1", offset)]).toml)
            users-file = "\(SetupBundle.File.users.rawValue)"

            [cluster]
            name = "\(name)"
            seeds = \(SettingValue.list(seeds).toml)
            gateway-key-file = "\(SetupBundle.File.gatewayKey.rawValue)"

            [admin]
            listen = "\(address("127.0.0.1", offset + 1))"

            """
    }

    mutating func remove(application: String) { applications.removeAll { $0 == application } }

    /// The settings of a new cluster's nodes.
    var nodeSettings: String {
        typealias File = SetupBundle.File
        let isIPv6 = nodes.contains { $0.contains(":") }
        let any = isIPv6 ? "::" : "0.0.0.0"
        // Nodes on loopback share a machine.
        let memory = nodes.allSatisfy(Names.isLoopback) ? "64MiB" : "50%"
        return """
            # Settings of all nodes. 'henge config sample' explains every setting.
            \(Self.seedsComment)

            [client]
            listen = "none"
            listen-tls = \(SettingValue.list([address(any, Self.tlsOffset)]).toml)
            tls-certificate = "\(File.certificate.rawValue)"
            tls-key = "\(File.certificate.rawValue)"
            users-file = "\(File.users.rawValue)"

            [cluster]
            name = "\(name)"
            listen = "\(address(any, Self.clusterOffset))"
            seeds = \(SettingValue.list(seeds).toml)
            key-file = "\(File.clusterKey.rawValue)"
            gateways-file = "\(File.gateways.rawValue)"

            [store]
            memory = "\(memory)"

            [admin]
            listen = "\(address(any, Self.adminOffset))"
            tokens-file = "\(File.tokens.rawValue)"
            tls-certificate = "\(File.certificate.rawValue)"
            tls-key = "\(File.certificate.rawValue)"
            hide-keys = true

            """
    }

    private func address(_ host: String, _ offset: Int) -> String {
        HostAndPort(host: host, port: UInt16(port + offset)).description
    }
}
