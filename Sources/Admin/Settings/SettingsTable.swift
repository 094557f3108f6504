import ClusterCore

/// Every setting, once. The file's keys, the names of environment variables, the sample and the printed configuration
/// derive from it; the flags of `henge serve` are compared with it by a test.
package enum SettingsTable {
    /// All settings: the top level first, then section by section.
    package static let all: [Setting] = top + client + cluster + cacheAside + disk + store + other

    /// The setting with that key path.
    package static func setting(_ key: String) -> Setting? {
        all.first { $0.key == key }
    }

    /// The settings of `henge gateway`.
    package static let gateway: [Setting] = all.filter { setting in
        switch setting.key {
        case "client.listings", "admin.prefix-separator", "admin.hide-keys": false
        case "name", "workers", "zone", "cluster.name", "cluster.gateway-key-file", "cluster.seeds",
            "store.buffer-memory", "cache-aside.max-open-misses", "store.near-memory", "store.near-min-item",
            "store.max-item-size", "stop.delay", "log.level":
            true
        default: setting.section == "client" || setting.section == "admin"
        }
    }

    private static let top: [Setting] = [
        Setting(
            "name",
            "--name",
            .text,
            help: "node name, unique in the cluster; defaults to the host name",
            computed: true,
            show: { quoted($0.name) },
            apply: { value, settings throws(SettingsError) in settings.name = try value.asString() }
        ),
        Setting(
            "data-dir",
            "--data-dir",
            .text,
            help: """
                directory for the node's persistent state: its id and generation, the cluster log and the cluster \
                keys; cached items are written there only with --save-on-stop
                """,
            computed: true,
            show: { quoted($0.dataDirectory) },
            apply: { value, settings throws(SettingsError) in settings.dataDirectory = try value.asString() }
        ),
        Setting(
            "workers",
            "--workers",
            .integer,
            unit: "threads",
            help: "number of worker threads, 1 to 256; defaults to one per CPU that the process may use",
            computed: true,
            show: { String($0.workers) },
            apply: { value, settings throws(SettingsError) in
                settings.workers = try value.asInteger(in: 1...NodeSettings.workersMax)
            }
        ),
        Setting(
            "zone",
            "--zone",
            .text,
            help: """
                failure domain of this node, such as a rack or availability zone; a primary and its replicas are \
                placed in different zones when there are enough zones
                """,
            show: { quoted($0.zone) },
            apply: { value, settings throws(SettingsError) in settings.zone = try value.asString() }
        ),
        Setting(
            "weight",
            "--weight",
            .decimal,
            help: "this node's share of the slices (key ranges) relative to the other nodes, 0.001 to 100",
            show: { Units.decimal(thousandths: $0.weightThousandths) },
            apply: { value, settings throws(SettingsError) in
                settings.weightThousandths = try value.asThousandths(in: 1...100_000)
            }
        ),
        Setting(
            "witness",
            "--witness",
            .boolean,
            help: """
                run as a witness, which votes in the quorum but stores no items and serves no clients; two data nodes \
                and a witness survive the loss of any one of the three
                """,
            show: { String($0.isWitness) },
            apply: { value, settings throws(SettingsError) in settings.isWitness = try value.asBoolean() }
        ),
    ]

    private static let client: [Setting] = [
        Setting(
            "client.listen",
            "--listen",
            .places,
            help: """
                addresses for unencrypted memcached clients (default port 11211); 'none' accepts clients only over TLS \
                or the unix socket
                """,
            show: { list($0.clientListen) },
            apply: { value, settings throws(SettingsError) in
                settings.clientListen = try value.asListeners(defaultPort: 11211)
            }
        ),
        Setting(
            "client.listen-tls",
            "--listen-tls",
            .places,
            help: """
                addresses for memcached clients that use TLS (default port 11214); requires --tls-certificate and \
                --tls-key
                """,
            show: { list($0.tlsListen) },
            apply: { value, settings throws(SettingsError) in
                settings.tlsListen = try value.asListeners(defaultPort: 11214)
            }
        ),
        Setting(
            "client.tls-certificate",
            "--tls-certificate",
            .text,
            help: "PEM file with the server certificate and its chain for TLS clients; reloaded by 'henge reload'",
            show: { quoted($0.tlsCertificate ?? "") },
            apply: { value, settings throws(SettingsError) in settings.tlsCertificate = try value.asOptionalString() }
        ),
        Setting(
            "client.tls-key",
            "--tls-key",
            .text,
            help: "PEM file with the private key for --tls-certificate; reloaded by 'henge reload'",
            show: { quoted($0.tlsKey ?? "") },
            apply: { value, settings throws(SettingsError) in settings.tlsKey = try value.asOptionalString() }
        ),
        Setting(
            "client.tls-client-ca",
            "--tls-client-ca",
            .text,
            help: """
                PEM file with the CA certificates that verify client certificates; without a users file, every TLS \
                client must present a certificate
                """,
            show: { quoted($0.tlsClientAuthority ?? "") },
            apply: { value, settings throws(SettingsError) in
                settings.tlsClientAuthority = try value.asOptionalString()
            }
        ),
        Setting(
            "client.tls-minimum",
            "--tls-minimum",
            .choice,
            help: "minimum TLS version for memcached clients: 1.2 or 1.3",
            show: { quoted($0.tlsMinimum.rawValue) },
            apply: { value, settings throws(SettingsError) in
                settings.tlsMinimum = try value.asChoice(TLSVersion.self, aliases: ["tlsv1.2": .v12, "tlsv1.3": .v13])
            }
        ),
        Setting(
            "client.unix-socket",
            "--unix-socket",
            .text,
            help: "path of a unix socket for memcached clients on this host; uses less CPU per request than TCP",
            show: { quoted($0.unixSocket ?? "") },
            apply: { value, settings throws(SettingsError) in settings.unixSocket = try value.asOptionalString() }
        ),
        Setting(
            "client.unix-mode",
            "--unix-mode",
            .text,
            help: "file permissions of --unix-socket, in octal; clients need write permission to connect",
            show: { quoted("0" + String($0.unixMode, radix: 8)) },
            apply: { value, settings throws(SettingsError) in settings.unixMode = try value.asMode() }
        ),
        Setting(
            "client.users-file",
            "--users-file",
            .text,
            help: """
                file with client users, passwords and permissions, managed with 'henge user'; must be the same on all \
                nodes; if unset, clients need no password
                """,
            show: { quoted($0.usersFile ?? "") },
            apply: { value, settings throws(SettingsError) in settings.usersFile = try value.asOptionalString() }
        ),
        Setting(
            "client.max-connections",
            "--max-connections",
            .integer,
            unit: "connections",
            help: "maximum number of simultaneous client connections; further connections are refused",
            show: { String($0.maxConnections) },
            apply: { value, settings throws(SettingsError) in
                settings.maxConnections = try value.asInteger(in: 1...1_000_000)
            }
        ),
        Setting(
            "client.idle-timeout",
            "--idle-timeout",
            .seconds,
            unit: "seconds",
            help: "close a client connection after it has been idle for this long; 0 disables the timeout",
            show: { quoted("\($0.idleTimeoutSeconds)s") },
            apply: { value, settings throws(SettingsError) in
                settings.idleTimeoutSeconds = try value.asSeconds(in: 0...86_400)
            }
        ),
        Setting(
            "client.read-timeout",
            "--read-timeout",
            .milliseconds,
            help: """
                answer a read with a miss after it has waited this long for another node, 20ms to 5s; set it below the \
                timeout of clients that give up during a failover
                """,
            show: { quoted(Units.text(milliseconds: $0.readTimeoutMilliseconds)) },
            apply: { value, settings throws(SettingsError) in
                settings.readTimeoutMilliseconds = try value.asMilliseconds(in: 20...5000)
            }
        ),
        Setting(
            "client.write-timeout",
            "--write-timeout",
            .milliseconds,
            help: """
                fail a write after it has waited this long for another node, 20ms to 5s; a delete that fails so is still \
                carried out, and writes with noreply wait for 5s
                """,
            show: { quoted(Units.text(milliseconds: $0.writeTimeoutMilliseconds)) },
            apply: { value, settings throws(SettingsError) in
                settings.writeTimeoutMilliseconds = try value.asMilliseconds(in: 20...5000)
            }
        ),
        Setting(
            "client.backlog",
            "--backlog",
            .integer,
            unit: "connections",
            help: "length of the kernel's queue of new client connections; net.core.somaxconn caps it",
            show: { String($0.backlog) },
            apply: { value, settings throws(SettingsError) in settings.backlog = try value.asInteger(in: 1...1_000_000)
            }
        ),
        Setting(
            "client.listings",
            "--listings",
            .choice,
            help: """
                which keys 'lru_crawler metadump', 'lru_crawler mgdump' and 'stats cachedump' list: cluster (all), node \
                (those of which this node is the primary) or none (listings and watch are refused)
                """,
            show: { quoted($0.listings.rawValue) },
            apply: { value, settings throws(SettingsError) in settings.listings = try value.asChoice(ListingScope.self)
            }
        ),
        Setting(
            "client.disable-flush-all",
            "--disable-flush-all",
            .boolean,
            help: "refuse flush_all from this node's clients; 'henge flush' still works",
            show: { String($0.disablesFlush) },
            apply: { value, settings throws(SettingsError) in settings.disablesFlush = try value.asBoolean() }
        ),
        Setting(
            "client.disable-watch",
            "--disable-watch",
            .boolean,
            help: "refuse the watch command, which shows a client the keys that other clients use",
            show: { String($0.disablesWatch) },
            apply: { value, settings throws(SettingsError) in settings.disablesWatch = try value.asBoolean() }
        ),
    ]

    private static let cluster: [Setting] = [
        Setting(
            "cluster.name",
            "--cluster-name",
            .text,
            help: "cluster name; must be the same on all nodes",
            show: { quoted($0.clusterName) },
            apply: { value, settings throws(SettingsError) in settings.clusterName = try value.asString() }
        ),
        Setting(
            "cluster.key-file",
            "--cluster-key-file",
            .text,
            help: """
                file with the key that encrypts and authenticates traffic between nodes, created with 'henge keyring \
                generate'; must be the same on all nodes; if unset, that traffic is not encrypted
                """,
            show: { quoted($0.clusterKeyFile ?? "") },
            apply: { value, settings throws(SettingsError) in settings.clusterKeyFile = try value.asOptionalString() }
        ),
        Setting(
            "cluster.gateways-file",
            "--gateways-file",
            .text,
            help: """
                file with the keys, tenants and rights of the gateways that may connect, managed with 'henge \
                gateway-key'; must be the same on all nodes; needs a cluster key
                """,
            show: { quoted($0.gatewaysFile ?? "") },
            apply: { value, settings throws(SettingsError) in settings.gatewaysFile = try value.asOptionalString() }
        ),
        Setting(
            "cluster.max-gateway-links",
            "--max-gateway-links",
            .integer,
            unit: "connections",
            help: "maximum number of connections from gateways; each worker of a gateway has one to every node",
            show: { String($0.maxGatewayLinks) },
            apply: { value, settings throws(SettingsError) in
                settings.maxGatewayLinks = try value.asInteger(in: 1...1_000_000)
            }
        ),
        Setting(
            "cluster.gateway-key-file",
            "--gateway-key-file",
            .text,
            help: """
                for 'henge gateway' only: file with the gateway's key, as printed by 'henge gateway-key add'; needed if \
                the nodes have a cluster key
                """,
            show: { quoted($0.gatewayKeyFile ?? "") },
            apply: { value, settings throws(SettingsError) in settings.gatewayKeyFile = try value.asOptionalString() }
        ),
        Setting(
            "cluster.gossip",
            "--gossip",
            .choice,
            help: """
                transport for membership gossip: udp, or tcp if the network drops UDP; must be the same on all nodes
                """,
            show: { quoted($0.gossip.rawValue) },
            apply: { value, settings throws(SettingsError) in
                settings.gossip = try value.asChoice(GossipTransport.self)
            }
        ),
        Setting(
            "cluster.insecure",
            "--insecure",
            .boolean,
            help: """
                allow unencrypted traffic between nodes on non-loopback addresses when no cluster key is set; anyone \
                who can reach the cluster port can then take over the cluster
                """,
            show: { String($0.isInsecure) },
            apply: { value, settings throws(SettingsError) in settings.isInsecure = try value.asBoolean() }
        ),
        Setting(
            "cluster.listen",
            "--cluster",
            .place,
            help: "address for traffic from other nodes, both UDP and TCP (default port 11212)",
            show: { quoted($0.clusterListen.description) },
            apply: { value, settings throws(SettingsError) in
                settings.clusterListen = try value.asPlace(defaultPort: 11212)
            }
        ),
        Setting(
            "cluster.advertise",
            "--advertise",
            .text,
            help: "IP address or host name, without a port, that other nodes use to reach this node; 'auto' detects it",
            show: { quoted($0.advertise ?? "auto") },
            apply: { value, settings throws(SettingsError) in
                let text = try value.asString()
                settings.advertise = text == "auto" ? nil : text
            }
        ),
        Setting(
            "cluster.seeds",
            "--seeds",
            .places,
            help: "addresses of nodes to contact in order to join the cluster (default port 11212)",
            show: { list($0.seeds) },
            apply: { value, settings throws(SettingsError) in
                settings.seeds = try value.asPlaces(defaultPort: 11212, atMost: NodeSettings.seedsMax)
            }
        ),
        Setting(
            "cluster.replicas",
            "--replicas",
            .integer,
            unit: "copies",
            help: """
                number of replicas of each item in addition to the primary, 0 to 4; the cluster adopts a new value when \
                all members have it
                """,
            show: { String($0.replicas) },
            apply: { value, settings throws(SettingsError) in settings.replicas = try value.asInteger(in: 0...4) }
        ),
        Setting(
            "cluster.partition",
            "--partition",
            .choice,
            help: """
                behavior during a network partition: safe (only the side with a quorum serves), available (both sides \
                serve, and reads may be stale) or auto (available until the cluster has had three members, then safe); \
                the cluster adopts a new value when all members have it
                """,
            show: { quoted($0.partition.rawValue) },
            apply: { value, settings throws(SettingsError) in
                settings.partition = try value.asChoice(PartitionPolicy.self)
            }
        ),
        Setting(
            "cluster.fence-delay",
            "--fence-delay",
            .milliseconds,
            help: """
                how long a node may be paused or unreachable before it is fenced and its slices fail over, 600ms to \
                10s; requests for a crashed node's slices wait at least this long; the cluster adopts a new value when \
                all members have it
                """,
            show: { quoted(Units.text(milliseconds: $0.fenceDelayMilliseconds)) },
            apply: { value, settings throws(SettingsError) in
                let range = ClusterSettings.fenceDelayMillisecondsRange
                settings.fenceDelayMilliseconds = try value.asMilliseconds(in: range)
            }
        ),
        Setting(
            "cluster.cas-bits",
            "--cas-bits",
            .choice,
            help: """
                size of the CAS values of new items: 64, or 32 for libraries that cannot keep 64 bits, at 8 more bytes \
                per item; the cluster adopts a new value when all members have it
                """,
            show: { $0.casBits.rawValue },
            apply: { value, settings throws(SettingsError) in settings.casBits = try value.asChoice(CASBits.self) }
        ),
        Setting(
            "cluster.reads",
            "--reads",
            .choice,
            help: """
                where this node gets the items that its clients read: primary (always from the key's primary) or \
                nearest (from a usable replica on this node or in its zone, otherwise from the primary)
                """,
            show: { quoted($0.reads.rawValue) },
            apply: { value, settings throws(SettingsError) in settings.reads = try value.asChoice(ReadPlace.self) }
        ),
        Setting(
            "cluster.fill-delay",
            "--fill-delay",
            .seconds,
            unit: "seconds",
            help: """
                re-replication delay: how long to wait for an absent node to return before its replicas are rebuilt on \
                other nodes; 15m by default with --disk-path
                """,
            show: { quoted("\($0.rereplicationDelaySeconds)s") },
            apply: { value, settings throws(SettingsError) in
                settings.rereplicationDelaySeconds = try value.asSeconds(in: 0...86_400)
            }
        ),
        Setting(
            "cluster.rebalance-rate",
            "--rebalance-rate",
            .bytes,
            unit: "bytes",
            help: """
                the most data per second that this node receives for new replicas, such as 50MiB; 0 is no fixed limit, \
                and the node still slows down when client latency rises
                """,
            show: { quoted($0.rebalanceBytesPerSecond == 0 ? "0" : Units.text(bytes: $0.rebalanceBytesPerSecond)) },
            apply: { value, settings throws(SettingsError) in
                // A few bytes a second is a forgotten unit, and no rebalance would ever end.
                settings.rebalanceBytesPerSecond = try value.asBytes(zeroOrIn: (1 << 20)...(1 << 40))
            }
        ),
        Setting(
            "cluster.finalize-delay",
            "--finalize-delay",
            .seconds,
            unit: "seconds",
            help: """
                how long all members must be up and support a new cluster version before the upgrade is finalized; \
                after that, nodes cannot be rolled back
                """,
            show: { quoted(Units.text(seconds: $0.finalizeDelaySeconds)) },
            apply: { value, settings throws(SettingsError) in
                settings.finalizeDelaySeconds = try value.asSeconds(in: 0...NodeSettings.finalizeDelaySecondsMax)
            }
        ),
    ]

    private static let store: [Setting] = [
        Setting(
            "store.memory",
            "--memory",
            .bytes,
            unit: "bytes",
            help: """
                memory for items and their index, as a size such as 4GiB or a percentage of the machine's memory such \
                as 75%; at least 8 MiB
                """,
            show: { quoted(Units.text(bytes: $0.memoryBytes)) },
            apply: { value, settings throws(SettingsError) in
                settings.memoryBytes = try value.asBytes(
                    in: NodeSettings.memoryBytesMin...(1 << 46),
                    of: settings.memoryBytesUnthrottled
                )
            }
        ),
        Setting(
            "store.buffer-memory",
            "--buffer-memory",
            .bytes,
            unit: "bytes",
            help: """
                memory for requests and replies in transit, in addition to --memory; when it is used up, clients with \
                large values slow down; each worker gets at least 4 MiB
                """,
            show: { quoted(Units.text(bytes: $0.bufferBytes)) },
            apply: { value, settings throws(SettingsError) in
                settings.bufferBytes = try value.asBytes(in: NodeSettings.workerBufferBytesMin...(1 << 40))
            }
        ),
        Setting(
            "store.near-memory",
            "--near-memory",
            .bytes,
            unit: "bytes",
            help: """
                for 'henge gateway' only: memory for copies of hot values, which a node validates on every read; 0 turns \
                this near cache off; the default is at most a quarter of the cgroup's limit
                """,
            show: { quoted(Units.text(bytes: $0.nearMemoryBytes)) },
            apply: { value, settings throws(SettingsError) in
                settings.nearMemoryBytes = try value.asBytes(in: 0...(64 << 30))
            }
        ),
        Setting(
            "store.near-min-item",
            "--near-min-item",
            .bytes,
            unit: "bytes",
            help: "for 'henge gateway' only: smallest value that the near cache keeps",
            show: { quoted(Units.text(bytes: $0.nearItemBytesMin)) },
            apply: { value, settings throws(SettingsError) in
                settings.nearItemBytesMin = try value.asBytes(in: 0...(128 << 20))
            }
        ),
        Setting(
            "store.max-item-size",
            "--max-item-size",
            .bytes,
            unit: "bytes",
            help: "maximum size of an item, key and value together, 1 KiB to 128 MiB",
            show: { quoted(Units.text(bytes: $0.itemBytesMax)) },
            apply: { value, settings throws(SettingsError) in
                settings.itemBytesMax = try value.asBytes(in: 1024...(128 << 20))
            }
        ),
        Setting(
            "store.compression",
            "--compression",
            .choice,
            help: """
                off, or lz4 to compress values in memory when the store is full, so that it holds more items; clients \
                see no difference; needs cluster version 4
                """,
            show: { quoted($0.compression.rawValue) },
            apply: { value, settings throws(SettingsError) in
                settings.compression = try value.asChoice(ValueCompression.self)
            }
        ),
    ]

    private static let disk: [Setting] = [
        Setting(
            "disk.path",
            "--disk-path",
            .text,
            help: """
                directory on an SSD for the disk tier, which keeps the items that do not fit into --memory; one for \
                each node; requires --disk-size
                """,
            show: { quoted($0.disk.directory ?? "") },
            apply: { value, settings throws(SettingsError) in settings.disk.place(in: try value.asOptionalString()) }
        ),
        Setting(
            "disk.size",
            "--disk-size",
            .bytes,
            unit: "bytes",
            help: "size of the disk tier's file, 65 MiB to 16 TiB; the node allocates it when it starts",
            show: { quoted(Units.text(bytes: $0.disk.sizeBytes)) },
            apply: { value, settings throws(SettingsError) in
                settings.disk.sizeBytes = try value.asBytes(zeroOrIn: DiskSettings.sizeBytesRange)
            }
        ),
        Setting(
            "disk.min-item",
            "--disk-min-item",
            .bytes,
            unit: "bytes",
            help: "smallest value that moves to the disk tier; items with smaller values are evicted instead",
            show: { quoted(Units.text(bytes: $0.disk.itemBytesMin)) },
            apply: { value, settings throws(SettingsError) in
                settings.disk.itemBytesMin = try value.asBytes(in: 0...(128 << 20))
            }
        ),
        Setting(
            "disk.read-timeout",
            "--disk-read-timeout",
            .milliseconds,
            help: "answer a read with a miss when the disk takes this long for its item, 20ms to 5s",
            show: { quoted(Units.text(milliseconds: $0.disk.readTimeoutMilliseconds)) },
            apply: { value, settings throws(SettingsError) in
                settings.disk.readTimeoutMilliseconds = try value.asMilliseconds(in: 20...5000)
            }
        ),
        Setting(
            "disk.write-budget",
            "--disk-write-budget",
            .bytes,
            unit: "bytes",
            help: """
                the most data per day that the disk tier writes, such as 1TiB, to protect the SSD's endurance; beyond \
                it, items are evicted instead; resyncs are exempt; 0 is no limit
                """,
            show: { quoted(Units.text(bytes: $0.disk.writeBudgetBytes)) },
            apply: { value, settings throws(SettingsError) in
                // A few bytes a day is a forgotten unit.
                settings.disk.writeBudgetBytes = try value.asBytes(zeroOrIn: (1 << 20)...(1 << 50))
            }
        ),
    ]

    private static let cacheAside: [Setting] = [
        Setting(
            "cache-aside.prefixes",
            "--cache-aside",
            .prefixes,
            help: """
                prefixes of the keys to protect from stale sets and stampedes, at most 64, or '*' for all keys; only for \
                values that applications can recompute, never for sessions or locks; the cluster adopts a new value \
                when all members have it
                """,
            show: { "[" + $0.cacheAside.prefixes.map(quoted).joined(separator: ", ") + "]" },
            apply: { value, settings throws(SettingsError) in settings.cacheAside.prefixes = try value.asPrefixes() }
        ),
        Setting(
            "cache-aside.wait",
            "--cache-aside-wait",
            .milliseconds,
            help: """
                how long a read of a missing cache-aside key waits for another client's refill, at most 5s; keep it \
                below the clients' timeout; 0 turns waiting off; the cluster adopts a new value when all members have it
                """,
            show: { quoted(Units.text(milliseconds: $0.cacheAside.waitMilliseconds)) },
            apply: { value, settings throws(SettingsError) in
                let range = CacheAsideSettings.waitMillisecondsRange
                settings.cacheAside.waitMilliseconds = try value.asMilliseconds(in: range)
            }
        ),
        Setting(
            "cache-aside.window",
            "--cache-aside-window",
            .milliseconds,
            help: """
                how long after a miss a set or add still counts as its refill, 1s to 600s; keep it above the slowest \
                query; the cluster adopts a new value when all members have it
                """,
            show: { quoted(Units.text(milliseconds: $0.cacheAside.windowMilliseconds)) },
            apply: { value, settings throws(SettingsError) in
                let range = CacheAsideSettings.windowMillisecondsRange
                settings.cacheAside.windowMilliseconds = try value.asMilliseconds(in: range)
            }
        ),
        Setting(
            "cache-aside.max-open-misses",
            "--max-open-misses",
            .integer,
            unit: "misses",
            help: """
                maximum number of misses of cache-aside keys that this process remembers until their refills, 1024 to \
                16777216, at 52 bytes each; when more are open, some refills are not stored
                """,
            show: { String($0.openMissesMax) },
            apply: { value, settings throws(SettingsError) in
                settings.openMissesMax = try value.asInteger(in: NodeSettings.openMissesRange)
            }
        ),
    ]

    private static let other: [Setting] = [
        Setting(
            "store.save-on-stop",
            "--save-on-stop",
            .boolean,
            help: """
                write all items to the data directory when the node stops, and load them at the next start; needs \
                as much free disk space as --memory; on by default with --disk-path
                """,
            show: { String($0.savesOnStop) },
            apply: { value, settings throws(SettingsError) in settings.savesOnStop = try value.asBoolean() }
        ),
        Setting(
            "store.saved-lifetime",
            "--saved-lifetime",
            .seconds,
            unit: "seconds",
            help: """
                how long after a stop saved items may still be loaded; applications cannot delete items while the \
                whole cache is down, so the items can be outdated by this much
                """,
            show: { quoted(Units.text(seconds: $0.savedLifetimeSeconds)) },
            apply: { value, settings throws(SettingsError) in
                settings.savedLifetimeSeconds = try value.asSeconds(in: 1...NodeSettings.savedLifetimeSecondsMax)
            }
        ),
        Setting(
            "stop.on-stop",
            "--on-stop",
            .choice,
            help: """
                what the node does on SIGTERM: hand-over (hand off its primary slices to their replicas, then exit), \
                drain (move all its data to other nodes and leave the cluster) or none (exit at once; the other nodes \
                fail over as after a crash)
                """,
            show: { quoted($0.onStop.rawValue) },
            apply: { value, settings throws(SettingsError) in settings.onStop = try value.asChoice(StopPolicy.self) }
        ),
        Setting(
            "stop.delay",
            "--stop-delay",
            .seconds,
            unit: "seconds",
            help: """
                how long /readyz fails before a hand-over stop begins, so that load balancers stop sending clients \
                before the port closes
                """,
            show: { quoted(Units.text(seconds: $0.stopDelaySeconds)) },
            apply: { value, settings throws(SettingsError) in
                settings.stopDelaySeconds = try value.asSeconds(in: 0...NodeSettings.stopDelaySecondsMax)
            }
        ),
        Setting(
            "admin.listen",
            "--admin",
            .place,
            help: """
                TCP address of the admin port, which henge commands connect to (default port 11213); changes require a \
                token, and on a non-loopback address so do reads
                """,
            show: { quoted($0.adminListen.description) },
            apply: { value, settings throws(SettingsError) in
                settings.adminListen = try value.asPlace(defaultPort: 11213)
            }
        ),
        Setting(
            "admin.socket",
            "--admin-socket",
            .text,
            help: """
                path of the admin unix socket; anyone with write permission on it has full admin access without a \
                token
                """,
            computed: true,
            show: { quoted($0.adminSocket) },
            apply: { value, settings throws(SettingsError) in settings.adminSocket = try value.asString() }
        ),
        Setting(
            "admin.tokens-file",
            "--tokens-file",
            .text,
            help: """
                file with the tokens and roles for the admin port, managed with 'henge token'; must be the same on all \
                nodes
                """,
            show: { quoted($0.tokensFile ?? "") },
            apply: { value, settings throws(SettingsError) in settings.tokensFile = try value.asOptionalString() }
        ),
        Setting(
            "admin.tls-certificate",
            "--admin-tls-certificate",
            .text,
            help: """
                PEM file with the certificate for the admin port; setting it enables TLS on that port; reloaded by \
                'henge reload'
                """,
            show: { quoted($0.adminCertificate ?? "") },
            apply: { value, settings throws(SettingsError) in settings.adminCertificate = try value.asOptionalString() }
        ),
        Setting(
            "admin.tls-key",
            "--admin-tls-key",
            .text,
            help: "PEM file with the private key for --admin-tls-certificate; reloaded by 'henge reload'",
            show: { quoted($0.adminKey ?? "") },
            apply: { value, settings throws(SettingsError) in settings.adminKey = try value.asOptionalString() }
        ),
        Setting(
            "admin.metrics-listen",
            "--metrics-listen",
            .text,
            help: """
                extra HOST:PORT for health probes and metrics scrapers; serves only /livez, /readyz, /version and \
                /metrics, and requires no token
                """,
            show: { quoted($0.metricsListen?.description ?? "") },
            apply: { value, settings throws(SettingsError) in
                settings.metricsListen =
                    value == .text("") || value == .string("") ? nil : try value.asPlace(defaultPort: nil)
            }
        ),
        Setting(
            "admin.prefix-separator",
            "--prefix-separator",
            .text,
            help: """
                character that ends a key prefix in 'henge top', 'henge memory' and the dashboard; the default also finds \
                the prefixes of Django, Rails and keys such as 'profile_for_user_7'
                """,
            show: { quoted(String(Unicode.Scalar($0.prefixSeparator))) },
            apply: { value, settings throws(SettingsError) in settings.prefixSeparator = try value.asCharacter() }
        ),
        Setting(
            "admin.insecure",
            "--admin-insecure",
            .boolean,
            help: """
                allow the admin port on a non-loopback address without TLS and tokens; anyone who can reach it then \
                has read access
                """,
            show: { String($0.isAdminInsecure) },
            apply: { value, settings throws(SettingsError) in settings.isAdminInsecure = try value.asBoolean() }
        ),
        Setting(
            "admin.hide-keys",
            "--admin-hide-keys",
            .boolean,
            help: """
                show cache keys, such as the hot keys of 'henge top', only with a token or on the admin socket; \
                otherwise every local user can read them on the admin port
                """,
            show: { String($0.hidesKeys) },
            apply: { value, settings throws(SettingsError) in settings.hidesKeys = try value.asBoolean() }
        ),
        Setting(
            "log.level",
            "--log-level",
            .choice,
            help: "minimum severity of log messages: trace, debug, info, notice, warning, error or critical",
            show: { quoted($0.logLevel.rawValue) },
            apply: { value, settings throws(SettingsError) in
                settings.logLevel = try value.asChoice(
                    LogLevel.self,
                    aliases: ["warn": .warning, "err": .error, "crit": .critical]
                )
            }
        ),
    ]

    /// A TOML basic string.
    private static func quoted(_ text: String) -> String {
        var result = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": result += "\\\""
            case "\\": result += "\\\\"
            case _ where scalar.value < 0x20 || scalar.value == 0x7f:
                let digits = String(scalar.value, radix: 16)
                result += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result + "\""
    }

    private static func list(_ places: [HostAndPort]) -> String {
        "[" + places.map { quoted($0.description) }.joined(separator: ", ") + "]"
    }
}
