import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode
@testable import CacheStore

/// A primary and a replica whose items are on disk.
@Suite struct DiskReplicationTests {
    private let keys = Keys.all

    /// The replica has missed three sets and a delete, and is offered the slice. All items are on disk.
    private func returning(byInventory: Bool) throws -> TestCluster {
        var configuration = ReplicationConfiguration.primaryReads
        if byInventory { (configuration.changedKeysMax, configuration.inventoryMax) = (2, 5) }
        let cluster = try TestCluster.pulling(configuration, hasDisks: true)
        try cluster.fillAndFence()
        for key in keys.prefix(3) { cluster.request(0, .set, key, "new") }
        for index in 0..<2 { cluster.demote(index, keys) }
        cluster.request(0, .delete, keys[3])
        try cluster.offerAgain()
        return cluster
    }

    /// - Parameter whileReading: runs after each request for a part, once the primary's disk has read the records.
    private func resync(_ cluster: TestCluster, whileReading: () -> Void = {}) throws {
        for _ in 0..<30 where !cluster.recordProposals() {
            try cluster.pullOnce()
            cluster.advanceDisk(0)
            whileReading()
            cluster.advanceDisk(0)
            try cluster.run()
        }
        #expect(cluster.isInSync(1))
        #expect(cluster.content(1) == cluster.content(0))
    }

    private func statistics(_ cluster: TestCluster, _ index: Int) -> StoreStatistics {
        cluster.look(index) { $0.storeStatistics }
    }

    @Test(arguments: [false, true])
    func `a resync reads and sends only the records that differ`(byInventory: Bool) throws {
        let cluster = try returning(byInventory: byInventory)
        try resync(cluster)
        #expect(cluster.content(1).count == keys.count - 1)
        #expect(cluster.look(1) { $0.counters.repairsUnavailable } == (byInventory ? 1 : 0))
        #expect(cluster.look(0) { $0.counters.snapshotBytes } < 1000)
        #expect((1...3).contains(cluster.nodes[0].disk?.readCount ?? 0) && cluster.nodes[1].disk?.readCount == 0)
        #expect((0..<2).map { statistics(cluster, $0).diskItems } == [keys.count - 1, keys.count - 4])
    }

    @Test(arguments: [false, true])
    func `a part does not carry a record whose item has changed since it was read`(byInventory: Bool) throws {
        let cluster = try returning(byInventory: byInventory)
        var isChanged = false
        try resync(cluster) {
            guard cluster.nodes[0].disk?.readCount != 0, !exchange(&isChanged, with: true) else { return }
            cluster.request(0, .delete, keys[0])
            for key in keys[1...2] { cluster.request(0, .set, key, "newer") }
            cluster.demote(0, Array(keys[1...2]))
        }
        #expect(isChanged && cluster.content(1).values.count { $0.hasPrefix("newer@") } == 2)
    }

    @Test(arguments: [false, true])
    func `what the primary cannot read is gone from both nodes after a resync`(byInventory: Bool) throws {
        let cluster = try returning(byInventory: byInventory)
        cluster.nodes[0].disk?.isUnreadable = true
        try resync(cluster)
        #expect(cluster.content(1).count == keys.count - 4 && statistics(cluster, 0).unreadableItems == 3)
    }

    @Test(arguments: [false, true])
    func `a resync ends although the primary's disk hangs, and leaves no old value`(byInventory: Bool) throws {
        let cluster = try returning(byInventory: byInventory)
        for _ in 0..<400 where !cluster.recordProposals() {
            try cluster.pullOnce()
            cluster.advanceDisk(0, isReading: false)
            cluster.pass(100)
            for index in 0..<2 { cluster.advance(index) }
            try cluster.run()
        }
        #expect(cluster.isInSync(1))
        #expect(cluster.content(1) == cluster.content(0))
        #expect(cluster.content(1).count == keys.count - 4 && statistics(cluster, 0).unreadableItems == 3)
    }

    /// Both nodes have the first key, on disk.
    private func inSync(rules: ReplicationRules = .all) throws -> TestCluster {
        var configuration = ReplicationConfiguration()
        configuration.rules = rules
        let cluster = try TestCluster.pulling(configuration, hasDisks: true)
        cluster.request(0, .set, keys[0], "a")
        try cluster.run()
        for index in 0..<2 {
            cluster.advance(index)
            cluster.demote(index, [keys[0]])
        }
        cluster.nodes[0].completions = []
        return cluster
    }

    @Test func `a replica applies a touch without its disk`() throws {
        let cluster = try inSync()
        #expect(cluster.request(0, .touch, keys[0], exptime: 10) == .awaitsItem)
        #expect(cluster.withRecord(0, keys[0]) { cluster.request(0, .touch, keys[0], exptime: 10) } == .pending)
        try cluster.run()
        #expect(cluster.answers(0).count == 1 && statistics(cluster, 1).diskItems == 1)
        #expect(cluster.content(1) == cluster.content(0) && cluster.content(1).count == 1)
        cluster.pass(11_000)
        #expect(cluster.content(1).isEmpty && cluster.nodes[1].disk?.readCount == 0)
    }

    @Test(arguments: [0, 1])
    func `without repairs a primary's unreadable item leaves both nodes, and a replica's returns`(node: Int) throws {
        let cluster = try inSync(rules: .without(\.repairsLostItems))
        #expect(cluster.withRecord(0, keys[0]) { cluster.request(0, .get, keys[0]) } == .done(.hit, Array("a".utf8)))
        let item = try #require(cluster.look(node) { $0.diskItem(hash: KeyHash.hash(keys[0]), now: cluster.now) })
        cluster.change(node) { shard, _ in shard.discard(unreadable: item, now: cluster.now) }
        #expect(cluster.content(node).isEmpty)
        cluster.advance(node)
        try cluster.run()
        for _ in 0..<2 { cluster.advanceDisk(0) }
        try cluster.run()
        #expect(cluster.content(1) == cluster.content(0) && cluster.content(0).count == node)
    }

    @Test(arguments: [false, true])
    func `a replica holds entries back, in order, until its disk catches up or stalls`(catchesUp: Bool) throws {
        let cluster = try inSync()
        let before = cluster.content(1)
        cluster.nodes[1].disk?.fallBehind(.severe, now: cluster.now)
        cluster.request(0, .set, keys[0], "b")
        cluster.request(0, .delete, keys[0])
        cluster.request(0, .set, keys[1], "c")
        try cluster.run()
        cluster.advanceDisk(1)
        try cluster.run()
        #expect(cluster.answers(0).isEmpty && cluster.content(1) == before)
        #expect(cluster.look(1) { $0.counters.diskHeldEntries } == 1)
        if catchesUp {
            cluster.nodes[1].disk?.writeAll(now: cluster.now)
        } else {
            cluster.pass(DiskLog.stallMilliseconds)
        }
        cluster.advanceDisk(1)
        try cluster.run()
        #expect(cluster.answers(0).count == 3 && cluster.isInSync(1))
        #expect(cluster.content(1) == cluster.content(0) && cluster.content(1).count == 1)
        #expect(cluster.look(1) { $0.features.isDiskIdle })
    }
}
