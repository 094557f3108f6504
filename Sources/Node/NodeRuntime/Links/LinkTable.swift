import CacheNode
import ClusterCore
import Encryption
import PeerProtocol
import Reactor
import Synchronization

/// Handles the frames and events of a thread's links.
protocol LinkOwner: AnyObject {
    var loop: EventLoop { get }
    /// Looks ahead at frames before each is received. The last may be incomplete. Returns the bytes examined.
    func expect(_ frames: UnsafeRawBufferPointer) -> Int
    /// A whole frame. `link` is where answers go back. Malformed bytes end the link.
    func receive(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32
    ) throws(MalformedBytes)
    /// A connection for this thread's requests has come up or gone down.
    func linkChanged(to peer: PeerNumber, isUp: Bool)
    /// A connection for the peer's requests has closed or opened. Frames that it sent in between are lost.
    func linkInterrupted(from peer: PeerNumber)
    /// Bytes have come from a member.
    func noteProgress(of peer: PeerNumber)
    /// The unsent bytes for a member have grown, or shrunk if `bytes` is negative.
    func backlogChanged(by bytes: Int, for peer: PeerNumber)
    /// Identifies this thread to its peers.
    var hello: Hello { get }
    var shared: SharedState { get }
}

/// One TCP connection between two nodes; `LinkRules` says what it is for.
final class Link: EventHandler {
    /// Bytes taken from the kernel at once.
    static let readBytesMax = 256 * 1024
    /// The same within one large frame, whose bytes need no parsing.
    static let frameReadBytesMax = 512 * 1024

    let number: UInt32
    let peer: PeerNumber
    let descriptor: Int32
    /// The table outlives its links, because its owner closes them all first.
    private unowned(unsafe) let table: LinkTable
    var registration: Registration?
    /// Allocated separately, because each access to a stored property of a class costs an exclusivity check.
    let output: UnsafeMutablePointer<TransmitQueue>
    private let partial: UnsafeMutablePointer<PartialFrame>
    var isDirty = false
    var stallMark = StallWatch.Mark()
    /// The handshake with a relay; set until the relay has reached the member.
    fileprivate var relayCall: HelloExchange?
    /// Whether the link has non-urgent frames that wait to be batched with others.
    fileprivate var isPatient = false
    fileprivate(set) var isClosed = false
    fileprivate var leavesZone = false
    /// The unsent bytes that the owner knows of.
    private var backlogBytes = 0
    private(set) var isConnecting: Bool
    /// True for an outgoing link, until the other side has sent its hello.
    private var isAwaitingHello: Bool
    private let endpoint: Endpoint
    /// Nil where the cluster has no key.
    fileprivate let encryption: EncryptedConnection?

    init(
        number: UInt32,
        peer: PeerNumber,
        isOutgoing: Bool,
        descriptor: Int32,
        endpoint: Endpoint,
        encryption: EncryptedConnection?,
        table: LinkTable
    ) {
        self.encryption = encryption
        self.number = number
        self.peer = peer
        self.descriptor = descriptor
        self.endpoint = endpoint
        self.table = table
        (isConnecting, isAwaitingHello) = (isOutgoing, isOutgoing)
        output = .allocate(capacity: 1)
        output.initialize(to: TransmitQueue())
        partial = .allocate(capacity: 1)
        partial.initialize(to: PartialFrame())
    }

    deinit {
        output.deinitialize(count: 1)
        output.deallocate()
        partial.deinitialize(count: 1)
        partial.deallocate()
    }

    override func ready(_ events: Ready) {
        guard !isClosed else { return }
        if isConnecting {
            do throws(SystemError) {
                try Socket.connectResult(descriptor, to: endpoint)
                try MemberSocket.prepare(descriptor)
            } catch {
                table.close(self)
                return
            }
            switch relayCall?.advance(descriptor) ?? .done {
            case .done: relayCall = nil
            case .failed: return table.close(self)
            case .waiting:
                table.rules.relayAnswered(number, now: table.owner.loop.now.instant)
                if let registration { table.owner.loop.change(registration, interest: .readable) }
                return
            }
            isConnecting = false
            output.pointee.append { table.rules.reached(number, own: table.owner.hello).append(to: &$0) }
        }
        if events.contains(.readable) || events.contains(.hangup) || events.contains(.error) { read() }
        // New frames leave at the end of the iteration, after the lease is checked, and those that wait leave with them.
        if !isDirty, events.contains(.writable) || (!isPatient && unsentBytes > 0) { flush() }
    }

