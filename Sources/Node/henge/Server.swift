import AdminServer
import CacheNode
import ClusterControl
import ClusterCore
import FoundationEssentials
import Glibc
import HengeCommands
import Logging
import Membership
import NodeRuntime
import PeerProtocol
import Reactor
import Sealing
import Settings
import SystemdSupport

/// `henge serve`: from settings to a running node, and to its end.
enum Server {
    /// Runs a node until it is stopped or drained. Throws what ends the process with a code other than 0.
    static func run(_ resolved: ResolvedSettings) async throws {
        try await run(resolved.settings, resolved)
    }

    private static func run(_ settings: NodeSettings, _ resolved: ResolvedSettings) async throws {
        let image = ProcessImage()
        let notifier = ServiceNotifier()
        let writer = LogOutput.bootstrap(
            level: settings.logLevel.level,
            environment: ProcessInfo.processInfo.environment
        )
        defer { writer.flush() }
        var logger = Logger(label: "henge")
        logger[metadataKey: "node"] = "\(settings.name)"

        let data = try DataDirectory(opening: settings.dataDirectory, logger: logger)
        let identity = data.identity.value
        let keyRing = try keyRing(stored: data.keyRing, settings, logger)
        let settings = try Self.settings(settings.isWitness ? settings.reducedToWitness : settings, keyRing, logger)
        let access = try AccessFiles(settings)
        let live = RunningSettings.live(settings, resolved, access)
        var configuration = try configuration(settings, identity, keyRing, live)
        configuration.storedLog = data.log.stored
        configuration.memory = identity.memory
        configuration.storedVersion = identity.version
        let gate = AdminGate(
            access.tokens,
            certificates: access.adminCertificates,
            isOpenToReaders: settings.isAdminInsecure
        )
        let running = RunningSettings(
            resolved,
            as: settings,
            compared: live.control.compared,
            gate: gate,
            writer: writer,
            notifier: notifier,
            logger: logger
        )
        let observer = Observer(
            logger: logger,
            notifier: notifier,
            data: data,
            running: running,
            settings: settings
        )
        for place in [settings.adminListen] + (settings.metricsListen.map { [$0] } ?? []) { try probe(place) }
        let node: Node
        do {
            node = try Node(configuration, observer: observer)
        } catch {
            throw refusal(error)
        }
        let administration = Administration(node: node, settings: settings, running: running, writer: writer)
        observer.answers(
            by: AdminRouter(administration: administration, gate: gate, version: Main.version, hostNames: [])
        )
        let history = Task { await administration.keepHistory() }
        let admins = try await openAdminPorts(settings, administration, gate, logger)
        logger.notice(
            "started",
            metadata: [
                "cluster-name": "\(settings.clusterName)", "client": "\(configuration.own.clientText)",
                "cluster": "\(configuration.own.cluster)", "admin": "\(settings.adminListen)",
                "id": "\(identity.id)", "generation": "\(identity.generation)",
                "on-stop": "\(settings.onStop.rawValue)",
            ]
        )
        notifier.ready(status: "joining")
        let status = Task { await tellServiceManager(node, notifier) }
        let end = await node.ended()
        status.cancel()
        history.cancel()
        observer.finishSaving()
        await administration.waitForLastLook()
        for admin in admins { await admin.stop() }
        switch end {
        case .stopped: logger.notice("stopped")
        case .failed(let failure):
            logger.critical("ended", metadata: ["reason": "\(failure)"])
            throw CommandError(.failed, failure)
        case .needsNewIdentity(let reason):
            notifier.status("restarting as a new node")
            notifier.watchdog()
            try reset(data, reason, settings, logger)
            notifier.watchdog()
            writer.flush()
            throw CommandError(.failed, "\(image.execute()); start henge again to run as a new node")
        }
    }

