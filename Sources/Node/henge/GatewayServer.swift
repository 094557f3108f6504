import AdminServer
import CacheNode
import ClusterControl
import ClusterCore
import FoundationEssentials
import Glibc
import HengeCommands
import Logging
import Membership
import NodeAdmin
import NodeRuntime
import Persistence
import Reactor
import Release
import Restarts
import Settings
import Startup
import SystemdSupport

/// `henge gateway`: from settings to a running gateway, and to its end.
enum GatewayServer {
    /// Runs a gateway until it is stopped. Throws what ends the process with a code other than 0.
    static func run(_ resolved: ResolvedSettings, _ image: ProcessImage, _ predecessor: Predecessor) async throws {
        let (settings, manifest, notifier) = (resolved.settings, predecessor.manifest, ServiceNotifier())
        // A request to restart must not kill a gateway that is starting.
        signal(SIGUSR2, SIG_IGN)
        let writer = LogOutput.bootstrap(
            level: settings.logLevel.level,
            environment: ProcessInfo.processInfo.environment
        )
        defer { writer.flush() }
        var logger = Logger(label: "henge")
        logger[metadataKey: "gateway"] = "\(settings.name)"

        let plan = try StartPlan(resolved, directory: nil, inherited: manifest?.applications)
        let (access, live) = (plan.access, plan.configuration.live)
        var configuration = plan.configuration
        configuration.version = Release.version
        let gate = AdminGate(
            nil,
            certificates: access.adminCertificates,
            isOpenToReaders: settings.isAdminInsecure,
            hidesKeys: settings.hidesKeys || live.gatewayKey != nil || settings.restrictsClients
        )
        let running = RunningSettings(
            resolved,
            plan: plan,
            installedPath: image.installedPath,
            gate: gate,
            writer: writer,
            notifier: notifier,
            logger: logger
        )
        let listeners = Listeners(
            inherited: manifest?.sockets ?? [:],
            wanted: plan.places,
            clientBacklog: settings.backlog,
            clientGroup: plan.socketGroup
        )
        defer { listeners.closeUnused() }
        predecessor.consume(notifier: notifier, logger: logger)
        try listeners.bind(plan.placesToBind)
        try Server.starting { () throws(SystemError) in try listeners.queueClients(at: configuration.clientPlaces) }
        let restart = HotRestart(
            image: image,
            files: nil,
            listeners: listeners,
            memory: nil,
            preflight: Preflight(image: image, plan: plan, listeners: listeners),
            notifier: notifier,
            logger: logger
        )
        let status = GatewayStatus(running: running, notifier: notifier, logger: logger)
        Node.prepareProcess(for: live, status.log)
        let kept = predecessor.connections(for: configuration, logger: logger)
        let deletesWriter = KeptDeletesWriter(in: settings.dataDirectory, logger: logger)
        let nodesFile = KnownNodesFile(in: settings.dataDirectory, clusterName: settings.clusterName, logger: logger)
        let gateway = try Server.starting { () throws(SystemError) in
            try Gateway(
                configuration,
                clients: listeners,
                kept: kept,
                previous: manifest.flatMap { $0.knownNodes.addresses.isEmpty ? nil : $0.knownNodes }
                    ?? nodesFile.load(),
                deletes: manifest?.deletes ?? deletesWriter.load(),
                observer: status
            )
        }
        let listFile = ApplicationsFile(in: settings.dataDirectory, clusterName: settings.clusterName)
        running.followList(of: gateway.shared, savingTo: listFile, adoptedBy: gateway.adopt)
        deletesWriter.follow(gateway.shared.keptDeletes)
        let nodesWatch = Task { await nodesFile.follow(gateway.knownNodes) }
        let restarts = OwnRestarts(
            gateway,
            name: settings.name,
            restart: restart,
            inherited: manifest?.tasks ?? [],
            logger: logger
        )
        status.attach(restarts)
        let administration = GatewayAdministration(
            gateway: gateway,
            status: status,
            running: running,
            restarts: restarts,
            writer: writer
        )
        var admins = try await Server.openAdminPorts(settings, listeners, administration, gate, logger)
        for (tenant, path) in settings.inspectionSockets {
            try listeners.giveToClientGroup(path)
            admins.append(
                try await AdminServer.start(
                    on: listeners.adminListener(at: .socket(path: path), mode: UInt32(settings.unixMode)),
                    hostNames: [settings.name],
                    version: Release.version,
                    administration: GatewayInspection(gateway, tenant: tenant),
                    gate: AdminGate(nil),
                    logger: logger
                )
            )
        }
        logger.notice(
            "started",
            metadata: [
                "cluster-name": "\(settings.clusterName)", "client": "\(configuration.own.clientText(with: settings))",
                "admin": "\(settings.adminListen)",
            ]
        )
        if let interim = image.interim {
            Task { [flags = manifest?.flags?.parsed] in await restart.complete(interim, gateway, flags: flags) }
        } else {
            Task { await restarts.finishInheritedWhenReady() }
        }
        let watchdog = Task { await status.report(on: gateway) }
        let problems = Task { await status.watchProblems(of: gateway) }
        defer { problems.cancel() }
        let fileWatch = Task { await running.watchFiles(adoptedBy: gateway.adopt) }

        let end = await gateway.ended()
        fileWatch.cancel()
        if case .restarting(let nodes) = end {
            deletesWriter.handOver()
            throw restart.finish(gateway, tasks: restarts.encoded, flushLog: writer.flushBriefly) {
                $0.knownNodes = nodes
            }
        }
        nodesWatch.cancel()
        await nodesWatch.value
        deletesWriter.finish(gateway.shared.keptDeletes)
        watchdog.cancel()
        for admin in admins { await admin.stop() }
        if case .failed(let failure) = end { throw CommandError(.failed, failure) }
        logger.notice("stopped")
    }
}
