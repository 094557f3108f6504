import CacheNode
import ClusterControl
import ClusterCore
import PeerProtocol
import SimulationSupport

// Models the runtime's TCP links between nodes: each thread has a connection with every member.

extension World {
    static let clusterName = "simulated"

    func hello(_ process: Process, _ thread: SimulatedThread) -> Hello {
        var hello = Hello(
            clusterName: Self.clusterName,
            node: process.node.id,
            generation: process.generation,
            lane: thread.index == 0 ? .control : .data,
            worker: thread.worker
        )
        hello.versions = Frame.oldestVersion...process.program.peerProtocol
        if process.gateway != nil {
            hello.versions = Frame.oldestVersion...Frame.version
            (hello.lane, hello.worker) = (.gateway, thread.index == 0 ? GatewayLink.topologyWorker : thread.worker)
            hello.accessLevel = apps.hasFollowingGateways ? process.gateway?.accessLevel : nil
        }
        return hello
    }

    func adopt(_ topology: Topology, _ process: Process, _ thread: SimulatedThread) {
        if thread.index == 1 { adoptPaths(topology, process) }
        for number in thread.rules.adopt(topology, now: now(process).instant) { close(number, by: process, thread) }
        connect(process, thread)
    }

    func connect(_ process: Process, _ thread: SimulatedThread) {
        let now = now(process).instant
        guard thread.rules.nextDeadline <= now else { return }
        for number in thread.rules.overdue(now) { close(number, by: process, thread) }
        for peer in thread.rules.due(now) {
            guard let target = nodes.firstIndex(where: { $0.endpoint == peer.cluster }) else { continue }
            let relay = thread.rules.relay(for: peer)
            if let relay, listener(of: relay) == nil { continue }
            let connection = newConnection(process, thread, peer: peer.number, target: target)
            connection.relay = relay.flatMap { listener(of: $0) }
            thread.rules.called(peer, as: connection.id, now: now)
            thread.links[connection.id] = connection
            let lost = network.retransmissionDelay(first: 1_000_000_000, using: &random)
            let latency = network.sick.latency(process.node.index, target)
            schedule(.called(connection), after: network.delay(using: &random) + latency + lost)
        }
    }

    /// A connection attempt reaches its machine, which accepts it, refuses it, or is off.
    func arrive(_ connection: Connection, _ kind: Event.Kind) {
        guard connection.atOpener.isOpen else { return }
        let source = connection.opener.node.index
        if isBlocked(connection, source, connection.target) || isBlocked(connection, connection.target, source)
            || nodes[connection.target].isPoweredOff
        {
            // The kernel retransmits the SYN.
            schedule(kind, after: 250_000_000)
            return
        }
        guard let process = nodes[connection.target].process, process.isAlive else {
            schedule(.closed(connection, toOpener: true), after: network.delay(using: &random))
            return
        }
        connection.acceptor = process
        connection.atAcceptor.isOpen = true
        let opener = connection.opener
        let thread = opener.threads[connection.openerThread]
        var buffer = ByteBuffer()
        thread.rules.reached(connection.id, own: hello(opener, thread)).append(to: &buffer)
        let bytes = buffer.array()
        if connection.relay == nil {
            transmit(bytes, connection, toOpener: false, extraDelay: network.delay(using: &random))
        } else {
            let pass = { [unowned self] in
                if connection.atOpener.isOpen { transmit(bytes, connection, toOpener: false) }
            }
            schedule(.application(pass), after: Self.relayNanoseconds)
        }
    }

    func append(
        _ bytes: UnsafeRawBufferPointer,
        to connection: Connection,
        _ process: Process,
        _ thread: SimulatedThread,
        isUrgent: Bool = true
    ) {
        if isOpener(connection, process, thread) {
            connection.atOpener.output.append(contentsOf: bytes)
        } else {
            connection.atAcceptor.output.append(contentsOf: bytes)
        }
        if isUrgent {
            touch(connection, process, thread)
        } else {
            thread.patient.append(connection)
            thread.patientUntil = min(thread.patientUntil, time + Turn.patienceMilliseconds * 1_000_000)
        }
    }

