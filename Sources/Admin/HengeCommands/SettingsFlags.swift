import ArgumentParser
import Settings

/// The flags that set a node up: one for each row of `SettingsTable` but the gateway's key. `MemcachedOptions` reads memcached's.
///
/// All are optional text without defaults: what is not given must not hide what the file or the environment says, and
/// values of one form are read in one place.
struct SettingsFlags: ParsableArguments {
    @Option(name: .long, help: help("name", "NAME")) var name: String?
    @Option(name: .customLong("data-dir"), help: help("data-dir", "DIR"), completion: .directory) var dataDirectory:
        String?
    @Option(name: .long, help: help("workers", "N")) var workers: String?
    @Option(name: .long, help: help("zone", "ZONE")) var zone: String?
    @Option(name: .long, help: help("weight", "W")) var weight: String?
    @Flag(name: .long, help: help("witness", "")) var witness = false
    @Option(name: .long, help: help("client.listen", "ADDR,…")) var listen: [String] = []
    @Option(name: .customLong("listen-tls"), help: help("client.listen-tls", "ADDR,…")) var listenTLS: [String] = []
    @Option(name: .customLong("tls-certificate"), help: help("client.tls-certificate", "FILE"), completion: .file())
    var tlsCertificate: String?
    @Option(name: .customLong("tls-key"), help: help("client.tls-key", "FILE"), completion: .file()) var tlsKey: String?
    @Option(name: .customLong("tls-client-ca"), help: help("client.tls-client-ca", "FILE"), completion: .file())
    var tlsClientCA: String?
    @Option(name: .customLong("tls-minimum"), help: help("client.tls-minimum", "VERSION")) var tlsMinimum: String?
    @Option(name: .customLong("unix-socket"), help: help("client.unix-socket", "PATH"), completion: .file())
    var unixSocket: String?
    @Option(name: .customLong("unix-mode"), help: help("client.unix-mode", "MODE")) var unixMode: String?
    @Option(name: .customLong("users-file"), help: help("client.users-file", "FILE"), completion: .file())
    var usersFile: String?
    @Option(name: .customLong("max-connections"), help: help("client.max-connections", "N")) var maxConnections: String?
    @Option(name: .customLong("idle-timeout"), help: help("client.idle-timeout", "TIME")) var idleTimeout: String?
    @Option(name: .long, help: help("client.read-timeout", "TIME")) var readTimeout: String?
    @Option(name: .long, help: help("client.write-timeout", "TIME")) var writeTimeout: String?
    @Option(name: .long, help: help("client.backlog", "N")) var backlog: String?
    @Option(name: .long, help: help("client.listings", "SCOPE")) var listings: String?
    @Flag(name: .long, help: help("client.disable-flush-all", "")) var disableFlushAll = false
    @Flag(name: .long, help: help("client.disable-watch", "")) var disableWatch = false
    @Option(name: .customLong("cluster-name"), help: help("cluster.name", "NAME")) var clusterName: String?
    @Option(name: .customLong("cluster-key-file"), help: help("cluster.key-file", "FILE"), completion: .file())
    var clusterKeyFile: String?
    @Option(name: .long, help: help("cluster.gateways-file", "FILE"), completion: .file()) var gatewaysFile: String?
    @Option(name: .long, help: help("cluster.max-gateway-links", "N")) var maxGatewayLinks: String?
    @Option(name: .long, help: help("cluster.gossip", "TRANSPORT")) var gossip: String?
    @Flag(name: .long, help: help("cluster.insecure", "")) var insecure = false
    @Option(name: .long, help: help("cluster.listen", "ADDR")) var cluster: String?
    @Option(name: .long, help: help("cluster.advertise", "ADDR")) var advertise: String?
    @Option(name: .long, help: help("cluster.seeds", "ADDR,…")) var seeds: [String] = []
    @Option(name: .long, help: help("cluster.replicas", "N")) var replicas: String?
    @Option(name: .long, help: help("cluster.partition", "POLICY")) var partition: String?
    @Option(name: .customLong("fence-delay"), help: help("cluster.fence-delay", "TIME")) var fenceDelay: String?
    @Option(name: .long, help: help("cluster.cas-bits", "BITS")) var casBits: String?
    @Option(name: .long, help: help("cluster.reads", "PLACE")) var reads: String?
    @Option(name: .customLong("fill-delay"), help: help("cluster.fill-delay", "TIME")) var fillDelay: String?
    @Option(name: .long, help: help("cluster.rebalance-rate", "SIZE")) var rebalanceRate: String?
    @Option(name: .customLong("finalize-delay"), help: help("cluster.finalize-delay", "TIME")) var finalizeDelay:
        String?
    @Option(name: .long, help: help("store.memory", "SIZE")) var memory: String?
    @Option(name: .long, help: help("store.buffer-memory", "SIZE")) var bufferMemory: String?
    @Option(name: .customLong("max-item-size"), help: help("store.max-item-size", "SIZE")) var maxItemSize: String?
    @Option(name: .long, help: help("store.compression", "METHOD")) var compression: String?
    @Flag(name: .long, help: help("store.save-on-stop", "")) var saveOnStop = false
    @Option(name: .long, help: help("store.saved-lifetime", "TIME")) var savedLifetime: String?
    @Option(name: .long, help: help("disk.path", "DIR"), completion: .directory) var diskPath: String?
    @Option(name: .long, help: help("disk.size", "SIZE")) var diskSize: String?
    @Option(name: .long, help: help("disk.min-item", "SIZE")) var diskMinItem: String?
    @Option(name: .long, help: help("disk.read-timeout", "TIME")) var diskReadTimeout: String?
    @Option(name: .long, help: help("disk.write-budget", "SIZE")) var diskWriteBudget: String?
    @Option(name: .long, help: help("cache-aside.prefixes", "PREFIX,…")) var cacheAside: [String] = []
    @Option(name: .long, help: help("cache-aside.wait", "TIME")) var cacheAsideWait: String?
    @Option(name: .long, help: help("cache-aside.window", "TIME")) var cacheAsideWindow: String?
    @Option(name: .long, help: help("cache-aside.max-open-misses", "N")) var maxOpenMisses: String?
    @Option(name: .customLong("on-stop"), help: help("stop.on-stop", "POLICY")) var onStop: String?
    @Option(name: .long, help: help("stop.delay", "TIME")) var stopDelay: String?
    @Option(name: .long, help: help("admin.listen", "ADDR")) var admin: String?
    @Option(name: .customLong("admin-socket"), help: help("admin.socket", "PATH"), completion: .file()) var adminSocket:
        String?
    @Option(name: .customLong("tokens-file"), help: help("admin.tokens-file", "FILE"), completion: .file())
    var tokensFile: String?
    @Option(
        name: .customLong("admin-tls-certificate"),
        help: help("admin.tls-certificate", "FILE"),
        completion: .file()
    ) var adminCertificate: String?
    @Option(name: .customLong("admin-tls-key"), help: help("admin.tls-key", "FILE"), completion: .file())
    var adminKey: String?
    @Option(name: .customLong("metrics-listen"), help: help("admin.metrics-listen", "ADDR")) var metricsListen: String?
    @Option(name: .customLong("prefix-separator"), help: help("admin.prefix-separator", "CHARACTER"))
    var prefixSeparator: String?
    @Flag(name: .customLong("admin-insecure"), help: help("admin.insecure", "")) var adminInsecure = false
    @Flag(name: .long, help: help("admin.hide-keys", "")) var adminHideKeys = false
    @Option(name: .customLong("log-level"), help: help("log.level", "LEVEL")) var logLevel: String?

