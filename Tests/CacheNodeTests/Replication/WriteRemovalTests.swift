import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct WriteRemovalTests {
    private let keys = Keys.all

    /// The reasons at the primary and at its replica.
    private func reasons(_ key: [UInt8], _ cluster: TestCluster) throws -> [RemovalReason?] {
        try cluster.run()
        return (0..<2).map { index in
            cluster.change(index) { shard, turn in
                key.withUnsafeBytes { shard.store.lastRemoval(hash: KeyHash.hash(key), key: $0, now: turn.now)?.reason }
            }
        }
    }

    @Test func `the primary and its replica name a delete, an oversized value and an expiry in the past`() throws {
        let cluster = try TestCluster.inSync(2)
        for key in keys.prefix(3) { cluster.request(0, .set, key, "a") }
        cluster.request(0, .delete, keys[0])
        cluster.request(0, .discard, keys[1], delta: keys[1].withUnsafeBytes { RequestFrame(oversized: $0).delta })
        cluster.request(0, .touch, keys[2], exptime: -1)
        #expect(try reasons(keys[0], cluster) == [.deleted, .deleted])
        #expect(try reasons(keys[1], cluster) == [.tooLarge, .tooLarge])
        #expect(try reasons(keys[2], cluster) == [.pastExpiry, .pastExpiry])
    }

    @Test(arguments: [RequestFrame.Verb.delete, .replace, .increment, .discard])
    func `a tombstone of a missing key gives no reason, and changes none`(_ verb: RequestFrame.Verb) throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[1], "a", exptime: -1)
        for key in keys.prefix(2) { cluster.request(0, verb, key, delta: 1) }
        #expect(try reasons(keys[0], cluster) == [nil, nil])
        #expect(try reasons(keys[1], cluster) == [.pastExpiry, .pastExpiry])
    }

    @Test func `an abandoned write that removes a newer item does not bring back an earlier reason`() throws {
        let cluster = try TestCluster.inSync(2)
        for verb in [RequestFrame.Verb.set, .delete, .set, .discard] { cluster.request(0, verb, keys[0]) }
        #expect(try reasons(keys[0], cluster) == [nil, nil])
    }

    @Test func `gets and touching gets count as misses, and inspections do not`() throws {
        let cluster = try TestCluster.inSync(2)
        for verb in [RequestFrame.Verb.set, .delete] { cluster.request(0, verb, keys[0]) }
        try cluster.run()
        for verb in [RequestFrame.Verb.get, .getAndTouch, .metaGet, .inspect] { cluster.request(0, verb, keys[0]) }
        cluster.request(0, .get, keys[1])
        let counts = cluster.change(0) { shard, _ in shard.store.removals.missCounts() }
        #expect(counts[0, .deleted] == 3 && counts[0, .unknown] == 1)
    }
}
