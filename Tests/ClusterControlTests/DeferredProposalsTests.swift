import ClusterCore
import SliceTable
import Testing

@testable import ClusterControl

@Suite struct DeferredProposalsTests {
    private let proposal = ServingState.Proposal(.add, 1, knownIndex: 5)

    @Test func `batches get longer while a rebalance lasts, and short again after it`() {
        var deferred = DeferredProposals()
        var batches: [Int] = []
        for milliseconds in 1000..<9030 {
            let due = deferred.takeDue(now: .at(UInt64(milliseconds)))
            if !due.isEmpty { batches.append(due.count) }
            if (5000..<9000).contains(milliseconds) { continue }
            deferred.add(proposal, of: 0, now: .at(UInt64(milliseconds)))
        }
        #expect(batches.first == 20 && batches.max() == 250 && batches.last == 20)
    }

    @Test func `a late replica ends the wait`() {
        var deferred = DeferredProposals()
        deferred.add(proposal, of: 7, now: .at(1000))
        #expect(deferred.takeDue(now: .at(1001)).isEmpty)
        deferred.bringForward(now: .at(1001))
        #expect(deferred.takeDue(now: .at(1001)).map(\.slice) == [7])
    }
}
