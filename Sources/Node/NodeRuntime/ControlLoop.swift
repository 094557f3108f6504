import Accounts
import CacheNode
import ClusterControl
import ClusterCore
import Membership
import PeerProtocol
import Reactor
import Sealing
import Synchronization

/// The control thread: gossip, links of the control lane, listeners, and the control plane.
final class ControlLoop: LinkOwner, GossipStreamOwner {
    /// Connections whose first frame has not come, at most; beyond it new ones are closed.
    static let greetingsMax = 256
    static let greetingMilliseconds: UInt64 = 5000
    /// How long accepting pauses where descriptors or memory ran out.
    static let acceptPauseMilliseconds: UInt64 = 100
    /// How often at most the log says so.
    static let acceptLogMilliseconds: UInt64 = 10_000

    /// How often at most the log tells of logins that were refused.
    static let loginLogMilliseconds: UInt64 = 60_000

    let loop: EventLoop
    private(set) var hello: Hello
    let shared: SharedState
    private let observer: any NodeObserver
    /// Nil where gossip goes over TCP alone.
    private let datagrams: Int32?
    private let clusterListener: Int32
    private let resolver: Resolver
    private var plane: ControlPlane
    private var call: ControlCall
    private lazy var linkTable = LinkTable(owner: self)
    private lazy var streams = GossipStreams(owner: self, ownEndpoint: shared.configuration.own.cluster)
    /// Nil where the node has no cluster key.
    private var sealer: GossipSealer?
    private var packets: [GossipPacket] = []
    private let receiver = DatagramReceiver()
    private let sender = DatagramSender()
    private var clientListeners: [ClientListener] = []
    private var registrations: [Registration] = []
    private var handlers: [Callback] = []
    private var greetings: [ObjectIdentifier: Greeting] = [:]
    private var calls: [ObjectIdentifier: ExchangeCall] = [:]
    private var messages: [ControlPort.Message] = []
    private var orders: [UInt64: @Sendable (OrderOutcome) -> Void] = [:]
    private var inquiries: [UInt64: @Sendable (PeerAnswer??) -> Void] = [:]
    /// Who waits for an examination.
    private var examinations: [@Sendable (Examination?) -> Void] = []
    private var nextWorker = 0
    private var acceptAgainAt: Instant?
    private var acceptLoggedAt: Instant?
    private var loginsLoggedAt: Instant?
    private var memberListener: Registration?
    /// Workers that may still be sending what the node answered in the life that is over.
    private var unconfirmed = 0
    private var end = NodeEnd.stopped

    init(
        loop: EventLoop,
        shared: SharedState,
        plane: consuming ControlPlane,
        datagrams: Int32?,
        clusterListener: Int32,
        observer: any NodeObserver
    ) throws(SystemError) {
        self.loop = loop
        self.shared = shared
        self.plane = plane
        call = ControlCall(now: loop.now)
        self.datagrams = datagrams
        self.clusterListener = clusterListener
        self.observer = observer
        resolver = try Resolver(waking: loop.waker)
        let configuration = shared.configuration
        var random = SystemRandomNumberGenerator()
        let startBits: UInt64 = random.next()
        sealer = configuration.keyRing.map {
            GossipSealer(
                ring: $0,
                clusterName: configuration.clusterName,
                own: GossipDatagram.Origin(
                    clusterTag: GossipDatagram.tag(ofCluster: configuration.clusterName),
                    node: configuration.own.id,
                    generation: configuration.own.generation
                ),
                startBits: startBits,
                now: loop.now.instant
            )
        }
        hello = Hello(
            clusterName: configuration.clusterName,
            node: configuration.own.id,
            generation: configuration.own.generation,
            lane: .control,
            worker: 0
        )
        switch shared.configuration.onStop {
        case .handOver: self.plane.setStopAction(.handOver)
        case .drain: self.plane.setStopAction(.drain)
        case .none: self.plane.setStopAction(.none)
        }
        if let datagrams { try watch(datagrams) { [unowned self] in receiveDatagrams(datagrams) } }
        try watch(clusterListener) { [unowned self] in acceptMembers() }
        memberListener = registrations.last
    }

