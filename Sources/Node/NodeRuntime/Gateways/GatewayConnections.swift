import Accounts
import CacheNode
import ClusterControl
import ClusterCore
import PeerProtocol
import Reactor
import Synchronization

/// A gateway's connection on its way from the accept thread to a worker.
struct ArrivingGateway: Sendable {
    var descriptor: Int32
    var hello: Hello
    /// Nil in a cluster without a key.
    var key: GatewayKey?
    /// The bytes after the hello.
    var bytes: [UInt8]
    var encryption: EncryptedConnection.Handed?
}

/// The socket of a `GatewayLink`.
private final class GatewayConnection: EventHandler {
    static let readBytesMax = 64 * 1024

    let descriptor: Int32
    let key: GatewayKey?
    var link: GatewayLink
    var registration: Registration?
    var input = ByteBuffer()
    var output = TransmitQueue()
    /// The unsent bytes that the worker knows of.
    var backlogBytes = 0
    var isDirty = false
    /// Requests may wait in `input` until there is room for their responses. The socket is not read meanwhile.
    var isThrottled = false
    private let encryption: EncryptedConnection?
    /// Outlives its connections.
    private unowned(unsafe) let table: GatewayConnections

    init(_ arriving: ArrivingGateway, link: GatewayLink, table: GatewayConnections) {
        (descriptor, key) = (arriving.descriptor, arriving.key)
        self.link = link
        self.table = table
        encryption = arriving.encryption.map { EncryptedConnection($0) }
        input.append(arriving.bytes)
    }

    var unsentBytes: Int { output.unsentBytes + (encryption?.unsentBytes ?? 0) }

    override func ready(_ events: Ready) {
        guard registration != nil else { return }
        if link.caller.worker == GatewayLink.topologyWorker { table.topologyEventCount += 1 }
        if events.contains(.hangup) || events.contains(.error) { return table.close(self) }
        if events.contains(.writable) { table.touch(self) }
        guard events.contains(.readable), !isThrottled else { return }
        let received =
            if let encryption {
                try? encryption.receive(descriptor, into: &input, max: Self.readBytesMax)
            } else {
                Socket.receive(descriptor, into: &input, max: Self.readBytesMax)
            }
        switch received {
        case .bytes: table.take(self)
        case .wouldBlock: break
        case .closed, .failed, nil: table.close(self)
        }
    }

    func send() -> Sent { output.send(to: descriptor, through: encryption) }
}

/// The connections from gateways that one of a node's workers serves.
final class GatewayConnections {
    /// The responses that one connection gets at a time. The buffers for them are reused, and stay in the processor's cache.
    private static let batchBytes = 128 * 1024
    /// How often the control plane and the log hear of gateways' timeouts, at most.
    private static let timeoutNoteMilliseconds: UInt64 = 1000
    private static let timeoutLogMilliseconds: UInt64 = 60_000

    /// Owns the table, and so outlives it.
    private unowned(unsafe) let worker: Worker
    /// A copy, because each access to the worker's configuration would copy all of that.
    private let limits: BufferLimits
    private var connections: [UInt32: GatewayConnection] = [:]
    private var dirty: [GatewayConnection] = []
    /// Throttled connections that have room again.
    private var resumed: [GatewayConnection] = []
    private var feed = TopologyFeed()
    /// What waits for `UserFeed.isSettled`.
    private var waiting: [@Sendable () -> Void] = []
    fileprivate var topologyEventCount = 0
    private var backlogBytes = 0
    private var lastNumber: UInt32 = 0
    private var timeoutNoteAt = Instant(nanoseconds: 0)
    private var timeoutLogAt = Instant(nanoseconds: 0)

    init(worker: Worker) { (self.worker, limits) = (worker, worker.shared.configuration.dataPlane.buffers) }

    var hasOutput: Bool { !dirty.isEmpty }

    /// Whether `advance` has requests to execute.
    var hasWaitingRequests: Bool { !resumed.isEmpty }

    /// When `advance` has to answer a request for the topology, or to close a link.
    var nextHeartbeat: Instant { min(feed.nextDeadline, feed.users.nextDeadline) }

    /// How many events since the last call were on the links over which gateways follow the topology. Those carry no
    /// client's request.
    func takeTopologyEventCount() -> Int { exchange(&topologyEventCount, with: 0) }

