import ClusterCore
import SliceTable
import Testing

@testable import CacheNode

@Suite struct SliceSummaryTests {
    private let cluster: TestCluster

    init() throws {
        cluster = try TestCluster.inSync(2)
    }

    /// The columns of a node's slice after a change.
    private func service(
        at index: Int = 0,
        _ edit: (inout SliceState) -> Void = { _ in }
    ) -> (level: SliceSummary.Level, hasAnswerer: Bool) {
        cluster.nodes[index].shards.withShard(0) { shard in
            let slice = shard.core.slice(Keys.slice)
            let change = slice.beginChange()
            edit(&change.state)
            shard.core.commit(change)
            return (shard.core.states.level(slice.local), shard.core.states.answerer(slice.local) > 0)
        }
    }

    @Test func `the primary replicates writes, and its only replica may reply`() {
        #expect(service() == (.replicated, true))
        #expect(service(at: 1) == (.none, false))
    }

    @Test func `a primary takes no writes while an in-sync replica has no stream`() {
        #expect(service { $0.endStream(at: 0) } == (.reads, false))
    }

    @Test func `the replica does not reply while a removed one may still answer reads`() {
        #expect(service { $0.awaitsReaders = true } == (.replicated, false))
    }

    @Test func `the revision of a service changes only with its level or epoch`() {
        func revision() -> UInt32 { cluster.look(0) { $0.core.states.serviceRevision($0.core.local(Keys.slice)) } }
        let before = revision()
        _ = service { $0.awaitsReaders = true }
        #expect(revision() == before)
        _ = service { $0.endStream(at: 0) }
        #expect(revision() == before + 1)
    }

    @Test func `a replica that leaves its log no longer counts its slices`() {
        let topology = cluster.topology(1, desired: [0, 1])
        func storedSlices() -> Int {
            var census = ShardCensus()
            cluster.change(1) { shard, _ in shard.count(topology: topology, desiredOwnerCount: 2, into: &census) }
            return census.storedSlices
        }
        #expect(storedSlices() == 1)
        cluster.change(1) { $0.forgetSlices(&$1) }
        #expect(storedSlices() == 0)
    }

    @Test func `a change that is not committed stops the process`() async {
        await #expect(processExitsWith: .failure) {
            TestCluster(1).change(0) { shard, _ in _ = shard.core.slice(Keys.slice).beginChange() }
        }
    }
}
