import ClusterCore
import Encryption
import PeerProtocol
import Reactor

@testable import NodeRuntime

/// A cluster port with its acceptor and gossip I/O. Stands in for the control loop, and records what it is passed.
final class TestPeer: PeerAdmission, GossipOwner {
    struct Datagram: Equatable {
        var bytes: [UInt8]
        var source: Endpoint
        var isStreamed: Bool
    }

    let node: TestNode
    /// Where the TCP listener is.
    let endpoint: Endpoint
    /// Where the UDP socket is: a port that is free for TCP may be taken for UDP.
    let datagramEndpoint: Endpoint
    /// What `admit` returns.
    var admitted = PeerNumber(7)
    /// What this side of a membership exchange sends.
    var state: [UInt8] = []
    private(set) var exchanged: [[UInt8]] = []
    private(set) var datagrams: [Datagram] = []
    private(set) var links: [(peer: PeerNumber, bytes: [UInt8])] = []
    private(set) lazy var acceptor = PeerAcceptor(loop: node.loop, group: node.group, shared: node.shared) {
        [unowned self] in
        $0.dispatch(by: self, node.shared)
    }
    private(set) lazy var gossip = GossipIO(
        owner: self,
        loop: node.loop,
        shared: node.shared,
        datagrams: usesUDP ? datagramSocket : nil
    )
    private let listener: Int32
    private let datagramSocket: Int32
    private let usesUDP: Bool

    init(on loop: EventLoop, workers: Int = 1, usesUDP: Bool = true, keyRing: KeyRing? = nil) throws {
        self.usesUDP = usesUDP
        listener = try Socket.listen(on: anyPort)
        endpoint = try Socket.localEndpoint(of: listener)
        datagramSocket = try Socket.bindDatagrams(to: anyPort)
        datagramEndpoint = try Socket.localEndpoint(of: datagramSocket)
        node = TestNode(on: loop, cluster: endpoint, workers: workers, keyRing: keyRing)
        try gossip.start()
        try acceptor.start(on: listener)
    }

    deinit {
        Socket.close(listener)
        Socket.close(datagramSocket)
    }

    var hello: Hello { node.hello }

    func admit(_ caller: Hello) -> PeerNumber { admitted }

    func exchangeRequest() -> [UInt8] { state }

    func exchange(_ bytes: UnsafeRawBufferPointer) -> [UInt8] {
        exchanged.append(Array(bytes))
        return state
    }

    func acceptLink(
        _ descriptor: Int32,
        peer: PeerNumber,
        hello: Hello,
        bytes: [UInt8],
        encryption: EncryptedConnection.Handed?
    ) {
        links.append((peer, bytes))
        Socket.close(descriptor)
    }

    func acceptGossip(_ descriptor: Int32, bytes: [UInt8], encryption: EncryptedConnection?) {
        gossip.accept(descriptor, bytes: bytes, encryption: encryption)
    }

    func receive(datagram: UnsafeRawBufferPointer, from source: Endpoint, isStreamed: Bool, ageNanoseconds: UInt64) {
        datagrams.append(Datagram(bytes: Array(datagram), source: source, isStreamed: isStreamed))
    }
}
