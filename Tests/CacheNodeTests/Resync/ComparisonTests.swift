import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

@Suite struct ComparisonTests {
    /// The replica has returned with its primary's watermark. Each node has lost these keys without a report.
    private func returned(
        lost: [[Int]] = [[7], [9, 2]],
        inventoryMax: Int = 4096,
        rules: ReplicationRules = .all
    ) throws -> TestCluster {
        var configuration = ReplicationConfiguration()
        (configuration.rules, configuration.inventoryMax) = (rules, inventoryMax)
        let cluster = try TestCluster.pulling(configuration)
        try cluster.fillAndFence()
        for (index, keys) in lost.enumerated() {
            cluster.change(index) { shard, _ in
                for key in keys { shard.store.remove(hash: KeyHash.hash(Keys.all[key])) }
            }
        }
        try cluster.offerAgain()
        cluster.recordProposals()
        try cluster.run()
        try #require(cluster.isInSync(1))
        return cluster
    }

    /// Returns the number of requests.
    @discardableResult
    private func compare(_ cluster: TestCluster) throws -> Int {
        try #require((0..<50).first { _ in try !cluster.pullOnce() })
    }

    @Test(arguments: [1, 5, 4096])
    func `the replica ends with the primary's items, and the primary keeps its own`(inventoryMax: Int) throws {
        let cluster = try returned(inventoryMax: inventoryMax)
        try compare(cluster)
        #expect(cluster.content(0).count == Keys.all.count - 1)
        #expect(cluster.content(1) == cluster.content(0))
        #expect(cluster.look(1) { $0.counters.comparedUnequal } == 1)
    }

    @Test func `equal slices take one request`() throws {
        let cluster = try returned(lost: [])
        #expect(try compare(cluster) == 1)
        #expect(cluster.look(1) { $0.counters.comparedEqual } == 1)
    }

    @Test func `nothing is compared without the rule`() throws {
        let cluster = try returned(rules: .without(\.comparesDigests))
        #expect(try compare(cluster) == 0)
        #expect(cluster.content(1) != cluster.content(0))
    }

    @Test func `a planned transfer waits for the comparison`() throws {
        let cluster = try returned()
        try cluster.settle([1, 0])
        #expect(cluster.serves(0))
        try compare(cluster)
        try cluster.settle([1, 0])
        #expect(cluster.serves(1) && cluster.content(1).count == Keys.all.count - 1)
    }

    @Test func `a primary that stops does not wait for it`() throws {
        let cluster = try returned()
        cluster.stop(0)
        try cluster.settle([0, 1])
        #expect(cluster.serves(1))
    }

    @Test func `writes that cross the inventory stay`() throws {
        let cluster = try returned()
        try cluster.pullOnce()
        var allowance = 1
        cluster.change(1) { $0.pullParts(allowance: &allowance, &$1) }
        cluster.request(0, .set, Keys.all[7], "new")
        cluster.request(0, .delete, Keys.all[9])
        cluster.request(0, .delete, Keys.all[0])
        try cluster.run()
        #expect(cluster.content(0).count == Keys.all.count - 2)
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test func `the comparison of a stream that the primary has lost ends`() throws {
        let cluster = try returned()
        cluster.change(0) { shard, _ in
            let change = shard.core.slice(cluster.slice).beginChange()
            change.state.endStream(at: 0)
            shard.core.commit(change)
        }
        try cluster.pullOnce()
        #expect(cluster.look(1) { $0.replica.resyncs.pulls.isIdle })
        #expect(cluster.isInSync(1))
    }
}
