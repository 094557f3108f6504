import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct SharedEvictionTests {
    private let cluster: TestCluster
    private let key = Keys.all[0]

    init() throws { try self.init(rules: .all) }

    private init(rules: ReplicationRules) throws {
        var configuration = ReplicationConfiguration()
        configuration.rules = rules
        cluster = try TestCluster.pulling(configuration)
        cluster.request(0, .set, key, "value")
        try cluster.run()
    }

    /// Evicts the key on a node, which sends its report.
    private func evict(at index: Int) {
        let (hash, now) = (KeyHash.hash(key), cluster.now)
        cluster.change(index) { shard, _ in
            var version: UInt64 = 0
            shard.store.visit(hash: hash, now: now) { version = $0.version }
            _ = shard.store.evict(Eviction(hash: hash, version: version), keepsRead: false, isRecorded: true, now: now)
        }
        cluster.advance(index)
    }

    @Test(arguments: [0, 1])
    func `the other node follows an eviction, and does not report it back`(index: Int) throws {
        evict(at: index)
        try cluster.run()
        #expect(cluster.content(1 - index).isEmpty)
        cluster.advance(1 - index)
        #expect(cluster.network.isEmpty)
    }

    @Test func `a late report leaves a newer write alone`() throws {
        evict(at: 1)
        cluster.request(0, .set, key, "newer")
        try cluster.run()
        #expect(cluster.content(0).count == 1)
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test func `the primary restores an item once for each read`() throws {
        cluster.request(0, .get, key)
        evict(at: 1)
        try cluster.run()
        #expect(cluster.content(1).count == 1)
        evict(at: 1)
        try cluster.run()
        #expect(cluster.content(0).isEmpty && cluster.content(1).isEmpty)
    }

    @Test func `a primary that does not overrule its replica loses a read item`() throws {
        let suite = try Self(rules: .without(\.overrulesEvictions))
        suite.cluster.request(0, .get, key)
        suite.evict(at: 1)
        try suite.cluster.run()
        #expect(suite.cluster.content(0).isEmpty && suite.cluster.content(1).isEmpty)
    }

    @Test func `a read repairs a replica whose report was lost`() throws {
        evict(at: 1)
        cluster.network = []
        cluster.request(0, .get, key)
        cluster.pass(50)
        for index in [0, 1] {
            cluster.advance(index)
            try cluster.run()
        }
        #expect(cluster.content(0).count == 1)
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test(arguments: [RequestFrame.Verb.replace, .append, .prepend, .compareAndSet, .increment, .decrement, .touch])
    func `a write that is refused for an evicted key removes it at the replica first`(verb: RequestFrame.Verb) throws {
        evict(at: 0)
        cluster.network = []
        #expect(cluster.request(0, verb, key, "1") == .pending)
        try cluster.run()
        #expect(cluster.content(1).isEmpty)
        #expect(cluster.request(0, verb, key, "1") != .pending, "the tombstone shows that the replica has no item")
    }
}
