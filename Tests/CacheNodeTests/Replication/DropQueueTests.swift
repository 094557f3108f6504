import CacheStore
import ClusterCore
import Testing

@testable import CacheNode

@Suite struct DropQueueTests {
    private let cluster = TestCluster(1)

    @Test(arguments: [false, true])
    func `a queued slice is emptied unless it is cancelled`(isCancelled: Bool) {
        cluster.plant(0, Keys.all[0], "value", version: 5)
        var drops = DropQueue()
        drops.add(cluster.slice)
        if isCancelled { drops.cancel(cluster.slice) }
        #expect(drops.isEmpty == isCancelled)
        cluster.change(0) { shard, _ in for _ in 0..<4 { drops.advance(&shard.store) } }
        #expect(drops.isEmpty)
        #expect(cluster.content(0).count == (isCancelled ? 1 : 0))
    }
}
