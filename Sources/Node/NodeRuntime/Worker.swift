import Accounts
import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import Membership
import MemcacheProtocol
import PeerProtocol
import Reactor
import Synchronization

/// A worker thread: an event loop with its share of the clients, one link to every member, and the data plane.
final class Worker: LinkOwner, ValueSender, ClosureProbe {
    /// How often idle connections are checked.
    static let sweepMilliseconds: UInt64 = 1000
    /// How often a busy worker publishes its latencies, from which rates over a second or two are computed.
    static let tellMilliseconds: UInt64 = 20
    /// After how many idle seconds a connection frees its spare memory.
    static let trimSeconds: UInt64 = 10
    /// How long a client may go on sending a request whose error has ended its connection.
    static let lingerSeconds: UInt64 = 2
    /// How long a client may take for its TLS handshake and its login, where those are required.
    static let loginSeconds: UInt64 = 10
    /// The same while the process has more connections than its limit, so that silent clients cannot block the spare ones.
    static let crowdedLoginSeconds: UInt64 = 2
    /// The time for both including the time that its handshake waits for this node.
    static let queuedLoginSecondsMax: UInt64 = 60
    /// TLS handshake steps per iteration. Each may take a millisecond, and delays all other clients.
    static let handshakesPerTurnMax = 2
    /// Bytes of requests that are batched before execution; few enough to stay in the nearest CPU caches.
    static let gatheredBytesMax = 16 * 1024

    let index: UInt16
    let loop: EventLoop
    let shared: SharedState
    /// Reading it from `shared` would count references to an array that all workers use.
    private let workerCount: Int
    /// The same for the replication thread's port, which `shared` keeps alive.
    private let replication: Unmanaged<ReplicationPort>
    private let port: WorkerPort
    private(set) var hello: Hello
    /// Allocated separately, as in `ClientSession.Storage`.
    private let plane: UnsafeMutablePointer<DataPlane>
    private let room: UnsafeMutablePointer<Turn>
    private let clock: UnsafeMutablePointer<WorkerClock>
    /// The shared read buffer of connections without leftover input. Reads are appended while requests are batched.
    let input: UnsafeMutablePointer<ByteBuffer>
    /// Input of TLS clients before it is decrypted.
    let encryptedInput: UnsafeMutablePointer<ByteBuffer>
    /// Steps of handshakes that this turn still has time for.
    var handshakesLeft = Worker.handshakesPerTurnMax
    private var links: LinkTable { linkTable }
    private var shares: ShareKeeper { ShareKeeper(worker: self) }
    private lazy var linkTable = LinkTable(owner: self, traffic: port.traffic)
    /// Nil until a gateway has connected.
    private var gateways: GatewayConnections?
    /// For `gateways`, which begins with its first link.
    private var accessList: ApplicationList
    /// Nil without a disk tier.
    private let disk: DiskReader?
    /// All open connections; each stores its index.
    private var connections: [ClientConnection] = []
    /// Keeps closed connections alive while the lists may refer to them, which can be until the next iteration.
    private var departed: [ClientConnection] = []
    /// Connections to flush or check at the end of this iteration.
    private let touched = ConnectionList<ClientConnection>()
    /// Connections that have used up their share of this iteration, and continue in the next.
    private let unfinished = ConnectionList<ClientConnection>()
    private let resumed = ConnectionList<ClientConnection>()
    /// Connections whose replies are held back for batching, and the earliest deadline (`ClientSession.cork`).
    private let corked = ConnectionList<ClientConnection>()
    private var uncorkAt = Instant.distantFuture
    private var linkCork = LinkCork()
    private var sweepAt = Instant(nanoseconds: 0)
    /// The next deadline, apart from the sweep and the heartbeats to gateways.
    private var workAt = Instant(nanoseconds: 0)
    private var tellAt = Instant(nanoseconds: 0)
    /// A poll that began after this has returned all its events, so it has covered the connections opened until then.
    private(set) var polledAfter = Instant(nanoseconds: 0)
    private var messages: [WorkerPort.Message] = []
    /// This iteration's results while they are being delivered.
    private var completions: [Turn.Completion] = []
    /// This thread's copy of the life cycle's decision to drain clients; only `drainClients` sets it.
    private var isDraining = false
    private var mustConfirm = false
    /// No requests are read, because a hot restart waits for those in flight.
    private(set) var isPaused = false
    /// The number of the pause whose completion has not been reported yet.
    private var unreportedPause: Int?
    /// Whether a node has responded in this turn.
    private var hasResponse = false
    private var keepsClients = false
    /// Connections to a unix socket do not say how long they have waited, so a stall counts even without clients.
    private let hasLocalListener: Bool
    private let readsLocally: Bool
    private let hostClock: HostClock?
    /// Its last reading, which is no older than the last input.
    private var hostReading = HostReading()
    /// The port's `watchedTopics`, as the data plane has them.
    private var watchedTopics: UInt8 = 0
    private var readBytes: UInt64 = 0
    private var writtenBytes: UInt64 = 0
    /// What other threads can read of the buffers.
    private var publishedBuffers = BufferStatistics()

