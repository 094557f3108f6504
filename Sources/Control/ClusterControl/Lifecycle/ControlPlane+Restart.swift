import CacheNode
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

// Hot restarts, and what a process takes over from the one before it.

extension ControlPlane {
    // MARK: - The old process

    /// Why a hot restart cannot begin now; nil if it can.
    ///
    /// - Parameter mayLoseItems: false if the restart is to be refused when the node has items that cannot be kept or moved,
    ///   or when its slices would go unserved.
    package func restartObstacle(keepsStore: Bool, mayLoseItems: Bool) -> String? {
        if lifecycle.isStopping || lifecycle.isAnnouncing { return "the node is already stopping or restarting" }
        if drains.isRunning { return "the node is draining; wait for the drain, or cancel it with 'henge undrain'" }
        guard membership.isJoined, lifecycle.acceptsClients || membership.ownRecord.isWitness else {
            return "the node does not serve clients yet; stop and start it instead"
        }
        if !mayLoseItems, let obstacle = logObstacle { return obstacle }
        guard keepsStore || mayLoseItems || peers.isAnyoneLeft || replication.summary.items == 0 else {
            return """
                the new program or settings cannot use this node's memory, and no other node can take its items; pass \
                --force to restart with an empty cache
                """
        }
        return nil
    }

    /// Leases outlast failed disks, but the next process serves only after the cluster log has recorded its generation.
    private var logObstacle: String? {
        let voters = log.appliedVoters
        let present = presentMembers.filter {
            voters.contains($0.record.id) && ($0.index == PeerTable.ownIndex || peers[$0.index].isControlConnected)
        }
        let failed = present.filter { peers[$0.index].report.hasDiskFailed }.map(\.record)
        let working = Set(present.map(\.record.id)).subtracting(failed.map(\.id))
        guard !failed.isEmpty, !voters.isQuorum(working.contains) else { return nil }
        return """
            a restart would stop service, because too few voters can write the cluster log; repair the disk or free \
            space on \(failed.map(\.name).sorted().joined(separator: ", ")), or pass --force
            """
    }

    /// Begins a hot restart. `restartObstacle` must be nil.
    ///
    /// - Parameter keepsStore: whether the next process can use this one's arenas.
    package mutating func restart(keepsStore: Bool, _ call: inout ControlCall) {
        // Slices without replicas would be copied to other nodes and back.
        let hasSoleSlices = !membership.ownRecord.isWitness && (replicas == 0 || !peers.isAnyoneLeft)
        if keepsStore, !copies.othersHaveRoom { lifecycle.keepLastCopies() }
        carryOut(lifecycle.restart(now: call.now.instant, keepsSlices: keepsStore && hasSoleSlices), &call)
    }

    /// No worker has a request in flight since `pauseClients`.
    package mutating func clientsPaused(_ call: inout ControlCall) { carryOut(lifecycle.clientsPaused(), &call) }

    mutating func note(_ checkpoint: StoreCheckpoint, _ call: inout ControlCall) {
        // Items that were never checked against the log must not get a new origin.
        if recovery.keptStore == nil { call.effects.append(.checkpointed(checkpoint)) }
        carryOut(lifecycle.checkpointed(now: call.now.instant), &call)
    }

    // MARK: - The new process

    /// The shards continue from a checkpoint. Call it before any event.
    package mutating func inherit(_ store: KeptStore) {
        recovery.keptStore = store
        recovery.review.inherit(store.origin)
        resumeClock(from: store.origin)
        // Recovered items may be stale, so the node must not resume its slices with them.
        if !store.origin.isRecovered { localLog.log.predecessor = store.origin.nodeGeneration }
    }

    /// A hot restart has started this process. Call it before any event.
    package mutating func inherit(_ routes: KeptRoutes) {
        lifecycle.noteSuccessor()
        publisher = TopologyPublisher(
            own: Self.own,
            version: clusterVersion,
            replicas: replicas,
            cacheAside: routes.cacheAside,
            sessions: routes.sessions
        )
        let numbers = routes.nodeGenerations.map { $0.node == log.id ? .none : peers.number(for: $0) }
        for (slice, route) in routes.routes.enumerated() {
            let primary = Int(route.primary) < numbers.count ? numbers[Int(route.primary)] : .none
            publisher.setPrimary(primary, epoch: route.epoch, of: slice)
        }
        publisher.keptIndex = routes.appliedIndex
        localLog.log.savedSlices = SavedSliceWait()
    }

    /// Whether the shards have neither served nor resynced their inherited items, so a later process may use the same.
    package var isKeptStoreUnused: Bool { recovery.keptStore != nil }

    /// Decides about kept items once the log has recorded this generation. Call it before the shards get the table.
    ///
    /// - Returns: whether the shards have forgotten their slices, and need the whole table.
    mutating func decideAboutKeptStore(_ call: inout ControlCall) -> Bool {
        guard let kept = recovery.keptStore, log.table.slot(of: peers.own.nodeGeneration) != nil else { return false }
        recovery.keptStore = nil
        switch kept.decide(log.table, now: call.now, rules: configuration.rules) {
        case .use: return false
        case .useWithoutExpiring(let milliseconds):
            call.send(.moveFlushDeadlines(backByMilliseconds: milliseconds))
            call.send(.discardItems(expiringFrom: 1))
            return false
        case .discard(let reason):
            call.effects.append(.log(.keptItemsDiscarded(reason: reason)))
            call.send(.forgetSlices)
            recovery.review.noteDiscardedStore()
            return true
        }
    }
}