    func accept(_ arriving: ArrivingGateway) {
        // Disjoint from the numbers of `LinkTable`, and not in use.
        repeat { lastNumber = (lastNumber &+ 1) | GatewayLink.peerBit } while connections[lastNumber] != nil
        let link = GatewayLink(
            number: lastNumber,
            arriving.hello,
            access: GatewayAccess(arriving.key),
            itemBytesMax: worker.shared.configuration.itemBytesMax
        )
        let present = connections.values.first { $0.link.caller == link.caller }
        let isLate = present.map { link.isOlder(than: $0.link) } ?? false
        if let present, !isLate { close(present) }
        let connection = GatewayConnection(arriving, link: link, table: self)
        connections[link.number] = connection
        count(link, change: 1)
        connection.registration = try? worker.loop.add(arriving.descriptor, interest: .readable, handler: connection)
        guard connection.registration != nil, !isLate, worker.shared.gateways.admits(arriving.key),
            feed.users.admits(link)
        else {
            return close(connection)
        }
        worker.open(link)
        connection.output.append { worker.hello.append(to: &$0) }
        touch(connection)
        worker.serve { _, turn in feed.users.open(link, &turn) }
        take(connection)
    }

    /// Closes the connections whose keys are revoked, or have other tenants or rights, and sends the others their users.
    func adopt(_ list: ApplicationList, isPatient: Bool) {
        for connection in connections.values where !worker.shared.gateways.admits(connection.key) { close(connection) }
        worker.serve { _, turn in feed.users.adopt(list, isPatient: isPatient, &turn) }
    }

    func endPatience() { feed.users.endPatience(now: worker.loop.now.instant) }

    func whenSettled(_ body: @escaping @Sendable () -> Void) { waiting.append(body) }

    func closeAll() {
        for connection in connections.values { close(connection) }
    }

    /// Closes the connections with unsent responses, because those may be stale.
    func abandonAnswers() {
        for connection in dirty { close(connection) }
    }

    fileprivate func close(_ connection: GatewayConnection) {
        guard connections.removeValue(forKey: connection.link.number) != nil else { return }
        if let registration = connection.registration.take() { worker.loop.remove(registration) }
        Socket.close(connection.descriptor)
        feed.end(connection.link.number)
        if connection.link.caller.worker == GatewayLink.topologyWorker {
            worker.shared.tenantRegister.noteClose(of: connection.link)
        }
        worker.close(connection.link)
        noteBacklog(0, of: connection)
        worker.shared.gateways.linkCount.subtract(1, ordering: .relaxed)
        count(connection.link, change: -1)
    }

    /// A gateway is counted by the link of its first worker.
    private func count(_ link: GatewayLink, change: Int) {
        guard link.caller.worker == 0 else { return }
        worker.shared.gateways.gatewayCount.add(change, ordering: .relaxed)
        if link.isRelayed { worker.shared.control.post(.ask { plane, _ in plane.noteRelayedGateways(change: change) }) }
    }

    private func roomBytes(of connection: GatewayConnection) -> Int {
        GatewayLink.roomBytes(unsentBytes: connection.unsentBytes, totalBytes: backlogBytes, limits)
    }

    fileprivate func take(_ connection: GatewayConnection) {
        let (bytes, room) = (connection.input.bytes, min(roomBytes(of: connection), Self.batchBytes))
        let (consumed, isFull) = worker.serve { plane, turn in
            let start = turn.bytes.count
            let consumed = try? connection.link.receive(bytes, roomBytes: room, &plane, &feed, &turn)
            return (consumed, turn.bytes.count - start >= room)
        }
        guard let consumed else {
            worker.shared.gateways.refusedCount.add(1, ordering: .relaxed)
            return close(connection)
        }
        // The report needs the summary that came before it.
        for news in connection.link.takeNews() { note(news, of: connection) }
        if let report = connection.link.takeReport() { note(report, of: connection) }
        if consumed == bytes.count {
            connection.input.removeAll(shrinkingTo: 2 * GatewayConnection.readBytesMax)
        } else {
            connection.input.removeFirst(consumed)
        }

        noteBacklog(connection.unsentBytes, of: connection)
        connection.isThrottled = roomBytes(of: connection) <= 0 || isFull
        if connection.isThrottled { touch(connection) }
    }

    private func note(_ report: GatewayReport, of connection: GatewayConnection) {
        let (shared, now) = (worker.shared, worker.loop.now.instant)
        shared.gateways.add(report, now: now)
        if report.hasRefusedClients { shared.tenantRegister.noteRefusal(at: connection.link, now: now) }
        guard report.hasTimeouts, timeoutNoteAt <= now else { return }
        timeoutNoteAt = now.advanced(byMilliseconds: Self.timeoutNoteMilliseconds)
        shared.control.post(.ask { plane, now in plane.noteGatewayTimeouts(now: now.instant) })
        guard timeoutLogAt <= now, let endpoint = try? Socket.peerEndpoint(of: connection.descriptor) else { return }
        timeoutLogAt = now.advanced(byMilliseconds: Self.timeoutLogMilliseconds)
        shared.control.post(.log(.gatewayTimeouts(address: "\(endpoint.address)")))
    }