    init(index: UInt16, loop: EventLoop, shared: SharedState, topology: Topology) {
        self.index = index
        self.loop = loop
        self.shared = shared
        port = shared.workers[Int(index)]
        workerCount = shared.workers.count
        replication = .passUnretained(shared.replication)
        let configuration = shared.configuration
        disk = shared.disk.map { DiskReader($0, on: loop, configuration) }
        hasLocalListener = configuration.clientPlaces.contains { if case .local = $0 { true } else { false } }
        readsLocally = configuration.dataPlane.near.localAfterMilliseconds != nil
        hostClock = configuration.hostClock
        var hello = Hello(
            clusterName: configuration.clusterName,
            node: configuration.own.id,
            generation: configuration.own.generation,
            lane: shared.shards == nil ? .gateway : .data,
            worker: UInt8(truncatingIfNeeded: index)
        )
        hello.accessLevel = configuration.firstAccessLevel
        self.hello = hello
        accessList = configuration.control.storedApplications
        plane = .allocate(capacity: 1)
        plane.initialize(
            to: DataPlane(
                worker: index,
                shards: shared.shards,
                openMisses: shared.openMisses,
                keptDeletes: shared.keptDeletes,
                configuration: configuration.dataPlane,
                topology: topology
            )
        )
        plane.pointee.statistics = RuntimeStatistics(shared: shared)
        room = .allocate(capacity: 1)
        room.initialize(to: Turn(Context(now: loop.now, leaseUntil: Instant(nanoseconds: 0))))
        clock = .allocate(capacity: 1)
        clock.initialize(to: WorkerClock(shared.clock.load()))
        input = .allocate(capacity: 1)
        input.initialize(to: ByteBuffer(capacity: Self.gatheredBytesMax + ClientConnection.readBytesMax))
        encryptedInput = .allocate(capacity: 1)
        encryptedInput.initialize(to: ByteBuffer(capacity: 0))
        plane.pointee.valueSender = self
        plane.pointee.closureProbe = self
        plane.pointee.watchExchange = shared.watchers
    }

    deinit {
        encryptedInput.deinitialize(count: 1)
        encryptedInput.deallocate()
        input.deinitialize(count: 1)
        input.deallocate()
        clock.deallocate()
        room.deinitialize(count: 1)
        room.deallocate()
        plane.deinitialize(count: 1)
        plane.deallocate()
    }

    /// Runs until told to stop.
    func run() {
        var dueAt = Instant(nanoseconds: 0)
        var beforePoll = loop.readMonotonicClock()
        loop.run { now in
            // An idle worker wakes often, to tell sleep from a stall. For that it only has to read its clocks.
            if loop.hasTimedOut, now.instant < dueAt { checkClocks(hasInput: false) } else { dueAt = advance() }
            if loop.eventCount < EventLoop.eventsPerTurnMax {
                polledAfter = beforePoll
                plane.pointee.noteSocketsEmpty(at: beforePoll, now: now.instant)
            }
            beforePoll = now.instant
            guard watchesStalls else { return dueAt }
            return min(dueAt, now.instant.advanced(byMilliseconds: AbandonmentWatch.sleepMillisecondsMax))
        }
        var kept: [KeptConnection] = []
        kept.reserveCapacity(connections.count)
        // Backwards, because the last connection takes the place of one that is closed.
        for connection in connections.reversed() {
            connection.noteNoInput(self)
            if keepsClients, let exported = connection.export() { kept.append(exported) } else { close(connection) }
        }
        links.flush()
        links.closeAll()
        gateways?.flush()
        gateways?.closeAll()
        guard keepsClients else { return }
        // The process ends in a moment. Freeing the connections would only lengthen the pause.
        _ = Unmanaged.passRetained(self)
        port.kept.fulfill(KeptClients(connections: kept, eventLoops: [loop.epoll]))
    }

