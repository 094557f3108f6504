import AdminServer
package import CacheNode
import ClusterControl
package import ClusterCore
import Glibc
package import Logging
package import NodeRuntime
import PeerProtocol
package import Restarts
package import Startup
import Synchronization
package import SystemdSupport

/// Keeps a gateway's condition, and reports it to the log and the service manager.
package final class GatewayStatus: GatewayObserver {
    private let running: RunningSettings
    private let restarts = Mutex<OwnRestarts?>(nil)
    private let notifier: ServiceNotifier
    private let logger: Logger
    private let events: EventLog
    private let problems = Mutex<RequestProblems>([])
    private let state = Mutex((condition: TopologyFollower.Condition.starting, text: "connecting", isStopping: false))

    package init(running: RunningSettings, notifier: ServiceNotifier, logger: Logger) {
        (self.running, self.notifier, self.logger) = (running, notifier, logger)
        events = EventLog(logger: logger, dataDirectory: "")
    }

    var condition: TopologyFollower.Condition { state.withLock { $0.condition } }

    var readiness: Readiness {
        let (condition, text, isStopping) = state.withLock { $0 }
        if isStopping { return Readiness(ready: false, reasons: ["stopping"]) }
        return Readiness(ready: condition == .following, reasons: (condition == .following ? [] : [text]) + warnings)
    }

    /// The present `RequestProblems`, a sentence each.
    var problemTexts: [String] {
        let present = problems.withLock { $0 }
        let texts: [(problem: RequestProblems, text: String)] = [
            (.openMissOverflow, ClusterCondition.openMissWarning(on: "this gateway")),
            (.unsavedDeletes, ClusterCondition.unsavedDeleteWarning(on: "this gateway")),
            (.refusedClients, ClusterCondition.refusalWarning(on: "this gateway")),
        ]
        return texts.filter { present.contains($0.problem) }.map { $0.text }
    }

    private var warnings: [String] { problemTexts.map { "warning: " + $0 } }

    /// For the service manager.
    private var summary: String { ([state.withLock { $0.text }] + warnings).joined(separator: "; ") }

    package func log(_ event: NodeEvent) { events.log(event) }

    package func changed(to condition: TopologyFollower.Condition, lastFailure: String) {
        let text: String
        switch condition {
        case .starting: return
        case .following:
            text = "serving"
            events.serving()
        case .withoutQuorum:
            text = "no reachable node has a quorum"
            logger.warning("no reachable node has a quorum; requests wait for a failover, and then fail at once")
        case .cutOff:
            text = "no node is reachable: \(lastFailure)"
            logger.error("no node is reachable; reads miss and writes fail", metadata: ["reason": "\(lastFailure)"])
        }
        state.withLock { ($0.condition, $0.text) = (condition, text) }
        notifier.status(summary)
    }

    package func foundOtherCluster(at address: Endpoint, isFollowed: Bool) {
        let message: Logger.Message =
            isFollowed
            ? "changed to another cluster, because no node of the previous one responds"
            : "ignoring a node of another cluster; unless the cluster was recreated or the address reused, correct the seeds"
        logger.warning(message, metadata: ["address": "\(address)"])
    }

    package func reload(_ done: @escaping @Sendable (LiveSettings?) -> Void) {
        running.reload { result in done(try? result.get().live) }
    }

    package func stopping() {
        state.withLock { $0.isStopping = true }
        events.stopping()
        notifier.stopping(status: "stopping")
    }

    /// From now on SIGUSR2 begins a restart.
    package func attach(_ own: OwnRestarts) { restarts.withLock { $0 = own } }

    package func restartRequested() {
        restarts.withLock { $0 }?.startBySignal(isBySystemd: RestartSignal.isFromServiceManager)
    }

    package func endsAtOnce() {
        events.exitingAtOnce()
        _exit(1)
    }

    /// Reports `RequestProblems`, until it is cancelled. A node warns of those that a `GatewayReport` has.
    package func watchProblems(of gateway: Gateway) async {
        await ProblemWatch(shared: gateway.shared, logger: logger).run { problems in
            self.problems.withLock { $0 = problems }
            if !state.withLock({ $0.isStopping }) { notifier.status(summary) }
        }
    }

    /// Tells the service manager that the gateway has started, and then that its loops run.
    package func report(on gateway: Gateway) async {
        notifier.ready(status: state.withLock { $0.text })
        guard let microseconds = notifier.watchdogMicroseconds else { return }
        while !Task.isCancelled {
            if await gateway.shared.isLively() { notifier.watchdog() }
            try? await Task.sleep(for: .microseconds(microseconds / 2))
        }
    }
}
