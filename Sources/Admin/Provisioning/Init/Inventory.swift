import ClusterCore
import HengeCommands
import Reactor
import Settings

/// The contents of `cluster.json`: the nodes and applications of a cluster, and the first settings for them.
struct Inventory: Codable, Equatable {
    static let fileName = "cluster.json"
    static let defaultPort = 11211
    /// That of the first application of a cluster with the default port.
    static var defaultGatewayPort: Int { defaultPort + gatewayOffset }
    /// `cluster.forget-after` in a group, unless the settings have another value.
    static let forgetAfter = "1h"
    /// The limit leaves room for the gateways' ports.
    static let portRange = 1...64_000
    /// Limits the nodes and the TLS names together. Their certificate must fit into a TLS handshake.
    private static let namesMax = 256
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
    /// The DNS name of machines that need not be among `nodes`.
    private(set) var group: String?
    /// Further names in the certificate.
    private(set) var tlsNames: [String]?
    var applications: [String] = []
    private var gatewaysMade = 0
    /// The revision of the newest bundle. It is 0 until the first run has written all secrets.
    var revision = 0
    /// The seeds that each settings file had when `seeds` last changed, by its path in the directory. Its bundle gets `seeds`
    /// instead, until the operator gives the file others.
    var outdatedSeeds: [String: [String]]?
    /// The SHA-256 of each gateway key that must be gone before a `Revocation` ends; nil unless one is in progress.
    var leakedKeys: [String]?
    /// By application, the SHA-256 of the default `gateway.toml` that stands in for a lost one, until the operator edits it.
    /// Nil unless the directory was rebuilt.
    var standInSettings: [String: String]?

    init(port: Int) {
        (name, self.port) = ("henge-" + [UInt8].random(6).hexadecimal, port)
    }

    /// For the cluster of a nodes' bundle.
    init(recovering bundle: SetupBundle) throws {
        (name, port) = (bundle.manifest.cluster, Int(bundle.settings.clusterListen.port) - Self.clusterOffset)
        (nodes, group) = (bundle.manifest.nodes ?? [], bundle.manifest.group)
        let known = certifiedNames
        let further = try Certificate.subjects(pem: bundle[.certificate] ?? "").filter { !known.contains($0) }
        if !further.isEmpty { tlsNames = further }
        try validate()
    }

    /// Revisions follow the time, in hundredths of a second, so that `henge app` and a restored or rebuilt directory continue them.
    static func nextRevision(after last: Int = 0) -> Int {
        max(last + 1, Int(SystemClock.read().unixMilliseconds / 10))
    }

    /// What a run of `henge init` changes about the cluster's names.
    struct NameChange {
        var nodes: (added: [String], removed: [String])
        var tlsNames: (added: [String], removed: [String])
        var group: String?
    }

    /// The hosts that clients and gateways are given.
    var servers: [String] { group.map { [$0] } ?? nodes }

    var seeds: [String] { servers.prefix(Self.seedsMax).map { address($0, Self.clusterOffset) } }

    var certifiedNames: [String] {
        (hosts + (tlsNames ?? []) + ["localhost", "127.0.0.1"]).reduce(into: []) {
            if !$0.contains($1) { $0.append($1) }
        }
    }

    private var hosts: [String] { nodes + (group.map { [$0] } ?? []) }

    /// Throws if an edit of the file has left it unusable.
    func validate() throws {
        guard Self.portRange.contains(port), (0...Int(UInt16.max)).contains(gatewaysMade),
            (0..<1 << 40).contains(revision)
        else { throw CommandError(.usage, "\(Self.fileName) has a number that is out of range: restore the file") }
        if name.isEmpty { throw CommandError(.usage, "\(Self.fileName) has an empty name: restore the file") }
        for node in nodes { _ = try Names.host(node) }
        _ = try (group.map(Names.group), tlsNames?.map(Names.tlsName))
        for application in applications { try Names.checkApplication(application) }
    }