    private func touch(_ connection: Connection, _ process: Process, _ thread: SimulatedThread) {
        let isOpener = isOpener(connection, process, thread)
        guard isOpener ? !connection.atOpener.isDirty : !connection.atAcceptor.isDirty else { return }
        if isOpener { connection.atOpener.isDirty = true } else { connection.atAcceptor.isDirty = true }
        thread.dirty.append(connection)
    }

    /// What a thread has for other nodes and the network has not taken, because of a fault or the links' speed.
    func backlog(_ process: Process, _ thread: SimulatedThread) -> LinkBacklog {
        var backlog = LinkBacklog()
        for connection in thread.links.values {
            let isOpener = isOpener(connection, process, thread)
            let peer = isOpener ? connection.peer : connection.acceptorPeer
            backlog.add(unsentBytes(toward: isOpener ? connection.atAcceptor : connection.atOpener), for: peer)
        }
        return backlog
    }

    func unsentBytes(toward end: Connection.End) -> Int {
        let queued = (max(end.busyUntil, time) - time) * UInt64(options.load.linkBytesPerSecond ?? 0) / 1_000_000_000
        return end.held.reduce(Int(queued)) { $0 + $1.count }
    }

    func isOpener(_ connection: Connection, _ process: Process, _ thread: SimulatedThread) -> Bool {
        connection.opener === process && connection.openerThread == thread.index
            && !(connection.acceptor === process && connection.acceptorThread == thread.index)
    }

    func flush(_ process: Process, _ thread: SimulatedThread) {
        if thread.patientUntil <= time {
            thread.patientUntil = .max
            for connection in thread.patient { touch(connection, process, thread) }
            thread.patient.removeAll(keepingCapacity: true)
        }
        let areOutdated = thread.role == .worker && !thread.dirty.isEmpty && areAnswersOutdated(process)
        let isUrgent = areOutdated || process.control.lifecycle.isDrainingClients
        if thread.role == .worker, cork(process, thread, isUrgent: isUrgent) { return }
        let list = thread.dirty
        thread.dirty.removeAll(keepingCapacity: true)
        for connection in list {
            let isOpener = isOpener(connection, process, thread)
            let bytes = isOpener ? connection.atOpener.takeOutput() : connection.atAcceptor.takeOutput()
            if areOutdated, thread.rules.carriesAnswers(connection.id) || thread.gatewayLinks[connection.id] != nil {
                close(connection, by: process, thread)
            } else if !bytes.isEmpty, thread.links[connection.id] != nil {
                transmit(bytes, connection, toOpener: !isOpener)
            }
        }
    }

    /// Whether a worker's frames are corked. A simulated iteration has one event, so one in eight is treated as busy.
    private func cork(_ process: Process, _ thread: SimulatedThread, isUrgent: Bool) -> Bool {
        let bytes = thread.dirty.reduce(0) {
            $0 + (isOpener($1, process, thread) ? $1.atOpener.output.count : $1.atAcceptor.output.count)
        }
        let isBusy = bytes > 0 && !isUrgent && Int.random(in: 0..<8, using: &random) == 0
        let now = now(process).instant
        let (events, links) = (isBusy ? 2 : 0, thread.dirty.count)
        let decision = thread.cork.endTurn(began: now, now: now, eventCount: events, bytes: bytes, linkCount: links)
        let (waits, limit) = (decision == .wait, LinkCork.nanosecondsMax(linkCount: links))
        thread.corkedUntil = waits ? time + UInt64.random(in: 1...limit, using: &random) : .max
        return waits
    }

