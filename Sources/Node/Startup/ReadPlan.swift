import CacheNode
import ClusterCore
import Reactor
import Settings

/// How a process reads the keys of other nodes, given its settings and what it knows of its clock.
struct ReadPlan {
    let place: ReadPlace
    private(set) var near = NearCacheConfiguration()
    /// See `RuntimeConfiguration.localReadObstacle`.
    private(set) var obstacle: LocalReadObstacle?

    /// - Parameter isOnLoopback: for a node, whether its own address is, and so those of all members. For a gateway, whether
    ///   a seed is; the nodes' own addresses then decide.
    init(_ settings: NodeSettings, _ evidence: ClockEvidence, isOnLoopback: Bool) {
        let trust = ClockTrust(settings.clock, evidence)
        let isTrusted = trust.holds(onLoopback: isOnLoopback)
        place = settings.reads ?? (isTrusted ? .nearest : .primary)
        guard !settings.isWitness else { return }
        let workerBytes =
            (settings.hasNearMemory ? settings.nearMemoryBytes : settings.sharedNearBytes) / settings.workers
        if settings.readsLocally == false {
            obstacle = .turnedOff
        } else if settings.readsLocally == nil, !isTrusted {
            obstacle = trust.doubt
        } else if workerBytes < NodeSettings.nearWorkerBytesMin {
            obstacle = .smallNearCache
        } else {
            near.localAfterMilliseconds = settings.localReadsAfterMilliseconds
            if settings.readsLocally == nil { (near.needsLoopback, obstacle) = (trust.doubt != nil, trust.doubt) }
        }
        guard settings.hasNearMemory || near.localAfterMilliseconds != nil else { return }
        (near.memoryBytes, near.awaitsMemory) = (workerBytes, !settings.hasNearMemory)
        (near.valueBytesMin, near.memory) = (settings.nearItemBytesMin, MappedMemory())
    }
}