    /// Takes the frames that were read along with the hello.
    func accept(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { take($0) }
    }

    private func read() {
        let shared = table.input
        shared.pointee.plain.removeAll()
        // The middle of a large frame is read in place. A read may complete an encrypted record that began before it.
        let inPlaceBytes = partial.pointee.missingBytes - LinkEncryptor.recordBytesMax - 1
        let received =
            if inPlaceBytes >= Self.readBytesMax {
                receive(into: &partial.pointee.buffer, max: min(inPlaceBytes, Self.frameReadBytesMax))
            } else {
                receive(into: &shared.pointee.plain, max: Self.readBytesMax)
            }
        switch received {
        case .bytes:
            stallMark.noteRead()
            table.owner.noteProgress(of: peer)
            take(shared.pointee.plain.bytes)
        case .wouldBlock: break
        case .closed, .failed:
            if isAwaitingHello { table.noteRefusal(by: peer) }
            table.close(self)
        }
    }

    private func receive(into buffer: inout ByteBuffer, max: Int) -> Received {
        guard let encryption else { return Socket.receive(descriptor, into: &buffer, max: max) }
        do throws(LinkEncryptionError) {
            let room = table.input
            return try encryption.receive(descriptor, through: &room.pointee.encrypted, into: &buffer, max: max)
        } catch {
            table.owner.shared.refused(error.cause, at: endpoint)
            return .closed
        }
    }

    /// Bytes that the kernel has not taken.
    private var unsentBytes: Int { output.pointee.unsentBytes + (encryption?.unsentBytes ?? 0) }

    fileprivate func reportBacklog() {
        let bytes = isClosed ? 0 : unsentBytes
        guard bytes != backlogBytes else { return }
        table.owner.backlogChanged(by: bytes - backlogBytes, for: peer)
        backlogBytes = bytes
    }

    /// Passes on the frames that these bytes complete, and keeps the rest.
    private func take(_ bytes: UnsafeRawBufferPointer) {
        do throws(MalformedBytes) {
            var start = 0
            if !partial.pointee.buffer.isEmpty {
                start = try partial.pointee.fill(from: bytes)
                guard partial.pointee.missingBytes == 0 else { return }
                _ = try takeFrames(partial.pointee.buffer.bytes)
                partial.pointee.removeAll()
            }
            start += try takeFrames(UnsafeRawBufferPointer(rebasing: bytes[start...]))
            guard start < bytes.count, !isClosed else { return }
            _ = try partial.pointee.fill(from: UnsafeRawBufferPointer(rebasing: bytes[start...]))
        } catch {
            table.close(self)
        }
    }

    /// Returns the bytes of the whole frames.
    private func takeFrames(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) -> Int {
        var consumed = 0
        var expected = 0
        // Each use of an unowned reference retains it, so it is read once for all frames.
        let owner = table.owner
        while !isClosed {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[consumed...])
            guard let (kind, body, count) = try Frame.next(in: rest) else { break }
            if consumed == expected { expected += owner.expect(rest) }
            consumed += count
            if kind == .hello {
                isAwaitingHello = false
                table.greet(self, try Hello(body))
            } else {
                try owner.receive(kind, body, from: peer, link: number)
            }
        }
        return consumed
    }

    /// Sends the queued output. The rest follows when the socket is writable again.
    func flush() {
        guard !isClosed, !isConnecting, let registration else { return }
        let before = output.pointee.unsentBytes
        if before > 0 { table.stalls.noteSend(on: self, now: table.owner.loop.now.instant) }
        let sent = output.pointee.send(to: descriptor, through: encryption)
        if leavesZone {
            let bytes = UInt64(before - output.pointee.unsentBytes)
            table.traffic.crossZoneBytes.add(bytes, ordering: .relaxed)
        }
        switch sent {
        case .all:
            if let bytes = table.idleBytesMax {
                output.pointee.trim(to: bytes)
                encryption?.trim(to: bytes)
            }
            reportBacklog()
            table.owner.loop.change(registration, interest: .readable)
        case .wouldBlock:
            reportBacklog()
            table.owner.loop.change(registration, interest: [.readable, .writable])
        case .failed: table.close(self)
        }
    }
}

