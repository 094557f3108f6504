import CacheNode
import ClusterControl
import ClusterCore
import Membership
import PeerProtocol
import Reactor
import Synchronization
import Testing

@testable import NodeRuntime

@Suite struct RelayServerTests {
    private static let targetID = NodeID(high: 9, low: 9)

    private func member(_ id: NodeID, at endpoint: Endpoint) -> Topology.Peer {
        Topology.Peer(
            number: PeerNumber(2),
            nodeGeneration: NodeGeneration(node: id, generation: 1),
            name: "n2",
            cluster: endpoint
        )
    }

    /// Asks `relay`, whose only other member is `target`, for a connection to a node.
    private func call(_ node: NodeID, through relay: TestPeer, beside target: TestPeer) throws -> TestConnection {
        let peers = [member(Self.targetID, at: target.endpoint)]
        let topology = Topology(
            version: 1,
            own: PeerNumber(1),
            ringHash: 0,
            peers: peers,
            primaries: [],
            epochs: [],
            ownerCount: 1,
            desired: []
        )
        relay.node.shared.relays.topology.withLock { $0 = topology }
        var hello = relay.node.shared.hello(on: .relay)
        hello.addressee = node
        let connection = try TestConnection(to: relay.endpoint)
        try connection.send(to: relay.node) { hello.append(to: &$0) }
        try relay.node.run { connection.isClosed() || !connection.received.isEmpty }
        return connection
    }

    @Test func `bytes reach the member unchanged, and its close reaches the caller`() throws {
        let loop = try EventLoop()
        let (relay, target) = (try TestPeer(on: loop), try TestPeer(on: loop))
        let connection = try call(Self.targetID, through: relay, beside: target)
        #expect(relay.node.shared.relays.statistics.connections == 1)
        try connection.send(to: relay.node) { buffer in
            relay.node.shared.hello(on: .control).append(to: &buffer)
            buffer.append([1, 2, 3] as [UInt8])
        }
        try relay.node.run { connection.isClosed() }
        #expect(target.links.map(\.bytes) == [[1, 2, 3]])
        #expect(relay.node.shared.relays.statistics.connections == 0)
    }

    @Test func `a call for a node that is no member is closed`() throws {
        let loop = try EventLoop()
        let (relay, target) = (try TestPeer(on: loop), try TestPeer(on: loop))
        let connection = try call(NodeID(high: 8, low: 8), through: relay, beside: target)
        #expect(connection.isClosed() && connection.received.isEmpty)
    }

    @Test(arguments: [false, true], [false, true])
    func `only the node that a probe names echoes it`(isEncrypted: Bool, isNamed: Bool) throws {
        let peer = try TestPeer(on: EventLoop(), keyRing: isEncrypted ? randomKeyRing() : nil)
        let prober = PathProber(loop: peer.node.loop, shared: peer.node.shared)
        let id = isNamed ? peer.node.shared.configuration.own.id : Self.targetID
        prober.start(PathProbe(target: member(id, at: peer.endpoint), relay: nil, milliseconds: 60_000))
        try peer.node.run { prober.nextDeadline.nanoseconds == 0 }
        let outcomes = prober.takeResults(now: peer.node.loop.now.instant).map { $0.outcome }
        #expect(outcomes == [isNamed ? .passes : .fails])
    }
}