    /// Prepares the data directory for a start as a new node. Throws if the node must not restart itself.
    private static func reset(
        _ data: DataDirectory,
        _ reason: NewIdentity,
        _ settings: NodeSettings,
        _ logger: Logger
    ) throws(CommandError) {
        let cause =
            switch reason {
            case .clone(let original): "the data directory is a clone: the node at \(original) runs with the same id"
            case .superseded: "the data directory is outdated: the cluster knows a higher generation of this node's id"
            }
        logger.warning(
            "restarting as a new node",
            metadata: ["cause": "\(cause)", "old-id": "\(data.identity.value.id)"]
        )
        let mayRestart: Bool
        do throws(SystemError) {
            mayRestart = try data.reset(reason, hasKeyFile: settings.clusterKeyFile != nil)
        } catch {
            throw CommandError(.usage, "\(cause), and the node cannot take a new id: \(error)")
        }
        guard mayRestart else {
            throw CommandError(
                .usage,
                """
                \(cause); giving up after \(DataDirectory.restartsMax) restarts with a new id: make sure that nothing \
                copies or restores \(settings.dataDirectory), then start henge again
                """
            )
        }
    }

    private static func openAdminPorts(
        _ settings: NodeSettings,
        _ administration: Administration,
        _ gate: AdminGate,
        _ logger: Logger
    ) async throws -> [AdminServer] {
        let open = gate.certificates == nil ? AdminPlace.address(settings.adminListen) : .secured(settings.adminListen)
        var places: [(AdminPlace, AdminRouter.Scope)] = [
            (.socket(path: settings.adminSocket), .everything), (open, .everything),
        ]
        if let metrics = settings.metricsListen { places.append((.address(metrics), .probes)) }
        var servers: [AdminServer] = []
        for (place, scope) in places {
            var limits = AdminLimits()
            if scope == .everything { limits.valueBytesMax = min(settings.itemBytesMax, HTTPClient.bodyBytesMax) }
            servers.append(
                try await AdminServer.start(
                    on: AdminListener(binding: place, mode: settings.adminSocketMode),
                    hostNames: [settings.name],
                    version: Main.version,
                    administration: administration,
                    gate: gate,
                    scope: scope,
                    logger: logger,
                    limits: limits
                )
            )
        }
        return servers
    }

    /// Whether the admin port can be opened, before the node says anything to anybody.
    private static func probe(_ place: HostAndPort) throws(CommandError) {
        let endpoint = try endpoint(place)
        do throws(SystemError) {
            Socket.close(try Socket.listen(on: endpoint))
        } catch {
            throw refusal(error)
        }
    }

    /// Why the node does not start. A port that is taken may be free in a moment, so a service manager tries again.
    private static func refusal(_ error: SystemError) -> CommandError {
        CommandError(error.code == EADDRINUSE ? .portTaken : .usage, "\(error)")
    }

    /// Keeps the service manager informed: the state in words, and that the loops turn.
    private static func tellServiceManager(_ node: Node, _ notifier: ServiceNotifier) async {
        guard notifier.isActive else { return }
        let interval = min(notifier.watchdogMicroseconds.map { $0 / 2 } ?? 2_000_000, 2_000_000)
        var movedBefore: UInt64 = 0
        while !Task.isCancelled {
            if await node.isLively() { notifier.watchdog() }
            if let snapshot = await node.snapshot() {
                let text = StatusLine.text(snapshot)
                let moved = node.shared.shardCounters().snapshotBytes + (snapshot.ownDrain?.movedBytes ?? 0)
                if snapshot.lifecycle == .draining, moved != movedBefore {
                    notifier.extendTimeout(microseconds: 30_000_000, status: text)
                } else {
                    notifier.status(text)
                }
                movedBefore = moved
            }
            try? await Task.sleep(nanoseconds: interval * 1000)
        }
    }

    // MARK: - From settings to a configuration