/// The links of one thread: one to every member, and those that members opened to it.
final class LinkTable {
    /// Owns the table, and so outlives it.
    unowned(unsafe) let owner: any LinkOwner
    fileprivate var rules: LinkRules
    fileprivate var stalls: StallWatch
    /// The control thread sends all the time, and wakes often enough by itself.
    private let wakesForStalls: Bool
    fileprivate let traffic: TrafficCounters
    private var links: [UInt32: Link] = [:]
    /// Links that have something for `flush`, and how much of it is urgent frames.
    private let dirty = ConnectionList<Link>()
    private(set) var urgentBytes = 0
    /// Keeps closed links alive while `dirty` refers to them.
    private var departed: [Link] = []
    /// Links with non-urgent frames that wait to be batched, and the deadline for sending those.
    private var patient: [Link] = []
    private var patientUntil = Instant.distantFuture
    /// A cache of recently used links, indexed by bits of the target, because most frames of an iteration go to a few
    /// links. All of them are in `links`. Allocated separately, as in `Link`.
    private let recent: UnsafeMutablePointer<(key: Int, link: Unmanaged<Link>)?>
    private static let recentCount = 1024
    /// The capacity that a buffer of an idle link may keep: its share of 512 KiB. Nil while that is at least its usual
    /// capacity.
    fileprivate private(set) var idleBytesMax: Int?
    private var counter: UInt32 = 0
    private var topology: Topology?
    private var refusals = NodeRefusals()
    /// The buffer that all links read into, so that a link needs memory only for an incomplete frame.
    fileprivate let input: UnsafeMutablePointer<Input>

    fileprivate struct Input: ~Copyable {
        var plain = ByteBuffer(capacity: 0)
        var encrypted = ByteBuffer(capacity: 0)
    }

    init(owner: any LinkOwner, traffic: TrafficCounters) {
        self.traffic = traffic
        self.owner = owner
        rules = LinkRules(clusterName: owner.hello.clusterName, isGateway: owner.hello.lane == .gateway)
        stalls = StallWatch(expectsResponses: owner.hello.lane == .gateway)
        wakesForStalls = owner.hello.lane != .control
        recent = .allocate(capacity: Self.recentCount)
        recent.initialize(repeating: nil, count: Self.recentCount)
        input = .allocate(capacity: 1)
        input.initialize(to: Input())
    }

    deinit {
        input.deinitialize(count: 1)
        input.deallocate()
        recent.deallocate()
    }

    /// When `connect` or `flush` has something to do.
    var nextDeadline: Instant {
        min(rules.nextDeadline, patientUntil, wakesForStalls ? stalls.nextDeadline : .distantFuture)
    }

    /// Follows the member list: new members are dialed, and links to removed ones are closed.
    func adopt(_ topology: Topology) {
        if exchange(&self.topology, with: topology)?.peers != topology.peers {
            let share = max(4096, (512 << 10) / max(1, topology.peers.count))
            idleBytesMax = share < TransmitBuffer.idleBytesMax ? share : nil
            // A link to a member that has left keeps its zone until it closes.
            for link in links.values where !link.leavesZone { link.leavesZone = topology.isInOtherZone(link.peer) }
        }
        close(rules.adopt(topology, now: owner.loop.now.instant))
        connect(owner.loop.now.instant)
    }

    /// Closes the connections on paths that the `PathFinder` has given up.
    func adopt(relays: [NodeID: NodeID]) { close(rules.adopt(relays: relays)) }

    private func suspect(_ peer: PeerNumber) { owner.shared.control.post(.suspect(peer)) }

    /// The cause may be the path, or a member that loses large packets.
    private func noteStall(with peer: PeerNumber) {
        suspect(peer)
        owner.shared.control.post(.signals([.silent(peer)]))
    }

    /// Dials members to which there is no connection.
    func connect(_ now: Instant) {
        if stalls.nextDeadline <= now { for peer in stalls.check(now: now) { noteStall(with: peer) } }
        guard rules.nextDeadline <= now else { return }
        close(rules.overdue(now))
        for peer in rules.due(now) {
            let relay = rules.relay(for: peer)
            guard let descriptor = try? MemberSocket.connect(to: (relay ?? peer).cluster) else {
                suspect(peer.number)
                continue
            }
            let encryption = owner.shared.encryptor(.caller).map { EncryptedConnection($0) }
            let link = add(
                descriptor,
                peer: peer.number,
                isOutgoing: true,
                endpoint: peer.cluster,
                encryption: encryption
            )
            if relay != nil { link.relayCall = HelloExchange(on: .relay, to: peer.nodeGeneration.node, owner.shared) }
            if !link.isClosed { rules.called(peer, as: link.number, now: now) }
        }
    }