    /// For a call of the data plane or the shards at this moment.
    private var turn: UnsafeMutablePointer<Turn> {
        let leaseUntil = Instant(nanoseconds: shared.leaseUntil.load(ordering: .acquiring))
        room.pointee.context = clock.pointee.context(at: loop.now.instant, leaseUntil: leaseUntil)
        return room
    }

    /// Looks for a pause. Called between reading a batch of requests and executing it, because a request that arrived after
    /// a pause must not be answered under the lease from before.
    ///
    /// - Parameters:
    ///   - isExact: the reading must not be a kernel tick old, because the leases of local reads are too short for that.
    ///   - hasInput: false if no request has been read since the last call. That spares a reading of the host's clock.
    private func checkClocks(isExact: Bool = false, hasInput: Bool = true) {
        followWatchers()
        let setting = shared.clock.load()
        let hasTicked = isExact || readsLocally || SystemClock.wallMilliseconds() != loop.now.unixMilliseconds
        clock.pointee.check(hasTicked ? SystemClock.read() : loop.now, setting)
        checkHostClock(readsAgain: hasInput)
        noteStall()
        guard clock.pointee.suspectsPause else { return }
        // A preemption between the two clock readings looks like a step, so they are read again.
        clock.pointee.check(SystemClock.read(), setting)
        checkHostClock(readsAgain: true)
        noteStall()
        if clock.pointee.suspectsPause { shared.control.waker.wake() }
    }

    @inline(__always)
    private func checkHostClock(readsAgain: Bool) {
        guard let hostClock else { return }
        if readsAgain { hostReading = hostClock.read() }
        clock.pointee.check(host: hostReading)
    }

    /// Like a pause, a new watcher concerns every request that was read after it.
    @inline(__always)
    private func followWatchers() {
        let topics = port.watchedTopics.load(ordering: .acquiring)
        guard topics != watchedTopics else { return }
        watchedTopics = topics
        plane.pointee.record(WatchTopics(rawValue: topics))
    }

    private func noteStall() {
        guard clock.pointee.hasStalled, watchesStalls else { return }
        plane.pointee.noteStall(now: loop.readMonotonicClock(), wasFrozen: clock.pointee.wasFrozen)
    }

    private var watchesStalls: Bool { !connections.isEmpty || hasLocalListener }

    private func executeGathered() {
        checkClocks(hasInput: plane.pointee.gatheredCount > 0)
        plane.pointee.executeGathered(&turn.pointee)
    }

    // MARK: - Iterations

