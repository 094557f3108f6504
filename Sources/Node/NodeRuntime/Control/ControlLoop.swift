import Accounts
import CacheNode
import ClusterControl
import ClusterCore
import Dispatch
import Encryption
import Membership
import PeerProtocol
import Reactor
import Synchronization

/// The control thread: runs the control plane, and connects it with gossip, the acceptors, the links of the control lane
/// and the node's storage.
final class ControlLoop: LinkOwner, GossipOwner, PeerAdmission {
    /// The minimum interval between log lines about refused logins.
    static let loginLogMilliseconds: UInt64 = 60_000
    /// The minimum interval at which the control plane learns how many writes have failed, and whether clients are active.
    private static let refusalCountMilliseconds: UInt64 = 250

    let loop: EventLoop
    private(set) var hello: Hello
    let shared: SharedState
    private let observer: any NodeObserver
    private let storage: any NodeStorage
    private let cluster: ClusterSockets
    private let accepts: AcceptThread
    private let resolver: Resolver
    private let addressGuard: AddressGuard?
    private let ringQueue = DispatchQueue(label: "henge-ring")
    private var plane: ControlPlane
    private var call: ControlCall
    private lazy var linkTable = LinkTable(owner: self, traffic: shared.backgroundTraffic)
    private lazy var paths = PathWatch(loop: loop, shared: shared)
    private lazy var gossip = GossipIO(owner: self, loop: loop, shared: shared, datagrams: cluster.datagrams)
    private var messages: [ControlPort.Message] = []
    private var orders: [UInt64: @Sendable (OrderOutcome) -> Void] = [:]
    private var inquiries: [UInt64: @Sendable (PeerAnswer??) -> Void] = [:]
    /// Callbacks that wait for the result of a doctor check.
    private var doctorChecks: [@Sendable (DoctorCheck?) -> Void] = []
    private var loginsLoggedAt: Instant?
    /// The number of workers that may still be sending replies of the fenced generation.
    private var unconfirmed = 0
    private var end = NodeEnd.stopped
    private var pause: ClientPause
    private var descriptors: DescriptorBudget
    private var nextRefusalCount = Instant(nanoseconds: 0)
    /// The latest `WorkerPort.workedAt` that the control plane knows of.
    private var workedAt: UInt64 = 0

    init(
        loop: EventLoop,
        shared: SharedState,
        plane: consuming ControlPlane,
        cluster: ClusterSockets,
        clients source: any ClientListenerSource,
        kept: InheritedConnections,
        storage: any NodeStorage,
        observer: any NodeObserver
    ) throws(SystemError) {
        self.loop = loop
        self.shared = shared
        self.plane = plane
        call = ControlCall(now: loop.now)
        self.cluster = cluster
        self.storage = storage
        self.observer = observer
        accepts = try AcceptThread(shared: shared, clusterListener: cluster.listener, clients: source, kept: kept)
        pause = ClientPause(shared.workers)
        resolver = try Resolver(waking: loop.waker)
        let configuration = shared.configuration
        addressGuard = configuration.addressGuard
        descriptors = DescriptorBudget(settings: configuration.live, workers: configuration.workers)
        hello = Hello(
            clusterName: configuration.clusterName,
            node: configuration.own.id,
            generation: configuration.own.generation,
            lane: .control,
            worker: 0
        )
        self.plane.setStopAction(configuration.onStop)
        budgetDescriptors()
        try gossip.start()
        if configuration.opensPortFirst, !configuration.startsAlone { self.plane.queueClients(now: loop.now.instant) }
    }

    /// Runs until the node has stopped.
    func run() -> NodeEnd {
        loop.run { _ in self.turn() }
        stopAccepting()
        shared.logins.stop()
        linkTable.closeAll()
        gossip.closeStreams()
        return end
    }

    /// The cluster as this node sees it at its end.
    func lastSnapshot() -> ClusterSnapshot { plane.snapshot(now: loop.now) }

    var isKeptStoreUnused: Bool { plane.isKeptStoreUnused }

