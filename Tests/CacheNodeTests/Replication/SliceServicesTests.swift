import ClusterCore
import SliceTable
import Testing

@testable import CacheNode

@Suite struct SliceServicesTests {
    private let cluster: TestCluster

    init() throws {
        cluster = try TestCluster.inSync(2)
    }

    /// Derives the service of a node's slice after `edit` has changed a copy of its state.
    private func service(
        at index: Int = 0,
        _ edit: (inout SliceState) -> Void = { _ in }
    ) -> (level: SliceServices.Level, hasAnswerer: Bool) {
        var state = cluster.look(index) { $0.states[Keys.slice] }
        let (peers, nodeGeneration) = (cluster.look(index) { $0.peers }, cluster.nodes[index].nodeGeneration)
        edit(&state)
        var services = SliceServices(slices: 1)
        let changes = (0..<2).map { _ in services.refresh(0, &state, peers, nodeGeneration: nodeGeneration) }
        #expect(changes == [index == 0, false])
        return (services.level(0), services.answerer(0) > 0)
    }

    @Test func `the primary replicates writes, and its only replica may reply`() {
        #expect(service() == (.replicated, true))
        #expect(service(at: 1) == (.none, false))
    }

    @Test func `a primary takes no writes while an in-sync replica has no stream`() {
        #expect(service { $0.streams.removeAll() } == (.reads, false))
    }

    @Test func `the replica does not reply while a removed one may still answer reads`() {
        #expect(service { $0.awaitsReaders = true } == (.replicated, false))
    }
}
