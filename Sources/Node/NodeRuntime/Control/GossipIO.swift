import ClusterCore
import Encryption
import Membership
import PeerProtocol
import Reactor

/// Takes the gossip that arrives, and supplies what membership exchanges send.
protocol GossipOwner: AnyObject {
    /// Identifies this node to its peers.
    var hello: Hello { get }
    /// A datagram, decrypted. `isStreamed`: it came over TCP although this node uses UDP. `ageNanoseconds`: how long it
    /// waited in the kernel.
    func receive(datagram: UnsafeRawBufferPointer, from source: Endpoint, isStreamed: Bool, ageNanoseconds: UInt64)
    /// The first message of a membership exchange that this node begins.
    func exchangeRequest() -> [UInt8]
    /// Takes another node's membership state, and returns the reply.
    func exchange(_ bytes: UnsafeRawBufferPointer) -> [UInt8]
}

/// Sends and receives gossip: datagrams over UDP or TCP, their encryption, and the exchanges that this node begins.
final class GossipIO: GossipStreamOwner {
    /// Membership exchanges in progress, at most; beyond it no new one begins.
    static let exchangesMax = 256

    unowned let owner: any GossipOwner
    let loop: EventLoop
    let shared: SharedState
    /// Nil where gossip goes over TCP alone.
    private let datagrams: Int32?
    private lazy var streams = GossipStreams(owner: self, ownEndpoint: shared.configuration.own.cluster)
    /// Nil where the node has no cluster key.
    private var encryptor: GossipEncryptor?
    private var packets: [GossipPacket] = []
    private let receiver = DatagramReceiver()
    private let sender = DatagramSender()
    private var calls: [ObjectIdentifier: ExchangeCall] = [:]

    /// `datagrams` is a bound UDP socket, which stays open as long as the process.
    init(owner: any GossipOwner, loop: EventLoop, shared: SharedState, datagrams: Int32?) {
        self.owner = owner
        self.loop = loop
        self.shared = shared
        self.datagrams = datagrams
        let configuration = shared.configuration
        var random = SystemRandomNumberGenerator()
        let startBits: UInt64 = random.next()
        encryptor = configuration.keyRing.map {
            GossipEncryptor(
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
    }

    var hello: Hello { owner.hello }

    /// Starts to receive datagrams.
    func start() throws(SystemError) {
        guard let datagrams else { return }
        let handler = Callback { [unowned self] in receiveDatagrams(datagrams) }
        _ = try loop.add(datagrams, interest: .readable, handler: handler)
    }

    /// Closes the TCP connections that carry datagrams.
    func closeStreams() { streams.closeAll() }

    /// Closes idle TCP connections, once a second.
    func sweep(isUDPBlocked: @autoclosure () -> Bool) {
        streams.sweep(dependsOnTCP: datagrams == nil || isUDPBlocked())
    }

    /// Publishes the counts of encrypted packets.
    func publishStatistics() {
        if let encryptor { shared.note(encryptor.statistics, sessions: encryptor.sessionCount) }
    }

    /// Uses these cluster keys from now on.
    func adopt(_ ring: KeyRing) {
        encryptor?.adopt(ring)
        streams.adopt(ring)
    }

    // MARK: - Sending

    /// Queues a datagram until `flush`. Without a UDP socket it goes over TCP at once.
    func send(datagram bytes: [UInt8], to endpoint: Endpoint) {
        if datagrams == nil {
            streams.send(bytes, to: endpoint)
        } else if encryptor == nil {
            send(bytes, to: endpoint)
        } else {
            encryptor?.encrypt(bytes, to: endpoint, now: loop.now.instant, packets: &packets)
            sendPackets()
        }
    }

    /// Sends a datagram over TCP.
    func stream(_ bytes: [UInt8], to endpoint: Endpoint) { streams.send(bytes, to: endpoint) }

    /// Sends the queued datagrams.
    func flush() {
        if let datagrams { _ = sender.flush(to: datagrams) }
    }

    private func send(_ bytes: [UInt8], to endpoint: Endpoint) {
        if sender.isFull { flush() }
        _ = bytes.withUnsafeBytes { sender.append($0, to: endpoint) }
    }

    private func sendPackets() {
        for packet in packets { send(packet.bytes, to: packet.endpoint) }
        packets.removeAll(keepingCapacity: true)
    }

    // MARK: - Receiving

    /// Takes a connection of the gossip lane that another node opened; `bytes` arrived after its first frame.
    func accept(_ descriptor: Int32, bytes: [UInt8], encryption: EncryptedConnection?) {
        streams.accept(descriptor, bytes: bytes, encryption: encryption)
    }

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
        guard encryptor != nil else {
            if shared.isIsolated { return }
            if GossipEncryptor.isEncrypted(bytes) { shared.refused(.sealed, at: source, isDatagram: true) }
            owner.receive(datagram: bytes, from: source, isStreamed: false, ageNanoseconds: ageNanoseconds)
            return
        }
        let decrypted = encryptor?.decrypt(bytes, from: source, now: loop.now.instant, packets: &packets)
        sendPackets()
        switch decrypted {
        case .datagram(let datagram):
            datagram.withUnsafeBytes { datagram in
                owner.receive(datagram: datagram, from: source, isStreamed: false, ageNanoseconds: ageNanoseconds)
            }
        case .refused(let cause): shared.refused(cause, at: source, isDatagram: true)
        case .nothing, nil: break
        }
    }

    func receiveStreamed(_ datagram: UnsafeRawBufferPointer, from endpoint: Endpoint) {
        // If gossip uses only TCP, a streamed datagram is no evidence that UDP is blocked.
        let isStreamed = datagrams != nil
        owner.receive(datagram: datagram, from: endpoint, isStreamed: isStreamed, ageNanoseconds: 0)
    }

    // MARK: - Membership exchanges

    /// Begins a membership exchange. One that fails is not reported: membership repeats it.
    func pull(from endpoint: Endpoint) {
        guard calls.count < Self.exchangesMax else { return }
        guard let call = try? ExchangeCall(to: endpoint, gossip: self) else { return }
        calls[ObjectIdentifier(call)] = call
    }

    func ended(_ call: ExchangeCall) {
        calls[ObjectIdentifier(call)] = nil
    }
}
