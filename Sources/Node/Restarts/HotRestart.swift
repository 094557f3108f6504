import CacheNode
package import ClusterControl
import ClusterCore
import Dispatch
package import HengeCommands
package import Logging
package import NodeRuntime
package import Persistence
import Reactor
package import Startup
import Synchronization
package import SystemdSupport

/// The old process's part of a hot restart: the preflight, the bundle, and the start of the next program.
package final class HotRestart: Sendable {
    private struct Plan {
        var reply: Preflight.Reply
        /// systemd starts the next process. Otherwise this one executes the program.
        var isBySystemd: Bool
        var wantsInterim: Bool
        /// The generation that is on disk for the next process.
        var generation: UInt64
    }

    private let image: ProcessImage
    private let files: NodeFiles
    private let listeners: Listeners
    private let memory: StoreMemory
    private let preflight: Preflight
    private let notifier: ServiceNotifier
    private let logger: Logger
    private let plan = Mutex<Plan?>(nil)
    /// The disk blocks.
    private let queue = DispatchQueue(label: "henge.restart")

    package init(
        image: ProcessImage,
        files: NodeFiles,
        listeners: Listeners,
        memory: StoreMemory,
        preflight: Preflight,
        notifier: ServiceNotifier,
        logger: Logger
    ) {
        self.image = image
        self.files = files
        self.listeners = listeners
        self.memory = memory
        self.preflight = preflight
        self.notifier = notifier
        self.logger = logger
    }

    /// Whether a restart is under way that needs the store's memory.
    package var keepsStore: Bool { plan.withLock { $0?.reply.keepsStore ?? false } }

    /// Throws why the node cannot restart now.
    func check(_ node: Node, mayLoseItems: Bool) async throws(CommandError) -> Preflight.Reply {
        let snapshot = await node.snapshot()
        var reply = try await preflight.run(
            memory: memory,
            connections: mayLoseItems ? 0 : Int(node.shared.facts().process.connections),
            needsEqualSettings: snapshot.map { $0.upgrade.version == .first && $0.members.count > 1 } ?? false
        )
        if memory.arena == nil { reply.keepsStore = false }
        if let obstacle = await node.restartObstacle(keepsStore: reply.keepsStore, mayLoseItems: mayLoseItems) {
            throw CommandError(.refused, obstacle)
        }
        return reply
    }

    /// Begins the restart that `check` has allowed. The node ends with `restarting`, unless a stop comes in between.
    func begin(_ node: Node, _ reply: Preflight.Reply, mayLoseItems: Bool, isBySystemd: Bool) async throws(CommandError)
    {
        let keepsStore = reply.keepsStore
        let reserved = await offThread { [files] in Result { () throws(SystemError) in try files.reserveGeneration() } }
        let generation = try reserved.mapError { CommandError(.refused, "\($0)") }.get()
        // An interim process must become ready soon: it cannot pass on items that it has not checked against the log.
        let wantsInterim = isBySystemd && keepsStore ? await node.snapshot()?.isReady == true : false
        let next = Plan(reply: reply, isBySystemd: isBySystemd, wantsInterim: wantsInterim, generation: generation)
        let previous = plan.withLock { exchange(&$0, with: next) }
        if let obstacle = await node.restart(keepsStore: keepsStore, mayLoseItems: mayLoseItems) {
            plan.withLock { $0 = previous }
            throw CommandError(.refused, obstacle)
        }
        logger.notice("restarting", metadata: ["program": "\(image.program.path)", "keeps-items": "\(keepsStore)"])
    }

    /// Restarts an interim process into the unit's next main process. The preflight of the first restart covers this one.
    package func complete(_ interim: InterimProcess, _ node: Node, flags: String?) async {
        let isReady = { await node.snapshot()?.isReady ?? true }
        guard await interim.waitForSuccessor(isReady: isReady, stop: node.stopByHandOver) else { return }
        do throws(CommandError) {
            let reply = Preflight.Reply(keepsStore: memory.arena != nil, flags: flags)
            try await begin(node, reply, mayLoseItems: true, isBySystemd: true)
        } catch {
            logger.error("restart refused", metadata: ["reason": "\(error)"])
            node.stopByHandOver()
        }
    }

    private func offThread<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in queue.async { continuation.resume(returning: body()) } }
    }

    /// Passes everything to the next process, after the node has ended. Returns only with an error.
    ///
    /// - Parameter tasks: the restart tasks as JSON; if it gets a failure, it reports the running ones as failed.
    package func finish(
        _ node: Node,
        routes: KeptRoutes,
        tasks: (_ failure: String?) -> [UInt8],
        flushLog: () -> Void
    ) -> CommandError {
        guard let plan = plan.withLock({ $0 }) else { preconditionFailure("a restart without a plan") }
        var manifest = RestartManifest(life: files.life, madeAt: SystemClock.monotonic())
        manifest.routes = routes
        manifest.tasks = tasks(nil)
        manifest.store = memory.forManifest
        manifest.flags = plan.reply.flags.map { (image.program.arguments, $0) }
        manifest.keep(node.keptConnections())
        files.finishSaving()
        manifest.isGenerationUnused = plan.generation == manifest.life.generation
        manifest.sockets = listeners.inUse
        manifest.lock = files.lock
        let successor = Successor(image: image, notifier: notifier, logger: logger)
        return successor.start(
            with: manifest,
            isBySystemd: plan.isBySystemd,
            wantsInterim: plan.wantsInterim,
            failedTasks: tasks,
            flushLog: flushLog
        )
    }
}
