import ClusterCore
import ClusterLog
import Raft
import Testing

@testable import ClusterControl

@Suite struct LocalLogTests {
    private let nodeGeneration = NodeGeneration(node: NodeID(high: 0, low: 1), generation: 1)

    private func blank() -> LocalLog {
        LocalLog(
            nodeGeneration: nodeGeneration,
            stored: StoredLog(),
            configuration: ClusterLogConfiguration(),
            now: .at(1),
            randomSeed: 1
        )
    }

    @Test func `a log that is being replaced has no lease and no deadline`() {
        var local = blank()
        local.beginReplacement(by: ClusterLog.founding([nodeGeneration.node]), arrival: nil)
        let (lease, deadline, mayAdvance) = (local.leaseUntil, local.nextDeadline, local.mayAdvance(to: .at(60_000)))
        #expect(lease == .at(0) && deadline == .distantFuture && !mayAdvance)
    }

    @Test(arguments: [false, true])
    func `a node that leaves a split waits for the disk and for the written slices`(isDiskFirst: Bool) {
        var local = blank()
        local.beginReplacement(by: StoredLog(), arrival: nil, awaitsWritten: true)
        if isDiskFirst { local.noteStored() } else { local.noteWritten([1..<2]) }
        let afterOne = local.mayFinishReplacement
        if isDiskFirst { local.noteWritten([1..<2]) } else { local.noteStored() }
        let afterBoth = local.mayFinishReplacement
        #expect(!afterOne && afterBoth)
    }

    @Test func `a replacement has a new number, and takes effect when it is stored`() {
        var local = blank()
        local.beginReplacement(by: ClusterLog.founding([nodeGeneration.node]), arrival: nil)
        let (number, before) = (local.number, local.log.raft.newestVoters.all)
        #expect(number == 1 && before.isEmpty)
        local.finishReplacement(nodeGeneration: nodeGeneration, now: .at(2), randomSeed: 2)
        let (isBeingReplaced, after) = (local.isBeingReplaced, local.log.raft.newestVoters.all)
        #expect(!isBeingReplaced && after == [nodeGeneration.node])
    }
}
