package import ClusterCore

// Settings of a node.
//
// A setting appears as a key of the file, an environment variable and a flag, and in the help, the sample and the
// reference. Lists that repeat it drift apart, so `SettingsTable` declares it once, and all else derives from that.
//
// Four layers (defaults, file, environment, flags) are reduced to pairs of setting and value and applied in order. The
// last layer that sets a value is recorded as its origin. `validate()` then checks the result for contradictions.

/// The values of all settings of a node or gateway, with their defaults.
package struct NodeSettings: Hashable, Sendable {
    /// The node's name, unique in its cluster. 1 to 63 letters, digits, `.`, `_`, `-`. The host's name by default.
    package var name: String

    /// Where the node keeps its id and generation, a few kilobytes. The caller creates it if it is missing.
    package var dataDirectory: String

    /// Where memcache clients connect by unencrypted TCP. At most `listenersMax` addresses; empty if clients use only
    /// TLS or a unix socket. See `DefaultListener` for its default.
    package var clientListen = DefaultListener.loopback.places

    /// Where memcache clients connect by TLS. At most `listenersMax` places; needs certificate and key.
    package var tlsListen: [HostAndPort] = []

    /// The elements of these two settings that name a tenant, and so are in neither of the lists above.
    package var tenantListeners: [TenantListener] = []

    /// PEM files: the certificate chain presented to clients, and its private key.
    package var tlsCertificate: String?
    package var tlsKey: String?

    /// The CA file (PEM) for client certificates, which are required without a users file. Nil: none are requested.
    package var tlsClientAuthority: String?

    /// The minimum TLS version.
    package var tlsMinimum = TLSVersion.v12

    /// The path of a unix socket for local clients, which costs half as much as TCP, and its file mode. Connecting
    /// needs write permission.
    package var unixSocket: String?
    package var unixMode = 0o700
    /// The group of all client sockets; see `SocketGroup`. Nil: the one that a new file gets.
    package var unixGroup: String?

    /// The file of client users, the same on all nodes. Nil: no login is required.
    package var usersFile: String?

    /// Where the other nodes connect, UDP and TCP on one port.
    package var clusterListen = HostAndPort(host: "0.0.0.0", port: 11212)

    /// Where `henge` commands, probes and scrapers connect, by HTTP. Callers on loopback may read; everything else
    /// needs a token.
    package var adminListen = HostAndPort(host: "127.0.0.1", port: 11213)

    /// The socket of the node's administrators, who may do everything there.
    package var adminSocket: String
    /// The permissions of its file. A unit's is open to its group.
    package let adminSocketMode: UInt32

    /// The file of admin tokens and their roles, the same on all nodes.
    package var tokensFile: String?

    /// PEM files: the admin port's certificate and its private key. Nil: unencrypted HTTP.
    package var adminCertificate: String?
    package var adminKey: String?

    /// Allows the admin port to listen beyond loopback without TLS and tokens, with read access for anyone.
    package var isAdminInsecure = false

    /// Another port beside `adminListen`, for probes and scrapers only, who need no token there.
    package var metricsListen: HostAndPort?

    /// The ASCII character whose first occurrence ends a key's prefix, by which requests are counted.
    package var prefixSeparator = UInt8(ascii: ":")

    /// The address or name, without a port, by which other nodes reach this one. Nil: the local end of the route to
    /// the first seed.
    package var advertise: String?

    /// The name of the cluster. Nodes with another cluster name are rejected. 1 to 63 bytes.
    package var clusterName = "henge"

    /// The file with the cluster key (32 bytes in base64), which grants membership. Nil: cluster traffic is
    /// unencrypted, and on loopback only unless `isInsecure`. After joining, the keys in the data directory apply.
    package var clusterKeyFile: String?
    /// The file with the keys of the gateways that may connect, the same on all nodes.
    package var gatewaysFile: String?
    package var maxGatewayLinks = 16_384
    /// The file with a gateway's own key.
    package var gatewayKeyFile: String?
    /// The near cache, for all workers together; 0 is none. See also `sharedNearBytes`.
    package var nearMemoryBytes = 64 << 20
    package var nearItemBytesMin = 1024
    /// Nil: where the clock is trusted.
    package var readsLocally: Bool?
    package var localReadsAfterMilliseconds: UInt64 = 1000
    package var maxLocalKeys = 65_536
    /// A worker's share must be at least this.
    package static let nearWorkerBytesMin = 256 << 10
    /// Whether these are the settings of `henge gateway`.
    package let isGateway: Bool

    /// How nodes gossip. Where a network drops UDP, `tcp` on all nodes.
    package var gossip = GossipTransport.udp

    /// Without a cluster key, listen for nodes beyond loopback all the same: whoever reaches the port can take the
    /// cluster over.
    package var isInsecure = false

    /// Nodes to ask for the cluster, by name or address; resolved again while the node is alone. At most `seedsMax`.
    package var seeds: [HostAndPort] = []

    /// Replicas of each item in addition to the primary, 0 to 4. Each tolerates one more simultaneous failure, and
    /// costs its share of memory and one more acknowledgement per write.
    package var replicas = 1

    /// Memory for items, their index included, in bytes. At least `memoryBytesMin`, at most `memoryBytesAvailable`.
    package var memoryBytes = 64 << 20
    /// The part of `memoryBytes` that the store leaves to the rest of the process; see `MemoryAllowance`.
    package var withheldBytes = 0
    /// Nil unless the node has to fit into a memory limit.
    var memoryAllowance: MemoryAllowance?
    /// The memory that the check of a password may take beside the store.
    package var loginBytesMax = Int.max
    /// What the host has; see `HostFacts`.
    package let memoryBytesAvailable: Int
    package let memoryBytesUnthrottled: Int

    /// Worker threads, each with its own event loop. 1 to 256. One for each processor by default.
    package var workers: Int

    /// The largest item, key and value together, in bytes. 1 KiB to 128 MiB. Growing it leaves fewer, larger shards.
    package var itemBytesMax = 1 << 20

    /// Memory for requests and replies in transit, in bytes, beyond `memoryBytes`.
    package var bufferBytes = BufferLimits.nodeBytesDefault

    package var disk = DiskSettings()

    /// Client connections at a time; further ones are refused. 1 to 1,000,000.
    package var maxConnections = 1024

    /// How long a client may be idle before it is disconnected, in seconds: 0 (no limit) to 86,400. A shorter time
    /// frees unused connections, but also closes the spare connections of client pools.
    package var idleTimeoutSeconds = 0
    package var readTimeoutMilliseconds: UInt64 = 5000
    package var writeTimeoutMilliseconds: UInt64 = 5000

    /// Connections that the kernel queues at a client listener before they are accepted.
    package var backlog = 1024
    package var listings = ListingScope.cluster
    package var disablesFlush = false
    package var disablesWatch = false
    package var casBits = CASBits.auto
    package var cacheAside = CacheAsideSettings()
    package var sessions = SessionPrefixes.standard
    package var reservations = Reservations()
    /// How many misses of cache-aside keys the process remembers until their refills.
    package var openMissesMax = 131_072
    static let openMissesRange = 1024...16_777_216
    /// Whether callers on loopback need a token to see cache keys at the admin port, even if they can read the items.
    package var hidesKeys = false

    /// Who may serve when the cluster is split.
    package var partition = PartitionPolicy.auto
    package var afterOutage = OutagePolicy.auto
    /// Where the node answers reads from. Nil: `nearest` where the clock is trusted, and otherwise `primary`.
    package var reads: ReadPlace?
    package var clock = ClockChoice.auto

    /// The failure domain (rack, room, power line): replicas go to distinct zones where there are enough. At most 63
    /// bytes; empty: the node is its own failure domain.
    package var zone = ""

    /// The node's share of the slices relative to others, in thousandths: 1000 is a weight of 1.0. 1 to 100,000.
    package var weightThousandths = 1000

    /// Whether the node only votes in the cluster log, without items and clients: two nodes and a witness survive the loss
    /// of any one of the three.
    package var isWitness = false

    /// How long a node may be down before its slices are re-replicated, in seconds: 0 to 86,400. A longer delay saves
    /// traffic at restarts, and a shorter one reduces the time that slices are under-replicated.
    package var rereplicationDelaySeconds = 30
    /// How long a member may be down before the cluster forgets it, in seconds; 0 is never.
    package var forgetAfterSeconds = 0
    static let forgetAfterSecondsMax = 365 * 24 * 3600
    /// The limit on received resync data; 0 is none.
    package var rebalanceBytesPerSecond = 0

    /// How long a node may be unreachable before it is fenced; within `ClusterSettings.fenceDelayMillisecondsRange`.
    package var fenceDelayMilliseconds = ClusterSettings.defaultFenceDelayMilliseconds
    /// Whether a sick node is quarantined. Otherwise there is only a warning.
    package var quarantines = true

    /// How long all members must be up and support a new cluster version before the upgrade is finalized, in seconds.
    package var finalizeDelaySeconds = 24 * 3600
    static let finalizeDelaySecondsMax = 365 * 24 * 3600

    /// What the first SIGTERM does.
    package var onStop = StopPolicy.handOff
    /// How long a node reports that it is not ready before it begins to stop.
    package var stopDelaySeconds = 0
    static let stopDelaySecondsMax = 3600
    /// Whether a stop writes the store to the data directory.
    package var savesOnStop = false
    package var compression = ValueCompression.auto
    /// How long after a stop its items may still come back.
    package var savedLifetimeSeconds = 300
    static let savedLifetimeSecondsMax = 30 * 24 * 3600

    /// The least severe messages that are logged.
    package var logLevel = LogLevel.info

    /// The defaults, which depend on the host.
    package init(host: HostFacts, isGateway: Bool = false) {
        self.isGateway = isGateway
        name = host.name
        dataDirectory = host.dataDirectory(forNode: host.name)
        memoryBytesAvailable = host.memoryBytes
        memoryBytesUnthrottled = min(host.memoryBytes, host.memoryHighBytes)
        adminSocket = host.adminSocket(dataDirectory: dataDirectory)
        adminSocketMode = host.runtimeDirectory == nil ? 0o600 : 0o660
        workers = min(max(host.processors, 1), Self.workersMax)
        guard isGateway else { return }
        nearMemoryBytes = min(nearMemoryBytes, memoryBytesUnthrottled / 4)
        workers = 1
        // A gateway has no directory of its own, so it has no socket either.
        if host.runtimeDirectory == nil { adminSocket = "" }
    }

    /// The defaults on `HostFacts.example`.
    package static let example = NodeSettings(host: .example)

    package var role: Setting.Role { isGateway ? .gateway : isWitness ? .witness : .node }

    /// The least memory with which a node works, in bytes.
    package static let memoryBytesMin = 8 << 20
    /// The most places to listen for clients.
    package static let listenersMax = 16
    /// The name of `adminSocket` in its directory, by default.
    package static let adminSocketName = "admin.sock"
    /// The longest path of a socket, in bytes.
    package static let socketPathBytesMax = 107
    /// The most seeds.
    package static let seedsMax = 64
    /// The most worker threads.
    package static let workersMax = 256
    /// The longest name of a node, a cluster or a zone, in bytes.
    package static let nameBytesMax = 63
    /// The least memory of a shard, in bytes: below it, open segments eat the budget.
    package static let shardBytesMin = 16 << 20
    /// Shards for each worker, enough that two workers seldom want the same one.
    package static let shardsPerWorker = 4

    /// These settings reduced to what a witness needs, so that it can share a settings file with other nodes.
    package var reducedToWitness: NodeSettings {
        var settings = self
        settings.clientListen = []
        settings.tlsListen = []
        settings.tenantListeners = []
        (settings.tlsCertificate, settings.tlsKey, settings.tlsClientAuthority) = (nil, nil, nil)
        settings.unixSocket = nil
        settings.usersFile = nil
        settings.disk = DiskSettings()
        settings.workers = 1
        (settings.memoryBytes, settings.withheldBytes) = (Self.memoryBytesMin, 0)
        settings.itemBytesMax = 1 << 20
        return settings
    }

    /// Copies the settings that can be reloaded.
    package mutating func takeLive(from newer: NodeSettings) {
        for setting in SettingsTable.all where setting.reload == .value { setting.field.copy(newer, &self) }
    }

    /// Where clients connect by TCP, with or without a tenant, and the settings that say so.
    package var clientAddresses: [(key: String, place: HostAndPort)] {
        let tenants = tenantListeners.compactMap { listener in
            listener.address.map { (listener.isSecured ? "client.listen-tls" : "client.listen", $0) }
        }
        return clientListen.map { ("client.listen", $0) } + tlsListen.map { ("client.listen-tls", $0) } + tenants
    }

    package var hasTLSListener: Bool { !tlsListen.isEmpty || tenantListeners.contains(where: \.isSecured) }

    /// Whether a login, a client certificate or the mode of a socket keeps some local users from some items.
    package var restrictsClients: Bool {
        let needsCertificates = tlsClientAuthority != nil
        if usersFile != nil { return true }
        if tenantListeners.contains(where: { $0.path != nil || ($0.isSecured && needsCertificates) }) { return true }
        guard clientListen.isEmpty else { return false }
        return tlsListen.isEmpty ? unixSocket != nil : needsCertificates
    }

    /// The hosts that are named, by a name or an address, with the settings that name them.
    package var hosts: [(key: String, host: String)] {
        clientAddresses.map { ($0.key, $0.place.host) }
            + [("cluster.listen", clusterListen.host), ("admin.listen", adminListen.host)]
            + seeds.map { ("cluster.seeds", $0.host) } + (advertise.map { [("cluster.advertise", $0)] } ?? [])
    }

    /// The files that must exist before the process starts, with the settings that name them.
    package var files: [(key: String, path: String)] {
        SettingsTable.all.compactMap { setting in
            guard setting.roles.contains(role), let path = setting.field.inputFile?(self) else { return nil }
            return (setting.key, path)
        }
    }

    /// Each worker's share of `bufferBytes`.
    package var workerBufferBytes: Int { max(bufferBytes / workers, Self.workerBufferBytesMin) }
    package static let workerBufferBytesMin = 4 << 20

    /// Into how many shards the store is cut: four for each worker, as long as each has 16 MiB and room for two of the
    /// largest items.
    package var shardCount: Int { min(Self.shardsPerWorker * workers, shardCountMax) }

    /// The most workers by default: one for four shards. A small store gets one for each shard, up to memcached's four.
    var defaultWorkersMax: Int { max(shardCountMax / Self.shardsPerWorker, min(shardCountMax, 4)) }

    /// The most shards that leave each one large enough.
    package var shardCountMax: Int { max(1, memoryBytes / max(Self.shardBytesMin, 2 * itemBytesMax)) }
}