    /// Handles the peer's hello.
    fileprivate func greet(_ link: Link, _ hello: Hello) {
        if let changes = rules.greeted(link.number, by: hello) {
            tell(changes)
        } else {
            close(link)
        }
    }

    /// A member has closed a connection before its hello. Nodes learn more of each other by gossip; a gateway does not.
    fileprivate func noteRefusal(by number: PeerNumber) {
        guard owner.hello.lane == .gateway, let peer = topology?.peer(number), rules.relay(for: peer) == nil else {
            return
        }
        owner.shared.counters.refusalsByNodes.add(1, ordering: .relaxed)
        guard refusals.noteRefusal(by: peer.cluster, now: owner.loop.now.instant) else { return }
        owner.shared.control.post(.log(.refusedByNode(name: peer.name, address: "\(peer.cluster)")))
    }

    /// Takes a connection that a member opened; `bytes` arrived after its `hello`.
    func accept(
        _ descriptor: Int32,
        peer: PeerNumber,
        hello: Hello,
        bytes: [UInt8],
        encryption: EncryptedConnection.Handed?
    ) {
        if hello.isRelayed { suspect(peer) }
        guard let endpoint = try? Socket.peerEndpoint(of: descriptor),
            let earlier = rules.displaced(by: hello, from: peer, own: owner.hello)
        else {
            Socket.close(descriptor)
            return
        }
        let encrypted = encryption.map { EncryptedConnection($0) }
        let link = add(descriptor, peer: peer, isOutgoing: false, endpoint: endpoint, encryption: encrypted)
        if link.isClosed { return }
        close(earlier)
        let (greeting, changes) = rules.accepted(hello, from: peer, as: link.number, own: owner.hello)
        link.output.pointee.append { greeting.append(to: &$0) }
        touch(link)
        tell(changes)
        link.accept(bytes)
    }

    private func add(
        _ descriptor: Int32,
        peer: PeerNumber,
        isOutgoing: Bool,
        endpoint: Endpoint,
        encryption: EncryptedConnection?
    ) -> Link {
        // Higher numbers are those of `GatewayConnections`.
        counter = counter % (GatewayLink.peerBit - 1) + 1
        let link = Link(
            number: counter,
            peer: peer,
            isOutgoing: isOutgoing,
            descriptor: descriptor,
            endpoint: endpoint,
            encryption: encryption,
            table: self
        )
        links[counter] = link
        link.leavesZone = topology?.isInOtherZone(peer) ?? false
        let interest: Interest = isOutgoing ? [.readable, .writable] : .readable
        do throws(SystemError) {
            link.registration = try owner.loop.add(descriptor, interest: interest, handler: link)
        } catch {
            close(link)
        }
        return link
    }

    func close(_ numbers: [UInt32]) {
        for number in numbers { if let link = links[number] { close(link) } }
    }

    func close(_ link: Link) {
        guard !link.isClosed else { return }
        link.isClosed = true
        link.reportBacklog()
        if let registration = link.registration { owner.loop.remove(registration) }
        Socket.close(link.descriptor)
        if link.isDirty { departed.append(link) }
        links[link.number] = nil
        forgetRecent()
        if rules.isUnanswered(link.number) { suspect(link.peer) }
        tell(rules.ended(link.number, now: owner.loop.now.instant))
    }

    private func tell(_ changes: [LinkRules.Change]) {
        for change in changes {
            switch change {
            case .connection(let peer, let isUp): owner.linkChanged(to: peer, isUp: isUp)
            case .interruption(let peer): owner.linkInterrupted(from: peer)
            }
        }
    }

    /// Queues a frame until `flush`. A frame for a closed link is dropped, and the requester is notified of the close
    /// instead of getting a response.
    func send(_ bytes: UnsafeRawBufferPointer, to target: Turn.Target, isUrgent: Bool) {
        // Each kind of target has its own indexes. Comparing keys saves a call into the module of `Turn.Target`.
        let (index, key): (Int, Int) =
            switch target {
            case .peer(let peer): (Int(peer.value) & (Self.recentCount / 2 - 1), Int(peer.value))
            case .link(let number): (Self.recentCount / 2 + Int(number) & (Self.recentCount / 4 - 1), Int(number))
            case .caller(let peer, let worker):
                (
                    Self.recentCount * 3 / 4 + (Int(peer.value) ^ Int(worker) << 2) & (Self.recentCount / 4 - 1),
                    Int(peer.value) << 8 | Int(worker)
                )
            }
        if let entry = recent[index], entry.key == key {
            entry.link._withUnsafeGuaranteedRef { put(bytes, on: $0, isUrgent) }
            return
        }
        guard let link = link(for: target) else { return }
        recent[index] = (key, .passUnretained(link))
        put(bytes, on: link, isUrgent)
    }