    /// Responds to the requests that arrived after the loop's last iteration.
    func answerRemaining() {
        for message in shared.control.mailbox.drain() {
            switch message {
            case .ask(let body): body(&plane, loop.now)
            case .order(_, _, _, let reply), .forget(_, let reply), .form(let reply), .keys(_, let reply),
                .upgrade(_, let reply):
                reply(.refused(.nodeStopped))
            case .resumeRebalancing(let reply): reply(RebalanceResumption())
            case .doctorCheck(let reply): reply(nil)
            case .caller(let arriving): Socket.close(arriving.descriptor)
            case .inquire(_, _, let reply): reply(.some(nil))
            case .question(_, _, let reply): reply(nil)
            case .restart(_, _, let reply): reply("\(AdminRefusal.nodeStopped)")
            case .signals, .connection, .interruption, .stored, .logStored, .logReplaced, .logFailed, .confirmed,
                .answered, .begin, .stop, .stopByHandoff, .startAgain, .reload, .settings, .paused, .log, .suspect,
                .ringBuilt:
                break
            }
        }
        for reply in orders.values { reply(.refused(.nodeStopped)) }
        orders = [:]
        for reply in inquiries.values { reply(.some(nil)) }
        inquiries = [:]
        for reply in doctorChecks { reply(nil) }
        doctorChecks = []
    }

    /// Calls the control plane with a fresh time. If messages were dated to the start of a long iteration, their
    /// senders would time out too early.
    private func tell<Result>(_ body: (inout ControlPlane, inout ControlCall) -> Result) -> Result {
        readClocks()
        return body(&plane, &call)
    }

    /// Sets the time of `call` to the cluster's, and lets the plane detect a pause.
    private func readClocks() {
        plane.readClocks(loop.readClock(), host: shared.configuration.hostClock?.read(), &call)
    }

    // MARK: - Iterations

    private func turn() -> Instant {
        // A worker that suspects a pause only wakes this loop.
        readClocks()
        shared.control.mailbox.drain(into: &messages)
        for message in messages { take(message) }
        messages.removeAll(keepingCapacity: true)
        for resolution in resolver.drain() {
            let addresses = (try? resolution.result.get()) ?? []
            tell { $0.resolved(resolution.name, to: addresses, &$1) }
        }
        if nextRefusalCount <= loop.now.instant {
            nextRefusalCount = loop.now.instant.advanced(byMilliseconds: Self.refusalCountMilliseconds)
            plane.note(refusedWrites: shared.refusedWriteCount)
            let worked = shared.workers.reduce(0) { max($0, $1.workedAt.load(ordering: .relaxed)) }
            if Swift.exchange(&workedAt, with: worked) != worked { plane.noteActivity(now: loop.now.instant) }
        }
        if plane.mayAdvance(to: loop.now.instant) { tell { $0.advance(&$1) } }
        if let relays = paths.advance(to: loop.now.instant) {
            plane.note(relays: relays)
            linkTable.adopt(relays: relays)
        }
        linkTable.connect(loop.now.instant)
        deliver()
        refreshClients()
        answerOrders()
        deliver()
        linkTable.flush()
        gossip.flush()
        gossip.sweep(isUDPBlocked: plane.cluster.isUDPBlocked)
        for refusal in shared.takeUnsaid() {
            observer.log(.refused(refusal.cause.rawValue, from: "\(refusal.address)"))
        }
        tellOfRefusedLogins()
        gossip.publishStatistics()
        shared.controlTurnedAt.store(loop.now.instant.nanoseconds, ordering: .relaxed)
        var next = min(plane.nextDeadline, linkTable.nextDeadline, paths.nextDeadline)
        if plane.lifecycle.needsPolling {
            next = min(next, loop.now.instant.advanced(byMilliseconds: 20))
        }
        return next
    }