    private func note(_ news: GatewayNews, of connection: GatewayConnection) {
        let (shared, link, register) = (worker.shared, connection.link, worker.shared.tenantRegister)
        switch news {
        case .summary(let summary):
            let peer = link.isRelayed ? nil : try? Socket.peerEndpoint(of: connection.descriptor)
            register.note(summary, from: link, address: peer?.address.description ?? "", now: worker.loop.now.instant)
            let watched = shared.withWatchQueues { $0.subscribedTenants }.filter(link.allows)
            if !watched.isEmpty { send(.watched(watched), on: link.number) }
        case .flush(var flush):
            if flush.reach == .allThatKeyAllows, link.flushesTenants { flush.reach = .allTenants }
            guard link.allows(tenant: flush.tenant), let name = register.name(of: link) else { return }
            register.note(flush, via: name, now: worker.loop.now.instant)
        case .requests(let tenant, let lines):
            guard link.allows(tenant: tenant), let name = register.name(of: link) else { return }
            shared.withWatchQueues { $0.forward(lines, tenant: tenant, host: name) }
        case .question(let id, let tenant, let key): answer(id, tenant: tenant, key: key, link)
        case .watched, .users, .applied, .answer: break
        }
    }

    private func answer(_ id: UInt32, tenant: String, key: [UInt8], _ link: GatewayLink) {
        let (port, number) = (worker.shared.workers[Int(worker.index)], link.number)
        let reply: @Sendable (PeerAnswer) -> Void = { port.post(.news(.answer(id: id, $0), link: number)) }
        let answer: PeerAnswer
        if !link.mayRead(tenant: StoredKey.number(ofScope: tenant)) {
            let whose = tenant == "-" ? "without a tenant" : "of '\(tenant)'"
            answer = PeerAnswer(status: 403, "the gateway's key may not read the items \(whose): check the tenant")
        } else if !key.isEmpty {
            worker.shared.gateways.questions.continuation.yield(.init(tenant: tenant, key: key, reply: reply))
            return
        } else if worker.shared.configuration.dataPlane.listings == ListingScope.none {
            answer = PeerAnswer(status: 403, "the nodes' client.listings forbids watching")
        } else {
            answer = PeerAnswer(status: 200, body: [])
        }
        send(.answer(id: id, answer), on: number)
    }

    /// Does nothing if the link has closed.
    func send(_ news: GatewayNews, on link: UInt32) {
        guard let connection = connections[link] else { return }
        connection.output.append { news.append(to: &$0) }
        touch(connection)
    }

    private func noteBacklog(_ bytes: Int, of connection: GatewayConnection) {
        let change = bytes - exchange(&connection.backlogBytes, with: bytes)
        guard change != 0 else { return }
        backlogBytes += change
        worker.backlogChanged(by: change, for: connection.link.peer)
    }

    /// Call it in each iteration, and with each new topology.
    func advance(isTopologyNew: Bool = false) {
        for connection in exchange(&resumed, with: []) where connection.registration != nil { take(connection) }
        if feed.users.nextDeadline <= worker.loop.now.instant {
            for number in feed.users.overdue(now: worker.loop.now.instant) {
                if let connection = connections[number] { close(connection) }
            }
        }
        if !waiting.isEmpty, feed.users.isSettled { for body in exchange(&waiting, with: []) { body() } }
        guard isTopologyNew || feed.nextDeadline <= worker.loop.now.instant else { return }
        worker.serve { plane, turn in feed.advance(plane.topology, &turn) }
    }

    /// Queues the frames of a turn that are for gateways.
    func send(_ turn: borrowing Turn) {
        var last: GatewayConnection?
        for send in turn.sends {
            guard case .link(let number) = send.target, number & GatewayLink.peerBit != 0 else { continue }
            if last?.link.number != number {
                last = connections[number]
                if let last { touch(last) }
            }
            last?.output.append(UnsafeRawBufferPointer(rebasing: turn.bytes.bytes[send.start..<send.end]))
        }
    }

    fileprivate func touch(_ connection: GatewayConnection) {
        if !exchange(&connection.isDirty, with: true) { dirty.append(connection) }
    }

    /// Sends each connection's pending output with one system call.
    func flush() {
        for connection in dirty {
            connection.isDirty = false
            guard let registration = connection.registration else { continue }
            let sent = connection.send()
            if case .failed = sent {
                close(connection)
                continue
            }
            noteBacklog(connection.unsentBytes, of: connection)
            let hasRoom = roomBytes(of: connection) > 0
            if connection.isThrottled, hasRoom { resumed.append(connection) }
            var interest: Interest = connection.isThrottled && !hasRoom ? [] : .readable
            if sent == .wouldBlock { interest.insert(.writable) }
            worker.loop.change(registration, interest: interest)
        }
        dirty.removeAll(keepingCapacity: true)
    }
}