    private static func configuration(
        _ settings: NodeSettings,
        _ identity: NodeIdentity,
        _ keyRing: KeyRing?,
        _ live: LiveSettings
    ) throws(CommandError) -> RuntimeConfiguration {
        if settings.isWitness, settings.seeds.isEmpty {
            throw CommandError(.usage, "a witness cannot run alone: list the cluster's nodes in --seeds")
        }
        let advertised = try advertisedAddress(settings)
        let cluster = try endpoint(settings.clusterListen)
        var (clients, secured): ([Endpoint], [Endpoint]) = ([], [])
        for place in settings.clientListen { clients.append(try endpoint(place)) }
        for place in settings.tlsListen { secured.append(try endpoint(place)) }
        let local = settings.unixSocket.map { ClientPlace.local(path: $0, mode: UInt32(settings.unixMode)) }
        let admin = try endpoint(settings.adminListen)

        var control = ControlConfiguration()
        control.replication.replicas = settings.replicas
        control.replication.partition = settings.partition
        control.replication.reads = settings.reads
        control.workers = settings.workers
        control.usesDatagrams = settings.gossip != .tcp
        var dataPlane = DataPlaneConfiguration()
        dataPlane.itemBytesMax = settings.itemBytesMax
        dataPlane.hasCertificates = !secured.isEmpty
        var membership = MembershipConfiguration()
        membership.clusterName = settings.clusterName
        if keyRing != nil { membership.datagramBytesMax -= GossipSealer.overheadBytes }
        membership.settings = "replicas=\(settings.replicas) partition=\(settings.partition.rawValue)"

        let own = MemberRecord(
            id: identity.id,
            generation: identity.generation,
            name: settings.name,
            zone: settings.zone,
            weight: settings.isWitness ? 0 : UInt32(settings.weightThousandths),
            client: clients.first.map { shown($0, advertised) } ?? Endpoint(advertised, port: 0),
            securedClient: secured.first.map { shown($0, advertised) },
            cluster: shown(cluster, advertised),
            admin: shown(admin, advertised),
            configurationHash: KeyHash.hash(Array(membership.settings.utf8)),
            protocolVersion: Frame.version,
            memoryBytes: settings.isWitness ? 0 : UInt64(settings.memoryBytes),
            sawThree: identity.sawThree
        )
        var shards = 1
        while shards * 2 <= settings.shardCount { shards *= 2 }
        var random = SystemRandomNumberGenerator()
        return RuntimeConfiguration(
            name: settings.name,
            clusterName: settings.clusterName,
            clientPlaces: clients.map { .open($0) } + secured.map { .secured($0) } + (local.map { [$0] } ?? []),
            clusterListen: cluster,
            workers: settings.workers,
            shards: shards,
            memoryBytes: settings.memoryBytes,
            itemBytesMax: settings.itemBytesMax,
            live: live,
            verbosity: settings.logLevel == .debug || settings.logLevel == .trace ? 1 : 0,
            onStop: {
                switch settings.onStop {
                case .handOver: .handOver
                case .drain: .drain
                case .none: .none
                }
            }(),
            control: control,
            dataPlane: dataPlane,
            membership: membership,
            own: own,
            seeds: settings.seeds,
            remembered: identity.rememberedEndpoints,
            randomSeed: random.next(),
            gossip: settings.gossip == .tcp ? .tcp : .udp,
            keyRing: keyRing
        )
    }