    /// Runs until the node has stopped.
    func run() -> NodeEnd {
        loop.run { _ in self.turn() }
        closeClientListeners()
        shared.logins?.stop()
        linkTable.closeAll()
        streams.closeAll()
        return end
    }

    /// The cluster as this node sees it at its end.
    func lastSnapshot() -> ClusterSnapshot { plane.snapshot(now: loop.now) }

    /// Answers who asked too late to be answered in a turn.
    func answerRemaining() {
        for message in shared.control.mailbox.drain() {
            switch message {
            case .ask(let body): body(&plane, loop.now)
            case .order(_, _, _, let reply), .forget(_, let reply), .form(let reply), .keys(_, let reply),
                .upgrade(_, let reply):
                reply(.refused(.nodeStopped))
            case .releaseBrake(let reply): reply(BrakeRelease())
            case .examine(let reply): reply(nil)
            case .inquire(_, _, let reply): reply(.some(nil))
            case .signals, .connection, .interruption, .stored, .logStored, .logReplaced, .logFailed, .confirmed,
                .answered, .begin, .stop, .stopByHandOver, .reload, .settings:
                break
            }
        }
        for reply in orders.values { reply(.refused(.nodeStopped)) }
        orders = [:]
        for reply in inquiries.values { reply(.some(nil)) }
        inquiries = [:]
        for reply in examinations { reply(nil) }
        examinations = []
    }

    private func watch(_ descriptor: Int32, _ body: @escaping () -> Void) throws(SystemError) {
        let handler = Callback(body)
        handlers.append(handler)
        registrations.append(try loop.add(descriptor, interest: .readable, handler: handler))
    }

    /// Calls the control plane. What it hears in a long turn must not count as heard at the turn's begin, or somebody would
    /// be taken for silent too soon.
    private func tell<Result>(_ body: (inout ControlPlane, inout ControlCall) -> Result) -> Result {
        readClocks()
        return body(&plane, &call)
    }

    /// Sets the time of `call` to the cluster's, and lets the plane detect a pause.
    private func readClocks() {
        plane.readClocks(loop.readClock(), &call)
    }

