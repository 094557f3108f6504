package import AdminServer
import CacheNode
package import ClusterCore
import FoundationEssentials
package import HengeCommands
import Logging
package import NodeRuntime
import Persistence
import Reactor
package import Startup
import Synchronization

/// A gateway's hot restart, and the task that reports it.
package final class GatewayRestart: Sendable {
    private struct State {
        var gateway: Gateway?
        /// The last restart.
        var task: TaskReport?
        /// Whether this process has begun it.
        var isOwn = false
        var isBySystemd = false
        var flags: String?
    }

    /// Whoever asked must get the response from this process.
    private static let responseDelay = Duration.milliseconds(100)

    private let name: String
    private let successor: Successor
    private let listeners: Listeners
    private let preflight: Preflight
    private let state: Mutex<State>

    /// - Parameter inherited: the tasks of the previous process's manifest.
    package init(name: String, successor: Successor, listeners: Listeners, preflight: Preflight, inherited: [UInt8]) {
        (self.name, self.successor, self.listeners, self.preflight) = (name, successor, listeners, preflight)
        state = Mutex(State(task: (try? JSONDecoder().decode([TaskReport].self, from: Data(inherited)))?.last))
    }

    package func attach(_ gateway: Gateway) { state.withLock { $0.gateway = gateway } }

    package var tasks: [TaskReport] { state.withLock { $0.task.map { [$0] } ?? [] } }

    /// The new process knows whether it reaches the nodes, so the restart is over.
    package func finishInherited() { if !state.withLock({ $0.isOwn }) { end(failure: nil) } }

    /// Returns when the preflight has passed.
    package func start(
        _ request: RestartRequest,
        isBySystemd: Bool = false
    ) async throws(AdministrationError) -> TaskReport {
        guard !request.isAll, request.node ?? name == name else {
            throw .refused(check: "restart", detail: "a gateway can only restart itself; ask a node to restart nodes")
        }
        let reply = try await check(isForced: request.isForced || isBySystemd)
        var task = TaskReport.restart(of: name, total: 1, by: request.caller)
        task.adminAddresses = reply.adminAddresses
        if request.isDryRun {
            task.state = .done
            return task
        }
        let gateway = state.withLock { state -> Gateway? in
            guard let gateway = state.gateway, !state.isOwn || state.task?.state != .running else { return nil }
            state = State(gateway: gateway, task: task, isOwn: true, isBySystemd: isBySystemd, flags: reply.flags)
            return gateway
        }
        guard let gateway else { throw .refused(check: "restart", detail: "\(name) is already restarting") }
        successor.logger.notice("restarting", metadata: ["program": "\(successor.image.program.path)"])
        Task {
            if !isBySystemd { try? await Task.sleep(for: Self.responseDelay) }
            gateway.restart { self.end(failure: $0) }
        }
        return task
    }

    /// SIGUSR2. systemd waits for the process to end, so there a refusal means a plain stop.
    package func startBySignal(isBySystemd: Bool) {
        Task {
            do throws(AdministrationError) {
                let request = RestartRequest(node: nil, isForced: false, caller: isBySystemd ? "systemd" : "SIGUSR2")
                _ = try await start(request, isBySystemd: isBySystemd)
            } catch {
                if case .refused(_, let reason) = error {
                    successor.logger.error("restart refused", metadata: ["reason": "\(reason)"])
                }
                if isBySystemd { state.withLock { $0.gateway }?.stop() }
            }
        }
    }

    /// Restarts an interim process into the unit's next main process, once it has looked for the nodes.
    package func complete(_ interim: InterimProcess, _ gateway: Gateway, flags: String?) async {
        let isReady = { self.tasks.allSatisfy { $0.state != .running } }
        guard await interim.waitForSuccessor(isReady: isReady, stop: gateway.stop) else { return }
        state.withLock { $0.flags = flags }
        gateway.restart { self.end(failure: $0) }
    }

    /// Passes the listeners and connections to the next process. Returns only with an error.
    package func finish(_ gateway: Gateway, nodes: [Endpoint], flushLog: () -> Void) -> CommandError {
        let (isBySystemd, flags) = state.withLock { ($0.isBySystemd, $0.flags) }
        let life = Life(node: NodeID(high: 0, low: 0), generation: 1)
        var manifest = RestartManifest(life: life, madeAt: SystemClock.monotonic())
        (manifest.nodes, manifest.sockets, manifest.tasks) = (nodes, listeners.inUse, encodedTasks)
        manifest.seeds = gateway.shared.configuration.seeds.map(\.description)
        manifest.flags = flags.map { (successor.image.program.arguments, $0) }
        manifest.keep(gateway.keptConnections())
        func failedTasks(_ failure: String) -> [UInt8] {
            end(failure: failure)
            return encodedTasks
        }
        return successor.start(
            with: manifest,
            isBySystemd: isBySystemd,
            wantsInterim: true,
            failedTasks: failedTasks,
            flushLog: flushLog
        )
    }

    private var encodedTasks: [UInt8] { (try? JSONEncoder().encode(tasks)).map(Array.init) ?? [] }

    private func end(failure: String?) {
        state.withLock { if $0.task?.state == .running { $0.task?.endRestart(failure: failure) } }
    }

    private func check(isForced: Bool) async throws(AdministrationError) -> Preflight.Reply {
        let connections = isForced ? 0 : state.withLock({ $0.gateway })?.shared.facts().process.connections ?? 0
        do throws(CommandError) {
            return try await preflight.run(memory: nil, connections: Int(connections))
        } catch {
            throw .refused(check: "restart", detail: error.description)
        }
    }
}
