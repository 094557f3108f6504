import CacheNode
import ClusterControl
import ClusterCore
import Reactor
import Synchronization

/// Runs the `PathFinder` on the control thread of a node or gateway, and passes its decisions to the other threads.
final class PathWatch {
    private let shared: SharedState
    private let prober: PathProber
    private var finder = PathFinder()
    private var published: [NodeID: NodeID] = [:]

    init(loop: EventLoop, shared: SharedState) {
        self.shared = shared
        prober = PathProber(loop: loop, shared: shared)
    }

    var nextDeadline: Instant { min(finder.nextDeadline, prober.nextDeadline) }

    func adopt(_ topology: Topology) {
        shared.relays.topology.withLock { $0 = topology }
        finder.adopt(topology)
    }

    func suspect(_ peer: PeerNumber, now: Instant) { finder.suspect(peer, now: now) }

    /// Call it in every iteration. Returns the relays if they have changed.
    @discardableResult
    func advance(to now: Instant) -> [NodeID: NodeID]? {
        for (probe, outcome) in prober.takeResults(now: now) {
            finder.finish(probe, hasPassed: outcome == .passes, now: now)
        }
        for probe in finder.advance(to: now) { prober.start(probe) }
        let (relays, register) = (finder.relays, shared.relays)
        guard relays != published else { return nil }
        for target in Set(relays.keys).union(published.keys) where relays[target] != published[target] {
            let relay = relays[target].map { register.name(of: $0) }
            shared.control.post(.log(.pathChanged(name: register.name(of: target), relay: relay)))
        }
        published = relays
        register.relays.withLock { $0 = relays }
        for worker in shared.workers { worker.post(.relays(relays)) }
        if shared.shards != nil { shared.replication.post(.relays(relays)) }
        return relays
    }
}
