import Accounts
import CacheNode
import ClusterCore
import Encryption
import Glibc
import Membership
import PeerProtocol
import Reactor
import Synchronization

/// Accepts connections on the cluster port and completes their handshake. Those of gateways go straight to a worker.
final class PeerAcceptor {
    /// Connections whose first frame has not come, at most; beyond it new ones are closed.
    static let greetingsMax = 256
    static let greetingMilliseconds: UInt64 = 5000
    /// Callers that redial faster than they are accepted would otherwise keep the loop from all other work.
    static let acceptsPerTurnMax = 16
    /// How often the loop looks for handshakes that have timed out.
    private static let pollMilliseconds: UInt64 = 20

    private let deliver: (ArrivingPeer) -> Void
    fileprivate let shared: SharedState
    private let loop: EventLoop
    private let group: ListenerGroup
    let relays: RelayServer
    private var greetings: [ObjectIdentifier: Greeting] = [:]
    private var hasLoggedIsolation = false

    /// - Parameter deliver: takes the connections of other nodes.
    init(loop: EventLoop, group: ListenerGroup, shared: SharedState, deliver: @escaping (ArrivingPeer) -> Void) {
        self.deliver = deliver
        self.loop = loop
        self.group = group
        self.shared = shared
        relays = RelayServer(loop: loop, shared: shared)
    }

    /// Starts to accept. The listener stays open as long as the process.
    func start(on listener: Int32) throws(SystemError) {
        // After a restart, every worker of every member calls at once. The kernel limits the backlog to `net.core.somaxconn`.
        guard Glibc.listen(listener, .max) == 0 else { throw .last(.other("listen on the cluster port")) }
        try group.add(listener) { [unowned self] in acceptMembers(listener) }
    }

    /// When `advance` should be called again.
    var nextDeadline: Instant {
        greetings.isEmpty ? .distantFuture : loop.now.instant.advanced(byMilliseconds: Self.pollMilliseconds)
    }

    /// Closes connections that have not completed their handshake in time.
    func advance(to now: Instant) {
        for greeting in greetings.values where greeting.since.advanced(byMilliseconds: Self.greetingMilliseconds) <= now
        {
            refuse(greeting)
        }
    }

