import ClusterCore
import PeerProtocol
import Reactor
import Sealing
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

    @Test func `a node with a cluster key refuses and counts an unencrypted caller`() throws {
        let peer = try TestPeer(on: EventLoop(), keyRing: randomKeyRing())
        let connection = try call(peer, lane: .control, then: Array(repeating: 0, count: 200))
        try peer.node.run { connection.isClosed() }
        #expect(peer.links.isEmpty)
        #expect(peer.node.shared.sealingFigures?.connectionsRefused.values.reduce(0, +) == 1)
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
