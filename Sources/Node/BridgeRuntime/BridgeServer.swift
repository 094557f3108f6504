import AdminServer
import Bridge
import ClusterCore
import FoundationEssentials
package import HengeCommands
import Logging
import Persistence
import Reactor
import Release
import Startup
import SystemdSupport

// The shell of `henge bridge serve`. One thread runs `BridgeCore` and all its sockets, and the admin port posts jobs to it.
// There is no orderly handover at a stop: a move can be interrupted anywhere, and the phase is already on disk.

package enum BridgeServer {
    /// Descriptors beyond the two of each client: spare, abandoned and own connections, admin ports and files.
    private static let spareDescriptors = 512

    /// Runs a bridge until it is stopped.
    package static func run(_ flags: BridgeFlags) async throws {
        let plan = try BridgePlan(flags)
        let writer = LogOutput.bootstrap(level: .info, environment: ProcessInfo.processInfo.environment)
        defer { writer.flush() }
        let name = String(flags.dataDir.split(separator: "/").last ?? "bridge")
        var logger = Logger(label: "henge")
        logger[metadataKey: "bridge"] = "\(name)"

        let (prepared, adminListeners) = try prepare(plan, flags, logger)
        let admin = BridgeAdmin(name: name, oldAddress: flags.old, port: prepared.host.port, files: plan.files)
        logger.notice(
            "started",
            metadata: [
                "phase": "\(prepared.core.state.phase.rawValue)", "old": "\(flags.old)", "henge": "\(flags.henge)",
            ]
        )
        // From here on, only the new thread uses it.
        nonisolated(unsafe) let loop = prepared
        let (stopped, stop) = AsyncStream<Void>.makeStream()
        _ = try ThreadHandle(name: "bridge") {
            loop.run()
            stop.finish()
        }
        var servers: [AdminServer] = []
        for (listener, place) in zip(adminListeners, plan.adminPlaces) {
            servers.append(
                try await AdminServer.start(
                    on: listener,
                    hostNames: [name, ProcessInfo.processInfo.hostName],
                    version: Release.version,
                    administration: admin,
                    gate: plan.gate,
                    scope: place.scope,
                    logger: logger
                )
            )
        }
        let watchdog = Task { try await notifyServiceManager(admin) }
        let fileWatch = Task { [logger] in await plan.files.watch(gate: plan.gate, port: admin.port, logger: logger) }
        for await _ in stopped {}
        fileWatch.cancel()
        watchdog.cancel()
        for server in servers { await server.stop(graceSeconds: 0) }
        logger.notice("stopped")
    }

    /// Opens all ports before the state is first saved, so that a failed first start does not count as a crash.
    private static func prepare(
        _ plan: BridgePlan,
        _ flags: BridgeFlags,
        _ logger: Logger
    ) throws -> (BridgeLoop, [AdminListener]) {
        SignalWatcher.ignoreBrokenPipes()
        var configuration = plan.configuration
        let limit = Descriptors.raiseLimit(to: 2 * configuration.connectionsMax + spareDescriptors)
        configuration.connectionsMax = min(configuration.connectionsMax, max((limit - spareDescriptors) / 2, 1))
        do {
            try WholeFile.makeDirectory(flags.dataDir, mode: 0o700)
            _ = try DirectoryLock.take(in: flags.dataDir, logger: logger)
            let listeners = try plan.listeners.map { (try Socket.listen(on: $0.address), $0.isSecured) }
            let adminListeners = try plan.adminPlaces.map { try AdminListener(binding: $0.place) }
            let host = try RuntimeHost(plan, directory: flags.dataDir, logger: logger)
            let saved = try host.loadState()
            let core = try BridgeCore(
                configuration,
                saved: saved,
                isNew: flags.new,
                host: host,
                now: SystemClock.read()
            )
            if flags.new, saved != nil {
                logger.warning("continuing in the saved phase; remove --new, so that a lost data directory is noticed")
            }
            if flags.oldLoginFile != nil, flags.usersFile == nil {
                logger.warning("unlike the old server, the bridge serves clients without a login; pass --users-file")
            }
            if configuration.connectionsMax < flags.maxConnections {
                logger.warning(
                    "the limit of open files allows fewer clients than --max-connections; raise it",
                    metadata: ["clients": "\(configuration.connectionsMax)"]
                )
            }
            return (try BridgeLoop(core, host: host, listeners: listeners, files: plan.files), adminListeners)
        } catch let error as SystemError {
            throw CommandError(cannotStart: error)
        } catch let error as BridgeError {
            throw CommandError(.usage, "\(error)")
        }
    }

    private static func notifyServiceManager(_ admin: BridgeAdmin) async throws {
        let notifier = ServiceNotifier()
        notifier.ready(status: "started")
        while notifier.isActive {
            let report = await admin.status()
            notifier.status((["phase \(report.phase)"] + report.problems).joined(separator: "; "))
            notifier.watchdog()
            try await Task.sleep(for: .seconds(1))
        }
    }
}
