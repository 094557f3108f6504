import Accounts
import AdminServer
import CacheStore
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

/// `henge serve`: from settings to a running node, and to its end.
enum Server {
    /// After a hot restart, waiting clients get the processor before the admin ports do. Admin connections queue meanwhile.
    private static let adminDelay = Duration.milliseconds(50)
    /// How long a former member without a quorum refuses tokens.
    private static let tokenDelay = Duration.seconds(5)

    /// Runs a node until it is stopped or drained. Throws what ends the process with a code other than 0.
    static func run(_ asked: ResolvedSettings, _ image: ProcessImage, _ predecessor: Predecessor) async throws {
        let manifest = predecessor.manifest
        // Under a unit with interim processes, the ports may still be those of this node's previous process.
        let ports =
            manifest == nil && !image.allowsInterim
            ? try DefaultPorts(claiming: asked)
            : try DefaultPorts(keeping: asked, running: Array((manifest?.sockets ?? [:]).keys))
        let (resolved, given) = (ports.resolved, ports.resolved.settings)
        // A file size limit must fail a write, and a request to restart must not kill a node that is starting.
        for number in [SIGXFSZ, SIGUSR2] { signal(number, SIG_IGN) }
        let saveSignal = resolved.isBesideMemoryFile ? SaveSignal() : nil
        let notifier = ServiceNotifier()
        let writer = LogOutput.bootstrap(
            level: given.logLevel.level,
            environment: ProcessInfo.processInfo.environment
        )
        defer { writer.flush() }
        var logger = Logger(label: "henge")
        logger[metadataKey: "node"] = "\(given.name)"

        // After a stop or a kill during a restart, systemd does not wait for the interim process to exit.
        let lock = try DirectoryLock.takeExisting(
            in: given.dataDirectory,
            inherited: manifest?.lock,
            waitMilliseconds: image.allowsInterim ? InterimProcess.lifetimeMillisecondsMax : 0,
            logger: logger
        )
        let directory = try DirectoryContents(reading: given.dataDirectory, after: manifest)
        let plan = try StartPlan(resolved, directory: directory, inherited: manifest?.applications, logger: logger)
        let (settings, access) = (plan.settings, plan.access)
        var configuration = plan.configuration
        let listeners = Listeners(
            inherited: manifest?.sockets ?? ports.sockets,
            wanted: plan.places,
            clientBacklog: settings.backlog,
            clientGroup: plan.socketGroup
        )
        defer { listeners.closeUnused() }
        // From here on a failure loses the connections and the memory of a hot restart.
        predecessor.consume(notifier: notifier, logger: logger)
        let queuesClients = configuration.opensPortFirst || manifest != nil
        try listeners.bind(plan.placesToBind, refusing: queuesClients ? [] : configuration.clientPlaces)
        let diskOpener = DiskOpener(configuration, logger: logger)
        let disk = try diskOpener.open(plan.diskFile, beside: settings.dataDirectory, after: manifest)

        // Every check has passed that needs no other node.
        let files = try NodeFiles(
            directory,
            lock: lock,
            keyRing: configuration.keyRing,
            clusterName: settings.clusterName,
            logger: logger
        )
        configuration.storedLog = files.storedLog
        for (key, value, origin) in resolved.derived {
            logger.notice(
                "a default follows from another option",
                metadata: ["setting": "\(key) = \(value)", "origin": "\(origin)"]
            )
        }
        if let advice = plan.listenerAdvice { logger.warning("\(advice)") }
        if configuration.live.isIsolated {
            logger.notice("no cluster key, and clients are restricted: this node admits no other node or gateway")
        }
        if settings.withheldBytes > 0 {
            logger.notice(
                "the store uses less than its setting, so that the process fits into its memory limit",
                metadata: ["store": "\((settings.memoryBytes - settings.withheldBytes) >> 20)MiB"]
            )
        }
        let pidFile = resolved.pidFile.map { PidFile(writing: $0, logger: logger) }
        defer { pidFile?.remove() }
        let gate = AdminGate(
            nil,
            certificates: access.adminCertificates,
            isOpenToReaders: settings.isAdminInsecure,
            // Otherwise every local user can read all items anyway.
            hidesKeys: settings.hidesKeys || configuration.keyRing != nil || given.restrictsClients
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
        let service = ServiceStatus(notifier: notifier, settings: settings)
        let events = EventLog(logger: logger, dataDirectory: settings.dataDirectory)
        let cluster = try starting { () throws(SystemError) in
            if queuesClients { try listeners.queueClients(at: configuration.clientPlaces) }
            return try listeners.clusterSockets(configuration)
        }
        LocalNodes.hastenBootstrap(&configuration)
        let opener = StoreOpener(settings, configuration.store, after: directory.lastGeneration, logger: logger)
        var opened = opener.open(manifest) { service.extendTimeout("loading the saved store") }
        diskOpener.recover(&opened, from: disk) { service.extendTimeout("reading the disk tier") }
        let memory = StoreMemory(opened, disk: disk, settings, configuration.store, logger: logger)
        configuration.shards = opened.layout.shardCount
        var inheritance = Inheritance()
        (inheritance.arena, inheritance.store, inheritance.routes) = (opened.arena, opened.kept, manifest?.routes)
        inheritance.disk = disk
        let deletesWriter = KeptDeletesWriter(in: settings.dataDirectory, logger: logger)
        inheritance.deletes = manifest?.deletes ?? deletesWriter.load()
        inheritance.misses = manifest?.misses
        inheritance.connections = predecessor.connections(for: configuration, logger: logger)
        let restart = HotRestart(
            image: image,
            files: files,
            listeners: listeners,
            memory: memory,
            preflight: Preflight(image: image, plan: plan, listeners: listeners),
            notifier: notifier,
            logger: logger
        )
        let observer = Observer(
            events: events,
            service: service,
            running: running,
            memory: memory,
            restart: restart,
            saveSignal: saveSignal
        )
        Node.prepareProcess(for: configuration.live, observer.log)
        var isStoreUnused = true
        defer { memory.releaseLoadedFile(isUnused: isStoreUnused, as: files.nodeGeneration) }
        let node = try starting { () throws(SystemError) in
            try Node(
                configuration,
                cluster: cluster,
                clients: listeners,
                storage: files,
                inheritance: exchange(&inheritance, with: Inheritance()),
                observer: observer
            )
        }
        isStoreUnused = false
        running.followList(of: node.shared, adoptedBy: node.adopt)
        if configuration.live.control.access.isFromInit, manifest?.routes == nil {
            gate.awaitTokens(true)
            Task { [wasMember = configuration.memory.members != nil] in
                await admitTokens(at: gate, node, wasMember: wasMember)
            }
        }
        deletesWriter.follow(node.shared.keptDeletes)
        let own = OwnRestarts(
            node,
            name: settings.name,
            restart: restart,
            inherited: manifest?.tasks ?? [],
            logger: logger
        )
        let restarts = RestartTasks(node: node, own: own)
        let administration = Administration(
            node: node,
            settings: settings,
            running: running,
            restarts: restarts,
            arena: memory.arena,
            writer: writer,
            logger: logger
        )
        observer.answers(
            by: AdminRouter(administration: administration, gate: gate, version: Release.version, hostNames: []),
            restarts
        )
        let diskTier = Task { [logger] in await administration.watchDiskTier(logger: logger) }
        defer { diskTier.cancel() }
        if manifest != nil { try? await Task.sleep(for: adminDelay) }
        let history = Task { await administration.keepHistory() }
        let journal = Task { await administration.keepEvents(of: gate) }
        let predictions = Task { await administration.predictHitRatios() }
        defer { predictions.cancel() }
        let prefixes = Task { [logger] in await administration.watchPrefixes(logger: logger) }
        defer { prefixes.cancel() }
        let questions = Task { await KeyQuestions.answer(by: administration) }
        defer { questions.cancel() }
        let problems = Task { [logger] in await administration.watchProblems(logger: logger) }
        defer { problems.cancel() }
        let fileWatch = Task { await running.watchFiles(adoptedBy: node.adopt) }
        defer { fileWatch.cancel() }
        let addresses = AddressWatch(node, settings: settings, restart: restart, restarts: own, logger: logger)
        let addressWatch = Task { await addresses.run() }
        defer { addressWatch.cancel() }
        let admins = try await openAdminPorts(settings, listeners, administration, gate, logger)
        if let interim = image.interim {
            Task { [flags = manifest?.flags?.parsed] in await restart.complete(interim, node, flags: flags) }
        } else {
            Task { await restarts.finishInherited() }
        }
        logger.notice(
            "started",
            metadata: [
                "cluster-name": "\(settings.clusterName)", "client": "\(configuration.own.clientText(with: settings))",
                "cluster": "\(configuration.own.cluster)", "admin": "\(settings.adminListen)",
                "id": "\(configuration.own.id)", "generation": "\(configuration.own.generation)",
                "on-stop": "\(settings.onStop.rawValue)", "data-dir": "\(settings.dataDirectory)",
            ]
        )
        service.started()
        let status = Task { await service.report(on: node) }
        let end = await node.ended()
        addressWatch.cancel()
        fileWatch.cancel()
        if case .stopped = end { saveSignal?.protectSaving() }
        journal.cancel()
        let isRestarting = if case .restarting = end { true } else { false }
        await administration.saveEventsAndHistory(of: gate, isRestarting: isRestarting)
        if case .restarting(let routes) = end {
            deletesWriter.handOver()
            throw restart.finish(node, tasks: own.encoded, flushLog: writer.flushBriefly) { $0.routes = routes }
        }
        deletesWriter.finish(node.shared.keptDeletes)
        status.cancel()
        history.cancel()
        files.finishSaving()
        if case .needsNewIdentity = end {} else { isStoreUnused = node.isKeptStoreUnused }
        await administration.waitForLastLook()
        for admin in admins { await admin.stop() }
        switch end {
        case .stopped, .restarting:
            if running.savesOnStop {
                memory.save(as: files.nodeGeneration) { service.extendTimeout("saving the store") }
            }
            logger.notice("stopped")
        case .failed(let failure):
            logger.critical("ended", metadata: ["reason": "\(failure)"])
            throw CommandError(.failed, failure)
        case .startsAgain(let reason):
            logger.warning("starting again", metadata: ["reason": "\(reason)"])
            memory.releaseLoadedFile(isUnused: isStoreUnused, as: files.nodeGeneration)
            service.prepareNewProcess("starting again") {}
            writer.flush()
            throw CommandError(.failed, "\(image.execute()); start henge again")
        case .needsNewIdentity(let reason):
            try service.prepareNewProcess("restarting as a new node") {
                try files.reset(reason, hasKeyFile: settings.clusterKeyFile != nil)
            }
            writer.flush()
            throw CommandError(.failed, "\(image.execute()); start henge again to run as a new node")
        }
    }

    /// A starting node may have missed a revocation, until it has a lease. Saved tokens must work in an outage all the same.
    private static func admitTokens(at gate: AdminGate, _ node: Node, wasMember: Bool) async {
        let end = ContinuousClock.now + tokenDelay
        while !node.shared.hasLease, !wasMember || .now < end { await SharedTimer.wait(everyMilliseconds: 25) }
        gate.awaitTokens(false)
    }

    static func starting<Result>(_ body: () throws(SystemError) -> Result) throws(CommandError) -> Result {
        do throws(SystemError) {
            return try body()
        } catch {
            throw CommandError(cannotStart: error)
        }
    }

    static func openAdminPorts(
        _ settings: NodeSettings,
        _ listeners: Listeners,
        _ administration: any MonitoredProcess,
        _ gate: AdminGate,
        _ logger: Logger
    ) async throws -> [AdminServer] {
        let open = gate.certificates == nil ? AdminPlace.address(settings.adminListen) : .secured(settings.adminListen)
        var places: [(AdminPlace, AdminRouter.Scope)] = [
            (.socket(path: settings.adminSocket), .everything), (open, .everything),
        ]
        if settings.adminSocket.isEmpty { places.removeFirst() }
        if let metrics = settings.metricsListen { places.append((.address(metrics), .probes)) }
        var servers: [AdminServer] = []
        for (place, scope) in places {
            var limits = AdminLimits()
            if scope == .everything { limits.valueBytesMax = min(settings.itemBytesMax, HTTPClient.bodyBytesMax) }
            servers.append(
                try await AdminServer.start(
                    on: listeners.adminListener(at: place, mode: settings.adminSocketMode),
                    hostNames: [settings.name],
                    version: Release.version,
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
