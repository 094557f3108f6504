package import CacheNode
package import ClusterCore
import Membership
package import PeerProtocol
package import Reactor
import Synchronization

/// Receives a gateway's events on the control thread.
package protocol GatewayObserver: AnyObject, Sendable {
    func log(_ event: NodeEvent)
    /// - Parameter lastFailure: why the last attempt to reach a node failed.
    func changed(to condition: TopologyFollower.Condition, lastFailure: String)
    func foundOtherCluster(at address: Endpoint, isFollowed: Bool)
    /// These four are as in `NodeObserver`.
    func reload(_ done: @escaping @Sendable (LiveSettings?) -> Void)
    func stopping()
    func restartRequested()
    func endsAtOnce()
}

/// A gateway on its threads: a node's workers without a store, and a control thread that only follows the topology.
package final class Gateway: Restartable {
    package enum End: Sendable {
        case stopped
        case failed(String)
        /// The listeners are open, and `SharedState.keptClients` has the clients.
        case restarting(KnownNodes)
    }

    /// What the control thread has last decided, for other threads.
    final class Progress: Sendable {
        let state = Mutex<(isStarting: Bool, restartObstacle: String?)>((true, nil))
        let knownNodes = AsyncStream.makeStream(of: KnownNodes.self, bufferingPolicy: .bufferingNewest(1))
    }

    package let shared: SharedState
    private let progress: Progress
    private let threads: [ThreadHandle]
    private let ends: AsyncStream<End>

    /// Starts the threads; `Node.prepareProcess` comes first.
    package init(
        _ configuration: RuntimeConfiguration,
        clients: any ClientListenerSource,
        kept: InheritedConnections,
        previous: KnownNodes,
        deletes: KeptDeletes.Contents,
        observer: any GatewayObserver
    ) throws(SystemError) {
        var loops: [EventLoop] = []
        for _ in 0..<configuration.workers { loops.append(try EventLoop()) }
        let controlLoop = try EventLoop()
        let loginLoop = try EventLoop()
        let shared = SharedState(
            configuration: configuration,
            shards: nil,
            deletes: deletes,
            workers: loops.map { WorkerPort(waker: $0.waker) },
            control: ControlPort(waker: controlLoop.waker),
            replication: ReplicationPort(waker: controlLoop.waker),
            logins: Logins(configuration.dataPlane.users, waker: loginLoop.waker)
        )
        let own = configuration.own
        // Libraries with auto-discovery must keep using the gateway.
        var addresses = Topology.Clients()
        addresses.endpoints = own.client.port == 0 ? [] : [own.client]
        addresses.secured = own.securedClient.map { [$0] } ?? []
        addresses.changedAt = SystemClock.read().unixSeconds
        let follower = TopologyFollower(
            nodeGeneration: NodeGeneration(node: own.id, generation: own.generation),
            name: own.name,
            zone: own.zone,
            clients: addresses,
            seeds: configuration.seeds,
            previous: previous,
            now: SystemClock.monotonic(),
            randomSeed: configuration.randomSeed
        )
        let workers = try shared.startWorkers(loops, loginLoop: loginLoop, topology: follower.topology)
        let (ends, ending) = AsyncStream.makeStream(of: End.self)
        let progress = Progress()
        let parcel = Parcel((controlLoop, follower, kept))
        let control = try ThreadHandle(name: "henge-control") {
            let (loop, follower, kept) = parcel.open()
            do throws(SystemError) {
                let control = try GatewayLoop(
                    loop: loop,
                    shared: shared,
                    follower: follower,
                    clients: clients,
                    kept: kept,
                    progress: progress,
                    observer: observer
                )
                var isStopRequested = false
                let signals = try SignalWatcher(on: loop) { signal in
                    switch signal {
                    case .hangUp: shared.control.post(.reload(requester: nil))
                    case .user1: break
                    case .user2: observer.restartRequested()
                    case .terminate, .interrupt:
                        isStopRequested = true
                        shared.control.post(.stop)
                    }
                }
                let end = control.run()
                // A restart would lose the signal.
                if signals.cancel().contains(where: { $0 == .terminate || $0 == .interrupt }) { isStopRequested = true }
                ending.yield(isStopRequested ? .stopped : end)
            } catch {
                ending.yield(.failed("\(error)"))
            }
        }
        (self.shared, self.progress, threads, self.ends) = (shared, progress, workers + [control], ends)
    }

    /// Returns when the gateway has ended. Call it once.
    package func ended() async -> End { await ends.first { _ in true } ?? .stopped }

    /// The nodes of the cluster, whenever they have changed. Read it once.
    package var knownNodes: AsyncStream<KnownNodes> { progress.knownNodes.stream }

    /// Applies reloaded settings.
    package func adopt(_ settings: LiveSettings) {
        shared.adopt(settings)
        shared.control.post(.settings(settings))
    }

    /// Sends a `GatewayNews.question` to the node that the gateway follows. Returns nil if that does not respond.
    package func ask(tenant: String, key: [UInt8]) async -> PeerAnswer? {
        await withCheckedContinuation { (continuation: CheckedContinuation<PeerAnswer?, Never>) in
            shared.control.post(.question(tenant: tenant, key: key, reply: { continuation.resume(returning: $0) }))
        }
    }

    // MARK: - Restarts

    /// A gateway's start is complete when it knows whether it reaches the nodes.
    package func restartFacts() -> RestartFacts? { RestartFacts(isReady: !progress.state.withLock { $0.isStarting }) }

    package func restartObstacle(keepsStore: Bool, mayLoseItems: Bool) -> String? {
        progress.state.withLock { $0.restartObstacle }
    }

    package func restart(keepsStore: Bool, mayLoseItems: Bool) async -> String? {
        if let obstacle = progress.state.withLock({ $0.restartObstacle }) { return obstacle }
        return await withCheckedContinuation { continuation in
            shared.control.post(.restart(keepsStore: false, mayLoseItems: true) { continuation.resume(returning: $0) })
        }
    }

    package func stopByHandoff() { shared.control.post(.stop) }
}
