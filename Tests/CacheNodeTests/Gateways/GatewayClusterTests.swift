import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// Which cluster a gateway follows, and when it is cut off. A node's port is its address.
@Suite final class GatewayClusterTests {
    private enum Behavior { case serving, withoutLease, lateFeed, silent }

    private struct Node {
        var id: UInt64
        var cluster: String
        var behavior = Behavior.serving
    }

    private var nodes: [UInt16: Node] = [
        1: Node(id: 1, cluster: "a"), 2: Node(id: 2, cluster: "a"),
        3: Node(id: 3, cluster: "b"), 4: Node(id: 4, cluster: "b"),
    ]
    private var now = Instant(nanoseconds: 1_000_000_000)
    private var follower = GatewayClusterTests.follower(seeds: [], remembered: [], at: Instant(nanoseconds: 0), seed: 0)
    private var called: UInt16 = 0
    private var resolving: [HostAndPort] = []
    private var isAsked = false
    /// The names that do not resolve to the address with their port.
    private var records: [UInt16: [UInt16]] = [:]
    private var reports: [Bool] = []
    /// The nodes whose users the gateway has taken. Each sends its id as the level.
    private var userSources: [UInt64] = []

    private static func address(_ port: UInt16) -> Endpoint { Endpoint(.v4(1), port: port) }

    private static func follower(
        seeds: [UInt16],
        remembered: [UInt16],
        ids: [NodeID] = [],
        at now: Instant,
        seed: UInt64
    ) -> TopologyFollower {
        TopologyFollower(
            nodeGeneration: NodeGeneration(node: NodeID(high: 1, low: 1), generation: 1),
            name: "g",
            zone: "",
            seeds: seeds.map { HostAndPort(host: "seed", port: $0) },
            previous: KnownNodes(addresses: remembered.map(address), ids: ids),
            now: now,
            randomSeed: seed
        )
    }

    private var followed: String? { follower.topology.peers.dropFirst().first?.name }

    private func start(seeds: [UInt16], remembered: [UInt16] = [], ids: [NodeID] = [], seed: UInt64 = 1) {
        follower = Self.follower(seeds: seeds, remembered: remembered, ids: ids, at: now, seed: seed)
        (reports, resolving, isAsked) = ([], [], false)
        run(milliseconds: 200)
    }

    private func update(from sender: Node) -> TopologyUpdate {
        var update = TopologyUpdate()
        guard sender.behavior == .serving else { return update }
        update.version = 1
        update.clusterID = sender.cluster.utf8.first.map(UInt64.init)
        for (port, node) in nodes.sorted(by: { $0.key < $1.key }) where node.cluster == sender.cluster {
            let nodeGeneration = NodeGeneration(node: NodeID(high: 0, low: node.id), generation: 1)
            let (number, address) = (PeerNumber(UInt32(port)), Self.address(port))
            update.nodes.append(
                .init(
                    number: number,
                    nodeGeneration: nodeGeneration,
                    name: node.cluster,
                    cluster: address,
                    zone: "",
                    readsReplicas: false
                )
            )
        }
        update.routes = [.init(slice: 0, primary: update.nodes[0].number, epoch: 1)]
        update.owners = [update.nodes[0].number]
        return update
    }

    /// In steps of 10 ms. One name is resolved in each.
    private func run(milliseconds: Int, hasResponses: Bool = false) {
        for _ in 0..<milliseconds / 10 {
            now = now.advanced(byMilliseconds: 10)
            var effects: [TopologyFollower.Effect] = []
            if hasResponses { follower.noteResponse(at: now) }
            if !resolving.isEmpty {
                let name = resolving.removeFirst()
                follower.resolved(name, to: (records[name.port] ?? [name.port]).map(Self.address), now: now)
            }
            if let node = nodes[called], node.behavior != .silent, !isAsked {
                follower.connected(to: NodeID(high: 0, low: node.id), now: now, effects: &effects)
                follower.receive(users: ApplicationList(), level: node.id, effects: &effects)
            } else if let node = nodes[called], [.serving, .withoutLease].contains(node.behavior) {
                follower.receive(update(from: node), now: now, effects: &effects)
            } else if called != 0, nodes[called] == nil {
                called = 0
                follower.disconnected(now: now, effects: &effects)
            }
            follower.advance(to: now, effects: &effects)
            for effect in effects {
                switch effect {
                case .resolve(let name): resolving.append(name)
                case .connect(let address): (called, isAsked) = (address.port, false)
                case .disconnect: called = 0
                case .send: isAsked = true
                case .reportOtherCluster(_, let isFollowed): reports.append(isFollowed)
                case .adoptUsers(_, let level): userSources.append(level)
                case .publish(let topology):
                    #expect(topology.peers.count == 1 || !userSources.isEmpty, "the users come before the topology")
                case .adjustClock, .report: break
                }
            }
        }
    }

