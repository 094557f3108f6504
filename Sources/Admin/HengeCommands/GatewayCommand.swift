import ArgumentParser
import Settings

/// Runs a gateway. It has one flag for each row of `SettingsTable.gateway`.
struct GatewayCommand: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "gateway",
        abstract: "Run a gateway: a local address for an application, which outlasts the loss of any node.",
        discussion: """
            A gateway is no member of the cluster. It sends each request to the node that serves it. \
            Flags override environment variables, which override the --config file; the names are those of a node.
            """
    )

    @Option(
        help: ArgumentHelp("name of the gateway in its log and metrics; defaults to the host name", valueName: "NAME")
    ) var name: String?
    @Option(
        help: ArgumentHelp(
            "zone of this host; reads go to a replica in this zone if its node has --reads nearest",
            valueName: "ZONE"
        )
    ) var zone: String?
    @Option(
        help: ArgumentHelp(
            "addresses for unencrypted memcached clients (default 127.0.0.1:11211), or 'none'",
            valueName: "ADDR,…"
        )
    ) var listen: [String] = []
    @Option(help: help("client.listen-tls", "ADDR,…")) var listenTls: [String] = []
    @Option(help: help("client.tls-certificate", "FILE"), completion: .file()) var tlsCertificate: String?
    @Option(help: help("client.tls-key", "FILE"), completion: .file()) var tlsKey: String?
    @Option(help: help("client.tls-client-ca", "FILE"), completion: .file()) var tlsClientCa: String?
    @Option(help: help("client.tls-minimum", "VERSION")) var tlsMinimum: String?
    @Option(help: help("client.unix-socket", "PATH"), completion: .file()) var unixSocket: String?
    @Option(help: help("client.unix-mode", "MODE")) var unixMode: String?
    @Option(
        help: ArgumentHelp(
            """
            file with client users, passwords and permissions, managed with 'henge user'; if unset, \
            clients need no password
            """,
            valueName: "FILE"
        ),
        completion: .file()
    ) var usersFile: String?
    @Option(help: help("client.max-connections", "N")) var maxConnections: String?
    @Option(help: help("client.idle-timeout", "TIME")) var idleTimeout: String?
    @Option(help: help("client.read-timeout", "TIME")) var readTimeout: String?
    @Option(help: help("client.write-timeout", "TIME")) var writeTimeout: String?
    @Option(help: help("client.backlog", "N")) var backlog: String?
    @Flag(help: ArgumentHelp("refuse flush_all from this gateway's clients")) var disableFlushAll = false
    @Flag(help: help("client.disable-watch", "")) var disableWatch = false
    @Option(help: ArgumentHelp("cluster addresses of some nodes (default port 11212)", valueName: "ADDR,…")) var seeds:
        [String] = []
    @Option(help: ArgumentHelp("cluster name, as on the nodes", valueName: "NAME")) var clusterName: String?
    @Option(
        help: ArgumentHelp(
            "file with the key from 'henge gateway-key add'; needed if the nodes have a cluster key",
            valueName: "FILE"
        ),
        completion: .file()
    ) var gatewayKeyFile: String?
    @Option(
        help: ArgumentHelp("number of worker threads, each with a connection to every node (default 1)", valueName: "N")
    ) var workers: String?
    @Option(
        help: ArgumentHelp(
            "memory for requests and replies in transit; when it is used up, clients with large values slow down",
            valueName: "SIZE"
        )
    ) var bufferMemory: String?
    @Option(help: ArgumentHelp("maximum size of an item; set it as on the nodes", valueName: "SIZE")) var maxItemSize:
        String?
    @Option(
        help: ArgumentHelp(
            "memory for copies of hot values; 0 for none (default 64M, at most a quarter of the cgroup's limit)",
            valueName: "SIZE"
        )
    ) var nearMemory: String?
    @Option(help: ArgumentHelp("smallest value that is kept there (default 1K)", valueName: "SIZE")) var nearMinItem:
        String?
    @Option(help: help("cache-aside.max-open-misses", "N")) var maxOpenMisses: String?
    // Accepted only to be refused with the reason: a gateway follows the cluster's values.
    @Option(help: .private) var cacheAside: String?
    @Option(help: .private) var cacheAsideWait: String?
    @Option(help: .private) var cacheAsideWindow: String?
    @Option(help: ArgumentHelp("how long /readyz fails after SIGTERM before the client port closes", valueName: "TIME"))
    var stopDelay: String?
    @Option(help: help("admin.listen", "ADDR")) var admin: String?
    @Option(
        help: ArgumentHelp(
            "path of an admin unix socket, which 'henge restart' and 'henge reload' can use without a token",
            valueName: "PATH"
        ),
        completion: .file()
    ) var adminSocket: String?
    @Option(
        help: ArgumentHelp(
            "file with the tokens and roles for the admin port, managed with 'henge token'",
            valueName: "FILE"
        ),
        completion: .file()
    ) var tokensFile: String?
    @Option(help: help("admin.tls-certificate", "FILE"), completion: .file()) var adminTlsCertificate: String?
    @Option(help: help("admin.tls-key", "FILE"), completion: .file()) var adminTlsKey: String?
    @Option(help: help("admin.metrics-listen", "ADDR")) var metricsListen: String?
    @Flag(help: help("admin.insecure", "")) var adminInsecure = false
    @Option(help: help("log.level", "LEVEL")) var logLevel: String?
    @Option(help: ArgumentHelp("the settings file (TOML)", valueName: "FILE"), completion: .file()) var config: String?

    func run(in context: CommandContext) async throws -> ExitStatus {
        let given: [(key: String, text: String?)] = [
            ("name", name), ("zone", zone), ("client.listen", Self.joined(listen)),
            ("client.listen-tls", Self.joined(listenTls)), ("client.tls-certificate", tlsCertificate),
            ("client.tls-key", tlsKey), ("client.tls-client-ca", tlsClientCa), ("client.tls-minimum", tlsMinimum),
            ("client.unix-socket", unixSocket), ("client.unix-mode", unixMode), ("client.users-file", usersFile),
            ("client.max-connections", maxConnections), ("client.idle-timeout", idleTimeout),
            ("client.read-timeout", readTimeout), ("client.write-timeout", writeTimeout), ("client.backlog", backlog),
            ("client.disable-flush-all", disableFlushAll ? "true" : nil), ("cluster.seeds", Self.joined(seeds)),
            ("cluster.name", clusterName), ("cluster.gateway-key-file", gatewayKeyFile), ("workers", workers),
            ("store.buffer-memory", bufferMemory), ("store.max-item-size", maxItemSize), ("stop.delay", stopDelay),
            ("admin.listen", admin), ("admin.socket", adminSocket), ("admin.tokens-file", tokensFile),
            ("admin.tls-certificate", adminTlsCertificate), ("admin.tls-key", adminTlsKey),
            ("admin.metrics-listen", metricsListen), ("admin.insecure", adminInsecure ? "true" : nil),
            ("log.level", logLevel), ("client.disable-watch", disableWatch ? "true" : nil),
            ("cache-aside.max-open-misses", maxOpenMisses), ("cache-aside.prefixes", cacheAside),
            ("cache-aside.wait", cacheAsideWait), ("cache-aside.window", cacheAsideWindow),
            ("store.near-memory", nearMemory), ("store.near-min-item", nearMinItem),
        ]
        var flags = NodeFlags()
        (flags.isGateway, flags.file) = (true, config)
        flags.values = given.compactMap { key, text in
            text.map { FlagValue(key: key, flag: SettingsTable.setting(key)?.flag ?? key, text: $0) }
        }
        return try await Serve.run(flags, in: context)
    }

    private static func help(_ key: String, _ value: String) -> ArgumentHelp { SettingsFlags.help(key, value) }

    private static func joined(_ repeated: [String]) -> String? {
        repeated.isEmpty ? nil : repeated.joined(separator: ",")
    }
}
