import Accounts
import ClusterCore
import Encryption
import PeerProtocol
import Reactor
import Testing

@testable import NodeRuntime

@Suite struct PeerAcceptorTests {
    private func call(
        _ peer: TestPeer,
        lane: Hello.Lane,
        worker: UInt8 = 0,
        cluster: String = TestNode.clusterName,
        then rest: [UInt8] = []
    ) throws -> TestConnection {
        let hello = Hello(
            clusterName: cluster,
            node: NodeID(high: 2, low: 2),
            generation: 1,
            lane: lane,
            worker: worker
        )
        let connection = try TestConnection(to: peer.endpoint)
        try connection.send(to: peer.node) { buffer in
            hello.append(to: &buffer)
            buffer.append(rest)
        }
        return connection
    }

    @Test func `a control connection is passed on with the bytes behind its hello`() throws {
        let peer = try TestPeer(on: EventLoop())
        let connection = try call(peer, lane: .control, then: [1, 2, 3])
        try peer.node.run { connection.isClosed() }
        #expect(peer.links.map(\.peer) == [peer.admitted])
        #expect(peer.links.map(\.bytes) == [[1, 2, 3]])
        #expect(peer.acceptor.nextDeadline == .distantFuture)
    }

    @Test func `a data connection goes to the worker that the caller's index selects`() throws {
        let peer = try TestPeer(on: EventLoop(), workers: 2)
        let workers = peer.node.shared.workers
        let connection = try call(peer, lane: .data, worker: 3)
        try peer.node.run { !workers[1].mailbox.isEmpty }
        #expect(!connection.isClosed())
        var callers: [PeerNumber] = []
        for case .link(let descriptor, let number, _, _, _) in workers[1].mailbox.drain() {
            callers.append(number)
            Socket.close(descriptor)
        }
        #expect(callers == [peer.admitted])
        #expect(workers[0].mailbox.isEmpty)
    }

    @Test func `a caller from another cluster is disconnected`() throws {
        let peer = try TestPeer(on: EventLoop())
        let connection = try call(peer, lane: .control, cluster: "other")
        try peer.node.run { connection.isClosed() }
        #expect(peer.links.isEmpty)
    }

    @Test func `a caller that is not admitted is disconnected`() throws {
        let peer = try TestPeer(on: EventLoop())
        peer.admitted = .none
        let connection = try call(peer, lane: .control)
        try peer.node.run { connection.isClosed() }
        #expect(peer.links.isEmpty)
    }

    @Test(arguments: [Hello.Lane.control, .data, .exchange, .gossip, .gateway])
    func `a gateway's key opens none of the members' lanes`(_ lane: Hello.Lane) throws {
        let peer = try TestPeer(on: EventLoop(), keyRing: randomKeyRing())
        let (shared, material) = (peer.node.shared, [UInt8](repeating: 3, count: GatewayKey.bytes))
        let key = try GatewayKey(name: "web", tenants: "*", rights: "read,write,flush,list", material: material)
        shared.gateways.adopt([key])
        let ring = KeyRing(try #require(ClusterKey(material: material)))
        var encryptor = LinkEncryptor(.caller, ring: ring, clusterName: TestNode.clusterName, secret: material)
        let connection = try TestConnection(to: peer.endpoint)
        try connection.send(to: peer.node) { $0.append(encryptor.greeting) }
        try peer.node.run { !connection.isClosed() && !connection.received.isEmpty }
        try connection.send(to: peer.node) { buffer in
            var input = ByteBuffer()
            var plain = ByteBuffer()
            var hello = ByteBuffer()
            input.append(connection.received)
            try? encryptor.decrypt(&input, into: &plain, answer: &buffer)
            let node = NodeID(high: 2, low: 2)
            Hello(clusterName: TestNode.clusterName, node: node, generation: 1, lane: lane, worker: 0).append(
                to: &hello
            )
            encryptor.encrypt(hello.bytes, into: &buffer)
        }
        try peer.node.run { connection.isClosed() || !shared.workers[0].mailbox.isEmpty }
        var admitted: [GatewayKey?] = []
        for case .gateway(let arriving) in shared.workers[0].mailbox.drain() {
            admitted.append(arriving.key)
            Socket.close(arriving.descriptor)
        }
        #expect(admitted == (lane == .gateway ? [key] : []))
        #expect(shared.gateways.statistics.refusedLinks == (lane == .gateway ? 0 : 1))
        #expect(peer.links.isEmpty && peer.exchanged.isEmpty)
    }

    @Test func `a node with a cluster key refuses and counts an unencrypted caller`() throws {
        let peer = try TestPeer(on: EventLoop(), keyRing: randomKeyRing())
        let connection = try call(peer, lane: .control, then: Array(repeating: 0, count: 200))
        try peer.node.run { connection.isClosed() }
        #expect(peer.links.isEmpty)
        #expect(peer.node.shared.encryptionMetrics?.connectionsRefused.values.reduce(0, +) == 1)
    }

    @Test func `a silent caller is disconnected when its handshake times out`() throws {
        let peer = try TestPeer(on: EventLoop())
        let connection = try TestConnection(to: peer.endpoint)
        try peer.node.run { peer.acceptor.nextDeadline != .distantFuture }
        let acceptedAt = peer.node.loop.now.instant
        peer.acceptor.advance(to: acceptedAt.advanced(byMilliseconds: PeerAcceptor.greetingMilliseconds - 1))
        #expect(peer.acceptor.nextDeadline != .distantFuture)
        peer.acceptor.advance(to: acceptedAt.advanced(byMilliseconds: PeerAcceptor.greetingMilliseconds))
        #expect(peer.acceptor.nextDeadline == .distantFuture)
        try peer.node.run { connection.isClosed() }
    }
}