    private func acceptMembers(_ listener: Int32) {
        for _ in 0..<Self.acceptsPerTurnMax {
            guard let descriptor = group.accept(from: listener) else { return }
            guard greetings.count < Self.greetingsMax else {
                shared.counters.greetingsRefused.add(1, ordering: .relaxed)
                Socket.close(descriptor)
                continue
            }
            let greeting = Greeting(descriptor: descriptor, acceptor: self, since: loop.now.instant)
            do throws(SystemError) {
                try MemberSocket.prepare(descriptor)
                greeting.registration = try loop.add(descriptor, interest: .readable, handler: greeting)
                greetings[ObjectIdentifier(greeting)] = greeting
            } catch {
                Socket.close(descriptor)
            }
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

    /// Handles a connection's hello. `rest` is the bytes after it.
    fileprivate func greeted(
        _ greeting: Greeting,
        _ caller: Hello,
        rest: [UInt8],
        encryption: EncryptedConnection?
    ) {
        guard !shared.isIsolated else {
            if !exchange(&hasLoggedIsolation, with: true) { shared.control.post(.log(.refusedWithoutKey)) }
            return refuse(greeting)
        }
        guard caller.clusterName == shared.configuration.clusterName else {
            refuse(greeting)
            return
        }
        // These two give access to nothing: a relay's target has a handshake of its own.
        if caller.lane == .relay {
            release(greeting)
            return relays.accept(greeting.descriptor, to: caller.addressee, encryption: encryption)
        }
        if caller.lane == .probe {
            return caller.addressee == shared.configuration.own.id ? greeting.greetProbe() : refuse(greeting)
        }
        // Before all other lanes: a gateway's key opens none of them.
        if caller.lane == .gateway || encryption?.gatewayKey != nil {
            return greetedByGateway(greeting, caller, rest, encryption)
        }
        if caller.lane != .exchange { pass(greeting, caller, rest, encryption) }
    }

    fileprivate func pass(_ greeting: Greeting, _ caller: Hello, _ bytes: [UInt8], _ encryption: EncryptedConnection?) {
        release(greeting)
        deliver(
            ArrivingPeer(
                descriptor: greeting.descriptor,
                hello: caller,
                bytes: bytes,
                encryption: encryption?.handOff()
            )
        )
    }

    private func greetedByGateway(
        _ greeting: Greeting,
        _ caller: Hello,
        _ rest: [UInt8],
        _ encryption: EncryptedConnection?
    ) {
        let key = encryption?.gatewayKey.flatMap(shared.gateways.key(with:))
        guard caller.lane == .gateway, encryption == nil || key != nil else {
            shared.gateways.refusedCount.add(1, ordering: .relaxed)
            return refuse(greeting)
        }
        guard shared.gateways.reserveLink() else { return refuse(greeting) }
        release(greeting)
        let arriving = ArrivingGateway(
            descriptor: greeting.descriptor,
            hello: caller,
            key: key,
            bytes: rest,
            encryption: encryption?.handOff()
        )
        shared.workers[caller.gatewayWorker(of: shared.workers.count)].post(.gateway(arriving))
    }
}

/// An incoming connection that has not sent its hello yet, and so is untrusted.
private final class Greeting: EventHandler {
    static let bytesMax = 256 * 1024

    let descriptor: Int32
    let since: Instant
    private unowned let acceptor: PeerAcceptor
    var registration: Registration?
    private var input = ByteBuffer(capacity: 512)
    /// The hello of a membership exchange or a probe whose payload has not come yet.
    private var caller: Hello?
    private var output = TransmitBuffer()
    private let encryption: EncryptedConnection?

    init(descriptor: Int32, acceptor: PeerAcceptor, since: Instant) {
        self.descriptor = descriptor
        self.acceptor = acceptor
        self.since = since
        encryption = acceptor.shared.encryptor(.called).map { EncryptedConnection($0) }
    }

    override func ready(_ events: Ready) {
        guard registration != nil else { return }
        let received: Received
        do throws(LinkEncryptionError) {
            received =
                try encryption?.receive(descriptor, into: &input, max: 64 * 1024)
                ?? Socket.receive(descriptor, into: &input, max: 64 * 1024)
        } catch {
            refuse(error.cause)
            return
        }
        guard case .bytes = received, input.count <= Self.bytesMax else {
            acceptor.refuse(self)
            return
        }
        if encryption == nil, caller == nil, LinkEncryptor.isEncrypted(input.bytes) {
            refuse(.sealed)
            return
        }
        // The handshake's answer; a fresh socket takes it at once.
        _ = encryption?.send(descriptor, from: &output)
        do throws(MalformedBytes) {
            try take()
        } catch {
            acceptor.refuse(self)
        }
    }

    private func refuse(_ cause: EncryptionRefusal) {
        if let endpoint = try? Socket.peerEndpoint(of: descriptor) { acceptor.shared.refused(cause, at: endpoint) }
        acceptor.refuse(self)
    }

    private func take() throws(MalformedBytes) {
        while registration != nil, caller?.lane != .probe, let (kind, body, consumed) = try Frame.next(in: input.bytes)
        {
            switch (kind, caller) {
            case (.hello, nil):
                let hello = try Hello(body)
                caller = hello
                let rest = Array(input.bytes[consumed...])
                acceptor.greeted(self, hello, rest: rest, encryption: encryption)
            case (.exchange, let caller?):
                var reader = try ByteReader(behindFieldsOf: body)
                acceptor.pass(self, caller, Array(try reader.rest()), encryption)
            default:
                throw MalformedBytes()
            }
            if registration != nil { input.removeFirst(consumed) }
        }
        guard registration != nil, caller?.lane == .probe, input.count >= PathProbe.payloadBytes else { return }
        output.buffer.append(input.bytes)
        _ = MemberSocket.send(descriptor, &output, encryption)
        acceptor.refuse(self)
    }

    func greetProbe() {
        acceptor.shared.hello(on: .probe).append(to: &output.buffer)
        _ = MemberSocket.send(descriptor, &output, encryption)
    }
}
