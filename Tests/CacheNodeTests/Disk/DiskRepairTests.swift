import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// Items that one node's disk has lost.
@Suite struct DiskRepairTests {
    private let key = Keys.all[0]
    private let hit = Result.done(.hit, Array("a".utf8))

    /// All nodes have the key on disk, and then some lose its record.
    private func losing(at losers: [Int], of count: Int = 2) throws -> TestCluster {
        let cluster = TestCluster(count, hasDisks: true)
        cluster.want(Array(0..<count))
        cluster.start(Array(0..<count))
        try cluster.run()
        cluster.request(0, .set, key, "a")
        try cluster.run()
        for index in 0..<count { cluster.demote(index, [key]) }
        for index in losers {
            let item = try #require(cluster.look(index) { $0.diskItem(hash: KeyHash.hash(key), now: cluster.now) })
            cluster.change(index) { shard, _ in shard.discard(unreadable: item, now: cluster.now) }
        }
        return cluster
    }

    /// Delivers all frames, and reads the records that they ask for.
    private func deliver(_ cluster: TestCluster) throws {
        try cluster.run()
        for index in cluster.nodes.indices { for _ in 0..<2 { cluster.advanceDisk(index) } }
        try cluster.run()
    }

    @Test(arguments: [RequestFrame.Verb.get, .add])
    func `a request waits until the replica has supplied the item`(verb: RequestFrame.Verb) throws {
        let cluster = try losing(at: [0])
        for _ in 0..<3 { #expect(cluster.request(0, verb, key) == .later) }
        #expect(cluster.network.count == 1)
        try deliver(cluster)
        #expect(cluster.request(0, verb, key) == (verb == .get ? hit : .done(.notStored, [])))
        #expect(cluster.content(0) == cluster.content(1))
    }

    @Test(arguments: [0, 1])
    func `an item that nobody asks for is repaired, also if the first request is lost`(node: Int) throws {
        let cluster = try losing(at: [node])
        cluster.advance(node)
        #expect(cluster.take(to: 1 - node).map(\.kind) == [.repair])
        cluster.pass(ItemRepairs.retryMilliseconds)
        cluster.advance(node)
        try deliver(cluster)
        #expect(cluster.content(0) == cluster.content(1) && cluster.content(0).count == 1)
        #expect(cluster.look(node) { $0.features.isQuiet })
    }

    @Test func `a node that does not answer is asked for an item less and less often`() throws {
        let cluster = try losing(at: [0])
        for _ in 0..<50 {
            cluster.advance(0)
            cluster.pass(ItemRepairs.retryMilliseconds)
        }
        let count = cluster.take(to: 1).count { $0.kind == .repair }
        #expect((ItemRepairs.promptRequestsMax..<20).contains(count))
    }

    @Test(arguments: [RequestFrame.Verb.set, .delete])
    func `a late copy does not undo a write`(verb: RequestFrame.Verb) throws {
        let cluster = try losing(at: [0])
        cluster.request(0, .get, key)
        try cluster.run()
        for _ in 0..<2 { cluster.advanceDisk(1) }
        let copy = try #require(cluster.take(to: 0).first)
        cluster.request(0, verb, key, verb == .set ? "b" : "")
        try cluster.run()
        try cluster.deliver(copy)
        #expect(cluster.request(0, .get, key) == (verb == .set ? .done(.hit, Array("b".utf8)) : .done(.miss, [])))
    }

    @Test func `the second replica is asked if the first has lost the item too`() throws {
        let cluster = try losing(at: [0, 1], of: 3)
        cluster.request(0, .get, key)
        try deliver(cluster)
        #expect(cluster.request(0, .get, key) == hit)
    }

    @Test func `an item that no node can read is evicted at all of them`() throws {
        let cluster = try losing(at: [0])
        cluster.nodes[1].disk?.isUnreadable = true
        cluster.request(0, .get, key)
        try deliver(cluster)
        #expect(cluster.request(0, .get, key) == .done(.miss, []))
        cluster.advance(0)
        try cluster.run()
        for index in 0..<2 { #expect(cluster.look(index) { $0.storeStatistics.items } == 0) }
    }

    @Test func `a comparison leaves the healthy copy alone`() throws {
        let cluster = try losing(at: [0])
        cluster.change(0) { $0.interrupt(cluster.nodes[1].number, &$1) }
        try cluster.run()
        try cluster.pullOnce()
        #expect(cluster.look(1) { $0.counters.comparedEqual } == 1)
        #expect(cluster.content(1).count == 1)
    }
}