    private func take(_ message: ControlPort.Message) {
        switch message {
        case .signals(let signals):
            for signal in signals { tell { $0.receive(signal, &$1) } }
        case .connection(let peer, let worker, let isUp):
            tell { $0.connection(to: peer, lane: .data, worker: worker, isUp: isUp, &$1) }
        case .interruption(let peer):
            tell { $0.interruption(from: peer, &$1) }
        case .ask(let body): body(&plane, loop.now)
        case .order(let order, let node, let caller, let reply):
            guard
                let id = tell({ $0.order(order, node: node, by: caller, &$1) })
            else {
                reply(.unknownNode)
                return
            }
            orders[id] = reply
        case .forget(let node, let reply):
            reply(tell { $0.forget(node: node, &$1) })
        case .form(let reply): reply(tell { $0.form(&$1) })
        case .upgrade(let order, let reply): reply(tell { $0.upgrade(order, &$1) })
        case .keys(let change, let reply): reply(tell { $0.change(change, &$1) })
        case .stored(let ring): tell { $0.stored(ring, &$1) }
        case .logStored(let number): tell { $0.logStored(number: number, &$1) }
        case .logReplaced: tell { $0.logReplaced(&$1) }
        case .logFailed: tell { $0.logFailed(&$1) }
        case .ringBuilt(let result): tell { $0.ringBuilt(result, &$1) }
        case .confirmed:
            unconfirmed -= 1
            if unconfirmed == 0 {
                storage.beginGeneration { [shared] generation in shared.control.post(.begin(generation: generation)) }
            }
        case .begin(let generation): begin(generation)
        case .resumeRebalancing(let reply):
            reply(tell { $0.resumeRebalancing(&$1) })
        case .log(let event): observer.log(event)
        case .suspect(let peer): paths.suspect(peer, now: loop.now.instant)
        case .caller(let arriving): arriving.dispatch(by: self, shared)
        case .reload(let requester): shared.reload(for: requester, by: observer.reload)
        case .settings(let settings):
            descriptors.settings = settings
            budgetDescriptors(observer.log)
            tell { plane, _ in plane.adopt(settings.control) }
            plane.noteActivity(now: loop.now.instant)
        case .inquire(let node, let target, let reply):
            if let id = tell({ $0.ask(node: node, target, &$1) }) { inquiries[id] = reply } else { reply(nil) }
        case .question(_, _, let reply): reply(nil)
        case .answered(let id, let answer, let peer): tell { $0.answer(id, answer, to: peer, &$1) }
        case .doctorCheck(let reply):
            doctorChecks.append(reply)
            tell { $0.runDoctorCheck(&$1) }
        case .stopByHandoff: plane.setStopAction(.handOff)
        case .startAgain(let reason): startAgain(reason)
        case .paused(let number): if pause.noteWorker(pausedIn: number) { tell { $0.clientsPaused(&$1) } }
        case .restart(let keepsStore, let mayLoseItems, let reply):
            let obstacle = plane.restartObstacle(keepsStore: keepsStore, mayLoseItems: mayLoseItems)
            if obstacle == nil { tell { $0.restart(keepsStore: keepsStore, &$1) } }
            reply(obstacle)
        case .stop: stop()
        }
    }

    private func budgetDescriptors(_ log: (NodeEvent) -> Void = { _ in }) {
        let limit = descriptors.raiseLimit(log)
        shared.gateways.linksMax.store(descriptors.gatewayLinksMax(limit: limit), ordering: .relaxed)
        plane.noteDescriptors(areShort: limit < descriptors.neededCount)
    }

    private func tellOfRefusedLogins() {
        let now = loop.now.instant
        guard loginsLoggedAt.map({ now.milliseconds(since: $0) >= Self.loginLogMilliseconds }) ?? true,
            let refused = shared.takeRefusedLogins()
        else { return }
        loginsLoggedAt = now
        observer.log(.loginsRefused(count: refused.count, last: refused.address.map { "\($0)" } ?? "this host"))
    }

    private func begin(_ generation: UInt64) {
        hello.generation = generation
        tell { $0.begin(generation: generation, &$1) }
        linkTable.callAgain()
        for worker in shared.workers { worker.post(.begin(generation: generation)) }
    }

    private func answerOrders() {
        if orders.isEmpty, inquiries.isEmpty, doctorChecks.isEmpty { return }
        for (id, outcome) in plane.takeOrderResults() { orders.removeValue(forKey: id)?(outcome) }
        for (id, answer) in plane.takeAnswers() { inquiries.removeValue(forKey: id)?(.some(answer)) }
        if let doctorCheck = plane.takeDoctorCheck() {
            for reply in doctorChecks { reply(doctorCheck) }
            doctorChecks = []
        }
    }

