import CacheNode
package import ClusterCore
import Reactor
import Synchronization

/// The conditions of local reads that change while a process runs.
final class LocalReadRegister: Sendable {
    private let peers = Mutex((hasAny: false, hasRemote: false))
    private let hasMemory = Atomic(false)

    /// Whether there are other nodes, whose keys this process could hold.
    var hasPeers: Bool { peers.withLock { $0.hasAny } }

    func follow(_ topology: Topology) {
        let others = topology.peers.filter { $0.number != topology.own }
        peers.withLock { $0 = (!others.isEmpty, others.contains { !$0.cluster.address.isLoopback }) }
    }

    /// See `NearCacheConfiguration.awaitsMemory`.
    func noteMemory() { hasMemory.store(true, ordering: .relaxed) }

    func obstacle(under configuration: RuntimeConfiguration) -> LocalReadObstacle? {
        let (near, (hasAny, hasRemote)) = (configuration.dataPlane.near, peers.withLock { $0 })
        guard hasAny else { return nil }
        if let obstacle = configuration.localReadObstacle, hasRemote || !near.needsLoopback { return obstacle }
        guard near.localAfterMilliseconds != nil else { return nil }
        if configuration.hostClock?.read().hasFailed == true { return .failedHostClock }
        return near.awaitsMemory && !hasMemory.load(ordering: .relaxed) ? .fullStore : nil
    }
}

extension SharedState {
    /// Nil if the process reads locally, or has no use for that: a witness, or a node that is alone.
    package var localReadObstacle: LocalReadObstacle? { localReads.obstacle(under: configuration) }
}
