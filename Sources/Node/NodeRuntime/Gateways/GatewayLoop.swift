import CacheNode
import ClusterControl
import ClusterCore
import Encryption
import PeerProtocol
import Reactor
import Synchronization

/// A gateway's control thread: it runs the `TopologyFollower` and the `GatewayLifecycle`, and accepts clients.
final class GatewayLoop {
    private let loop: EventLoop
    private let shared: SharedState
    private let observer: any GatewayObserver
    private let listeners: ListenerGroup
    private let clients: ClientAcceptor
    private let resolver: Resolver
    private let progress: Gateway.Progress
    private lazy var paths = PathWatch(loop: loop, shared: shared)
    private var follower: TopologyFollower
    private var effects: [TopologyFollower.Effect] = []
    private var call: TopologyCall?
    private lazy var reporter = GatewayReporter(shared: shared)
    private var lastFailure = ""
    private var reportedNodes = KnownNodes()
    private var stopDelayMilliseconds: UInt64
    private var lifecycle: GatewayLifecycle
    private var actions: [GatewayLifecycle.Action] = []
    private var pause: ClientPause
    private var loginLogAt = Instant(nanoseconds: 0)
    private var end = Gateway.End.stopped

    init(
        loop: EventLoop,
        shared: SharedState,
        follower: TopologyFollower,
        clients source: any ClientListenerSource,
        kept: InheritedConnections,
        progress: Gateway.Progress,
        observer: any GatewayObserver
    ) throws(SystemError) {
        (self.loop, self.shared, self.follower, self.observer) = (loop, shared, follower, observer)
        self.progress = progress
        (lifecycle, pause) = (GatewayLifecycle(now: loop.now.instant), ClientPause(shared.workers))
        stopDelayMilliseconds = shared.configuration.live.control.stopDelayMilliseconds
        listeners = ListenerGroup(loop: loop, shared: shared, log: observer.log)
        clients = ClientAcceptor(source: source, group: listeners, shared: shared)
        resolver = try Resolver(waking: loop.waker)
        clients.adopt(kept, now: loop.readMonotonicClock())
        try clients.open()
    }

    /// Runs until the gateway has stopped.
    func run() -> Gateway.End {
        loop.run { _ in self.turn() }
        call?.close()
        shared.logins.stop()
        return end
    }

    private func turn() -> Instant {
        let now = loop.now.instant
        for message in shared.control.mailbox.drain() { take(message, now) }
        for resolution in resolver.drain() {
            if case .failure(let error) = resolution.result { lastFailure = "\(error)" }
            follower.resolved(resolution.name, to: (try? resolution.result.get()) ?? [], now: now)
        }
        for worker in shared.workers {
            follower.noteResponse(at: min(now, Instant(nanoseconds: worker.respondedAt.load(ordering: .relaxed))))
        }
        reporter.advance(to: now, on: call)
        follower.advance(to: now, effects: &effects)
        while !effects.isEmpty { carryOut(effects.removeFirst(), now) }
        paths.advance(to: now)
        listeners.advance(to: now)
        clients.advance(to: now)
        if loginLogAt <= now, let refused = shared.takeRefusedLogins() {
            loginLogAt = now.advanced(byMilliseconds: ControlLoop.loginLogMilliseconds)
            observer.log(.loginsRefused(count: refused.count, last: refused.address.map { "\($0)" } ?? "this host"))
        }
        shared.controlTurnedAt.store(now.nanoseconds, ordering: .relaxed)
        advanceLifecycle(now)
        return min(
            follower.nextDeadline,
            reporter.nextDeadline,
            paths.nextDeadline,
            listeners.nextDeadline,
            clients.nextDeadline,
            lifecycle.nextDeadline(after: now)
        )
    }

    private func take(_ message: ControlPort.Message, _ now: Instant) {
        switch message {
        case .stop: lifecycle.receiveStopSignal(now: now, delayMilliseconds: stopDelayMilliseconds, actions: &actions)
        case .restart(_, _, let reply):
            let obstacle = lifecycle.restartObstacle
            if obstacle == nil { lifecycle.restart(now: now, actions: &actions) }
            reply(obstacle)
        case .paused(let number): if pause.noteWorker(pausedIn: number) { lifecycle.clientsPaused(actions: &actions) }
        case .suspect(let peer): paths.suspect(peer, now: now)
        case .question(let tenant, let key, let reply):
            guard follower.topology.version != 0 else { return reply(nil) }
            guard follower.topology.clusterVersion >= .seventh else {
                return reply(PeerAnswer(status: 403, "ask a node, or run 'henge upgrade finalize' there first"))
            }
            reporter.ask(tenant: tenant, key: key, now: now, reply: reply)
        case .log(let event): observer.log(event)
        case .reload(let requester): shared.reload(for: requester, by: observer.reload)
        case .settings(let settings):
            DescriptorBudget(settings: settings).raiseLimit(observer.log)
            stopDelayMilliseconds = settings.control.stopDelayMilliseconds
            guard let key = settings.gatewayKey, key != shared.activeKey else { return }
            shared.adopt(KeyRing(key))
            // The nodes see by this connection which key the gateway has.
            call?.close()
            follower.disconnected(now: now, effects: &effects)
        // The others concern a node's control plane.
        default: break
        }
    }

