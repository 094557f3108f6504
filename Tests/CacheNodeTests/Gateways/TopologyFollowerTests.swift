import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// A gateway that follows one node's feed.
@Suite final class TopologyFollowerTests {
    private let node = TestWorker()
    private var feed = TopologyFeed()
    private var follower: TopologyFollower
    private var isReachable = true
    private var updates: [TopologyUpdate] = []

    init() {
        follower = TopologyFollower(
            nodeGeneration: TestWorker.nodeGeneration(PeerNumber(9)),
            name: "g",
            zone: "",
            seeds: [],
            previous: KnownNodes(addresses: [Endpoint(.v4(1), port: 1)]),
            now: node.now.instant,
            randomSeed: 1
        )
    }

    private func run(milliseconds: Int) throws {
        for _ in 0..<milliseconds {
            node.pass(1)
            var effects: [TopologyFollower.Effect] = []
            let now = node.now.instant
            feed.advance(node.plane.topology, &node.turn)
            if let (_, body, _) = try Frame.next(in: node.turn.bytes.bytes), isReachable {
                updates.append(try TopologyUpdate(body))
                follower.receive(try TopologyUpdate(body), now: now, effects: &effects)
            }
            node.turn.removeAll()
            follower.advance(to: now, effects: &effects)
            while !effects.isEmpty {
                switch effects.removeFirst() {
                case .connect where isReachable:
                    follower.connected(to: TestWorker.nodeGeneration(TestWorker.own).node, now: now, effects: &effects)
                case .connect: follower.disconnected(now: now, effects: &effects)
                case .disconnect: feed.end(1)
                case .send(let request):
                    feed.serve(request, link: 1, node.plane.topology, &node.turn)
                default: break
                }
            }
        }
    }

    private func primary(of slice: Int) -> String? { follower.topology.peer(follower.topology.primaries[slice])?.name }

    @Test func `after the first update only changed slices are sent`() throws {
        try run(milliseconds: 1000)
        #expect(follower.condition == .following)
        #expect(updates.map(\.routes.count) == [Slice.count, 0, 0, 0])
        #expect(follower.topology.peers.map(\.name) == ["g", "n1"])
        node.publish(7, PeerNumber(3))
        try run(milliseconds: 2)
        #expect(updates.last?.routes.map(\.slice) == [7])
        #expect([primary(of: 6), primary(of: 7)] == ["n1", "n3"])
    }

    private func publish(_ settings: CacheAsideSettings) throws {
        let old = node.plane.topology
        let new = Topology(
            version: old.version + 1,
            own: old.own,
            ringHash: old.ringHash,
            peers: old.peers,
            primaries: old.primaries,
            epochs: old.epochs,
            ownerCount: old.ownerCount,
            desired: old.desired,
            cacheAside: settings
        )
        node.plane.adopt(new, &node.turn)
        try run(milliseconds: 60)
    }

    @Test func `the gateway follows the cache-aside settings, although no slice changes`() throws {
        try run(milliseconds: 20)
        let changes = [["page:", "user:"], ["*"], []].map { CacheAsideSettings(prefixes: $0) }
        for settings in changes + [
            CacheAsideSettings(prefixes: ["*"], waitMilliseconds: 0, windowMilliseconds: 600_000)
        ] {
            try publish(settings)
            #expect(follower.topology.cacheAside == settings && updates.last?.routes == [])
        }
        try run(milliseconds: 340)
        #expect(updates.last?.nodes == [] && follower.topology.cacheAside.isOn, "a heartbeat changes nothing")
    }

    @Test func `a gateway is cut off only while no node responds`() throws {
        try run(milliseconds: 100)
        node.turn.context.leaseUntil = node.now.instant
        try run(milliseconds: 1000)
        #expect(follower.condition == .withoutQuorum && !follower.topology.isCutOff)
        isReachable = false
        try run(milliseconds: 1200)
        #expect(follower.condition == .cutOff && follower.topology.isCutOff)
        (isReachable, node.turn.context.leaseUntil) = (true, .distantFuture)
        try run(milliseconds: 200)
        #expect(follower.condition == .following && !follower.topology.isCutOff)
    }

    @Test func `only a gateway that asks gets the applications' prefixes, and sessions without cache-aside`() throws {
        let (protecting, sessions) = (CacheAsideSettings().withShop(["*"]), SessionPrefixes(["sid:"]))
        for settings in [protecting, CacheAsideSettings()] {
            node.adopt(settings, sessions: sessions)
            try run(milliseconds: 300)
            #expect(follower.topology.cacheAside == settings && follower.topology.sessions == sessions)

            node.turn.removeAll()
            feed.serve(TopologyRequest(knownVersion: 0), link: 2, node.plane.topology, &node.turn)
            let (_, body, _) = try #require(try Frame.next(in: node.turn.bytes.bytes))
            let update = try TopologyUpdate(body)
            #expect(!update.nodes.isEmpty && !update.cacheAside.isOn && update.sessions.isEmpty)
            node.turn.removeAll()
        }
    }
}
