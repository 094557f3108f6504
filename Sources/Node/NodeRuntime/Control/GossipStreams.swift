import ClusterCore
import Encryption
import PeerProtocol
import Reactor

// Gossip over TCP.
//
// Some networks pass TCP and drop UDP, for one pair of nodes or for all. Datagrams then use dedicated connections,
// which are opened on demand and closed when idle. Data lost with a connection counts as lost datagrams: membership
// retransmits what matters. Every frame carries the sender's cluster endpoint, by which the receiver identifies the
// sender and picks the connection for its reply.

/// Receives the datagrams that arrive on a stream.
protocol GossipStreamOwner: AnyObject {
    var loop: EventLoop { get }
    var shared: SharedState { get }
    var hello: Hello { get }
    /// A datagram from the node with that cluster endpoint.
    func receiveStreamed(_ datagram: UnsafeRawBufferPointer, from endpoint: Endpoint)
}

/// One connection that carries datagrams, both ways.
final class GossipStream: EventHandler {
    /// Bytes that wait to be sent, at most; beyond it datagrams are dropped.
    static let outputBytesMax = 64 * 1024
    private static let readBytesMax = 64 * 1024

    private let descriptor: Int32
    /// The peer's cluster endpoint. An accepted stream takes it from the last datagram.
    private(set) var endpoint: Endpoint?
    fileprivate(set) var usedAt: Instant
    private unowned let streams: GossipStreams
    private let encryption: EncryptedConnection?
    fileprivate var registration: Registration?
    private var isConnecting: Bool
    private var input = ByteBuffer(capacity: 1024)
    private var output = TransmitBuffer(capacity: 1024)

    fileprivate init(
        _ descriptor: Int32,
        endpoint: Endpoint?,
        encryption: EncryptedConnection?,
        streams: GossipStreams
    ) {
        self.descriptor = descriptor
        self.endpoint = endpoint
        self.encryption = encryption
        self.streams = streams
        isConnecting = endpoint != nil
        usedAt = streams.now
    }

    fileprivate func begin() {
        var hello = streams.owner.hello
        hello.lane = .gossip
        hello.append(to: &output.buffer)
    }

    override func ready(_ events: Ready) {
        guard registration != nil else { return }
        if isConnecting {
            guard let endpoint, (try? Socket.connectResult(descriptor, to: endpoint)) != nil,
                (try? MemberSocket.prepare(descriptor)) != nil
            else {
                streams.close(self)
                return
            }
            isConnecting = false
        }
        if events.contains(.readable) || events.contains(.hangup) || events.contains(.error) { read() }
        flush()
    }

    /// Takes the bytes that were read along with the hello.
    fileprivate func accept(_ bytes: [UInt8]) {
        input.append(bytes)
        take()
        flush()
    }

    private func read() {
        let received: Received
        do throws(LinkEncryptionError) {
            received =
                try encryption?.receive(descriptor, into: &input, max: Self.readBytesMax)
                ?? Socket.receive(descriptor, into: &input, max: Self.readBytesMax)
        } catch {
            if let endpoint { streams.owner.shared.refused(error.cause, at: endpoint) }
            streams.close(self)
            return
        }
        switch received {
        case .bytes: take()
        case .wouldBlock: break
        case .closed, .failed: streams.close(self)
        }
    }

    private func take() {
        var consumed = 0
        do throws(MalformedBytes) {
            while registration != nil,
                let (kind, body, count) = try Frame.next(
                    in: UnsafeRawBufferPointer(rebasing: input.bytes[consumed...])
                )
            {
                consumed += count
                guard kind == .gossip else { throw MalformedBytes() }
                var reader = try ByteReader(behindFieldsOf: body)
                guard let source = Endpoint(try reader.shortText()) else { throw MalformedBytes() }
                if endpoint == nil {
                    endpoint = source
                    streams.know(self, at: source)
                }
                usedAt = streams.now
                streams.owner.receiveStreamed(try reader.rest(), from: source)
            }
        } catch {
            streams.close(self)
            return
        }
        input.removeFirst(consumed)
        // Datagrams are small, so a peer that announces a larger frame is not a node.
        if input.count > Self.readBytesMax { streams.close(self) }
    }

    /// Sends a datagram, or drops it if the buffer is full.
    func send(_ datagram: [UInt8]) {
        guard registration != nil, output.unsentBytes + (encryption?.unsentBytes ?? 0) < Self.outputBytesMax else {
            streams.dropped += 1
            return
        }
        let source = streams.ownEndpoint.description
        Frame.append(.gossip, to: &output.buffer) { buffer in
            buffer.appendShortText(source)
            buffer.append(datagram)
        }
        usedAt = streams.now
        flush()
    }