    @Test func `gateways that start beside two clusters follow most seeds, report the other, and spread`() {
        var ports: Set<UInt16> = []
        for seed in 1...20 as ClosedRange<UInt64> {
            start(seeds: seed % 2 == 0 ? [4, 3, 2] : [2, 3, 4], seed: seed)
            #expect(followed == "b" && reports == [false], "seed \(seed)")
            ports.insert(called)
        }
        #expect(ports == [3, 4])
    }

    @Test(arguments: [Behavior.serving, .withoutLease])
    private func `a gateway takes no users from a cluster that it ignores`(behavior: Behavior) {
        nodes[3]?.behavior = behavior
        for seed in 1...8 as ClosedRange<UInt64> { start(seeds: [1, 2, 3], seed: seed) }
        #expect(followed == "a")
        (nodes[1], nodes[2]) = (nil, nil)
        run(milliseconds: 2000)
        #expect(Set(userSources) == [1, 2])
    }

    @Test func `a gateway takes the users of a member without a lease, and of the cluster that it changes to`() {
        nodes = [1: Node(id: 1, cluster: "a")]
        start(seeds: [1])
        nodes[1]?.behavior = .withoutLease
        userSources = [0]
        run(milliseconds: 500)
        #expect(userSources.last == 1)
        nodes = [:]
        run(milliseconds: 20)
        nodes = [1: Node(id: 3, cluster: "b")]
        run(milliseconds: 1500)
        #expect(followed == "b" && userSources.last == 3)
    }

    @Test(arguments: [Behavior.serving, .withoutLease])
    private func `a gateway waits while its seeds are divided`(behavior: Behavior) {
        nodes[3]?.behavior = behavior
        start(seeds: [1, 3])
        run(milliseconds: 2000)
        #expect(followed == nil)
        nodes[3] = nil
        run(milliseconds: 500)
        #expect(followed == "a")
    }

    @Test func `one outdated seed does not move a gateway that is cut off`() {
        start(seeds: [1, 2, 3])
        (nodes[1], nodes[2]) = (nil, nil)
        run(milliseconds: 5000)
        #expect(followed == "a" && follower.condition == .cutOff)
    }

    @Test func `a gateway stays with its cluster while a node of it responds`() {
        let others = (nodes.removeValue(forKey: 3), nodes.removeValue(forKey: 4))
        start(seeds: [2, 3, 4])
        run(milliseconds: 200)
        (nodes[1], nodes[3], nodes[4]) = (nil, others.0, others.1)
        nodes[2]?.behavior = .withoutLease
        run(milliseconds: 3000)
        #expect(followed == "a" && follower.condition == .withoutQuorum)
        nodes[2] = nil
        run(milliseconds: 300)
        #expect(followed == "a")
        run(milliseconds: 1000)
        #expect(followed == "b" && follower.condition == .following && reports == [false, true])
    }

    @Test(arguments: [[], [9]] as [[UInt16]])
    func `another cluster at a former seed address is followed only once a seed names it`(record: [UInt16]) {
        start(seeds: [1])
        nodes = [:]
        run(milliseconds: 1200)
        (nodes[1], records[1]) = (Node(id: 3, cluster: "b"), record)
        run(milliseconds: 3000)
        #expect(followed == "a" && follower.condition == .cutOff && reports == [false])
        records[1] = [1]
        run(milliseconds: 1500)
        #expect(followed == "b")
    }