    /// After each batch of events: messages, timers, then everything that is to be sent, one call a socket.
    private func advance() -> Instant {
        let began = loop.now.instant
        var hasWorked = workAt <= began
        let topologyEventCount = gateways?.takeTopologyEventCount() ?? 0
        if !loop.hasTimedOut, topologyEventCount == 0 || topologyEventCount != loop.eventCount { hasWorked = true }
        executeGathered()
        if !port.mailbox.isEmpty {
            hasWorked = true
            port.mailbox.drain(into: &messages)
            for message in messages { take(message) }
            messages.removeAll(keepingCapacity: true)
        }
        unfinished.exchange(with: resumed)
        resumed.empty { connection in
            connection.goesOn = false
            connection.goOn(self)
        }
        // Execute their requests in this iteration, because they get no other event until they send more.
        executeGathered()
        disk?.finishReads(now: began) { id, bytes in
            hasWorked = true
            plane.pointee.finishDiskRead(id, bytes, &turn.pointee)
            queueLargeFrames()
        }
        if plane.pointee.nextStallCheck <= began { closeStalled(began) }
        if plane.pointee.nextDeadline <= began { plane.pointee.advance(&turn.pointee) }
        if plane.pointee.hasJobs { run(plane.pointee.takeJobs()) }
        if links.nextDeadline <= began { links.connect(began) }
        if sweepAt <= began {
            let count = connections.count
            sweep(began)
            if connections.count != count { hasWorked = true }
        }
        gateways?.advance()
        deliver()
        if watchedTopics != 0 { plane.pointee.advanceWatchers(now: turn.pointee.context.now) }
        if plane.pointee.hasEndedFlushes { noteFlushes() }
        let areOutdated = areAnswersOutdated(since: began)
        if areOutdated {
            links.abandonAnswers()
            gateways?.abandonAnswers()
        }
        uncorkAt = .distantFuture
        corked.empty { connection in
            connection.isCorked = false
            touch(connection)
        }
        while true {
            while let session = plane.pointee.takeNextTouched() {
                if let connection = ClientConnection.of(session) { touch(connection) }
            }
            guard !touched.isEmpty else { break }
            touched.empty { connection in
                connection.isTouched = false
                if areOutdated {
                    connection.shutDown(self)
                } else {
                    connection.flush(now: began, isStopping: isDraining, self)
                }
            }
            deliver()
        }
        let areFramesWaiting = flushLinks(began: began, isUrgent: mustConfirm || isDraining || isPaused)
        let hasServedGateways = gateways?.hasOutput ?? false
        if hasServedGateways { gateways?.flush() }
        disk?.startReads { plane.pointee.takeDiskRead(now: loop.readMonotonicClock()) }
        if readBytes > 0 || writtenBytes > 0 || hasServedGateways {
            port.traffic.bytesRead.add(readBytes, ordering: .relaxed)
            port.traffic.bytesWritten.add(writtenBytes, ordering: .relaxed)
            readBytes = 0
            writtenBytes = 0
            port.counters.store(plane.pointee.plainCounters)
            if tellAt <= began {
                tellAt = began.advanced(byMilliseconds: Self.tellMilliseconds)
                port.counters.store(plane.pointee.latencyStatistics)
            }
        }
        let buffers = plane.pointee.bufferStatistics(room.pointee)
        if buffers != publishedBuffers {
            publishedBuffers = buffers
            port.counters.store(buffers)
        }
        if !departed.isEmpty { departed.removeAll { !$0.goesOn && !$0.isCorked } }
        if handshakesLeft != Self.handshakesPerTurnMax { handshakesLeft = Self.handshakesPerTurnMax }
        if mustConfirm {
            mustConfirm = false
            shared.control.post(.confirmed)
        }
        if let number = unreportedPause, plane.pointee.requestCount == 0, connections.allSatisfy(\.isQuiet) {
            unreportedPause = nil
            shared.control.post(.paused(number: number))
        }
        if exchange(&hasResponse, with: false) { port.respondedAt.store(began.nanoseconds, ordering: .relaxed) }
        port.turnedAt.store(began.nanoseconds, ordering: .relaxed)
        // Sweeps and heartbeats leave nothing in the shards that the replication thread would have to time.
        if hasWorked {
            port.workedAt.store(began.nanoseconds, ordering: .relaxed)
            replication._withUnsafeGuaranteedRef { $0.wakeIfIdle() }
        }
        workAt = Instant(nanoseconds: 0)
        guard unfinished.isEmpty, !areFramesWaiting else { return Instant(nanoseconds: 0) }
        if watchedTopics != 0, plane.pointee.areWatchersDue { return Instant(nanoseconds: 0) }
        if gateways?.hasWaitingRequests == true { return Instant(nanoseconds: 0) }
        let planeDeadline = min(plane.pointee.nextDeadline, plane.pointee.nextStallCheck)
        workAt = min(planeDeadline, min(links.nextDeadline, uncorkAt))
        return min(workAt, min(sweepAt, gateways?.nextHeartbeat ?? .distantFuture))
    }

    /// A gateway reports flushes at once, so that its crash cannot hide one.
    private func noteFlushes() {
        let now = turn.pointee.context.now
        for var flush in plane.pointee.takeEndedFlushes() {
            flush.ended = max(flush.began, now.unixMilliseconds)
            shared.tenantRegister.note(flush, via: nil, now: now.instant)
        }
        if shared.shards == nil { shared.control.waker.wake() }
    }

    /// Sends the frames for other nodes. Returns true if they are corked until the next iteration instead.
    private func flushLinks(began: Instant, isUrgent: Bool) -> Bool {
        let bytes = links.urgentBytes
        let now = bytes > 0 ? loop.readMonotonicClock() : began
        let (eventCount, linkCount) = (isUrgent ? 0 : loop.eventCount, links.outputCount)
        switch linkCork.endTurn(began: began, now: now, eventCount: eventCount, bytes: bytes, linkCount: linkCount) {
        case .wait: return true
        case .limit: port.traffic.linkCorkLimits.add(1, ordering: .relaxed)
        case .send: break
        }
        links.flush()
        return false
    }

    /// Whether this iteration's replies may be stale, and so must not be sent.
    private func areAnswersOutdated(since began: Instant) -> Bool {
        let usedUntil = room.pointee.usedLeaseUntil.take()
        guard !touched.isEmpty || !plane.pointee.touched.isEmpty || links.hasOutput || gateways?.hasOutput == true
        else { return false }
        let until = Instant(nanoseconds: shared.leaseUntil.load(ordering: .acquiring))
        let now = loop.readMonotonicClock()
        plane.pointee.endTurn(nanoseconds: now.nanoseconds(since: began))
        guard LinkRules.areAnswersOutdated(now: now, usedLeaseUntil: usedUntil, leaseUntil: until) else { return false }
        shared.counters.staleTurns.add(1, ordering: .relaxed)
        return true
    }