    /// The keys of the data directory; at the first start the one of the settings; nil where there is neither.
    private static func keyRing(
        stored: KeyRing?,
        _ settings: NodeSettings,
        _ logger: Logger
    ) throws(CommandError) -> KeyRing? {
        var configured: ClusterKey?
        if let file = settings.clusterKeyFile {
            var status = stat()
            if stat(file, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_mode & 0o007 != 0 {
                throw CommandError(.usage, "the cluster key file is accessible to all users: run chmod o= \(file)")
            }
            do {
                let text = try CommandContext.readFile(file, bytesMax: ClusterKeyText.fileBytesMax)
                configured = try ClusterKeyText.read(file, text)
            } catch {
                throw CommandError(.usage, "cannot read the cluster key: \(error)")
            }
        }
        if let stored {
            if let configured, stored[configured.id] == nil {
                logger.warning(
                    """
                    the key in --cluster-key-file is not in the node's keyring, which takes precedence: update the \
                    file
                    """,
                    metadata: [
                        "file-key": "\(configured)",
                        "ring-keys": "\(stored.ids.map(\.description).joined(separator: " "))",
                    ]
                )
            }
            return stored
        }
        guard let configured else { return nil }
        let ring = KeyRing(configured)
        do {
            try KeyRingFile.save(ring.encoded, in: settings.dataDirectory)
        } catch {
            throw CommandError(.usage, "cannot write the keyring in \(settings.dataDirectory): \(error)")
        }
        return ring
    }

    /// Without a key, nobody beyond this machine is listened to unless the operator says so.
    private static func settings(
        _ settings: NodeSettings,
        _ keyRing: KeyRing?,
        _ logger: Logger
    ) throws(CommandError) -> NodeSettings {
        guard keyRing == nil else { return settings }
        let address = try endpoint(settings.clusterListen).address
        if address.isLoopback { return settings }
        if settings.isInsecure {
            logger.warning(
                "cluster traffic is not encrypted: anyone who can reach the cluster port can take over the cluster",
                metadata: ["cluster": "\(settings.clusterListen)", "because": "--insecure and no --cluster-key-file"]
            )
            return settings
        }
        let isMeantForOthers = settings.advertise != nil || settings.seeds.contains { !NodeSettings.isLoopback($0) }
        guard address.isUnspecified, !isMeantForOthers else {
            throw CommandError(
                .usage,
                """
                cluster traffic on \(settings.clusterListen) would not be encrypted: pass the same \
                --cluster-key-file to all nodes ('henge keyring generate' creates a key), or pass --insecure
                """
            )
        }
        var local = settings
        local.clusterListen.host = if case .v6 = address { "::1" } else { "127.0.0.1" }
        logger.warning(
            "no cluster key: the cluster port listens on loopback only; pass --cluster-key-file or --insecure",
            metadata: ["cluster": "\(local.clusterListen)"]
        )
        return local
    }

    /// Where others reach a socket that listens on every address.
    private static func shown(_ endpoint: Endpoint, _ advertised: IPAddress) -> Endpoint {
        endpoint.address.isUnspecified ? Endpoint(advertised, port: endpoint.port) : endpoint
    }

    private static func endpoint(_ place: HostAndPort) throws(CommandError) -> Endpoint {
        switch Resolver.look(up: place) {
        case .success(let endpoints):
            guard let first = endpoints.first else { throw CommandError(.usage, "cannot resolve \(place.host)") }
            return first
        case .failure(let error): throw CommandError(.usage, "cannot listen on \(place): \(error)")
        }
    }

    /// The address that other nodes are told: the setting; what the node listens on; or this end of the route to a seed.
    private static func advertisedAddress(_ settings: NodeSettings) throws(CommandError) -> IPAddress {
        if let advertise = settings.advertise {
            return try endpoint(HostAndPort(host: advertise, port: settings.clusterListen.port)).address
        }
        let listening = try endpoint(settings.clusterListen).address
        guard listening.isUnspecified else { return listening }
        for seed in settings.seeds {
            guard case .success(let endpoints) = Resolver.look(up: seed) else { continue }
            for endpoint in endpoints {
                if let address = try? Socket.localAddress(toward: endpoint), !address.isUnspecified { return address }
            }
        }
        // Without a seed that resolves: this end of the way out. Nothing is sent (a test network of RFC 5737).
        let outside = Endpoint(.v4(203 << 24 | 113 << 8 | 1), port: settings.clusterListen.port)
        return (try? Socket.localAddress(toward: outside)) ?? .v4(127 << 24 | 1)
    }
}

extension LogLevel {
    var level: Logger.Level {
        switch self {
        case .trace: .trace
        case .debug: .debug
        case .info: .info
        case .notice: .notice
        case .warning: .warning
        case .error: .error
        case .critical: .critical
        }
    }
}

/// The node's state in one line, for the service manager.
enum StatusLine {
    static func text(_ snapshot: ClusterSnapshot) -> String {
        let up = snapshot.members.count { $0.record.lifecycle == .up && $0.record.isLiving }
        let text = "\(up)/\(snapshot.members.count) nodes"
        if let drain = snapshot.ownDrain, drain.state == .running {
            var progress = "draining, " + drain.progress
            if !drain.blocked.isEmpty { progress += ", BLOCKED: \(drain.blocked)" }
            return "\(progress); \(text)"
        }
        if snapshot.isReady {
            let isWitness = snapshot.members.contains { $0.isOwn && $0.record.isWitness }
            return text + (isWitness ? ", voting" : ", serving")
        }
        return text + ", " + snapshot.notReadyBecause.joined(separator: "; ")
    }
}