    /// A link that is still connecting sends the owner's present hello instead.
    func sendToAll(_ news: GatewayNews) {
        for link in links.values where !link.isConnecting {
            link.output.pointee.append { news.append(to: &$0) }
            touch(link)
        }
    }

    private func link(for target: Turn.Target) -> Link? {
        switch target {
        case .peer(let peer): rules.link(to: peer).flatMap { links[$0] }
        case .link(let number): links[number]
        case .caller(let peer, let worker): rules.link(from: peer, caller: worker).flatMap { links[$0] }
        }
    }

    private func put(_ bytes: UnsafeRawBufferPointer, on link: Link, _ isUrgent: Bool) {
        link.output.pointee.append(bytes)
        stalls.note(bytes, for: link)
        if isUrgent {
            urgentBytes += bytes.count
            touch(link)
        } else if !link.isDirty, !link.isPatient {
            link.isPatient = true
            patient.append(link)
            let until = owner.loop.now.instant.advanced(byMilliseconds: Turn.patienceMilliseconds)
            patientUntil = min(patientUntil, until)
        }
    }

    private func forgetRecent() {
        recent.update(repeating: nil, count: Self.recentCount)
    }

    /// Queues all frames of a turn.
    func send(_ turn: borrowing Turn) {
        for send in turn.sends {
            if case .link(let number) = send.target, number & GatewayLink.peerBit != 0 { continue }
            let bytes = UnsafeRawBufferPointer(rebasing: turn.bytes.bytes[send.start..<send.end])
            self.send(bytes, to: send.target, isUrgent: send.isUrgent)
        }
    }

    /// The same for a turn that `hasManyBytes`, before the end of the iteration. `reportBacklogs` must follow.
    func sendEarly(_ turn: inout Turn) {
        let link = turn.sends.last.flatMap { self.link(for: $0.target) }
        let start = link == nil ? nil : turn.removeBlock()
        send(turn)
        if let link, let start {
            urgentBytes += turn.bytes.count - start
            stalls.note(UnsafeRawBufferPointer(rebasing: turn.bytes.bytes[start...]), for: link)
            link.output.pointee.append(block: turn.takeBytes(), from: start)
            touch(link)
        }
        turn.removeFrames()
    }

    /// Tells the owner of the frames that wait for `flush`, so that they count against its limits.
    func reportBacklogs() {
        for link in dirty.all { link.reportBacklog() }
    }

    private func touch(_ link: Link) {
        guard !link.isDirty, !link.isClosed else { return }
        link.isDirty = true
        dirty.append(link)
    }

    /// Sends each link's pending output with one system call.
    func flush() {
        // If all delayed frames go out with this flush anyway, their timer is cancelled.
        if patientUntil != .distantFuture, patientUntil <= owner.loop.now.instant || patient.allSatisfy(\.isDirty) {
            patientUntil = .distantFuture
            for link in patient {
                link.isPatient = false
                if !link.output.pointee.isEmpty { touch(link) }
            }
            patient.removeAll(keepingCapacity: true)
        }
        guard !dirty.isEmpty else { return }
        dirty.empty { link in
            // `isDirty` is cleared last, so that `departed` keeps a link alive whose flush closes it.
            link.flush()
            link.isDirty = false
        }
        urgentBytes = 0
        if !departed.isEmpty { departed = [] }
    }

    /// Whether a link has something to send.
    var hasOutput: Bool { !dirty.isEmpty }

    /// How many links have something to send.
    var outputCount: Int { dirty.count }

    /// Closes the connections with unsent responses to other nodes, because those may be stale.
    func abandonAnswers() {
        for link in dirty.all where rules.carriesAnswers(link.number) { close(link) }
    }

    /// Switches to the active key, and closes the connections whose peer uses a key that was removed.
    func adopt(_ ring: KeyRing) {
        for link in Array(links.values) {
            guard let encryption = link.encryption else { continue }
            if let id = encryption.keyID, ring[id] == nil {
                close(link)
            } else {
                encryption.adopt(ring)
                touch(link)
            }
        }
    }

    /// Redials all members, because this node's hello has a new generation.
    func callAgain() {
        close(rules.outgoingLinks)
        rules.callSoon(now: owner.loop.now.instant)
    }

    func closeAll() {
        for link in Array(links.values) { close(link) }
    }
}
