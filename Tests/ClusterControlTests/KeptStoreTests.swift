import CacheNode
import ClusterCore
import SliceTable
import Testing

@testable import ClusterControl

@Suite struct KeptStoreTests {
    private let table = SliceTable()

    private func decision(
        branch: UInt64? = nil,
        index: UInt64 = 0,
        after milliseconds: UInt64 = 1000,
        clusterTime: UInt64 = 51_000
    ) -> KeptStore.Decision {
        let origin = StoreCheckpoint.Origin(
            nodeGeneration: NodeGeneration(node: NodeID(high: 1, low: 1), generation: 1),
            branch: branch ?? table.branches.branchID,
            appliedIndex: index,
            clusterMilliseconds: 50_000
        )
        let now = Now(instant: .at(milliseconds), unixMilliseconds: clusterTime)
        return KeptStore(origin: origin, validUntil: .at(300_000)).decide(table, now: now)
    }

    @Test func `items are used only with the log that they were checked against`() {
        let discarded = KeptStore.Decision.discard(reason: "the cluster has continued with another log")
        #expect(decision() == .use)
        #expect(decision(branch: table.branches.branchID + 1) == discarded)
        #expect(decision(index: 1) == discarded)
    }

    @Test func `a node that rejoins late discards its items`() {
        #expect(decision(after: 300_000) == .use)
        #expect(decision(after: 300_001) == .discard(reason: "the node did not rejoin within store.saved-lifetime"))
    }

    @Test func `expired items do not return when the cluster time has gone back`() {
        #expect(decision(clusterTime: 49_900) == .use)
        #expect(decision(clusterTime: 40_000) == .useWithoutExpiring(backByMilliseconds: 10_000))
    }
}