    private func take(_ message: WorkerPort.Message) {
        switch message {
        case .client(let client): open(client)
        case .login(let id, let credential, let isWrong): finishLogin(id, credential, isWrong: isWrong)
        case .displace(let tenant): shares.displace(tenant: tenant, among: connections)
        case .refreshed(let id, let isDone): plane.pointee.finishRefresh(id, isDone: isDone)
        case .users(let users): adopt(users)
        case .link(let descriptor, let peer, let caller, let bytes, let encryption):
            // Deliver first, so that frames for a connection that this one replaces are dropped with it.
            deliver()
            links.accept(descriptor, peer: peer, hello: caller, bytes: bytes, encryption: encryption)
        case .keys(let ring): links.adopt(ring)
        case .relays(let relays): links.adopt(relays: relays)
        case .gateway(let arriving):
            if gateways == nil {
                gateways = GatewayConnections(worker: self)
                gateways?.adopt(accessList, isPatient: false)
            }
            gateways?.accept(arriving)
            sweepAt = min(sweepAt, loop.now.instant.advanced(byMilliseconds: Self.sweepMilliseconds))
        case .news(let news, let link): gateways?.send(news, on: link)
        case .access(let list, let hadLease):
            accessList = list
            gateways?.adopt(list, isPatient: hadLease)
        case .accessLevel(let level):
            hello.accessLevel = level
            links.sendToAll(.applied(level: level))
        case .call(let body): if let gateways { gateways.whenSettled(body) } else { body() }
        case .topology(let topology):
            plane.pointee.adopt(topology, &turn.pointee)
            links.adopt(topology)
            gateways?.advance(isTopologyNew: true)
        case .openNearCache: plane.pointee.openNearCache()
        case .complete(let completions):
            for completion in completions { plane.pointee.complete(completion, &turn.pointee) }
        case .flush(let filter, let finish): plane.pointee.flush(filter, &turn.pointee, finish: finish)
        case .list(let tenant, let cursor, let finish):
            plane.pointee.list(tenant: tenant, from: cursor, &turn.pointee, finish: finish)
        case .resetCounters(let tenant):
            plane.pointee.resetCounters(tenant: tenant)
            port.counters.store(tenants: plane.pointee.tenantCounters)
        case .drainClients:
            isDraining = true
            // A watcher that does not read would never be idle.
            for connection in connections.reversed() where connection.session.isWatching { close(connection) }
            for connection in connections { touch(connection) }
        case .confirm: mustConfirm = true
        case .begin(let generation):
            hello.generation = generation
            links.callAgain()
            gateways?.endPatience()
        case .pauseClients(let number, let isLast):
            (isPaused, unreportedPause) = (true, number)
            for connection in connections { endWait(of: connection.session) }
            for connection in connections.reversed() where isLast {
                if connection.isStuck { close(connection) } else { plane.pointee.noteLastPause(of: connection.session) }
            }
        case .resumeClients:
            (isPaused, unreportedPause) = (false, nil)
            for connection in connections {
                plane.pointee.noteFailedPause(of: connection.session)
                touch(connection)
            }
        case .restart:
            keepsClients = true
            loop.stop()
        case .stop: loop.stop()
        }
    }

    /// Carries out the effects of the data plane and the shards.
    private func deliver() {
        while !room.pointee.isEmpty {
            links.send(room.pointee)
            gateways?.send(room.pointee)
            if !room.pointee.signals.isEmpty { shared.control.post(.signals(room.pointee.signals)) }
            if room.pointee.completions.isEmpty { return room.pointee.removeAll() }
            room.pointee.exchangeCompletions(with: &completions)
            room.pointee.removeAll()
            var ownCount = 0
            for place in completions.indices where completions[place].worker(of: workerCount) == Int(index) {
                plane.pointee.complete(completions[place], &turn.pointee)
                ownCount += 1
            }
            if ownCount < completions.count { post(completions, from: index, to: shared) }
            completions.removeAll(keepingCapacity: true)
        }
    }

    // MARK: - Links

    func expect(_ frames: UnsafeRawBufferPointer) -> Int {
        checkClocks()
        return plane.pointee.expect(frames)
    }

