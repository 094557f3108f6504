import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct ResyncTests {
    @Test(arguments: [3, 4])
    func `the resyncs of all slices share the slots`(slots: Int) {
        var configuration = ReplicationConfiguration()
        configuration.resyncsMax = slots
        let cluster = TestCluster(3, configuration: configuration)
        cluster.start([0], [Keys.slice, Keys.slice ^ 1])
        cluster.offer([0, 1, 2])
        #expect(cluster.network.count { $0.kind == .offer } == slots)
        #expect(cluster.look(0) { $0.core.states.resyncTotal } == slots)
    }
}