    // MARK: - The turn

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
        if plane.mayAdvance(to: loop.now.instant) {
            call.turn.congested = linkTable.congested
            tell { $0.advance(&$1) }
        }
        linkTable.connect(loop.now.instant)
        deliver()
        refreshClients()
        dropLateGreetings()
        answerOrders()
        deliver()
        linkTable.flush()
        flushDatagrams()
        streams.sweep(dependsOnTCP: datagrams == nil || plane.isUDPBlocked)
        for refusal in shared.takeUnsaid() {
            observer.log(.refused(refusal.cause.rawValue, from: "\(refusal.address)"))
        }
        tellOfRefusedLogins()
        if let sealer { shared.note(sealer.statistics, sessions: sealer.sessionCount) }
        shared.controlTurnedAt.store(loop.now.instant.nanoseconds, ordering: .relaxed)
        var next = min(plane.nextDeadline, linkTable.nextDeadline)
        if let acceptAgainAt { next = min(next, acceptAgainAt) }
        if plane.lifecycle.needsPolling || !greetings.isEmpty {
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
        case .confirmed:
            unconfirmed -= 1
            if unconfirmed == 0 {
                observer.beginLife { [shared] generation in shared.control.post(.begin(generation: generation)) }
            }
        case .begin(let generation): begin(generation)
        case .releaseBrake(let reply):
            reply(tell { $0.releaseBrake(&$1) })
        case .reload(let asker): reload(for: asker)
        case .settings(let settings):
            Node.raiseDescriptorLimit(for: settings, observer)
            tell { plane, _ in plane.adopt(settings.control) }
        case .inquire(let node, let target, let reply):
            if let id = tell({ $0.ask(node: node, target, &$1) }) { inquiries[id] = reply } else { reply(nil) }
        case .answered(let id, let answer, let peer): tell { $0.answer(id, answer, to: peer, &$1) }
        case .examine(let reply):
            examinations.append(reply)
            tell { $0.examine(&$1) }
        case .stopByHandOver: plane.setStopAction(.handOver)
        case .stop: stop()
        }
    }

    /// Reads the settings again, elsewhere: disks may be slow.
    private func reload(for asker: UInt64?) {
        observer.reload { [shared] settings in
            if let settings {
                // Before anybody is told that they were read.
                shared.adopt(settings)
                shared.control.post(.settings(settings))
            }
            if let asker {
                shared.workers[Int(asker >> 48)].post(.refreshed(asker, isDone: settings?.certificates != nil))
            }
        }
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
        for (id, outcome) in plane.takeOrderResults() { orders.removeValue(forKey: id)?(outcome) }
        for (id, answer) in plane.takeAnswers() { inquiries.removeValue(forKey: id)?(.some(answer)) }
        if let examination = plane.takeExamination() {
            for reply in examinations { reply(examination) }
            examinations = []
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
            if datagrams == nil {
                streams.send(bytes, to: endpoint)
            } else if sealer == nil {
                send(bytes, to: endpoint)
            } else {
                sealer?.seal(bytes, to: endpoint, now: loop.now.instant, packets: &packets)
                sendPackets()
            }
        case .stream(let bytes, let endpoint): streams.send(bytes, to: endpoint)
        case .resolve(let seed):
            if !resolver.resolve(seed) {
                tell { $0.resolved(seed, to: [], &$1) }
            }
        case .pull(let endpoint): pull(from: endpoint)
        case .publish(let topology):
            linkTable.adopt(topology)
            shared.replicas.store(topology.replicas, ordering: .relaxed)
            for worker in shared.workers { worker.post(.topology(topology)) }
        case .lease(let until): shared.leaseUntil.store(until.nanoseconds, ordering: .releasing)
        case .adjustClock(let setting): shared.clock.store(setting)
        case .log(let event): observer.log(.control(event))
        case .remember(let sawThree, let peers): observer.remember(sawThree: sawThree, peers: peers)
        case .keep(let memory): observer.keep(memory)
        case .storeVersion(let version): observer.store(version)
        case .restartAsNewNode(let reason):
            end = .needsNewIdentity(reason)
            finish()
        case .fail(let reason):
            end = .failed(reason)
            loop.stop()
        case .closeClients: closeClients()
        case .storeKeys(let ring):
            observer.store(ring.encoded) { [shared] isStored in
                if isStored { shared.control.post(.stored(ring)) }
            }
        case .storeLog(let write, let number):
            observer.store(write) { [shared] isStored in
                shared.control.post(isStored ? .logStored(number: number) : .logFailed)
            }
        case .replaceLog(let stored):
            observer.replaceLog(by: stored) { [shared] isStored in
                shared.control.post(isStored ? .logReplaced : .logFailed)
            }
        case .beginLife:
            // What was answered in the life that is over leaves first: others serve as soon as they hear of the next one.
            unconfirmed = shared.workers.count
            for worker in shared.workers { worker.post(.confirm) }
        case .useKeys(let ring):
            sealer?.adopt(ring)
            shared.adopt(ring)
            linkTable.adopt(ring)
            streams.adopt(ring)
        case .question(let id, let target, let peer):
            observer.answer(target) { [shared] answer in
                shared.control.post(.answered(id: id, answer, to: peer))
            }
        case .finished: finish()
        }
    }

    private func send(_ bytes: [UInt8], to endpoint: Endpoint) {
        if sender.isFull { flushDatagrams() }
        _ = bytes.withUnsafeBytes { sender.append($0, to: endpoint) }
    }

    private func flushDatagrams() {
        if let datagrams { _ = sender.flush(to: datagrams) }
    }

    private func sendPackets() {
        for packet in packets { send(packet.bytes, to: packet.endpoint) }
        packets.removeAll(keepingCapacity: true)
    }

    private func finish() {
        for worker in shared.workers { worker.post(.stop) }
        // What the links still hold leaves before the loop ends.
        linkTable.flush()
        flushDatagrams()
        loop.stop()
    }

    // MARK: - Gossip

    private func receiveDatagrams(_ datagrams: Int32) {
        // Bounded, so that a flood of datagrams does not starve the links.
        for _ in 0..<16 {
            guard case .datagrams(let count) = receiver.receive(from: datagrams), count > 0 else { return }
            for index in 0..<count {
                guard let (source, bytes, age) = receiver.datagram(at: index) else { continue }
                receive(bytes, from: source, ageNanoseconds: age)
            }
        }
    }

    private func receive(_ bytes: UnsafeRawBufferPointer, from source: Endpoint, ageNanoseconds: UInt64) {
        guard sealer != nil else {
            if GossipSealer.isSealed(bytes) { shared.refused(.sealed, at: source, isDatagram: true) }
            tell { $0.receive(datagram: bytes, from: source, ageNanoseconds: ageNanoseconds, &$1) }
            return
        }
        let opened = sealer?.open(bytes, from: source, now: loop.now.instant, packets: &packets)
        sendPackets()
        switch opened {
        case .datagram(let datagram):
            datagram.withUnsafeBytes { datagram in
                tell { $0.receive(datagram: datagram, from: source, ageNanoseconds: ageNanoseconds, &$1) }
            }
        case .refused(let cause): shared.refused(cause, at: source, isDatagram: true)
        case .nothing, nil: break
        }
    }

    func receiveStreamed(_ datagram: UnsafeRawBufferPointer, from endpoint: Endpoint) {
        // Where gossip goes over TCP alone, it shows nothing about UDP.
        let isStreamed = datagrams != nil
        tell { $0.receive(datagram: datagram, from: endpoint, isStreamed: isStreamed, &$1) }
    }

    private func pull(from endpoint: Endpoint) {
        guard calls.count < Self.greetingsMax else { return }
        guard let call = try? ExchangeCall(to: endpoint, owner: self) else { return }
        calls[ObjectIdentifier(call)] = call
    }

    fileprivate func exchangeRequest() -> [UInt8] { plane.exchangeRequest(now: loop.now.instant) }

    fileprivate func exchange(_ bytes: UnsafeRawBufferPointer) -> [UInt8] {
        tell { $0.exchange(with: bytes, &$1) }
    }

    fileprivate func ended(_ call: ExchangeCall) {
        calls[ObjectIdentifier(call)] = nil
    }

    // MARK: - Members' connections

    private func acceptMembers() {
        while let descriptor = accept(from: clusterListener) {
            guard greetings.count < Self.greetingsMax else {
                Socket.close(descriptor)
                continue
            }
            let greeting = Greeting(descriptor: descriptor, owner: self, since: loop.now.instant)
            do throws(SystemError) {
                try MemberSocket.prepare(descriptor)
                greeting.registration = try loop.add(descriptor, interest: .readable, handler: greeting)
                greetings[ObjectIdentifier(greeting)] = greeting
            } catch {
                Socket.close(descriptor)
            }
        }
    }

    private func accept(from listener: Int32) -> Int32? {
        switch try? Socket.accept(from: listener) {
        case .connection(let descriptor, _): return descriptor
        case .exhausted(let error):
            pauseAccepting("\(error)")
            return nil
        case nil:
            pauseAccepting("a listener failed")
            return nil
        case .wouldBlock: return nil
        }
    }

    /// Out of descriptors or memory: the queues wait in the kernel for a while. All of them, or whichever is watched
    /// would wake the loop again at once.
    private func pauseAccepting(_ reason: String) {
        shared.acceptPauses.add(1, ordering: .relaxed)
        let now = loop.now.instant
        if acceptLoggedAt.map({ now.milliseconds(since: $0) >= Self.acceptLogMilliseconds }) ?? true {
            acceptLoggedAt = now
            observer.log(.acceptPaused(reason))
        }
        acceptAgainAt = now.advanced(byMilliseconds: Self.acceptPauseMilliseconds)
        watchListeners([])
    }

    private func watchListeners(_ interest: Interest) {
        for listener in clientListeners {
            if let registration = listener.registration { loop.change(registration, interest: interest) }
        }
        if let memberListener { loop.change(memberListener, interest: interest) }
    }

    private func dropLateGreetings() {
        if let at = acceptAgainAt, at <= loop.now.instant {
            acceptAgainAt = nil
            watchListeners(.readable)
        }
        for greeting in greetings.values
        where greeting.since.advanced(byMilliseconds: Self.greetingMilliseconds) <= loop.now.instant {
            refuse(greeting)
        }
    }

    fileprivate func refuse(_ greeting: Greeting) {
        release(greeting)
        Socket.close(greeting.descriptor)
    }

    private func release(_ greeting: Greeting) {
        if let registration = greeting.registration { loop.remove(registration) }
        greeting.registration = nil
        greetings[ObjectIdentifier(greeting)] = nil
    }

    /// A connection has said who calls. `rest` came behind the first frame.
    fileprivate func greeted(
        _ greeting: Greeting,
        _ caller: Hello,
        rest: [UInt8],
        seal: SealedConnection?
    ) {
        guard caller.clusterName == hello.clusterName else {
            refuse(greeting)
            return
        }
        if caller.lane == .exchange { return }
        if caller.lane == .gossip {
            release(greeting)
            streams.accept(greeting.descriptor, bytes: rest, seal: seal.map { SealedConnection($0.handOver()) })
            return
        }
        let peer = tell { $0.admit(caller, &$1) }
        guard peer != .none else {
            refuse(greeting)
            return
        }
        release(greeting)
        switch caller.lane {
        case .control:
            linkTable.accept(greeting.descriptor, peer: peer, hello: caller, bytes: rest, seal: seal?.handOver())
        case .data:
            let worker = shared.workers[Int(caller.worker) % shared.workers.count]
            worker.post(.link(greeting.descriptor, peer, caller, rest, seal?.handOver()))
        case .exchange, .gossip: break
        }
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
        call.turn.context.leaseUntil = plane.leaseUntil
        let isTaken = try shared.shards.receive(kind, body, from: peer, link: link, &call.turn)
        if isTaken { return }
        guard let message = try ControlMessage(kind, body) else { throw MalformedBytes() }
        tell { $0.receive(message, from: peer, link: link, &$1) }
    }

    func linkChanged(to peer: PeerNumber, isUp: Bool) {
        tell { $0.connection(to: peer, lane: .control, worker: 0, isUp: isUp, &$1) }
    }

    func linkInterrupted(from peer: PeerNumber) {
        tell { $0.interruption(from: peer, &$1) }
    }

    // MARK: - Clients

    /// Opens the client port when the node may serve, and finishes closing it.
    private func refreshClients() {
        if plane.lifecycle.isDrainingClients {
            if shared.connections.load(ordering: .relaxed) == 0 { tell { $0.clientsClosed(&$1) } }
        } else if plane.becomeReady(now: loop.now) {
            openClientListeners()
        }
    }

    private func openClientListeners() {
        for place in shared.configuration.clientPlaces {
            do throws(SystemError) {
                var listener = try ClientListener(place)
                let descriptor = listener.descriptor
                let handler = Callback { [unowned self] in acceptClients(descriptor, place) }
                handlers.append(handler)
                listener.registration = try loop.add(descriptor, interest: .readable, handler: handler)
                clientListeners.append(listener)
            } catch {
                end = .failed("\(error)")
                loop.stop()
                return
            }
        }
        observer.clientsOpened()
    }

    private func acceptClients(_ listener: Int32, _ place: ClientPlace) {
        let way: ArrivingClient.Way
        switch place {
        case .open: way = .open
        case .local: way = .local
        case .secured:
            guard let certificates = shared.certificates else {
                preconditionFailure("clients come by TLS, and there is no certificate")
            }
            way = .secured(certificates)
        }
        while let descriptor = accept(from: listener) {
            shared.connectionsTotal.add(1, ordering: .relaxed)
            let count = shared.connections.add(1, ordering: .relaxed).newValue
            guard count <= shared.connectionsMax.load(ordering: .relaxed) else {
                shared.connections.subtract(1, ordering: .relaxed)
                shared.connectionsRejected.add(1, ordering: .relaxed)
                if case .secured = way {
                } else {
                    var answer = TransmitBuffer()
                    answer.buffer.append("ERROR Too many open connections\r\n")
                    _ = Socket.send(descriptor, from: &answer)
                }
                Socket.close(descriptor)
                continue
            }
            let worker = workerForClient()
            worker.connections.add(1, ordering: .relaxed)
            worker.post(.client(ArrivingClient(descriptor: descriptor, way: way)))
        }
    }

    /// The worker with the fewest clients, so that shares stay even when connections close; of equals, in turn.
    private func workerForClient() -> WorkerPort {
        var best = nextWorker % shared.workers.count
        var fewest = Int.max
        for offset in 0..<shared.workers.count {
            let index = (nextWorker + offset) % shared.workers.count
            let count = shared.workers[index].connections.load(ordering: .relaxed)
            if count < fewest {
                best = index
                fewest = count
            }
        }
        nextWorker = best + 1
        return shared.workers[best]
    }

    private func closeClientListeners() {
        for listener in clientListeners {
            if let registration = listener.registration { loop.remove(registration) }
            listener.close()
        }
        clientListeners = []
    }

    private func closeClients() {
        closeClientListeners()
        for worker in shared.workers { worker.post(.drainClients) }
    }
}