    func receive(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32
    ) throws(MalformedBytes) {
        if kind == .response { hasResponse = true }
        if kind == .leaseRequest { checkClocks(isExact: true, hasInput: false) }
        try plane.pointee.receive(kind, body, from: peer, link: link, &turn.pointee)
        queueLargeFrames()
    }

    @inline(__always)
    private func queueLargeFrames() {
        guard room.pointee.hasManyBytes else { return }
        gateways?.send(room.pointee)
        links.sendEarly(&room.pointee)
        links.reportBacklogs()
    }

    /// Calls the data plane for a gateway, and queues the responses on its link.
    @discardableResult
    func serve<Result>(_ body: (inout DataPlane, inout Turn) -> Result) -> Result {
        checkClocks(isExact: true)
        let result = body(&plane.pointee, &turn.pointee)
        deliver()
        return result
    }

    func open(_ link: GatewayLink) { plane.pointee.open(link) }
    func close(_ link: GatewayLink) { plane.pointee.close(link) }

    func linkChanged(to peer: PeerNumber, isUp: Bool) {
        if isUp {
            plane.pointee.connected(to: peer, &turn.pointee)
        } else {
            plane.pointee.disconnected(from: peer, &turn.pointee)
        }
        shared.control.post(
            .connection(peer: peer, worker: UInt8(truncatingIfNeeded: index), isUp: isUp)
        )
    }

    func noteProgress(of peer: PeerNumber) { plane.pointee.noteProgress(of: peer, now: loop.now.instant) }

    func backlogChanged(by bytes: Int, for peer: PeerNumber) { room.pointee.backlog.add(bytes, for: peer) }

    func linkInterrupted(from peer: PeerNumber) {
        shared.control.post(.interruption(from: peer))
    }

    // MARK: - Clients

    private func open(_ client: ArrivingClient) {
        guard !isDraining else {
            Socket.close(client.descriptor)
            left()
            return
        }
        let connection = ClientConnection(client, itemBytesMax: shared.configuration.itemBytesMax, worker: self)
        do throws(SystemError) {
            switch client.origin {
            case .open, .secured:
                try Socket.setNoDelay(client.descriptor)
                try Socket.setKeepAlive(client.descriptor)
                plane.pointee.open(connection.session, tenant: client.tenant)
            case .local: plane.pointee.open(connection.session, tenant: client.tenant)
            case .administrator(let tenant): plane.pointee.open(connection.session, administrating: tenant)
            case .kept: break
            }
            dateInput(of: client, connection.session)
            if let peer = try? Socket.peerEndpoint(of: client.descriptor) {
                connection.session.address = UInt64(truncatingIfNeeded: peer.address.hashValue)
                plane.pointee.noteAddress(peer.address, of: connection.session)
            } else if !connection.activity.isLocal {
                // It has been reset. Without the address a refill cannot be told from an update, so its key counts as changed.
                plane.pointee.noteConnected(connection.session, at: Instant(nanoseconds: 0), now: loop.now.instant)
            }
            connection.registration = try loop.add(
                client.descriptor,
                interest: ClientConnection.interest,
                handler: connection
            )
            connection.position = connections.count
            connections.append(connection)
            port.open.add(client.descriptor, connection.activity)
            if sweepAt == .distantFuture { sweepAt = loop.now.instant.advanced(byMilliseconds: Self.sweepMilliseconds) }
            guard case .kept(let kept) = client.origin else { return shares.place(connection, at: .arrival) }
            shares.place(connection, at: .inheritance)
            resume(connection, from: kept.session)
        } catch {
            plane.pointee.close(connection.session)
            Socket.close(client.descriptor)
            left()
        }
    }

    /// Tells the data plane how long a client may have waited before this worker got its connection.
    private func dateInput(of client: ArrivingClient, _ session: ClientSession) {
        let now = loop.now.instant
        switch client.origin {
        case .kept: plane.pointee.noteStall(of: session, now: now)
        case .local, .administrator: plane.pointee.noteConnected(session, at: nil, now: now)
        case .open, .secured:
            let ages = Socket.ages(client.descriptor)
            let connectedAt = ages.map { now.nanoseconds - min(now.nanoseconds, $0.outputMilliseconds * 1_000_000) }
            plane.pointee.noteConnected(session, at: connectedAt.map { Instant(nanoseconds: $0) }, now: now)
            // A TLS client sends no request before its handshake.
            if !session.isSecured, ages?.inputMilliseconds ?? 0 >= AbandonmentWatch.overdueMilliseconds {
                plane.pointee.noteStall(of: session, now: now)
            }
        }
    }