/// Versions of TLS; older ones are not supported.
package enum TLSVersion: String, CaseIterable, Hashable, Sendable {
    case v12 = "1.2"
    case v13 = "1.3"
}

/// The size of CAS values.
package enum CASBits: String, CaseIterable, Hashable, Sendable {
    /// The same as `short`.
    case auto
    case short = "32"
    case long = "64"
}

/// How a full store compresses values.
package enum ValueCompression: String, CaseIterable, Hashable, Sendable {
    /// `lz4` if the cluster has replicas.
    case auto
    case off
    case lz4
}

/// How nodes gossip.
package enum GossipTransport: String, CaseIterable, Hashable, Sendable {
    case udp
    /// Over TCP alone: for networks that drop UDP. More packets, and no UDP port.
    case tcp
}

/// What the first SIGTERM does; a second one ends at once.
package enum StopPolicy: String, CaseIterable, Hashable, Sendable {
    /// Hands off its slices to their replicas. This takes about a second and copies no items.
    case handOff = "hand-over"
    /// Moves every replica elsewhere and leaves the cluster.
    case drain
    /// Ends; the others take over as after a crash.
    case none
}

/// How severe a message must be to be logged; named as in swift-log.
package enum LogLevel: String, CaseIterable, Hashable, Sendable {
    case trace
    case debug
    case info
    case notice
    case warning
    case error
    case critical
}
