import ClusterCore
import Encryption
import Reactor
import Testing

@testable import NodeRuntime

@Suite struct GossipIOTests {
    private func pair(usesUDP: Bool = true, isEncrypted: Bool = false) throws -> (TestPeer, TestPeer) {
        let loop = try EventLoop()
        let ring = isEncrypted ? randomKeyRing() : nil
        return (
            try TestPeer(on: loop, usesUDP: usesUDP, keyRing: ring),
            try TestPeer(on: loop, usesUDP: usesUDP, keyRing: ring)
        )
    }

    @Test func `a datagram leaves with the flush and arrives with its source`() throws {
        let (a, b) = try pair()
        a.gossip.send(datagram: [1, 2, 3], to: b.datagramEndpoint)
        a.gossip.flush()
        try b.node.run { !b.datagrams.isEmpty }
        #expect(b.datagrams == [.init(bytes: [1, 2, 3], source: a.datagramEndpoint, isStreamed: false)])
    }

    @Test func `a node with a cluster key drops and counts an unencrypted datagram`() throws {
        let loop = try EventLoop()
        let (a, b) = (try TestPeer(on: loop), try TestPeer(on: loop, keyRing: randomKeyRing()))
        a.gossip.send(datagram: Array(repeating: 1, count: 100), to: b.datagramEndpoint)
        a.gossip.flush()
        try b.node.run {
            b.gossip.publishStatistics()
            return b.node.shared.encryptionMetrics?.gossip.refused.isEmpty == false
        }
        #expect(b.datagrams.isEmpty)
    }

    @Test(arguments: [false, true])
    func `without a UDP socket datagrams travel over TCP in both directions`(isEncrypted: Bool) throws {
        let (a, b) = try pair(usesUDP: false, isEncrypted: isEncrypted)
        a.gossip.send(datagram: [1], to: b.endpoint)
        try b.node.run { !b.datagrams.isEmpty }
        b.gossip.send(datagram: [2], to: a.endpoint)
        try a.node.run { !a.datagrams.isEmpty }
        #expect(b.datagrams == [.init(bytes: [1], source: a.endpoint, isStreamed: false)])
        #expect(a.datagrams == [.init(bytes: [2], source: b.endpoint, isStreamed: false)])
        for peer in [a, b] { peer.gossip.closeStreams() }
    }

    @Test func `a node that uses UDP is told when a datagram came over TCP`() throws {
        let (a, b) = try pair()
        a.gossip.stream([1], to: b.endpoint)
        try b.node.run { !b.datagrams.isEmpty }
        #expect(b.datagrams == [.init(bytes: [1], source: a.endpoint, isStreamed: true)])
        for peer in [a, b] { peer.gossip.closeStreams() }
    }

    @Test(arguments: [false, true])
    func `a pull exchanges the states of both nodes`(isEncrypted: Bool) throws {
        let (a, b) = try pair(isEncrypted: isEncrypted)
        a.state = [1, 1]
        b.state = [2, 2]
        a.gossip.pull(from: b.endpoint)
        try a.node.run { !a.exchanged.isEmpty }
        #expect(b.exchanged == [a.state])
        #expect(a.exchanged == [b.state])
    }
}