    mutating func apply(_ change: NameChange) throws {
        func changed(_ list: [String], by edit: (added: [String], removed: [String]), _ kind: String) throws -> [String]
        {
            for name in edit.removed where !list.contains(name) {
                let known = list.isEmpty ? "none" : list.joined(separator: ", ")
                throw CommandError(.usage, "the cluster has no \(kind) \(name); it has \(known)")
            }
            return (list + edit.added).reduce(into: []) {
                if !$0.contains($1), !edit.removed.contains($1) { $0.append($1) }
            }
        }
        var names = tlsNames ?? []
        // Clients may still use the group's previous name.
        if let group, change.group ?? group != group { names.append(group) }
        names = try changed(names, by: change.tlsNames, "TLS name")
        nodes = try changed(nodes, by: change.nodes, "node")
        (group, tlsNames) = (change.group ?? group, names.isEmpty ? nil : names)
        guard !hosts.isEmpty, nodes.count + names.count <= Self.namesMax else {
            throw CommandError(
                .usage,
                """
                a cluster needs 1 to \(Self.namesMax) nodes and TLS names, among them a node unless it has a --group; this \
                one would have \(nodes.count) and \(names.count)
                """
            )
        }
        if let local = hosts.first(where: Names.isLoopback), let remote = hosts.first(where: { !Names.isLoopback($0) })
        {
            throw CommandError(.usage, "\(remote) cannot reach \(local), which is a loopback address: name its host")
        }
    }

    /// Returns the client port for the gateways of a new cluster's next application.
    mutating func takePort() throws -> UInt16 {
        let offset = Self.gatewayOffset + 2 * gatewaysMade
        guard port + offset < UInt16.max else {
            throw CommandError(.usage, "no port is left for a gateway: pass a lower --port")
        }
        gatewaysMade += 1
        return UInt16(port + offset)
    }

    static func gatewaySettings(of application: String, port: Int, cluster name: String, seeds: [String]) -> String {
        """
        # Settings of the gateways of \(application). 'henge config sample' explains every setting.
        \(seedsComment)

        [client]
        # 'henge setup' adds the unix socket \(ClientSocket.fileName(of: application)), which needs no login.
        listen = \(SettingValue.list(["127.0.0.1:\(port)"]).toml)

        [cluster]
        name = \(SettingValue.string(name).toml)
        seeds = \(SettingValue.list(seeds).toml)
        gateway-key-file = "\(SetupBundle.File.gatewayKey.rawValue)"

        [admin]
        listen = "127.0.0.1:\(port + 1)"

        """
    }

    /// The settings of a new cluster's nodes.
    var nodeSettings: String {
        typealias File = SetupBundle.File
        let isIPv6 = nodes.contains { $0.contains(":") }
        let any = isIPv6 ? "::" : "0.0.0.0"
        // Nodes on loopback share a machine.
        let memory = hosts.allSatisfy(Names.isLoopback) ? "64MiB" : "50%"
        let forgetting = group == nil ? "" : "forget-after = \"\(Self.forgetAfter)\"\n"
        return """
            # Settings of all nodes. 'henge config sample' explains every setting.
            \(Self.seedsComment)

            [client]
            listen = "none"
            listen-tls = \(SettingValue.list([address(any, Self.tlsOffset)]).toml)
            tls-certificate = "\(File.certificate.rawValue)"
            tls-key = "\(File.certificate.rawValue)"

            [cluster]
            name = "\(name)"
            listen = "\(address(any, Self.clusterOffset))"
            seeds = \(SettingValue.list(seeds).toml)
            \(forgetting)key-file = "\(File.clusterKey.rawValue)"

            [store]
            memory = "\(memory)"

            [admin]
            listen = "\(address(any, Self.adminOffset))"
            tls-certificate = "\(File.certificate.rawValue)"
            tls-key = "\(File.certificate.rawValue)"
            hide-keys = true

            """
    }

    private func address(_ host: String, _ offset: Int) -> String {
        HostAndPort(host: host, port: UInt16(port + offset)).description
    }
}