    /// Bytes leave one end for the other, in order.
    func transmit(_ bytes: [UInt8], _ connection: Connection, toOpener: Bool, extraDelay: UInt64 = 0) {
        let source = toOpener ? connection.target : connection.opener.node.index
        let target = toOpener ? connection.opener.node.index : connection.target
        let isHeld = toOpener ? !connection.atOpener.held.isEmpty : !connection.atAcceptor.held.isEmpty
        let isLost = network.sick.loses(bytes: bytes.count, source, target)
        if isLost { network.sick.noteLoss(source, target, at: time) }
        if isBlocked(connection, source, target) || isLost || isHeld || nodes[target].isPoweredOff {
            if toOpener { connection.atOpener.held.append(bytes) } else { connection.atAcceptor.held.append(bytes) }
            startPatience(connection, atOpener: !toOpener)
            return
        }
        if isBlocked(connection, target, source) { startPatience(connection, atOpener: !toOpener) }
        guard let rate = options.load.linkBytesPerSecond else {
            return deliver(bytes, connection, toOpener: toOpener, after: extraDelay + UInt64(bytes.count) * 2)
        }
        // Each frame arrives as soon as it is through, not with the last one of its turn.
        var rest = bytes[...]
        while let count = rest.withUnsafeBytes({ try? Frame.next(in: $0)?.consumed }) {
            let busyUntil = toOpener ? connection.atOpener.busyUntil : connection.atAcceptor.busyUntil
            let until = max(busyUntil, time) + UInt64(count) * 1_000_000_000 / UInt64(rate)
            if toOpener { connection.atOpener.busyUntil = until } else { connection.atAcceptor.busyUntil = until }
            deliver(Array(rest.prefix(count)), connection, toOpener: toOpener, after: extraDelay + until - time)
            rest = rest.dropFirst(count)
        }
    }

    private func deliver(_ bytes: [UInt8], _ connection: Connection, toOpener: Bool, after extraDelay: UInt64) {
        var lost = network.retransmissionDelay(using: &random)
        lost += network.sick.delay(to: toOpener ? connection.opener.node.index : connection.target, using: &random)
        let latency = network.sick.latency(connection.opener.node.index, connection.target)
        let delay = network.delay(using: &random) + latency + extraDelay + lost + feedDelay(of: bytes)
        if toOpener {
            let at = max(connection.atOpener.lastArrival + 1, time + delay)
            connection.atOpener.lastArrival = at
            queue.schedule(.segment(connection, toOpener: true, bytes: bytes), at: at)
        } else {
            let at = max(connection.atAcceptor.lastArrival + 1, time + delay)
            connection.atAcceptor.lastArrival = at
            queue.schedule(.segment(connection, toOpener: false, bytes: bytes), at: at)
        }
    }

    /// Schedules this end's timeout, because its data is not acknowledged.
    private func startPatience(_ connection: Connection, atOpener: Bool) {
        let isSet = atOpener ? connection.atOpener.willGiveUp : connection.atAcceptor.willGiveUp
        guard !isSet else { return }
        watchStall(connection, atOpener: atOpener)
        if atOpener { connection.atOpener.willGiveUp = true } else { connection.atAcceptor.willGiveUp = true }
        // The time to a quarantine depends on the kernel's real timeout.
        let milliseconds: ClosedRange<UInt64> = network.sick.isEmpty ? 1000...15_000 : 3000...3300
        schedule(
            .gaveUp(connection, atOpener: atOpener),
            after: UInt64.random(in: milliseconds, using: &random) * 1_000_000
        )
    }

    func giveUp(_ connection: Connection, _ atOpener: Bool, _ kind: Event.Kind) {
        let process = atOpener ? connection.opener : connection.acceptor
        guard let process, process.isAlive else { return }
        if process.isPaused {
            process.backlog.append(kind)
            return
        }
        guard atOpener ? connection.atOpener.isOpen : connection.atAcceptor.isOpen else { return }
        let source = atOpener ? connection.opener.node.index : connection.target
        let target = atOpener ? connection.target : connection.opener.node.index
        if atOpener { connection.atOpener.willGiveUp = false } else { connection.atAcceptor.willGiveUp = false }
        guard isStuck(connection, source, target) || nodes[target].isPoweredOff else { return }
        let thread = process.threads[atOpener ? connection.openerThread : connection.acceptorThread]
        log("\(process.node.name) gives up its connection with \(nodes[target].name)")
        close(connection, by: process, thread)
        finishTurn(process, thread)
    }