/// A descriptor whose readiness is a call.
private final class Callback: EventHandler {
    private let body: () -> Void

    init(_ body: @escaping () -> Void) {
        self.body = body
    }

    override func ready(_ events: Ready) { body() }
}

/// A connection from somebody who has not said who it is; it may be a stranger's.
private final class Greeting: EventHandler {
    static let bytesMax = 256 * 1024

    let descriptor: Int32
    let since: Instant
    private unowned let owner: ControlLoop
    var registration: Registration?
    private var input = ByteBuffer(capacity: 512)
    private var isExchange = false
    private var output = TransmitBuffer()
    private let seal: SealedConnection?

    init(descriptor: Int32, owner: ControlLoop, since: Instant) {
        self.descriptor = descriptor
        self.owner = owner
        self.since = since
        seal = owner.shared.sealer(.called).map { SealedConnection($0) }
    }

    override func ready(_ events: Ready) {
        guard registration != nil else { return }
        let received: Received
        do throws(LinkSealingError) {
            received =
                try seal?.receive(descriptor, into: &input, max: 64 * 1024)
                ?? Socket.receive(descriptor, into: &input, max: 64 * 1024)
        } catch {
            refuse(error.cause)
            return
        }
        guard case .bytes = received, input.count <= Self.bytesMax else {
            owner.refuse(self)
            return
        }
        if seal == nil, LinkSealer.isSealed(input.bytes) {
            refuse(.sealed)
            return
        }
        // The handshake's answer; a fresh socket takes it at once.
        _ = seal?.send(descriptor, from: &output)
        do throws(MalformedBytes) {
            try take()
        } catch {
            owner.refuse(self)
        }
    }

