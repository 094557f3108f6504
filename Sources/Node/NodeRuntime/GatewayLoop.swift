import CacheNode
import ClusterControl
import ClusterCore
import PeerProtocol
import Reactor
import Sealing
import Synchronization

/// A gateway's control thread: it runs the `TopologyFollower`, accepts clients, and ends the workers.
final class GatewayLoop {
    private enum Phase {
        case serving
        /// `/readyz` fails, and clients are still served.
        case announcingStop(until: Instant)
        /// Connections close when their requests are answered.
        case draining(until: Instant)
        /// A hot restart waits for the workers' requests in flight. Clients that do not read are closed from `closeAt` on.
        case pausing(busyWorkers: Int, closeAt: Instant?, until: Instant)
    }

    /// A little longer than a request may take.
    private static let endMilliseconds: UInt64 = 5500
    private static let stuckMilliseconds: UInt64 = 100
    private static let pollMilliseconds: UInt64 = 5

    private let loop: EventLoop
    private let shared: SharedState
    private let observer: any GatewayObserver
    private let listeners: ListenerGroup
    private let clients: ClientAcceptor
    private let resolver: Resolver
    private var follower: TopologyFollower
    private var effects: [TopologyFollower.Effect] = []
    private var call: TopologyCall?
    private var lastFailure = ""
    private var stopDelayMilliseconds: UInt64
    private var phase = Phase.serving
    private var pauseNumber = 0
    private var loginLogAt = Instant(nanoseconds: 0)
    private var end = Gateway.End.stopped

    init(
        loop: EventLoop,
        shared: SharedState,
        follower: TopologyFollower,
        clients source: any ClientListenerSource,
        kept: [KeptConnection],
        observer: any GatewayObserver
    ) throws(SystemError) {
        (self.loop, self.shared, self.follower, self.observer) = (loop, shared, follower, observer)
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
        shared.logins?.stop()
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
        follower.advance(to: now, effects: &effects)
        while !effects.isEmpty { carryOut(effects.removeFirst(), now) }
        listeners.advance(to: now)
        clients.advance(to: now)
        if loginLogAt <= now, let refused = shared.takeRefusedLogins() {
            loginLogAt = now.advanced(byMilliseconds: ControlLoop.loginLogMilliseconds)
            observer.log(.loginsRefused(count: refused.count, last: refused.address.map { "\($0)" } ?? "this host"))
        }
        shared.controlTurnedAt.store(now.nanoseconds, ordering: .relaxed)
        return min(follower.nextDeadline, listeners.nextDeadline, clients.nextDeadline, advancePhase(now))
    }

    private func take(_ message: ControlPort.Message, _ now: Instant) {
        switch message {
        case .stop: stop(now)
        case .restart(_, _, let reply):
            guard case .serving = phase else { return reply("the gateway is stopping or restarting") }
            let (closeAt, until) = (Self.stuckMilliseconds, Self.endMilliseconds)
            pause(closeAt: now.advanced(byMilliseconds: closeAt), until: now.advanced(byMilliseconds: until))
            reply(nil)
        case .paused(pauseNumber):
            guard case .pausing(let busy, let closeAt, let until) = phase else { return }
            phase = .pausing(busyWorkers: busy - 1, closeAt: closeAt, until: until)
        case .reload(let asker): shared.reload(for: asker, by: observer.reload)
        case .settings(let settings):
            Node.raiseDescriptorLimit(for: settings, observer.log)
            stopDelayMilliseconds = settings.control.stopDelayMilliseconds
            if let key = settings.gatewayKey { shared.adopt(KeyRing(key)) }
        // The others concern a node's control plane.
        default: break
        }
    }

    private func carryOut(_ effect: TopologyFollower.Effect, _ now: Instant) {
        switch effect {
        case .resolve(let seed): _ = resolver.resolve(seed)
        case .connect(let address):
            lastFailure = lastFailure.isEmpty ? "\(address) does not respond" : lastFailure
            do throws(SystemError) {
                call = try TopologyCall(to: address, on: loop, shared: shared) { [unowned self] in receive($0) }
            } catch {
                receive(.failed("\(error)"))
            }
        case .disconnect: call?.close()
        case .send(let request): call?.send(request)
        case .publish(let topology):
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
        case .update(let update):
            lastFailure = ""
            follower.receive(update, now: now, effects: &effects)
        case .failed(let cause):
            lastFailure = cause
            follower.disconnected(now: now, effects: &effects)
        }
    }

    // MARK: - Ending

    private func stop(_ now: Instant) {
        switch phase {
        case .serving, .pausing:
            for worker in shared.workers { worker.post(.resumeClients) }
            phase = .announcingStop(until: now.advanced(byMilliseconds: stopDelayMilliseconds))
            observer.stopping()
        case .announcingStop, .draining: observer.endsAtOnce()
        }
    }

    private func pause(closeAt: Instant?, until: Instant) {
        clients.assignIdle()
        pauseNumber += 1
        phase = .pausing(busyWorkers: shared.workers.count, closeAt: closeAt, until: until)
        for worker in shared.workers { worker.post(.pauseClients(number: pauseNumber, closesStuck: closeAt == nil)) }
    }

    /// Returns when to call it again.
    private func advancePhase(_ now: Instant) -> Instant {
        switch phase {
        case .serving: return .distantFuture
        case .announcingStop(let until):
            guard until <= now else { return until }
            clients.close()
            for worker in shared.workers { worker.post(.drainClients) }
            phase = .draining(until: now.advanced(byMilliseconds: Self.endMilliseconds))
        case .draining(let until):
            if until <= now || shared.connections.load(ordering: .relaxed) == 0 { finish(.stop) }
        case .pausing(let busy, let closeAt, let until):
            if busy == 0 || until <= now {
                end = .restarting(nodes: follower.nodeAddresses)
                finish(.restart)
            } else if let closeAt, closeAt <= now {
                pause(closeAt: nil, until: until)
            }
        }
        return now.advanced(byMilliseconds: Self.pollMilliseconds)
    }

    private func finish(_ message: WorkerPort.Message) {
        for worker in shared.workers { worker.post(message) }
        loop.stop()
    }
}