    func receive(_ connection: Connection, _ toOpener: Bool, _ bytes: [UInt8], _ kind: Event.Kind) {
        let process = toOpener ? connection.opener : connection.acceptor
        // Only what the network did not lose arrives from a machine without power.
        if options.load.diesWithPower,
            let end = (toOpener ? connection.acceptor : connection.opener)?.lostPowerAt,
            time > end + Network.usualDelayMicroseconds.upperBound * 1000
        {
            return
        }
        guard let process, process.isAlive else {
            // The peer responds with a reset, unless its machine is off.
            if nodes[toOpener ? connection.opener.node.index : connection.target].isPoweredOff { return }
            schedule(.closed(connection, toOpener: !toOpener), after: network.delay(using: &random))
            return
        }
        if process.isPaused {
            process.backlog.append(kind)
            return
        }
        guard toOpener ? connection.atOpener.isOpen : connection.atAcceptor.isOpen else { return }
        note(connection, bytes)
        var thread = process.threads[toOpener ? connection.openerThread : connection.acceptorThread]
        if thread.role == .replication { process.tierWatch.fetchedBytes += bytes.count }
        var isAdmitting = false
        bytes.withUnsafeBytes { raw in
            if thread.role == .worker, thread.gatewayLinks[connection.id] == nil {
                let (worker, now) = (process.workers[thread.index - 1], process.node.instant(at: time))
                worker.plane.noteProgress(of: toOpener ? connection.peer : connection.acceptorPeer, now: now)
                worker.plane.expect(raw)
            }
            var offset = 0
            do throws(MalformedBytes) {
                while process.isAlive, toOpener ? connection.atOpener.isOpen : connection.atAcceptor.isOpen,
                    let (kind, body, count) = try Frame.next(in: UnsafeRawBufferPointer(rebasing: raw[offset...]))
                {
                    offset += count
                    frames[Int(kind.rawValue)] += 1
                    process.received.addMessage(bytes: count)
                    if frames[Int(kind.rawValue)] <= options.samplesPerKind {
                        samples.append(Array(raw[(offset - count)..<offset]))
                    }
                    if thread.index == 0, let gateway = process.gateway {
                        try follow(kind, body, gateway, process)
                    } else if thread.gatewayLinks[connection.id] != nil {
                        let frame = UnsafeRawBufferPointer(rebasing: raw[(offset - count)..<offset])
                        try serveGateway(frame, connection, process, thread)
                    } else if kind == .hello {
                        let hello = try Hello(body)
                        if toOpener {
                            greet(connection, hello, process, thread)
                        } else {
                            accept(connection, hello, process)
                            isAdmitting = true
                            thread = process.threads[connection.acceptorThread]
                        }
                    } else {
                        try handle(kind, body, connection, toOpener, process, thread)
                    }
                }
            } catch {
                fail(
                    "\(process.node.name) received malformed bytes from \(toOpener ? nodes[connection.target].name : connection.opener.node.name)"
                )
                close(connection, by: process, thread)
            }
        }
        if process.isAlive { finishTurn(process, thread) }
        // The control plane has seen the hello of a worker's connection too.
        if process.isAlive, isAdmitting, thread.index > 0 { finishTurn(process, process.threads[0]) }
    }

    private func note(_ connection: Connection, _ bytes: [UInt8]) {
        trace = KeyHash.fold(trace ^ UInt64(connection.id), KeyHash.hash(bytes) ^ time)
    }

    private func greet(_ connection: Connection, _ hello: Hello, _ process: Process, _ thread: SimulatedThread) {
        if let changes = thread.rules.greeted(connection.id, by: hello) {
            follow(changes, process, thread)
        } else {
            close(connection, by: process, thread)
        }
    }