    private func refuse(_ cause: SealingRefusal) {
        if let endpoint = try? Socket.peerEndpoint(of: descriptor) { owner.shared.refused(cause, at: endpoint) }
        owner.refuse(self)
    }

    private func take() throws(MalformedBytes) {
        while registration != nil, let (kind, body, consumed) = try Frame.next(in: input.bytes) {
            switch kind {
            case .hello where !isExchange:
                let hello = try Hello(body)
                isExchange = hello.lane == .exchange
                let rest = Array(input.bytes[consumed...])
                owner.greeted(self, hello, rest: rest, seal: seal)
            case .exchange where isExchange:
                var reader = try ByteReader(behindFieldsOf: body)
                let answer = owner.exchange(try reader.rest())
                Frame.append(.exchangeReply, to: &output.buffer) { $0.append(answer) }
                // A state is a few hundred kilobytes at most, which a fresh socket takes at once.
                _ = seal?.send(descriptor, from: &output) ?? Socket.send(descriptor, from: &output)
                owner.refuse(self)
            default:
                throw MalformedBytes()
            }
            if registration != nil { input.removeFirst(consumed) }
        }
    }
}

/// A membership exchange that this node began.
private final class ExchangeCall: EventHandler {
    static let bytesMax = 4 * 1024 * 1024