    private func carryOut(_ effect: TopologyFollower.Effect, _ now: Instant) {
        switch effect {
        case .resolve(let seed):
            if !resolver.resolve(seed) { follower.resolved(seed, to: [], now: loop.now.instant) }
        case .connect(let address):
            lastFailure = lastFailure.isEmpty ? "\(address) does not respond" : lastFailure
            do throws(SystemError) {
                call = try TopologyCall(to: address, on: loop, shared: shared) { [unowned self] in receive($0) }
            } catch {
                receive(.failed("\(error)"))
            }
        case .disconnect: call?.close()
        case .send(let request):
            // A node can attribute a report only after it has the gateway's first summary.
            call?.send(request) { reporter.advance(to: now, on: call) }
        case .adoptUsers(let part, let level):
            shared.admissions.update({ $0.list.follow(part) }, enforce: shared.enforce)
            for worker in shared.workers { worker.post(.accessLevel(level)) }
        case .publish(let topology):
            paths.adopt(topology)
            shared.localReads.follow(topology)
            shared.replicas.store(topology.replicas, ordering: .relaxed)
            for worker in shared.workers { worker.post(.topology(topology)) }
        case .adjustClock(let setting): shared.clock.store(setting)
        case .report(let condition):
            observer.changed(
                to: condition,
                lastFailure: lastFailure.isEmpty ? "only unknown nodes respond" : lastFailure
            )
        case .reportOtherCluster(let address, let isFollowed):
            observer.foundOtherCluster(at: address, isFollowed: isFollowed)
        }
    }

    private func receive(_ event: TopologyCall.Event) {
        let now = loop.readMonotonicClock()
        switch event {
        case .connected(let node): follower.connected(to: node, now: now, effects: &effects)
        case .update(let update) where update.isTooOld:
            call?.close()
            receive(
                .failed(
                    """
                    the cluster runs at cluster version \(update.clusterVersion), and this gateway needs version \
                    \(ClusterVersion.oldest): run 'henge upgrade finalize', or roll the gateway back to 0.7
                    """
                )
            )
        case .update(let update):
            lastFailure = ""
            follower.receive(update, now: now, effects: &effects)
            if !update.nodes.isEmpty, follower.condition == .following { reportNodes() }
        case .news(.watched(let tenants)): reporter.watch(tenants, now: now)
        case .news(.users(let part, let level)): follower.receive(users: part, level: level, effects: &effects)
        case .news(.answer(let id, let answer)): reporter.finish(id, answer)
        case .news: break
        case .failed(let cause):
            lastFailure = cause
            follower.disconnected(now: now, effects: &effects)
        }
    }

    private func reportNodes() {
        let known = follower.knownNodes
        if exchange(&reportedNodes, with: known) != known { progress.knownNodes.continuation.yield(known) }
    }

    // MARK: - The life cycle

    private func advanceLifecycle(_ now: Instant) {
        // The gateway may never start again, so it carries out its kept deletes if it can, within the clients' time.
        if lifecycle.isDrainingClients, shared.connections.load(ordering: .relaxed) == 0,
            shared.keptDeletes.isEmpty || follower.condition != .following
        {
            lifecycle.clientsClosed(now: now, actions: &actions)
        }
        lifecycle.advance(to: now, actions: &actions)
        progress.state.withLock { $0 = (follower.condition == .starting, lifecycle.restartObstacle) }
        for action in exchange(&actions, with: []) {
            switch action {
            case .reportStopping: observer.stopping()
            case .closeClients:
                reporter.announce(.stopping, now: now, on: call)
                clients.close()
                for worker in shared.workers { worker.post(.drainClients) }
            case .pauseClients(let isLast): pause.begin(isLast: isLast)
            case .resumeClients: pause.end()
            case .finish: finish(.stop)
            case .restart:
                reporter.announce(.restarting, now: now, on: call)
                end = .restarting(follower.knownNodes)
                clients.endForRestart()
                finish(.restart)
            case .abort: observer.endsAtOnce()
            }
        }
    }

    private func finish(_ message: WorkerPort.Message) {
        for worker in shared.workers { worker.post(message) }
        loop.stop()
    }
}