    private func accept(_ connection: Connection, _ hello: Hello, _ process: Process) {
        if hello.lane == .gateway { return acceptGateway(connection, hello, process) }
        let peer = tell(process) { $0.admit(hello, &$1) }
        let thread: SimulatedThread
        switch hello.lane {
        case .control, .exchange, .gossip, .gateway, .relay, .probe: thread = process.threads[0]
        case .data where hello.worker == Hello.replicationWorker: thread = process.replicationThread
        case .data: thread = process.threads[1 + Int(hello.worker) % process.workers.count]
        }
        if hello.isRelayed { suspect(peer, at: process) }
        let own = self.hello(process, thread)
        guard peer != .none, protocolVersions(process).overlaps(hello.versions),
            let earlier = thread.rules.displaced(by: hello, from: peer, own: own)
        else {
            connection.atAcceptor.isOpen = false
            schedule(.closed(connection, toOpener: true), after: network.delay(using: &random))
            return
        }
        connection.acceptorThread = thread.index
        connection.acceptorPeer = peer
        for number in earlier { close(number, by: process, thread) }
        let (greeting, changes) = thread.rules.accepted(hello, from: peer, as: connection.id, own: own)
        thread.links[connection.id] = connection
        var buffer = ByteBuffer()
        greeting.append(to: &buffer)
        append(buffer.bytes, to: connection, process, thread)
        follow(changes, process, thread)
    }

    private func handle(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        _ connection: Connection,
        _ toOpener: Bool,
        _ process: Process,
        _ thread: SimulatedThread
    ) throws(MalformedBytes) {
        let peer = toOpener ? connection.peer : connection.acceptorPeer
        if thread.role == .worker {
            switch kind {
            case .request:
                return try work(process, thread) { (plane, turn) throws(MalformedBytes) in
                    try plane.receive(request: body, from: peer, link: connection.id, &turn)
                }
            case .response:
                let frame = try ResponseFrame(body)
                process.gateway?.follower.noteResponse(at: process.node.instant(at: time))
                return work(process, thread) { $0.receive(frame, from: peer, &$1) }
            case .lease, .grant, .leaseRequest, .grantRequest:
                return try work(process, thread) { (plane, turn) throws(MalformedBytes) in
                    try plane.receive(kind, body, from: peer, link: connection.id, &turn)
                }
            default: break
            }
        }
        thread.turn.context = thread.role == .worker ? context(process) : context(process, at: time)
        if thread.index > 0, try process.shards.receive(kind, body, from: peer, link: connection.id, &thread.turn) {
            return
        }
        guard thread.index == 0, let message = try ControlMessage(kind, body) else { throw MalformedBytes() }
        tell(process) { $0.receive(message, from: peer, link: kind == .healthProbe ? connection.id : nil, &$1) }
    }

    private func linkChanged(_ peer: PeerNumber, _ isUp: Bool, _ process: Process, _ thread: SimulatedThread) {
        if thread.index == 0 {
            tell(process) { $0.connection(to: peer, lane: .control, worker: 0, isUp: isUp, &$1) }
            return
        }
        if thread.role == .worker {
            work(process, thread) { isUp ? $0.connected(to: peer, &$1) : $0.disconnected(from: peer, &$1) }
        }
        if process.gateway != nil { return }
        schedule(.post(process, thread: 0, .connection(peer: peer, worker: thread.worker, isUp: isUp)), after: 20_000)
    }

    private func linkInterrupted(_ peer: PeerNumber, _ process: Process, _ thread: SimulatedThread) {
        guard thread.index == 0 else {
            schedule(.post(process, thread: 0, .interruption(from: peer)), after: 20_000)
            return
        }
        tell(process) { $0.interruption(from: peer, &$1) }
    }

    func close(_ number: UInt32, by process: Process, _ thread: SimulatedThread) {
        if let connection = thread.links[number] { close(connection, by: process, thread) }
    }

