import CacheNode
import ClusterControl
import ClusterCore
import Membership
package import NodeRuntime
import PeerProtocol
import Reactor
package import Settings
import Synchronization
package import SystemdSupport

/// Reports a node's state to the service manager. Does nothing where there is none.
package final class ServiceStatus: Sendable {
    private let notifier: ServiceNotifier
    /// The first status that the service manager gets during a stop.
    private let stopStatus: String
    private let extendedAt = Mutex(Instant(nanoseconds: 0))

    package init(notifier: ServiceNotifier, settings: NodeSettings) {
        self.notifier = notifier
        stopStatus =
            switch settings.onStop {
            case .handOff: "handing off slices"
            case .drain: "draining"
            case .none: "stopping"
            }
    }

    /// The member and admin ports are open.
    package func started() { notifier.ready(status: "joining") }

    package func serving() { notifier.status("serving") }

    package func stopping() { notifier.stopping(status: stopStatus) }

    package func restarting() { notifier.status("restarting") }

    /// A start or a stop is making progress. It may be called often.
    package func extendTimeout(_ status: String) {
        let now = SystemClock.monotonic()
        let isDue = extendedAt.withLock { last in
            guard now.milliseconds(since: last) >= 1000 else { return false }
            last = now
            return true
        }
        // The final sync of a saved store reports no progress.
        if isDue { notifier.extendTimeout(microseconds: 120_000_000, status: status) }
    }

    /// Runs `prepare` between two watchdog notifications, because the node that sent them has ended.
    package func prepareNewProcess(_ status: String, _ prepare: () throws -> Void) rethrows {
        notifier.status(status)
        notifier.watchdog()
        try prepare()
        notifier.watchdog()
    }

    /// Sends status lines to the service manager, and watchdog notifications while the event loops run.
    package func report(on node: Node) async {
        guard notifier.isActive else { return }
        let interval = min(notifier.watchdogMicroseconds.map { $0 / 2 } ?? 2_000_000, 2_000_000)
        var movedBefore: UInt64 = 0
        while !Task.isCancelled {
            if await node.isLively() { notifier.watchdog() }
            if let snapshot = await node.snapshot() {
                let text = Self.text(snapshot)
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

    /// The node's state in one line.
    private static func text(_ snapshot: ClusterSnapshot) -> String {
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
