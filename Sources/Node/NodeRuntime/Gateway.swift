package import CacheNode
package import ClusterCore
import Membership
package import Reactor
import Synchronization

/// Whoever runs a gateway hears of it here, from the control thread.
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
package final class Gateway: Sendable {
    package enum End: Sendable {
        case stopped
        case failed(String)
        /// The listeners are open, and `keptConnections` has the clients. `nodes` are for the next process.
        case restarting(nodes: [Endpoint])
    }

    package let shared: SharedState
    private let threads: [ThreadHandle]
    private let ends: AsyncStream<End>

    /// Starts the threads; `Node.prepareProcess` comes first.
    package init(
        _ configuration: RuntimeConfiguration,
        clients: any ClientListenerSource,
        kept: [KeptConnection],
        observer: any GatewayObserver
    ) throws(SystemError) {
        var loops: [EventLoop] = []
        for _ in 0..<configuration.workers { loops.append(try EventLoop()) }
        let controlLoop = try EventLoop()
        let loginLoop = configuration.dataPlane.users == nil ? nil : try EventLoop()
        let shared = SharedState(
            configuration: configuration,
            shards: nil,
            workers: loops.map { WorkerPort(waker: $0.waker) },
            control: ControlPort(waker: controlLoop.waker),
            replication: ReplicationPort(waker: controlLoop.waker),
            logins: loginLoop.flatMap { loop in configuration.dataPlane.users.map { Logins($0, waker: loop.waker) } }
        )
        let own = configuration.own
        // Libraries that discover the nodes by themselves are to stay with the gateway.
        var addresses = Topology.Clients()
        addresses.endpoints = own.client.port == 0 ? [] : [own.client]
        addresses.secured = own.securedClient.map { [$0] } ?? []
        addresses.changedAt = SystemClock.read().unixSeconds
        let follower = TopologyFollower(
            life: Life(node: own.id, generation: own.generation),
            name: own.name,
            zone: own.zone,
            clients: addresses,
            seeds: configuration.seeds,
            remembered: configuration.remembered,
            now: SystemClock.monotonic(),
            randomSeed: configuration.randomSeed
        )
        let workers = try shared.startWorkers(loops, loginLoop: loginLoop, topology: follower.topology)
        let (ends, ending) = AsyncStream.makeStream(of: End.self)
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
                    observer: observer
                )
                let signals = try SignalWatcher(on: loop) { signal in
                    switch signal {
                    case .hangUp: shared.control.post(.reload(asker: nil))
                    case .user1: break
                    case .user2: observer.restartRequested()
                    case .terminate, .interrupt: shared.control.post(.stop)
                    }
                }
                let end = control.run()
                // A restart would lose the signal.
                let isStopped = signals.cancel().contains { $0 == .terminate || $0 == .interrupt }
                ending.yield(isStopped ? .stopped : end)
            } catch {
                ending.yield(.failed("\(error)"))
            }
        }
        (self.shared, threads, self.ends) = (shared, workers + [control], ends)
    }

    /// Returns when the gateway has ended. Call it once.
    package func ended() async -> End { await ends.first { _ in true } ?? .stopped }

    /// After `End.restarting`: waits for the workers, and returns the client connections. Call it once.
    package func keptConnections() -> [KeptConnection] { shared.workers.flatMap { $0.kept.wait() } }

    /// Begins a hot restart. `refused` is called if the gateway is ending already.
    package func restart(refused: @escaping @Sendable (String) -> Void) {
        shared.control.post(.restart(keepsStore: false, mayLoseItems: true) { if let reason = $0 { refused(reason) } })
    }

    package func stop() { shared.control.post(.stop) }

    /// From now on these hold.
    package func adopt(_ settings: LiveSettings) {
        shared.adopt(settings)
        shared.control.post(.settings(settings))
    }
}
