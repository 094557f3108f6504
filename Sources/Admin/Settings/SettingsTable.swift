import ClusterCore

/// Every setting, once. The file's keys, the environment variables, the flags and their help, the sample, the reference,
/// what a reload takes and what nodes compare all derive from it. CONTRIBUTING.md has the steps to add one.
package enum SettingsTable {
    /// All settings: the top level first, then section by section.
    package static let all: [Setting] = Array(
        [top, client, cluster, sessions, cacheAside, disk, store, stop, admin, log].joined()
    )

    /// The setting with that key path.
    package static func setting(_ key: String) -> Setting? {
        all.first { $0.key == key }
    }

    /// The settings of `henge gateway`.
    package static let gateway: [Setting] = all.filter { $0.roles.contains(.gateway) }

    private static let top: [Setting] = [
        Setting(
            "name",
            "--name",
            .text(\.name, "NAME"),
            group: .common,
            help: "node name, unique in the cluster",
            gatewayHelp: "name of the gateway in its log and metrics",
            computedDefault: "the host name up to the first dot"
        ),
        Setting(
            "data-dir",
            "--data-dir",
            .text(\.dataDirectory, "DIR").asPath(.data(suffix: "/node.json")),
            group: .common,
            help: """
                directory for the node's persistent state: its id and generation, the cluster log and the cluster \
                keys; cached items are written there only with --save-on-stop
                """,
            gatewayHelp: """
                directory in which a stop saves the failed deletes that are still to be carried out; each gateway needs \
                its own
                """,
            computedDefault: """
                '$STATE_DIRECTORY' under systemd, '/var/lib/henge/NAME' for root, otherwise \
                '$XDG_STATE_HOME/henge/NAME' or '~/.local/state/henge/NAME'
                """,
            gatewayDefault: "as for a node with the name 'gateway-NAME-ADMINPORT'"
        ),
        Setting(
            "workers",
            "--workers",
            .integer(\.workers, in: 1...NodeSettings.workersMax),
            group: .operation,
            roles: [.node, .gateway],
            help: "number of worker threads, 1 to 256",
            gatewayHelp: "number of worker threads, each with a connection to every node",
            computedDefault: """
                the number of processors, within the CPU affinity and the cgroup's quota; at most one per 64 MiB of memory, \
                or below 256 MiB one per 16 MiB, up to 4
                """,
            gatewayDefault: "1"
        ),
        Setting(
            "zone",
            "--zone",
            .text(\.zone, "ZONE"),
            group: .cluster,
            help: """
                failure domain of this node, such as a rack or availability zone; a primary and its replicas are \
                placed in different zones when there are enough zones
                """,
            gatewayHelp: "zone of this host; reads go to a replica in this zone unless its node has --reads primary"
        ),
        Setting(
            "weight",
            "--weight",
            SettingField(
                \.weightThousandths,
                .word,
                "W",
                show: { Units.decimal(thousandths: $0) },
                parse: { value, _ throws(SettingsError) in try value.asThousandths(in: 1...100_000) }
            ),
            group: .cluster,
            roles: [.node],
            help: "this node's share of the slices (key ranges) relative to the other nodes, 0.001 to 100"
        ),
        Setting(
            "witness",
            "--witness",
            .boolean(\.isWitness),
            group: .cluster,
            roles: [.node, .witness],
            help: """
                run as a witness, which votes in the quorum but stores no items and serves no clients; two data nodes \
                and a witness survive the loss of any one of the three
                """
        ),
    ]

    private static let client: [Setting] = [
        Setting(
            "client.listen",
            "--listen",
            .listeners(isSecured: false, defaultPort: 11211),
            group: .common,
            roles: [.node, .gateway],
            help: """
                addresses for unencrypted memcached clients, as HOST or HOST:PORT, or 'none'; clients at TENANT=PORT \
                (on loopback), TENANT=HOST:PORT or TENANT=/SOCKET use that tenant without a login; if unset, it is \
                'none' beside a unix socket or TLS listener, and 0.0.0.0 if all clients must log in, with memcached's \
                options and in the container image
                """,
            gatewayHelp: """
                addresses for unencrypted memcached clients, as HOST or HOST:PORT, or 'none'; clients at TENANT=PORT \
                (on loopback), TENANT=HOST:PORT or TENANT=/SOCKET use that tenant without a login; if unset, it is \
                'none' beside a unix socket or TLS listener
                """
        ),
        Setting(
            "client.listen-tls",
            "--listen-tls",
            .listeners(isSecured: true, defaultPort: 11214),
            group: .security,
            roles: [.node, .gateway],
            help: """
                addresses for memcached clients that use TLS (default port 11214), with tenants as in --listen; \
                requires --tls-certificate and --tls-key
                """
        ),
        Setting(
            "client.tls-certificate",
            "--tls-certificate",
            .file(\.tlsCertificate),
            group: .security,
            roles: [.node, .gateway],
            reload: .fileContents,
            help: "PEM file with the server certificate and its chain for TLS clients"
        ),
        Setting(
            "client.tls-key",
            "--tls-key",
            .file(\.tlsKey),
            group: .security,
            roles: [.node, .gateway],
            reload: .fileContents,
            help: "PEM file with the private key for --tls-certificate"
        ),
        Setting(
            "client.tls-client-ca",
            "--tls-client-ca",
            .file(\.tlsClientAuthority),
            group: .security,
            roles: [.node, .gateway],
            reload: .fileContents,
            help: """
                PEM file with the CA certificates that verify client certificates; without a users file, every TLS \
                client must present a certificate
                """
        ),
        Setting(
            "client.tls-minimum",
            "--tls-minimum",
            .choice(\.tlsMinimum, "VERSION", aliases: ["tlsv1.2": .v12, "tlsv1.3": .v13]),
            group: .security,
            roles: [.node, .gateway],
            help: "minimum TLS version for memcached clients: 1.2 or 1.3"
        ),
        Setting(
            "client.unix-socket",
            "--unix-socket",
            .optionalText(\.unixSocket, "PATH").asPath(.output),
            group: .clients,
            roles: [.node, .gateway],
            help: "path of a unix socket for memcached clients on this host; uses less CPU per request than TCP"
        ),
        Setting(
            "client.unix-mode",
            "--unix-mode",
            SettingField(
                \.unixMode,
                .text,
                "MODE",
                show: { SettingField.quoted("0" + String($0, radix: 8)) },
                parse: { value, _ throws(SettingsError) in try value.asMode() }
            ),
            group: .clients,
            roles: [.node, .gateway],
            help: "file permissions of --unix-socket, in octal; clients need write permission to connect"
        ),
        Setting(
            "client.unix-group",
            "--unix-group",
            .optionalText(\.unixGroup, "GROUP"),
            group: .clients,
            roles: [.node, .gateway],
            help: """
                name or number of the group of --unix-socket and the tenants' sockets; the process must be a member, \
                so under the systemd units, use a setgid directory instead
                """
        ),
        Setting(
            "client.users-file",
            "--users-file",
            .file(\.usersFile),
            group: .security,
            roles: [.node, .gateway],
            scope: .checked,
            reload: .fileContents,
            help: """
                file with client users, passwords and permissions, managed with 'henge user'; if unset, clients need \
                no password
                """
        ),
        Setting(
            "client.max-connections",
            "--max-connections",
            .integer(\.maxConnections, in: 1...1_000_000),
            group: .clients,
            roles: [.node, .gateway],
            reload: .value,
            help: "maximum number of simultaneous client connections; at the limit, tenants get equal shares of them"
        ),
        Setting(
            "client.idle-timeout",
            "--idle-timeout",
            .seconds(\.idleTimeoutSeconds, in: 0...86_400, showsSeconds: true),
            group: .clients,
            roles: [.node, .gateway],
            reload: .value,
            help: "close a client connection after it has been idle for this long; 0 disables the timeout"
        ),
        Setting(
            "client.read-timeout",
            "--read-timeout",
            .milliseconds(\.readTimeoutMilliseconds, in: 20...5000),
            group: .clients,
            roles: [.node, .gateway],
            help: """
                answer a read with a miss after it has waited this long for another node, 20ms to 5s; set it below \
                the timeout of clients that give up during a failover
                """
        ),
        Setting(
            "client.write-timeout",
            "--write-timeout",
            .milliseconds(\.writeTimeoutMilliseconds, in: 20...5000),
            group: .clients,
            roles: [.node, .gateway],
            help: """
                fail a write after it has waited this long for another node, 20ms to 5s; a delete that fails so is \
                kept and retried; writes with noreply wait for 5s
                """
        ),
        Setting(
            "client.backlog",
            "--backlog",
            .integer(\.backlog, in: 1...1_000_000),
            group: .clients,
            roles: [.node, .gateway],
            help: "length of the kernel's queue of new client connections; net.core.somaxconn caps it"
        ),
        Setting(
            "client.listings",
            "--listings",
            .choice(\.listings, "SCOPE"),
            group: .clients,
            roles: [.node],
            scope: .compared,
            help: """
                which keys 'lru_crawler metadump', 'lru_crawler mgdump' and 'stats cachedump' list: cluster (all), \
                node (those of which this node is the primary) or none (listings and watch are refused)
                """
        ),
        Setting(
            "client.disable-flush-all",
            "--disable-flush-all",
            .boolean(\.disablesFlush),
            group: .clients,
            roles: [.node, .gateway],
            scope: .compared,
            help: "refuse flush_all and flush_prefix from this node's clients; 'henge flush' still works",
            gatewayHelp: "refuse flush_all and flush_prefix from this gateway's clients"
        ),
        Setting(
            "client.local-reads",
            "--local-reads",
            .booleanOrAuto(\.readsLocally),
            group: .clients,
            roles: [.node, .gateway],
            help: """
                answer repeated reads from the near cache without a round trip, whatever --clock says; a write first \
                revokes its key, and waits up to 50ms for that; the default, auto, does so where the clock is trusted, \
                and false in the file or the variable never does
                """
        ),
        Setting(
            "client.local-reads-after",
            "--local-reads-after",
            .milliseconds(\.localReadsAfterMilliseconds, in: 0...60_000),
            group: .clients,
            roles: [.node, .gateway],
            help: """
                for local reads, hold a key that was read three times and has not changed for this long; up to 1s, rarely \
                written keys are held from their first read, and with 0 all keys are
                """
        ),
        Setting(
            "client.disable-watch",
            "--disable-watch",
            .boolean(\.disablesWatch),
            group: .clients,
            roles: [.node, .gateway],
            scope: .compared,
            help: "refuse the watch command, which shows a client the keys that other clients use"
        ),
    ]

    private static let cluster: [Setting] = [
        Setting(
            "cluster.name",
            "--cluster-name",
            .text(\.clusterName, "NAME"),
            group: .cluster,
            scope: .checked,
            help: "cluster name",
            gatewayHelp: "cluster name, as on the nodes"
        ),
        Setting(
            "cluster.key-file",
            "--cluster-key-file",
            .file(\.clusterKeyFile),
            group: .common,
            roles: [.node, .witness],
            scope: .checked,
            help: """
                file with the key that encrypts and authenticates traffic between nodes, created with 'henge keyring \
                generate'; if unset, that traffic is not encrypted
                """
        ),
        Setting(
            "cluster.gateways-file",
            "--gateways-file",
            .file(\.gatewaysFile),
            group: .security,
            roles: [.node, .witness],
            scope: .checked,
            reload: .fileContents,
            help: """
                file with the keys, tenants and rights of the gateways that may connect, managed with 'henge \
                gateway-key'; needs a cluster key
                """
        ),
        Setting(
            "cluster.max-gateway-links",
            "--max-gateway-links",
            .integer(\.maxGatewayLinks, in: 1...1_000_000),
            group: .cluster,
            roles: [.node, .witness],
            reload: .value,
            help: "maximum number of connections from gateways; each worker of a gateway has one to every node"
        ),
        Setting(
            "cluster.max-local-keys",
            "--max-local-keys",
            .integer(\.maxLocalKeys, in: 0...1_048_576),
            group: .cluster,
            roles: [.node],
            help:
                "maximum number of this node's keys that gateways and other nodes may read locally; 0 refuses all local reads"
        ),
        Setting(
            "cluster.gateway-key-file",
            "--gateway-key-file",
            .file(\.gatewayKeyFile),
            group: .common,
            roles: [.gateway],
            reload: .fileContents,
            help: """
                file with the gateway's key, as printed by 'henge gateway-key add'; needed if the nodes have a \
                cluster key
                """
        ),
        Setting(
            "cluster.gossip",
            "--gossip",
            .choice(\.gossip, "TRANSPORT"),
            group: .cluster,
            roles: [.node, .witness],
            scope: .checked,
            help: "transport for membership gossip: udp, or tcp if the network drops UDP"
        ),
        Setting(
            "cluster.insecure",
            "--insecure",
            .boolean(\.isInsecure),
            group: .security,
            roles: [.node, .witness],
            help: """
                allow nodes and gateways without a cluster key on non-loopback addresses, or although clients need a \
                login, a certificate or a unix socket; anyone who can reach the cluster port can then take over the cluster
                """
        ),
        Setting(
            "cluster.listen",
            "--cluster",
            .place(\.clusterListen, defaultPort: 11212),
            group: .cluster,
            roles: [.node, .witness],
            help: "address for traffic from other nodes, both UDP and TCP, as HOST or HOST:PORT"
        ),
        Setting(
            "cluster.advertise",
            "--advertise",
            .optionalText(\.advertise, "ADDR", unset: "auto"),
            group: .cluster,
            roles: [.node, .witness],
            help: "IP address or host name, without a port, that other nodes use to reach this node; 'auto' detects it"
        ),
        Setting(
            "cluster.seeds",
            "--seeds",
            SettingField(
                \.seeds,
                .list,
                "ADDR,…",
                show: { SettingField.list($0.map(\.description)) },
                parse: { value, _ throws(SettingsError) in
                    try value.asPlaces(defaultPort: 11212, atMost: NodeSettings.seedsMax)
                }
            ),
            group: .common,
            help: "addresses of nodes to contact in order to join the cluster, as HOST for port 11212 or HOST:PORT",
            gatewayHelp: "cluster addresses of some nodes, as HOST for port 11212 or HOST:PORT; required"
        ),
        Setting(
            "cluster.replicas",
            "--replicas",
            .integer(\.replicas, in: 0...4),
            group: .common,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: "number of replicas of each item in addition to the primary, 0 to 4"
        ),
        Setting(
            "cluster.partition",
            "--partition",
            .choice(\.partition, "POLICY"),
            group: .cluster,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                behavior during a network partition: safe (only the side with a quorum serves), available (both sides \
                serve, and reads may be stale) or auto (the same as safe)
                """
        ),
        Setting(
            "cluster.after-outage",
            "--after-outage",
            .choice(\.afterOutage, "POLICY"),
            group: .cluster,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                what becomes of the items after the quorum was lost for longer than a failover takes: keep, flush (all \
                but sessions) or auto (flush if more than half of the weight has lost its memory)
                """
        ),
        Setting(
            "cluster.fence-delay",
            "--fence-delay",
            .milliseconds(\.fenceDelayMilliseconds, in: ClusterSettings.fenceDelayMillisecondsRange),
            group: .cluster,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                how long a node may be paused or unreachable before it is fenced and its slices fail over, 600ms to \
                10s; requests for a crashed node's slices wait at least this long
                """
        ),
        Setting(
            "cluster.quarantine",
            "--quarantine",
            .boolean(\.quarantines, "BOOL"),
            group: .cluster,
            roles: [.node, .witness],
            scope: .compared,
            reload: .value,
            help: """
                true to move the slices away from a node that is far slower than the others, or whose disk fails, \
                until it has recovered; false to only warn
                """
        ),
        Setting(
            "cluster.cas-bits",
            "--cas-bits",
            SettingField(
                \.casBits,
                .word,
                "BITS",
                show: { $0 == .auto ? SettingField.quoted($0.rawValue) : $0.rawValue },
                parse: { value, _ throws(SettingsError) in try value.asChoice(CASBits.self) }
            ),
            group: .cluster,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                size of the CAS values of new items: 32, which every library can keep, 64, which never wrap around, or \
                'auto' for 32
                """
        ),
        Setting(
            "cluster.reads",
            "--reads",
            .choiceOrAuto(\.reads, "PLACE"),
            group: .cluster,
            roles: [.node],
            help: """
                where this node gets the items that its clients read: nearest (from a usable replica on this node or in \
                its zone, otherwise from the primary), primary (always from the key's primary) or auto (nearest where \
                the clock is trusted)
                """
        ),
        Setting(
            "cluster.clock",
            "--clock",
            .choice(\.clock, "TRUST"),
            group: .cluster,
            roles: [.node, .witness, .gateway],
            help: """
                whether this machine's clock counts every pause, which local reads and reads from replicas need: \
                trusted, untrusted or auto (trusted without a hypervisor, with a clock device of the host, on Google \
                Compute Engine, and towards loopback)
                """
        ),
        Setting(
            "cluster.fill-delay",
            "--fill-delay",
            .seconds(\.rereplicationDelaySeconds, in: 0...86_400, showsSeconds: true),
            group: .cluster,
            roles: [.node, .witness],
            scope: .checked,
            reload: .value,
            help: """
                re-replication delay: how long to wait for an absent node to return before its replicas are rebuilt \
                on other nodes; unless this is set, only what fits is rebuilt until the node has been absent for 15m; \
                15m by default with --disk-path
                """
        ),
        Setting(
            "cluster.rebalance-rate",
            "--rebalance-rate",
            // A few bytes a second is a forgotten unit, and no rebalance would ever end.
            SettingField(
                \.rebalanceBytesPerSecond,
                .word,
                "SIZE",
                show: { SettingField.quoted($0 == 0 ? "0" : Units.text(bytes: $0)) },
                parse: { value, _ throws(SettingsError) in try value.asBytes(zeroOrIn: (1 << 20)...(1 << 40)) }
            ),
            group: .cluster,
            roles: [.node],
            reload: .value,
            help: """
                the most data per second that this node receives for new replicas, such as 50MiB; 0 is no fixed \
                limit, and the node still slows down when client latency rises
                """
        ),
        Setting(
            "cluster.forget-after",
            "--forget-after",
            .seconds(\.forgetAfterSeconds, in: 0...NodeSettings.forgetAfterSecondsMax),
            group: .cluster,
            roles: [.node, .witness],
            scope: .compared,
            reload: .value,
            help: """
                how long a member may be down before the cluster forgets it, once its slices and its vote have moved; \
                0 is never; it has no effect with --partition available
                """
        ),
        Setting(
            "cluster.finalize-delay",
            "--finalize-delay",
            .seconds(\.finalizeDelaySeconds, in: 0...NodeSettings.finalizeDelaySecondsMax),
            group: .cluster,
            roles: [.node, .witness],
            scope: .compared,
            reload: .value,
            help: """
                how long all members must be up and support a new cluster version before the upgrade is finalized; \
                after that, nodes cannot be rolled back
                """
        ),
    ]

    private static let sessions: [Setting] = [
        Setting(
            "sessions.prefixes",
            "--sessions",
            SettingField(
                \.sessions,
                .list,
                "PREFIX,…",
                show: { SettingField.list($0.prefixes) },
                parse: { value, _ throws(SettingsError) in try value.asSessionPrefixes() }
            ),
            group: .cluster,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                prefixes of the keys that applications cannot compute again, at most 64, which match at a key's start \
                or after a colon; cache-aside and the flush after an outage spare these keys; a value replaces the \
                default, which has the sessions of Rails, Django, PHP and Rack
                """
        )
    ]

    private static let cacheAside: [Setting] = [
        Setting(
            "cache-aside.prefixes",
            "--cache-aside",
            .prefixes(\.cacheAside.prefixes),
            group: .cacheAside,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                prefixes of the keys to protect from stale sets and stampedes, at most 64, or '*' for all keys; only \
                for values that applications can recompute, never for sessions or locks
                """
        ),
        Setting(
            "cache-aside.observe",
            "--cache-aside-observe",
            .prefixes(\.cacheAside.observed),
            group: .cacheAside,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                prefixes of the keys whose stale sets, duplicate queries and refill times are measured without \
                changing any reply, at most 64, or '*' for all keys; keys under --cache-aside stay protected
                """
        ),
        Setting(
            "cache-aside.except",
            "--cache-aside-except",
            .prefixes(\.cacheAside.exceptions),
            group: .cacheAside,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                prefixes of the keys that are neither protected nor observed, such as locks and counters, at most 64
                """
        ),
        Setting(
            "cache-aside.hold-off",
            "--cache-aside-hold-off",
            .milliseconds(\.cacheAside.holdOffMilliseconds, in: CacheAsideSettings.holdOffMillisecondsRange),
            group: .cacheAside,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                a value of a protected key that is stored within this time after an update or delete expires when the \
                time is over, at most 60s; keep it above the slowest query; 0 turns it off
                """
        ),
        Setting(
            "cache-aside.wait",
            "--cache-aside-wait",
            .milliseconds(\.cacheAside.waitMilliseconds, in: CacheAsideSettings.waitMillisecondsRange),
            group: .cacheAside,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                how long a read of a missing cache-aside key waits for another client's refill, at most 5s; keep it \
                below the clients' timeout; 0 turns waiting off
                """
        ),
        Setting(
            "cache-aside.no-wait",
            "--cache-aside-no-wait",
            .prefixes(\.cacheAside.noWaitPrefixes),
            group: .cacheAside,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                prefixes of the protected keys whose reads never wait, at most 64, which match at a key's start or \
                after a colon; a value replaces the default, which has the fragments of Django and Rails
                """
        ),
        Setting(
            "cache-aside.window",
            "--cache-aside-window",
            .milliseconds(\.cacheAside.windowMilliseconds, in: CacheAsideSettings.windowMillisecondsRange),
            group: .cacheAside,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                how long after a miss a set or add still counts as its refill, 1s to 600s; keep it above the slowest \
                query
                """
        ),
        Setting(
            "cache-aside.max-open-misses",
            "--max-open-misses",
            .integer(\.openMissesMax, in: NodeSettings.openMissesRange),
            group: .cacheAside,
            roles: [.node, .gateway],
            help: """
                maximum number of misses of cache-aside keys that this process remembers until their refills, 1024 to \
                16777216, at up to 150 bytes each; when more are open, some refills are not stored
                """
        ),
    ]

    private static let disk: [Setting] = [
        Setting(
            "disk.path",
            "--disk-path",
            .optionalText(\.disk.directory, "DIR").asPath(.data(suffix: "/" + DiskSettings.usualFileName)),
            group: .storage,
            roles: [.node],
            help: """
                directory on an SSD for the disk tier, which keeps the items that do not fit into --memory; one for \
                each node; requires --disk-size
                """
        ),
        Setting(
            "disk.size",
            "--disk-size",
            .bytes(\.disk.sizeBytes, zeroOrIn: DiskSettings.sizeBytesRange),
            group: .storage,
            roles: [.node],
            help: "size of the disk tier's file, 65 MiB to 16 TiB; the node allocates it when it starts"
        ),
        Setting(
            "disk.min-item",
            "--disk-min-item",
            .bytes(\.disk.itemBytesMin, in: 0...(128 << 20)),
            group: .storage,
            roles: [.node],
            help: "smallest value that moves to the disk tier; items with smaller values are evicted instead"
        ),
        Setting(
            "disk.read-timeout",
            "--disk-read-timeout",
            .milliseconds(\.disk.readTimeoutMilliseconds, in: 20...5000),
            group: .storage,
            roles: [.node],
            help: "answer a read with a miss when the disk takes this long for its item, 20ms to 5s"
        ),
        Setting(
            "disk.write-budget",
            "--disk-write-budget",
            // A few bytes a day is a forgotten unit.
            .bytes(\.disk.writeBudgetBytes, zeroOrIn: (1 << 20)...(1 << 50)),
            group: .storage,
            roles: [.node],
            help: """
                the most data per day that the disk tier writes, such as 1TiB, to protect the SSD's endurance; beyond \
                it, items are evicted instead; resyncs are exempt; 0 is no limit
                """
        ),
    ]

    private static let store: [Setting] = [
        Setting(
            "store.memory",
            "--memory",
            SettingField(
                \.memoryBytes,
                .word,
                "SIZE",
                show: { SettingField.quoted(Units.text(bytes: $0)) },
                parse: { value, settings throws(SettingsError) in
                    try value.asBytes(in: NodeSettings.memoryBytesMin...(1 << 46), of: settings.memoryBytesUnthrottled)
                }
            ),
            group: .common,
            roles: [.node],
            help: """
                memory for items and their index, as a size such as 4GiB or a percentage of the machine's memory such \
                as 75%; at least 8 MiB; the store uses less if the process would exceed its memory limit
                """
        ),
        Setting(
            "store.buffer-memory",
            "--buffer-memory",
            .bytes(\.bufferBytes, in: NodeSettings.workerBufferBytesMin...(1 << 40)),
            group: .storage,
            help: """
                memory for requests and replies in transit, in addition to --memory; when it is used up, clients with \
                large values slow down; each worker gets at least 4 MiB
                """,
            gatewayHelp: """
                memory for requests and replies in transit; when it is used up, clients with large values slow down
                """
        ),
        Setting(
            "store.near-memory",
            "--near-memory",
            .bytes(\.nearMemoryBytes, in: 0...(64 << 30)),
            group: .storage,
            roles: [.node, .gateway],
            help: """
                memory for local reads of other nodes' hot values: a part of --memory, and at most a sixteenth of it; \
                with --local-reads, all of it in addition to --memory
                """,
            gatewayHelp: """
                memory for copies of hot values, which are never stale; 0 turns this near cache off; \
                the default is at most a quarter of the cgroup's limit
                """
        ),
        Setting(
            "store.near-min-item",
            "--near-min-item",
            .bytes(\.nearItemBytesMin, in: 0...(128 << 20)),
            group: .storage,
            roles: [.node, .gateway],
            help: "with local reads, smallest value that the near cache keeps although its key is not held",
            gatewayHelp: "smallest value that the near cache keeps"
        ),
        Setting(
            "store.max-item-size",
            "--max-item-size",
            .bytes(\.itemBytesMax, in: 1024...(128 << 20)),
            group: .storage,
            scope: .checked,
            help: "maximum size of an item, key and value together, 1 KiB to 128 MiB",
            gatewayHelp: "maximum size of an item; set it as on the nodes"
        ),
        Setting(
            "store.compression",
            "--compression",
            .choice(\.compression, "METHOD"),
            group: .storage,
            roles: [.node],
            reload: .value,
            help: """
                off; lz4 to compress values in memory when the store is full, so that it holds more items; or auto, which \
                is lz4 if the cluster has replicas
                """
        ),
        Setting(
            "store.reserve",
            "--reserve",
            SettingField(
                \.reservations,
                .list,
                "KEYS=PERCENT,…",
                show: { SettingField.list($0.list.map(\.text)) },
                parse: { value, _ throws(SettingsError) in try value.asReservations() }
            ),
            group: .storage,
            roles: [.node, .witness],
            scope: .adopted,
            reload: .value,
            help: """
                shares of the memory that other keys can borrow but not take, such as \
                tenant:blog=10%,prefix:page:=15%,sessions=10%; at most 16 of at least 3% each, and 97% together; \
                suspended while a member has a disk tier
                """
        ),
        Setting(
            "store.save-on-stop",
            "--save-on-stop",
            .boolean(\.savesOnStop),
            group: .storage,
            roles: [.node, .witness],
            scope: .compared,
            reload: .value,
            help: """
                write all items to the data directory when the node stops, and load them at the next start; needs as \
                much free disk space as --memory; on by default with --disk-path
                """
        ),
        Setting(
            "store.saved-lifetime",
            "--saved-lifetime",
            .seconds(\.savedLifetimeSeconds, in: 1...NodeSettings.savedLifetimeSecondsMax),
            group: .storage,
            roles: [.node, .witness],
            help: """
                how long after a stop saved items may still be loaded; applications cannot delete items while the \
                whole cache is down, so the items can be outdated by this much
                """
        ),
    ]

    private static let stop: [Setting] = [
        Setting(
            "stop.on-stop",
            "--on-stop",
            .choice(\.onStop, "POLICY"),
            group: .operation,
            roles: [.node, .witness],
            help: """
                what the node does on SIGTERM: hand-over (hand off its primary slices to their replicas, then exit), \
                drain (move all its data to other nodes and leave the cluster) or none (exit at once; the other nodes \
                fail over as after a crash)
                """
        ),
        Setting(
            "stop.delay",
            "--stop-delay",
            .seconds(\.stopDelaySeconds, in: 0...NodeSettings.stopDelaySecondsMax),
            group: .operation,
            reload: .value,
            help: """
                how long /readyz fails before a hand-over stop begins, so that load balancers stop sending clients \
                before the port closes
                """,
            gatewayHelp: "how long /readyz fails after SIGTERM before the client port closes"
        ),
    ]

    private static let admin: [Setting] = [
        Setting(
            "admin.listen",
            "--admin",
            .place(\.adminListen, defaultPort: 11213),
            group: .operation,
            help: """
                TCP address of the admin port, which henge commands connect to, as HOST or HOST:PORT; changes require \
                a token, and on a non-loopback address so do reads
                """
        ),
        Setting(
            "admin.socket",
            "--admin-socket",
            .text(\.adminSocket, "PATH").asPath(.output),
            group: .operation,
            help: """
                path of the admin unix socket; anyone with write permission on it has full admin access without a \
                token
                """,
            gatewayHelp: """
                path of an admin unix socket, which 'henge restart' and 'henge reload' can use without a token
                """,
            computedDefault: "'admin.sock' in '$RUNTIME_DIRECTORY' under systemd, otherwise in the data directory",
            gatewayDefault: "'admin.sock' in '$RUNTIME_DIRECTORY' under systemd, otherwise none"
        ),
        Setting(
            "admin.tokens-file",
            "--tokens-file",
            .file(\.tokensFile),
            group: .security,
            scope: .checked,
            reload: .fileContents,
            help: "file with the tokens and roles for the admin port, managed with 'henge token'"
        ),
        Setting(
            "admin.tls-certificate",
            "--admin-tls-certificate",
            .file(\.adminCertificate),
            group: .security,
            reload: .fileContents,
            help: "PEM file with the certificate for the admin port; setting it enables TLS on that port"
        ),
        Setting(
            "admin.tls-key",
            "--admin-tls-key",
            .file(\.adminKey),
            group: .security,
            reload: .fileContents,
            help: "PEM file with the private key for --admin-tls-certificate"
        ),
        Setting(
            "admin.metrics-listen",
            "--metrics-listen",
            SettingField(
                \.metricsListen,
                .text,
                "ADDR",
                show: { SettingField.quoted($0?.description ?? "") },
                parse: { value, _ throws(SettingsError) in
                    value == .text("") || value == .string("") ? nil : try value.asPlace(defaultPort: nil)
                }
            ),
            group: .operation,
            help: """
                extra HOST:PORT for health probes and metrics scrapers; serves only /livez, /readyz, /version and \
                /metrics, and requires no token
                """
        ),
        Setting(
            "admin.prefix-separator",
            "--prefix-separator",
            SettingField(
                \.prefixSeparator,
                .text,
                "CHARACTER",
                show: { SettingField.quoted(String(Unicode.Scalar($0))) },
                parse: { value, _ throws(SettingsError) in try value.asCharacter() }
            ),
            group: .operation,
            roles: [.node],
            scope: .compared,
            help: """
                character that ends a key prefix in 'henge top', 'henge memory' and the dashboard; the default also \
                finds the prefixes of Django, Rails and keys such as 'profile_for_user_7'
                """
        ),
        Setting(
            "admin.insecure",
            "--admin-insecure",
            .boolean(\.isAdminInsecure),
            group: .security,
            help: """
                allow the admin port on a non-loopback address without TLS and tokens; anyone who can reach it then \
                has read access
                """
        ),
        Setting(
            "admin.hide-keys",
            "--admin-hide-keys",
            .boolean(\.hidesKeys),
            group: .security,
            roles: [.node, .witness],
            scope: .compared,
            help: """
                show cache keys, such as the hot keys of 'henge top', only with a token or on the admin socket, even \
                if every local user can read the items; with a cluster key or restricted clients, they are always hidden
                """
        ),
    ]

    private static let log: [Setting] = [
        Setting(
            "log.level",
            "--log-level",
            .choice(\.logLevel, "LEVEL", aliases: ["warn": .warning, "err": .error, "crit": .critical]),
            group: .operation,
            reload: .value,
            help: "minimum severity of log messages: trace, debug, info, notice, warning, error or critical"
        )
    ]
}
