import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct RepeatedFlushTests {
    private let key = Keys.all[0]

    private func flushed(_ count: Int = 2) throws -> TestCluster {
        let cluster = try TestCluster.inSync(count)
        #expect(cluster.request(0, .flush, []) == .pending)
        try cluster.run()
        return cluster
    }

    @Test func `a slice without a write since its last flush is not flushed again`() throws {
        let cluster = try flushed()
        #expect(cluster.request(0, .flush, []) == .done(.done, []))
        #expect(cluster.network.isEmpty)
    }

    @Test func `a flush waits while a replica lacks the one before`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .flush, [])
        #expect(cluster.request(0, .flush, []) == .pending)
    }

    @Test func `an item that only the replica has kept is flushed`() throws {
        let cluster = try flushed()
        cluster.request(0, .set, key, "old")
        try cluster.run()
        let isEmpty = cluster.change(0) { shard, _ in shard.store.drop(slice: Keys.slice, limit: 10) }
        #expect(isEmpty && cluster.content(1).count == 1)
        #expect(cluster.request(0, .flush, []) == .pending)
        try cluster.run()
        #expect(cluster.content(1).isEmpty)
    }

    @Test func `a flush cancels a delayed one, and a delayed one is never skipped`() throws {
        let cluster = try flushed()
        #expect(cluster.request(0, .flush, [], exptime: 100) == .pending)
        try cluster.run()
        #expect(cluster.request(0, .flush, []) == .pending)
    }

    @Test func `a delayed flush that is due at the primary does not replace a flush`() throws {
        let cluster = try flushed()
        cluster.request(0, .set, key, "old")
        cluster.request(0, .flush, [], exptime: 1)
        try cluster.run()
        cluster.pass(2000)
        cluster.change(0) { shard, turn in shard.store.settle(slice: Keys.slice, now: turn.now) }
        #expect(cluster.request(0, .flush, []) == .pending)
    }

    @Test func `a new primary does not rely on its predecessor's flush`() throws {
        let cluster = try flushed()
        try cluster.settle([1, 0])
        #expect(cluster.serves(1))
        #expect(cluster.request(1, .flush, []) == .pending)
        try cluster.settle([0, 1])
        #expect(cluster.request(0, .flush, []) == .pending)
    }
}