    private let descriptor: Int32
    private let endpoint: Endpoint
    private unowned let owner: ControlLoop
    private var registration: Registration?
    private var isConnecting = true
    private var output = TransmitBuffer()
    private var input = ByteBuffer(capacity: 4096)
    private let seal: SealedConnection?

    init(to endpoint: Endpoint, owner: ControlLoop) throws(SystemError) {
        self.endpoint = endpoint
        self.owner = owner
        descriptor = try MemberSocket.connect(to: endpoint)
        seal = owner.shared.sealer(.caller).map { SealedConnection($0) }
        super.init()
        do throws(SystemError) {
            registration = try owner.loop.add(descriptor, interest: [.readable, .writable], handler: self)
        } catch {
            Socket.close(descriptor)
            throw error
        }
    }

    override func ready(_ events: Ready) {
        guard let registration else { return }
        if isConnecting {
            do throws(SystemError) {
                try Socket.connectResult(descriptor, to: endpoint)
                try MemberSocket.prepare(descriptor)
            } catch {
                end()
                return
            }
            isConnecting = false
            var hello = owner.hello
            hello.lane = .exchange
            hello.append(to: &output.buffer)
            let request = owner.exchangeRequest()
            Frame.append(.exchange, to: &output.buffer) { $0.append(request) }
        }
        guard flush(registration) else { return }
        guard events.contains(.readable) || events.contains(.hangup) else { return }
        let received: Received
        do throws(LinkSealingError) {
            received =
                try seal?.receive(descriptor, into: &input, max: 64 * 1024)
                ?? Socket.receive(descriptor, into: &input, max: 64 * 1024)
        } catch {
            owner.shared.refused(error.cause, at: endpoint)
            end()
            return
        }
        // The request could not be sealed before the handshake was done.
        guard flush(registration) else { return }
        if let found = try? Frame.next(in: input.bytes), found.kind == .exchangeReply {
            if var reader = try? ByteReader(behindFieldsOf: found.body), let answer = try? reader.rest() {
                _ = owner.exchange(answer)
            }
            end()
            return
        }
        switch received {
        case .bytes where input.count <= Self.bytesMax: break
        case .wouldBlock: break
        default: end()
        }
    }

    /// Sends what can be sent; returns whether the connection lives.
    private func flush(_ registration: Registration) -> Bool {
        let sent = seal?.send(descriptor, from: &output) ?? Socket.send(descriptor, from: &output)
        if case .failed = sent {
            end()
            return false
        }
        var interest: Interest = .readable
        if case .wouldBlock = sent { interest = [.readable, .writable] }
        owner.loop.change(registration, interest: interest)
        return true
    }

    private func end() {
        guard let registration else { return }
        self.registration = nil
        owner.loop.remove(registration)
        Socket.close(descriptor)
        owner.ended(self)
    }
}
