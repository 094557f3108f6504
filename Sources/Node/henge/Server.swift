import AdminServer
import ClusterControl
import ClusterCore
import FoundationEssentials
import HengeCommands
import Logging
import Membership
import NodeRuntime
import Reactor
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

        let files = try NodeFiles(opening: settings.dataDirectory, logger: logger)
        let keyRing = try ClusterSecurity.keyRing(files, settings, logger)
        let reduced = settings.isWitness ? settings.reducedToWitness : settings
        let settings = try ClusterSecurity.settings(reduced, keyRing, logger)
        let access = try AccessFiles(settings)
        let live = RunningSettings.live(settings, resolved, access)
        let configuration = try RuntimeConfiguration.make(settings, files, keyRing, live)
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
        let service = ServiceStatus(notifier: notifier, settings: settings)
        let observer = Observer(
            events: EventLog(logger: logger, dataDirectory: settings.dataDirectory),
            service: service,
            running: running
        )
        let listeners = Listeners()
        try listeners.probeAdminPorts(settings)
        let node = try startNode(configuration, listeners, files, observer)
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
                "id": "\(configuration.own.id)", "generation": "\(configuration.own.generation)",
                "on-stop": "\(settings.onStop.rawValue)",
            ]
        )
        service.started()
        let status = Task { await service.report(on: node) }
        let end = await node.ended()
        status.cancel()
        history.cancel()
        files.finishSaving()
        await administration.waitForLastLook()
        for admin in admins { await admin.stop() }
        switch end {
        case .stopped: logger.notice("stopped")
        case .failed(let failure):
            logger.critical("ended", metadata: ["reason": "\(failure)"])
            throw CommandError(.failed, failure)
        case .needsNewIdentity(let reason):
            try service.restartingAsNewNode { try files.reset(reason, hasKeyFile: settings.clusterKeyFile != nil) }
            writer.flush()
            throw CommandError(.failed, "\(image.execute()); start henge again to run as a new node")
        }
    }

    private static func startNode(
        _ configuration: RuntimeConfiguration,
        _ listeners: Listeners,
        _ files: NodeFiles,
        _ observer: Observer
    ) throws(CommandError) -> Node {
        Node.prepareProcess(for: configuration.live, observer)
        do throws(SystemError) {
            let cluster = try listeners.clusterSockets(configuration)
            try listeners.probeClientPorts(configuration.clientPlaces)
            return try Node(configuration, cluster: cluster, clients: listeners, storage: files, observer: observer)
        } catch {
            throw CommandError(cannotStart: error)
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