    @Test(arguments: [true, false])
    func `after a restart, another cluster at a remembered address is ignored`(hasIDs: Bool) {
        start(seeds: [1])
        let ids = hasIDs ? follower.knownNodes.ids : []
        nodes[2] = nodes.removeValue(forKey: 3)
        for seed in 1...8 as ClosedRange<UInt64> {
            start(seeds: [1], remembered: [1, 2], ids: ids, seed: seed)
            if !hasIDs { run(milliseconds: 1000) }
            #expect(followed == "a", "seed \(seed)")
        }
    }

    /// Starts as after a kill of the present follower.
    private func resume(seeds: [UInt16], seed: UInt64, saved: KnownNodes) {
        var saved = saved
        (saved.isSaved, saved.seeds) = (true, [])
        follower = TopologyFollower(
            nodeGeneration: NodeGeneration(node: NodeID(high: 1, low: 1), generation: 1),
            name: "g",
            zone: "",
            seeds: seeds.map { HostAndPort(host: "seed", port: $0) },
            previous: saved,
            now: now,
            randomSeed: seed
        )
        (reports, resolving, isAsked) = ([], [], false)
        run(milliseconds: 3000)
    }

    @Test(arguments: [([7, 8, 9], "a"), ([3, 8, 9], "a"), ([3, 4, 9], "b")] as [([UInt16], String)])
    func `after a kill, the saved cluster yields only to most of the seeds`(seeds: [UInt16], cluster: String) {
        start(seeds: [1])
        let saved = follower.knownNodes
        for seed in 1...8 as ClosedRange<UInt64> {
            resume(seeds: seeds, seed: seed, saved: saved)
            #expect(followed == cluster && follower.condition == .following, "seed \(seed)")
        }
    }

    @Test func `a cluster whose nodes were all replaced is recognized by its id`() {
        start(seeds: [1])
        let saved = follower.knownNodes
        nodes = [7: Node(id: 7, cluster: "a")]
        resume(seeds: [7, 8, 9], seed: 1, saved: saved)
        #expect(followed == "a" && reports.isEmpty)
    }

    @Test func `remembered nodes come before the seeds`() {
        start(seeds: [1], remembered: [3, 4])
        #expect(followed == "b" && reports.isEmpty)
    }

    @Test func `a gateway forgets its nodes when its seeds change`() {
        let nodes = [Self.address(1)]
        func remembered(seeds: [String], after earlier: [String]) -> [Endpoint] {
            ClusterChoice(seeds: seeds, previous: KnownNodes(addresses: nodes, seeds: earlier), rules: .all).addresses
        }
        #expect(remembered(seeds: ["b:1", "a:1"], after: ["a:1", "b:1"]) == nodes)
        #expect(remembered(seeds: ["b:1"], after: ["a:1", "b:1"]).isEmpty)
        #expect(remembered(seeds: ["b:1"], after: []) == nodes)
    }

    @Test func `a cluster that was recreated at the same addresses is found`() {
        start(seeds: [1])
        nodes = [:]
        run(milliseconds: 20)
        nodes = [1: Node(id: 5, cluster: "c"), 2: Node(id: 6, cluster: "d", behavior: .withoutLease)]
        run(milliseconds: 1500)
        #expect(followed == "c" && reports.last == true)
    }

    @Test func `a node that has joined the cluster is followed without a report`() {
        nodes = [1: Node(id: 1, cluster: "a")]
        start(seeds: [1, 5])
        run(milliseconds: 200)
        nodes[5] = Node(id: 5, cluster: "a")
        nodes[1]?.behavior = .withoutLease
        run(milliseconds: 200)
        #expect(called == 5 && follower.condition == .following && reports.isEmpty)
    }

    @Test func `a late topology does not cut off a gateway whose nodes respond`() {
        start(seeds: [1])
        for (behavior, hasResponses) in [(Behavior.lateFeed, false), (.silent, true)] {
            for port in [1, 2] as [UInt16] { nodes[port]?.behavior = behavior }
            for _ in 0..<40 {
                run(milliseconds: 100, hasResponses: hasResponses)
                #expect(follower.condition == .following && !follower.topology.isCutOff)
            }
        }
        run(milliseconds: 2500)
        #expect(follower.condition == .cutOff && follower.topology.isCutOff)
    }
}