    func noteNoInput(of session: ClientSession) { plane.pointee.noteNoInput(of: session, now: loop.now.instant) }

    func noteClose(of session: ClientSession) { plane.pointee.noteClose(of: session, now: loop.now.instant) }

    func endWait(of session: ClientSession) { plane.pointee.endWait(of: session) }

    func discardReplies(of session: ClientSession) -> Bool { plane.pointee.discardReplies(of: session) }

    func hasClientClosed(_ session: ClientSession) -> Bool {
        ClientConnection.of(session).map { Socket.hasPeerClosed($0.descriptor) } ?? true
    }

    func restoreSession(_ state: SessionState) -> ClientSession { plane.pointee.restoreSession(state, token: 0) }

    /// Continues a connection of the previous process, if the present users file admits it. Its saved input raises no event.
    private func resume(_ connection: ClientConnection, from state: SessionState) {
        if state.mayContinue(withUsers: plane.pointee.users != nil), plane.pointee.mayStay(connection.session) {
            touch(connection)
        } else {
            close(connection)
        }
    }

    /// Disconnects the clients that the users file no longer admits, once they have their replies. A first file admits no
    /// client that connected without one.
    private func adopt(_ users: Users) {
        let isFirst = plane.pointee.users == nil
        plane.pointee.adopt(users)
        for connection in connections.reversed()
        where isFirst ? connection.followsUsersFile : !plane.pointee.mayStay(connection.session) {
            connection.mustLeave = true
            guard hello.accessLevel != nil else {
                touch(connection)
                continue
            }
            // A gateway that was paused or cut off may have read the requests long after the revocation.
            plane.pointee.revoke(connection.session)
            close(connection)
        }
    }

    /// A client has completed its TLS handshake, with or without a certificate.
    func shookHands(_ connection: ClientConnection, certificate name: String?) {
        shared.counters.handshakes.add(1, ordering: .relaxed)
        if let name { plane.pointee.open(connection.session, certificate: name) }
        shares.place(connection, at: .arrival)
    }

    func noteFailedHandshake() { shared.counters.handshakesFailed.add(1, ordering: .relaxed) }

    /// Starts the logins and certificate reloads that clients wait for.
    private func run(_ jobs: [BackgroundJob]) {
        for job in jobs {
            switch job {
            case .refreshCertificates(let id): shared.control.post(.reload(requester: id))
            case .logIn(var attempt):
                attempt.address = plane.pointee.session(of: attempt.id).flatMap { ClientConnection.of($0) }
                    .flatMap { try? Socket.peerEndpoint(of: $0.descriptor).address }
                let decision = shared.logins.submit(attempt)
                switch decision {
                case .accepted(let credential): finishLogin(attempt.id, credential, isWrong: false)
                case .wrong, .refused:
                    shared.noteRefusedLogin(from: attempt.address)
                    finishLogin(attempt.id, nil, isWrong: decision == .wrong)
                case .waits: break
                }
            }
        }
    }

    private func finishLogin(_ id: UInt64, _ credential: Credential?, isWrong: Bool) {
        let connection = plane.pointee.session(of: id).flatMap { ClientConnection.of($0) }
        plane.pointee.finishLogin(id, credential, isWrong: isWrong)
        if let connection { shares.place(connection, at: .arrival) }
    }

    /// Decrements the connection counts.
    private func left() {
        shared.connections.subtract(1, ordering: .relaxed)
        port.connections.subtract(1, ordering: .relaxed)
    }

    /// Makes room for another read behind the requests that are gathered.
    func prepareInput() {
        if input.pointee.count > Self.gatheredBytesMax {
            executeGathered()
        }
        if plane.pointee.gatheredCount == 0 { input.pointee.removeAll() }
    }

    /// See `DataPlane.gather`.
    func gather(_ bytes: UnsafeRawBufferPointer, _ session: ClientSession) -> Bool {
        plane.pointee.gather(bytes, session)
    }

    func receive(_ bytes: UnsafeRawBufferPointer, _ session: ClientSession) -> Int {
        checkClocks()
        defer { queueLargeFrames() }
        return plane.pointee.receive(bytes, session: session, &turn.pointee)
    }

