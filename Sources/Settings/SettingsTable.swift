private import ClusterCore
import Replication

/// Every setting, once. The file's keys, the names of environment variables, the sample and the printed configuration
/// derive from it; the flags of `henge serve` are compared with it by a test.
package enum SettingsTable {
    /// All settings: the top level first, then section by section.
    package static let all: [Setting] = top + client + cluster + store + other

    /// The setting with that key path.
    package static func setting(_ key: String) -> Setting? {
        all.first { $0.key == key }
    }

    private static let top: [Setting] = [
        Setting(
            "name",
            "--name",
            .text,
            help: "the node's name, unique in the cluster; the host's name by default",
            computed: true,
            show: { quoted($0.name) },
            apply: { value, settings throws(SettingsError) in settings.name = try value.asString() }
        ),
        Setting(
            "data-dir",
            "--data-dir",
            .text,
            help: "where the node keeps its id and generation, a few KB",
            computed: true,
            show: { quoted($0.dataDirectory) },
            apply: { value, settings throws(SettingsError) in settings.dataDirectory = try value.asString() }
        ),
        Setting(
            "workers",
            "--workers",
            .integer,
            unit: "threads",
            help: "worker threads; one for each processor by default",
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
            help: "the failure domain: copies go to distinct zones where there are enough",
            show: { quoted($0.zone) },
            apply: { value, settings throws(SettingsError) in settings.zone = try value.asString() }
        ),
        Setting(
            "weight",
            "--weight",
            .decimal,
            help: "the node's share of the slices relative to others; 0.001 to 100",
            show: { Units.decimal(thousandths: $0.weightThousandths) },
            apply: { value, settings throws(SettingsError) in
                settings.weightThousandths = try value.asThousandths(in: 1...100_000)
            }
        ),
        Setting(
            "witness",
            "--witness",
            .boolean,
            help: "only vote, without items and clients: two nodes and a witness survive the loss of any one",
            show: { String($0.isWitness) },
            apply: { value, settings throws(SettingsError) in settings.isWitness = try value.asBoolean() }
        ),
    ]

    private static let client: [Setting] = [
        Setting(
            "client.listen",
            "--listen",
            .places,
            help: "where memcache clients connect (port 11211 unless given); none: only by TLS or a unix socket",
            show: { list($0.clientListen) },
            apply: { value, settings throws(SettingsError) in
                settings.clientListen = try value.asListeners(defaultPort: 11211)
            }
        ),
        Setting(
            "client.listen-tls",
            "--listen-tls",
            .places,
            help: "where memcache clients connect by TLS (port 11214 unless given)",
            show: { list($0.tlsListen) },
            apply: { value, settings throws(SettingsError) in
                settings.tlsListen = try value.asListeners(defaultPort: 11214)
            }
        ),
        Setting(
            "client.tls-certificate",
            "--tls-certificate",
            .text,
            help:
                "the PEM file with the certificate that TLS clients are shown, and its chain; read again by 'henge reload'",
            show: { quoted($0.tlsCertificate ?? "") },
            apply: { value, settings throws(SettingsError) in settings.tlsCertificate = try value.asOptionalString() }
        ),
        Setting(
            "client.tls-key",
            "--tls-key",
            .text,
            help: "the PEM file with the certificate's private key; read again by 'henge reload'",
            show: { quoted($0.tlsKey ?? "") },
            apply: { value, settings throws(SettingsError) in settings.tlsKey = try value.asOptionalString() }
        ),
        Setting(
            "client.tls-client-ca",
            "--tls-client-ca",
            .text,
            help: "the PEM file with those who sign clients' certificates; without a users file each client needs one",
            show: { quoted($0.tlsClientAuthority ?? "") },
            apply: { value, settings throws(SettingsError) in
                settings.tlsClientAuthority = try value.asOptionalString()
            }
        ),
        Setting(
            "client.tls-minimum",
            "--tls-minimum",
            .choice,
            help: "the oldest version of TLS that is spoken: 1.2 or 1.3",
            show: { quoted($0.tlsMinimum.rawValue) },
            apply: { value, settings throws(SettingsError) in settings.tlsMinimum = try value.asChoice(TLSVersion.self)
            }
        ),
        Setting(
            "client.unix-socket",
            "--unix-socket",
            .text,
            help: "a path where memcache clients on this host connect, for half of what TCP costs",
            show: { quoted($0.unixSocket ?? "") },
            apply: { value, settings throws(SettingsError) in settings.unixSocket = try value.asOptionalString() }
        ),
        Setting(
            "client.unix-mode",
            "--unix-mode",
            .text,
            help: "the permissions of that path, in octal: who may write to it may connect",
            show: { quoted("0" + String($0.unixMode, radix: 8)) },
            apply: { value, settings throws(SettingsError) in settings.unixMode = try value.asMode() }
        ),
        Setting(
            "client.users-file",
            "--users-file",
            .text,
            help: "the file that says who may use the cache, equal on all nodes, of 'henge user'; none: everybody",
            show: { quoted($0.usersFile ?? "") },
            apply: { value, settings throws(SettingsError) in settings.usersFile = try value.asOptionalString() }
        ),
        Setting(
            "client.max-connections",
            "--max-connections",
            .integer,
            unit: "connections",
            help: "client connections at a time; further ones are refused",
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
            help: "how long a client may be silent before it is disconnected; 0 is for ever",
            show: { quoted("\($0.idleTimeoutSeconds)s") },
            apply: { value, settings throws(SettingsError) in
                settings.idleTimeoutSeconds = try value.asSeconds(in: 0...86_400)
            }
        ),
    ]

    private static let cluster: [Setting] = [
        Setting(
            "cluster.name",
            "--cluster-name",
            .text,
            help: "the cluster's name, equal on all nodes",
            show: { quoted($0.clusterName) },
            apply: { value, settings throws(SettingsError) in settings.clusterName = try value.asString() }
        ),
        Setting(
            "cluster.key-file",
            "--cluster-key-file",
            .text,
            help:
                "the file with the cluster's key, of 'henge keyring generate', equal on all nodes; none: in the clear",
            show: { quoted($0.clusterKeyFile ?? "") },
            apply: { value, settings throws(SettingsError) in settings.clusterKeyFile = try value.asOptionalString() }
        ),
        Setting(
            "cluster.gossip",
            "--gossip",
            .choice,
            help: "how nodes gossip, equal on all of them: udp, or tcp where the network drops UDP",
            show: { quoted($0.gossip.rawValue) },
            apply: { value, settings throws(SettingsError) in
                settings.gossip = try value.asChoice(GossipTransport.self)
            }
        ),
        Setting(
            "cluster.insecure",
            "--insecure",
            .boolean,
            help: "without a key, talk to nodes beyond loopback all the same, in the clear",
            show: { String($0.isInsecure) },
            apply: { value, settings throws(SettingsError) in settings.isInsecure = try value.asBoolean() }
        ),
        Setting(
            "cluster.listen",
            "--cluster",
            .place,
            help: "where other nodes connect, UDP and TCP (port 11212 unless given)",
            show: { quoted($0.clusterListen.description) },
            apply: { value, settings throws(SettingsError) in
                settings.clusterListen = try value.asPlace(defaultPort: 11212)
            }
        ),
        Setting(
            "cluster.advertise",
            "--advertise",
            .text,
            help: "auto, or the address by which other nodes reach this one",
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
            help: "nodes to ask for the cluster (port 11212 unless given)",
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
            help: "copies of every item beyond the first, equal on all nodes; 0 to 4",
            show: { String($0.replicas) },
            apply: { value, settings throws(SettingsError) in settings.replicas = try value.asInteger(in: 0...4) }
        ),
        Setting(
            "cluster.partition",
            "--partition",
            .choice,
            help: "who serves when the cluster is split, equal on all nodes: auto, safe or available",
            show: { quoted($0.partition.rawValue) },
            apply: { value, settings throws(SettingsError) in
                settings.partition = try value.asChoice(PartitionPolicy.self)
            }
        ),
        Setting(
            "cluster.reads",
            "--reads",
            .choice,
            help: "who answers reads: primary, the node that has the item first; nearest, this node's copy too",
            show: { quoted($0.reads.rawValue) },
            apply: { value, settings throws(SettingsError) in settings.reads = try value.asChoice(ReadPlace.self) }
        ),
        Setting(
            "cluster.fill-delay",
            "--fill-delay",
            .seconds,
            unit: "seconds",
            help: "how long an absent node's copies are waited for before new ones are made",
            show: { quoted("\($0.fillDelaySeconds)s") },
            apply: { value, settings throws(SettingsError) in
                settings.fillDelaySeconds = try value.asSeconds(in: 0...86_400)
            }
        ),
    ]

    private static let store: [Setting] = [
        Setting(
            "store.memory",
            "--memory",
            .bytes,
            unit: "bytes",
            help:
                "memory for items and their index, as a size or as a share of the machine's, such as 75%; at least 8 MiB",
            show: { quoted(Units.text(bytes: $0.memoryBytes)) },
            apply: { value, settings throws(SettingsError) in
                settings.memoryBytes = try value.asBytes(
                    in: NodeSettings.memoryBytesMin...(1 << 46),
                    of: settings.memoryBytesAvailable
                )
            }
        ),
        Setting(
            "store.max-item-size",
            "--max-item-size",
            .bytes,
            unit: "bytes",
            help: "the largest item, key and value together; 1 KiB to 128 MiB",
            show: { quoted(Units.text(bytes: $0.itemBytesMax)) },
            apply: { value, settings throws(SettingsError) in
                settings.itemBytesMax = try value.asBytes(in: 1024...(128 << 20))
            }
        ),
    ]

    private static let other: [Setting] = [
        Setting(
            "stop.on-stop",
            "--on-stop",
            .choice,
            help: "what SIGTERM does: hand-over, drain or none",
            show: { quoted($0.onStop.rawValue) },
            apply: { value, settings throws(SettingsError) in settings.onStop = try value.asChoice(StopPolicy.self) }
        ),
        Setting(
            "admin.listen",
            "--admin",
            .place,
            help: "where henge commands connect by TCP; there, changes need a token, and beyond loopback all does",
            show: { quoted($0.adminListen.description) },
            apply: { value, settings throws(SettingsError) in
                settings.adminListen = try value.asPlace(defaultPort: 11213)
            }
        ),
        Setting(
            "admin.socket",
            "--admin-socket",
            .text,
            help: "the node's own socket, where whoever may write to its file may do everything",
            computed: true,
            show: { quoted($0.adminSocket) },
            apply: { value, settings throws(SettingsError) in settings.adminSocket = try value.asString() }
        ),
        Setting(
            "admin.tokens-file",
            "--tokens-file",
            .text,
            help: "the file that says who may do what at the admin port, equal on all nodes, of 'henge token'",
            show: { quoted($0.tokensFile ?? "") },
            apply: { value, settings throws(SettingsError) in settings.tokensFile = try value.asOptionalString() }
        ),
        Setting(
            "admin.tls-certificate",
            "--admin-tls-certificate",
            .text,
            help:
                "the PEM file with the certificate of the admin port, which speaks TLS then; read again by 'henge reload'",
            show: { quoted($0.adminCertificate ?? "") },
            apply: { value, settings throws(SettingsError) in settings.adminCertificate = try value.asOptionalString() }
        ),
        Setting(
            "admin.tls-key",
            "--admin-tls-key",
            .text,
            help: "the PEM file with that certificate's private key; read again by 'henge reload'",
            show: { quoted($0.adminKey ?? "") },
            apply: { value, settings throws(SettingsError) in settings.adminKey = try value.asOptionalString() }
        ),
        Setting(
            "admin.metrics-listen",
            "--metrics-listen",
            .text,
            help: "where probes and scrapers connect, without a token, for /livez, /readyz, /version and /metrics only",
            show: { quoted($0.metricsListen?.description ?? "") },
            apply: { value, settings throws(SettingsError) in
                settings.metricsListen = try value.asOptionalString() == nil ? nil : value.asPlace(defaultPort: nil)
            }
        ),
        Setting(
            "admin.prefix-separator",
            "--prefix-separator",
            .text,
            help: "the character that ends a key's prefix, by which 'henge top' and the page count requests",
            show: { quoted(String(Unicode.Scalar($0.prefixSeparator))) },
            apply: { value, settings throws(SettingsError) in settings.prefixSeparator = try value.asCharacter() }
        ),
        Setting(
            "admin.insecure",
            "--admin-insecure",
            .boolean,
            help: "have the admin port open beyond loopback without TLS and tokens: whoever comes may read",
            show: { String($0.isAdminInsecure) },
            apply: { value, settings throws(SettingsError) in settings.isAdminInsecure = try value.asBoolean() }
        ),
        Setting(
            "log.level",
            "--log-level",
            .choice,
            help: "the least severe messages logged: trace, debug, info, notice, warning, error or critical",
            show: { quoted($0.logLevel.rawValue) },
            apply: { value, settings throws(SettingsError) in settings.logLevel = try value.asChoice(LogLevel.self) }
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