    /// One end closes; the other is notified unless the network is broken.
    func close(_ connection: Connection, by process: Process, _ thread: SimulatedThread) {
        let isOpener = isOpener(connection, process, thread)
        if isOpener {
            guard connection.atOpener.isOpen else { return }
            connection.atOpener.isOpen = false
        } else {
            guard connection.atAcceptor.isOpen else { return }
            connection.atAcceptor.isOpen = false
        }
        thread.links[connection.id] = nil
        if !isOpener || connection.acceptor != nil { sayClosed(connection, toOpener: !isOpener) }
        noteEnd(of: connection, process, thread)
    }

    private func noteEnd(of connection: Connection, _ process: Process, _ thread: SimulatedThread) {
        noteGatewayEnd(of: connection, process, thread)
        if thread.rules.isUnanswered(connection.id) { suspect(connection.peer, at: process) }
        follow(thread.rules.ended(connection.id, now: now(process).instant), process, thread)
    }

    private func follow(_ changes: [LinkRules.Change], _ process: Process, _ thread: SimulatedThread) {
        for change in changes {
            switch change {
            case .connection(let peer, let isUp): linkChanged(peer, isUp, process, thread)
            case .interruption(let peer): linkInterrupted(peer, process, thread)
            }
        }
    }

    func sayClosed(_ connection: Connection, toOpener: Bool) {
        let source = toOpener ? connection.target : connection.opener.node.index
        let target = toOpener ? connection.opener.node.index : connection.target
        if isBlocked(connection, source, target) {
            if toOpener { connection.atOpener.isCloseHeld = true } else { connection.atAcceptor.isCloseHeld = true }
            return
        }
        let last = toOpener ? connection.atOpener.lastArrival : connection.atAcceptor.lastArrival
        queue.schedule(
            .closed(connection, toOpener: toOpener),
            at: max(last + 1, time + network.delay(using: &random))
        )
    }

    func hearClose(_ connection: Connection, _ toOpener: Bool, _ kind: Event.Kind) {
        let process = toOpener ? connection.opener : connection.acceptor
        guard let process, process.isAlive else { return }
        if process.isPaused {
            process.backlog.append(kind)
            return
        }
        guard toOpener ? connection.atOpener.isOpen : connection.atAcceptor.isOpen else { return }
        let thread = process.threads[toOpener ? connection.openerThread : connection.acceptorThread]
        if toOpener {
            connection.atOpener.isOpen = false
        } else {
            connection.atAcceptor.isOpen = false
        }
        thread.links[connection.id] = nil
        noteEnd(of: connection, process, thread)
        finishTurn(process, thread)
    }

    /// The network has healed: held data arrives after a retransmission delay.
    func release() {
        connections.removeAll { !$0.atOpener.isOpen && !$0.atAcceptor.isOpen }
        for connection in connections {
            let opener = connection.opener.node.index
            let delay = UInt64.random(in: 1...400, using: &random) * 1_000_000
            if !connection.atOpener.held.isEmpty || connection.atOpener.isCloseHeld,
                !isBlocked(connection, connection.target, opener)
            {
                releaseHeld(connection, toOpener: true, delay)
            }
            if !connection.atAcceptor.held.isEmpty || connection.atAcceptor.isCloseHeld,
                !isBlocked(connection, opener, connection.target), !nodes[connection.target].isPoweredOff
            {
                releaseHeld(connection, toOpener: false, delay)
            }
        }
    }

    private func releaseHeld(_ connection: Connection, toOpener: Bool, _ delay: UInt64) {
        let held = toOpener ? connection.atOpener.held : connection.atAcceptor.held
        let isClosed = toOpener ? connection.atOpener.isCloseHeld : connection.atAcceptor.isCloseHeld
        if toOpener {
            connection.atOpener.held = []
            connection.atOpener.isCloseHeld = false
        } else {
            connection.atAcceptor.held = []
            connection.atAcceptor.isCloseHeld = false
        }
        for bytes in held { transmit(bytes, connection, toOpener: toOpener, extraDelay: delay) }
        if isClosed { sayClosed(connection, toOpener: toOpener) }
    }
}
