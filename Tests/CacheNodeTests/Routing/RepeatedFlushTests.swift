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

    // MARK: - Tenants

    private func flush(_ cluster: TestCluster, tenant: UInt32) -> FlushExecution {
        let flush = SliceFlush(exptime: 0, tenant: tenant, cluster.now)
        return cluster.change(0) { $0.flush(Keys.slice, flush, origin: Origin(worker: 0, link: 0, id: 0), &$1) }
    }

    @Test func `a tenant's flush is skipped once the replicas have the one before`() throws {
        let cluster = try TestCluster.inSync(2)
        #expect(flush(cluster, tenant: 7) == .awaitsReplicas)
        #expect(flush(cluster, tenant: 7) == .awaitsReplicas)
        try cluster.run()
        #expect(flush(cluster, tenant: 7) == .done)
        #expect(cluster.network.isEmpty)
    }

    /// `key` belongs to tenant 0.
    @Test(arguments: [0, 7] as [UInt32])
    func `only a tenant's own writes make its next flush necessary`(tenant: UInt32) throws {
        let cluster = try TestCluster.inSync(2)
        #expect(flush(cluster, tenant: tenant) == .awaitsReplicas)
        try cluster.run()
        cluster.request(0, .set, key, "new")
        #expect(flush(cluster, tenant: tenant) == (tenant == 0 ? .awaitsReplicas : .done))
        try cluster.run()
        #expect(cluster.content(1).isEmpty == (tenant == 0))
    }

    @Test func `a tenant's flush stands neither for another tenant's nor for a whole one`() throws {
        let cluster = try TestCluster.inSync(2)
        for tenant in [7, 0] as [UInt32] {
            #expect(flush(cluster, tenant: tenant) == .awaitsReplicas)
            try cluster.run()
        }
        #expect(cluster.request(0, .flush, []) == .pending)
    }

    @Test func `a tenant's flush does not outlast its primary's service`() throws {
        let cluster = try TestCluster.inSync(2)
        #expect(flush(cluster, tenant: 0) == .awaitsReplicas)
        try cluster.settle([1, 0])
        cluster.request(1, .set, key, "new")
        try cluster.settle([0, 1])
        #expect(flush(cluster, tenant: 0) == .awaitsReplicas)
        #expect(cluster.content(0).isEmpty)
    }
}