    func send(
        _ before: UnsafeRawBufferPointer,
        _ value: ItemValue,
        _ after: UnsafeRawBufferPointer,
        to session: ClientSession
    ) -> Int {
        // Without a valid lease, the reply is left to the check at the end of the iteration. Gateways need no lease.
        guard
            hello.lane == .gateway
                || loop.readMonotonicClock().nanoseconds < shared.leaseUntil.load(ordering: .acquiring),
            let connection = ClientConnection.of(session)
        else { return 0 }
        let sent = connection.send(before, value, after)
        writtenBytes &+= UInt64(sent)
        return sent
    }

    func equip(_ buffer: inout ByteBuffer) { plane.pointee.equip(&buffer) }
    func reclaim(_ buffer: inout ByteBuffer) { plane.pointee.reclaim(&buffer) }
    func reclaim(_ session: ClientSession, sentBytes: Int) { plane.pointee.reclaim(session, sentBytes: sentBytes) }
    var isShortOfMemory: Bool { plane.pointee.isShortOfMemory }

    func touch(_ connection: ClientConnection) {
        guard !connection.isTouched else { return }
        connection.isTouched = true
        touched.append(connection)
    }

    func goOnLater(_ connection: ClientConnection) {
        guard !connection.goesOn else { return }
        connection.goesOn = true
        unfinished.append(connection)
    }

    func cork(_ connection: ClientConnection, until: Instant) {
        uncorkAt = min(uncorkAt, until)
        guard !connection.isCorked else { return }
        connection.isCorked = true
        corked.append(connection)
    }

    func close(_ connection: ClientConnection) {
        guard !connection.isClosed else { return }
        port.open.remove(connection.descriptor)
        shares.release(connection)
        plane.pointee.close(connection.session)
        connection.close()
        departed.append(connection)
        let last = connections.removeLast()
        if last !== connection {
            connections[connection.position] = last
            last.position = connection.position
        }
        left()
    }

    private func closeStalled(_ now: Instant) {
        for session in plane.pointee.findStalled(among: connections.map(\.session), now: now) {
            if let connection = ClientConnection.of(session) { close(connection) }
        }
    }

    /// Closes the connections that have timed out, and trims the idle ones.
    private func sweep(_ now: Instant) {
        let idleSeconds = UInt64(shared.idleTimeoutSeconds.load(ordering: .relaxed))
        let isTimed = idleSeconds > 0
        func before(_ seconds: UInt64) -> UInt64 { now.nanoseconds - min(now.nanoseconds, seconds * 1_000_000_000) }
        port.counters.store(tenants: plane.pointee.tenantCounters)
        port.counters.store(plane.pointee.latencyStatistics)
        port.counters.store(plane.pointee.drainSamples(now: now))
        let isCrowded = shared.connections.load(ordering: .relaxed) > shared.connectionsMax.load(ordering: .relaxed)
        let loginLimit = before(isCrowded ? Self.crowdedLoginSeconds : Self.loginSeconds)
        // Backwards, because the last connection takes the index of one that is closed.
        for index in connections.indices.reversed() {
            let connection = connections[index]
            connection.trimInput(silentSince: before(1))
            connection.trim(silentSince: before(Self.trimSeconds))
            if isTimed, !connection.session.isWatching { connection.close(silentSince: before(idleSeconds), self) }
            if let start = connection.lingerStart, start.nanoseconds < before(Self.lingerSeconds) { close(connection) }
            plane.pointee.notePassword(of: connection.session)
            let isSlow = connection.loginTimerStart.nanoseconds < loginLimit
            if isSlow { shares.place(connection, at: .timeout) }
            guard connection.isStranger else { continue }
            if isSlow || connection.openedAt.nanoseconds < before(Self.queuedLoginSecondsMax) { close(connection) }
        }
        shared.tenantRegister.add(plane.pointee.drainUsage(), worker: Int(index), now: now)
        let isIdle = connections.isEmpty && gateways == nil
        sweepAt = isIdle ? .distantFuture : now.advanced(byMilliseconds: Self.sweepMilliseconds)
    }

    func countIdleTimeout() { shared.counters.idleTimeouts.add(1, ordering: .relaxed) }

    func countRead(_ count: Int) { readBytes &+= UInt64(count) }
    func countWritten(_ count: Int) { writtenBytes &+= UInt64(count) }
}

/// Answers that belong to other workers go to their mailboxes.
func post(_ completions: [Turn.Completion], from own: UInt16, to shared: SharedState) {
    guard completions.contains(where: { shared.worker(for: $0) != Int(own) }) else { return }
    for (index, worker) in shared.workers.enumerated() where index != Int(own) {
        let theirs = completions.filter { shared.worker(for: $0) == index }
        guard !theirs.isEmpty else { continue }
        worker.post(.complete(theirs))
    }
}