    private func stop() {
        for action in tell({ $0.receiveStopSignal(&$1) }) {
            switch action {
            case .reportStopping: observer.stopping()
            case .reportDrainRefused(let refusal): observer.log(.drainRefused(refusal.description))
            case .exit: finish()
            case .abort: observer.endsAtOnce()
            }
        }
    }

    // MARK: - Effects

    private func deliver() {
        while !call.isEmpty {
            let list = call.effects
            call.effects.removeAll(keepingCapacity: true)
            for effect in list { carryOut(effect) }
            linkTable.send(call.turn)
            let completions = call.turn.completions
            let signals = call.turn.signals
            call.turn.removeAll()
            post(completions, from: .max, to: shared)
            for signal in signals { tell { $0.receive(signal, &$1) } }
        }
    }

    private func carryOut(_ effect: ControlEffect) {
        switch effect {
        case .datagram(let bytes, let endpoint):
            if mayGossip(to: endpoint) { gossip.send(datagram: bytes, to: endpoint) }
        case .stream(let bytes, let endpoint): if mayGossip(to: endpoint) { gossip.stream(bytes, to: endpoint) }
        case .resolve(let seed):
            if !resolver.resolve(seed) {
                tell { $0.resolved(seed, to: [], &$1) }
            }
        case .pull(let endpoint): if mayGossip(to: endpoint) { gossip.pull(from: endpoint) }
        case .publish(let topology):
            let members = max(1, topology.peers.count)
            if Swift.exchange(&descriptors.members, with: members) != members { budgetDescriptors() }
            paths.adopt(topology)
            linkTable.adopt(topology)
            shared.replicas.store(topology.replicas, ordering: .relaxed)
            for worker in shared.workers { worker.post(.topology(topology)) }
            shared.topology = topology
            shared.localReads.follow(topology)
            shared.replication.post(.topology(topology))
        case .buildRing(let order): ringQueue.async { [shared] in shared.control.post(.ringBuilt(order.build())) }
        case .command(let command): shared.replication.post(.command(command))
        case .lease(let until): shared.leaseUntil.store(until.nanoseconds, ordering: .releasing)
        case .adjustClock(let setting): shared.clock.store(setting)
        case .log(let event): observer.log(.control(event))
        case .remember(let sawThree, let peers): storage.remember(sawThree: sawThree, peers: peers)
        case .keep(let memory): storage.keep(memory)
        case .storeVersion(let version): storage.store(version)
        case .restartAsNewNode(let reason):
            end = .needsNewIdentity(reason)
            finish()
        case .startAgain(let reason): startAgain(reason)
        case .fail(let reason):
            end = .failed(reason)
            loop.stop()
        case .closeClients: closeClients()
        case .storeKeys(let ring):
            storage.store(ring.encoded) { [shared] isStored in
                if isStored { shared.control.post(.stored(ring)) }
            }
        case .storeLog(let write, let number):
            storage.store(write) { [shared] isStored in
                shared.control.post(isStored ? .logStored(number: number) : .logFailed)
            }
        case .replaceLog(let stored):
            storage.replaceLog(by: stored) { [shared] isStored in
                shared.control.post(isStored ? .logReplaced : .logFailed)
            }
        case .beginGeneration:
            // The old generation's replies must be sent first, because other nodes start to serve its slices as soon as
            // they learn of the new generation.
            unconfirmed = shared.workers.count
            for worker in shared.workers { worker.post(.confirm) }
        case .useApplications(let list, let number): shared.use(list, number: number, storage)
        case .flushApplication(let record): shared.flush(record)
        case .useKeys(let ring):
            shared.adopt(ring)
            linkTable.adopt(ring)
            gossip.adopt(ring)
        case .question(let id, let target, let peer):
            observer.answer(target) { [shared] answer in
                shared.control.post(.answered(id: id, answer, to: peer))
            }
        case .pauseClients(let isLast): pause.begin(isLast: isLast)
        case .resumeClients: pause.end()
        case .checkpointed(let checkpoint): observer.checkpointed(checkpoint)
        case .restart(let routes):
            end = .restarting(routes)
            finish(.restart)
        case .finished: finish()
        }
    }