    @Option(name: .long, help: ArgumentHelp("the settings file (TOML)", valueName: "FILE"), completion: .file())
    var config: String?

    @Option(
        name: .long,
        help: ArgumentHelp("a file with memcached's options, such as /etc/memcached.conf", valueName: "FILE"),
        completion: .file()
    ) var memcachedConfig: String?

    @OptionGroup var memcached: CommonMemcachedFlags

    static func help(_ key: String, _ value: String) -> ArgumentHelp {
        guard let setting = SettingsTable.setting(key) else { preconditionFailure("no setting '\(key)'") }
        return ArgumentHelp(stringLiteral: setting.help).named(value)
    }

    func parsed(in context: CommandContext) -> NodeFlags {
        var flags = NodeFlags()
        (flags.file, flags.memcachedFile) = (config, memcachedConfig)
        (flags.values, flags.memcachedArguments) = (values(), context.memcachedArguments)
        return flags
    }

    private func values() -> [FlagValue] {
        var values: [FlagValue] = []
        func add(_ key: String, _ flag: String, _ text: String?) {
            if let text { values.append(FlagValue(key: key, flag: flag, text: text)) }
        }
        func add(_ key: String, _ flag: String, _ repeated: [String]) {
            add(key, flag, repeated.isEmpty ? nil : repeated.joined(separator: ","))
        }
        add("name", "--name", name)
        add("data-dir", "--data-dir", dataDirectory)
        add("workers", "--workers", workers)
        add("zone", "--zone", zone)
        add("weight", "--weight", weight)
        add("witness", "--witness", witness ? "true" : nil)
        add("client.listen", "--listen", listen)
        add("client.listen-tls", "--listen-tls", listenTLS)
        add("client.tls-certificate", "--tls-certificate", tlsCertificate)
        add("client.tls-key", "--tls-key", tlsKey)
        add("client.tls-client-ca", "--tls-client-ca", tlsClientCA)
        add("client.tls-minimum", "--tls-minimum", tlsMinimum)
        add("client.unix-socket", "--unix-socket", unixSocket)
        add("client.unix-mode", "--unix-mode", unixMode)
        add("client.users-file", "--users-file", usersFile)
        add("client.max-connections", "--max-connections", maxConnections)
        add("client.idle-timeout", "--idle-timeout", idleTimeout)
        add("client.read-timeout", "--read-timeout", readTimeout)
        add("client.write-timeout", "--write-timeout", writeTimeout)
        add("client.backlog", "--backlog", backlog)
        add("client.listings", "--listings", listings)
        add("client.disable-flush-all", "--disable-flush-all", disableFlushAll ? "true" : nil)
        add("client.disable-watch", "--disable-watch", disableWatch ? "true" : nil)
        add("cluster.name", "--cluster-name", clusterName)
        add("cluster.key-file", "--cluster-key-file", clusterKeyFile)
        add("cluster.gateways-file", "--gateways-file", gatewaysFile)
        add("cluster.max-gateway-links", "--max-gateway-links", maxGatewayLinks)
        add("cluster.gossip", "--gossip", gossip)
        add("cluster.insecure", "--insecure", insecure ? "true" : nil)
        add("cluster.listen", "--cluster", cluster)
        add("cluster.advertise", "--advertise", advertise)
        add("cluster.seeds", "--seeds", seeds)
        add("cluster.replicas", "--replicas", replicas)
        add("cluster.partition", "--partition", partition)
        add("cluster.fence-delay", "--fence-delay", fenceDelay)
        add("cluster.cas-bits", "--cas-bits", casBits)
        add("cluster.reads", "--reads", reads)
        add("cluster.fill-delay", "--fill-delay", fillDelay)
        add("cluster.rebalance-rate", "--rebalance-rate", rebalanceRate)
        add("cluster.finalize-delay", "--finalize-delay", finalizeDelay)
        add("store.memory", "--memory", memory)
        add("store.buffer-memory", "--buffer-memory", bufferMemory)
        add("store.max-item-size", "--max-item-size", maxItemSize)
        add("store.compression", "--compression", compression)
        add("store.save-on-stop", "--save-on-stop", saveOnStop ? "true" : nil)
        add("store.saved-lifetime", "--saved-lifetime", savedLifetime)
        add("disk.path", "--disk-path", diskPath)
        add("disk.size", "--disk-size", diskSize)
        add("disk.min-item", "--disk-min-item", diskMinItem)
        add("disk.read-timeout", "--disk-read-timeout", diskReadTimeout)
        add("disk.write-budget", "--disk-write-budget", diskWriteBudget)
        add("cache-aside.prefixes", "--cache-aside", cacheAside)
        add("cache-aside.wait", "--cache-aside-wait", cacheAsideWait)
        add("cache-aside.window", "--cache-aside-window", cacheAsideWindow)
        add("cache-aside.max-open-misses", "--max-open-misses", maxOpenMisses)
        add("stop.on-stop", "--on-stop", onStop)
        add("stop.delay", "--stop-delay", stopDelay)
        add("admin.listen", "--admin", admin)
        add("admin.socket", "--admin-socket", adminSocket)
        add("admin.tokens-file", "--tokens-file", tokensFile)
        add("admin.tls-certificate", "--admin-tls-certificate", adminCertificate)
        add("admin.tls-key", "--admin-tls-key", adminKey)
        add("admin.metrics-listen", "--metrics-listen", metricsListen)
        add("admin.prefix-separator", "--prefix-separator", prefixSeparator)
        add("admin.insecure", "--admin-insecure", adminInsecure ? "true" : nil)
        add("admin.hide-keys", "--admin-hide-keys", adminHideKeys ? "true" : nil)
        add("log.level", "--log-level", logLevel)
        return values
    }
}

extension NodeFlags {
    /// The settings of a node: these flags over the environment over the file over defaults.
    func resolve(in context: CommandContext) throws -> ResolvedSettings {
        var layers = SettingsLayers(host: context.host)
        try layers.take(self) { try context.readFile($0, SettingsFile.bytesMax) }
        (layers.environment, layers.hasFile) = (context.environment, context.hasFile)
        layers.isWritable = context.isWritable
        return try layers.resolve()
    }
}

extension ArgumentHelp {
    fileprivate func named(_ value: String) -> ArgumentHelp {
        var help = self
        help.valueName = value
        return help
    }
}