    private func flush() {
        guard !isConnecting, let registration else { return }
        let sent = encryption?.send(descriptor, from: &output) ?? Socket.send(descriptor, from: &output)
        switch sent {
        case .all: streams.owner.loop.change(registration, interest: .readable)
        case .wouldBlock: streams.owner.loop.change(registration, interest: [.readable, .writable])
        case .failed: streams.close(self)
        }
    }

    fileprivate func close() {
        guard let registration else { return }
        self.registration = nil
        streams.owner.loop.remove(registration)
        Socket.close(descriptor)
    }

    /// Returns true if the peer's key is not in the keyring any more. Otherwise the stream adopts the keyring.
    fileprivate func isOutdated(by ring: KeyRing) -> Bool {
        guard let encryption else { return false }
        if let id = encryption.keyID, ring[id] == nil { return true }
        encryption.adopt(ring)
        flush()
        return false
    }
}

/// The streams of a node.
final class GossipStreams {
    /// Streams at a time; beyond it the one that was idle longest is closed.
    static let streamsMax = 1024
    /// How long a stream may be idle before it is closed, while gossip depends on TCP.
    static let idleMilliseconds: UInt64 = 60_000
    /// The same while UDP works. A stream then served one late probe or one silent seed, and is rarely used again.
    static let fallbackIdleMilliseconds: UInt64 = 3000

    fileprivate unowned let owner: any GossipStreamOwner
    fileprivate let ownEndpoint: Endpoint
    private var streams: [ObjectIdentifier: GossipStream] = [:]
    /// The stream for sending to each endpoint, whichever side opened it.
    private var byEndpoint: [Endpoint: GossipStream] = [:]
    /// Datagrams dropped for want of room or of a connection, since the start.
    fileprivate(set) var dropped: UInt64 = 0
    private var sweepAt = Instant(nanoseconds: 0)

    init(owner: any GossipStreamOwner, ownEndpoint: Endpoint) {
        self.owner = owner
        self.ownEndpoint = ownEndpoint
    }

    var count: Int { streams.count }
    fileprivate var now: Instant { owner.loop.now.instant }

    /// Sends a datagram on the stream to an endpoint, which is opened where there is none.
    func send(_ datagram: [UInt8], to endpoint: Endpoint) {
        if byEndpoint[endpoint] == nil { open(endpoint) }
        guard let stream = byEndpoint[endpoint] else {
            dropped += 1
            return
        }
        stream.send(datagram)
    }

    private func open(_ endpoint: Endpoint) {
        guard let descriptor = try? MemberSocket.connect(to: endpoint) else { return }
        let encryption = owner.shared.encryptor(.caller).map { EncryptedConnection($0) }
        let stream = GossipStream(descriptor, endpoint: endpoint, encryption: encryption, streams: self)
        guard add(stream, descriptor, interest: [.readable, .writable]) else { return }
        byEndpoint[endpoint] = stream
        stream.begin()
    }

    /// Records an accepted stream's peer. The newest stream wins, because an older one may be from a dead process.
    fileprivate func know(_ stream: GossipStream, at endpoint: Endpoint) {
        byEndpoint[endpoint] = stream
    }

    /// Takes a connection that another node opened; `bytes` arrived after its first frame.
    func accept(_ descriptor: Int32, bytes: [UInt8], encryption: EncryptedConnection?) {
        let stream = GossipStream(descriptor, endpoint: nil, encryption: encryption, streams: self)
        if add(stream, descriptor, interest: .readable) { stream.accept(bytes) }
    }

    private func add(_ stream: GossipStream, _ descriptor: Int32, interest: Interest) -> Bool {
        if streams.count >= Self.streamsMax, let oldest = streams.values.min(by: { $0.usedAt < $1.usedAt }) {
            close(oldest)
        }
        do throws(SystemError) {
            stream.registration = try owner.loop.add(descriptor, interest: interest, handler: stream)
        } catch {
            Socket.close(descriptor)
            return false
        }
        streams[ObjectIdentifier(stream)] = stream
        return true
    }

    fileprivate func close(_ stream: GossipStream) {
        stream.close()
        streams[ObjectIdentifier(stream)] = nil
        if let endpoint = stream.endpoint, byEndpoint[endpoint] === stream { byEndpoint[endpoint] = nil }
    }

    /// Closes what is idle, once a second.
    func sweep(dependsOnTCP: @autoclosure () -> Bool) {
        guard sweepAt <= now else { return }
        sweepAt = now.advanced(byMilliseconds: 1000)
        let idleMax = dependsOnTCP() ? Self.idleMilliseconds : Self.fallbackIdleMilliseconds
        for stream in Array(streams.values) where now.milliseconds(since: stream.usedAt) > idleMax { close(stream) }
    }

    /// Follows the key ring, as links do.
    func adopt(_ ring: KeyRing) {
        for stream in Array(streams.values) where stream.isOutdated(by: ring) { close(stream) }
    }

    func closeAll() {
        for stream in Array(streams.values) { close(stream) }
    }
}