    private func startAgain(_ reason: String) {
        end = .startsAgain(reason)
        finish()
    }

    private func finish(_ message: WorkerPort.Message = .stop) {
        stopAccepting()
        for worker in shared.workers { worker.post(message) }
        shared.replication.post(.stop)
        // Send the links' remaining output before the loop ends.
        linkTable.flush()
        gossip.flush()
        loop.stop()
    }

    // MARK: - Gossip

    private func mayGossip(to endpoint: Endpoint) -> Bool {
        addressGuard?.allows(endpoint, isJoined: plane.cluster.isJoined) ?? true
    }

    func receive(datagram: UnsafeRawBufferPointer, from source: Endpoint, isStreamed: Bool, ageNanoseconds: UInt64) {
        tell {
            $0.receive(datagram: datagram, from: source, isStreamed: isStreamed, ageNanoseconds: ageNanoseconds, &$1)
        }
    }

    func exchangeRequest() -> [UInt8] { plane.exchangeRequest(now: loop.now.instant) }

    func exchange(_ bytes: UnsafeRawBufferPointer) -> [UInt8] {
        tell { $0.exchange(with: bytes, &$1) }
    }

    func acceptGossip(_ descriptor: Int32, bytes: [UInt8], encryption: EncryptedConnection?) {
        gossip.accept(descriptor, bytes: bytes, encryption: encryption)
    }

    // MARK: - Members' connections

    func admit(_ caller: Hello) -> PeerNumber { tell { $0.admit(caller, &$1) } }

    func acceptLink(
        _ descriptor: Int32,
        peer: PeerNumber,
        hello: Hello,
        bytes: [UInt8],
        encryption: EncryptedConnection.Handed?
    ) {
        linkTable.accept(descriptor, peer: peer, hello: hello, bytes: bytes, encryption: encryption)
    }

    /// Frames between control threads are few.
    func expect(_ frames: UnsafeRawBufferPointer) -> Int { frames.count }

    func receive(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32
    ) throws(MalformedBytes) {
        readClocks()
        guard let message = try ControlMessage(kind, body) else { throw MalformedBytes() }
        tell { $0.receive(message, from: peer, link: link, &$1) }
    }

    func linkChanged(to peer: PeerNumber, isUp: Bool) {
        tell { $0.connection(to: peer, lane: .control, worker: 0, isUp: isUp, &$1) }
    }

    /// A member's control thread says nothing about its workers, which apply the writes.
    func noteProgress(of peer: PeerNumber) {}

    func backlogChanged(by bytes: Int, for peer: PeerNumber) { call.turn.backlog.add(bytes, for: peer) }

    func linkInterrupted(from peer: PeerNumber) {
        tell { $0.interruption(from: peer, &$1) }
    }

    // MARK: - Clients

    /// Opens the client port when the node may serve, and finishes closing it.
    private func refreshClients() {
        if plane.lifecycle.isDrainingClients {
            if shared.connections.load(ordering: .relaxed) == 0 { tell { $0.clientsClosed(&$1) } }
            return
        }
        let isReady = plane.becomeReady(now: loop.now)
        switch plane.advancePort(now: loop.now) {
        case nil: break
        case .close: accepts.withClients { $0.close() }
        case .accept:
            do throws(SystemError) {
                try accepts.openClients()
            } catch {
                end = .failed("\(error)")
                return loop.stop()
            }
        }
        guard isReady else { return }
        storage.resetRestartCount()
        observer.clientsOpened()
    }

    private func stopAccepting() {
        if case .restarting = end {
            accepts.withClients { $0.endForRestart() }
        } else {
            accepts.withClients { $0.close() }
        }
        accepts.stop()
    }

    private func closeClients() {
        accepts.withClients { $0.close() }
        for worker in shared.workers { worker.post(.drainClients) }
    }
}
