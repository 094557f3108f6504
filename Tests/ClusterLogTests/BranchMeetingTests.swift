import ClusterCore
import SliceTable
import Testing

@testable import ClusterLog

@Suite struct BranchMeetingTests {
    /// A log that has continued after index 2, and a fork of it from there.
    private let trunk = makeTable(.begin(process(1)), .begin(process(2)))
    private let fork = makeTable(.begin(process(1))).branched(by: process(2), at: 2, present: [], emptied: [])

    /// What a node with one table decides when it hears from a node with the other.
    private func outcome(
        _ own: SliceTable,
        meeting other: SliceTable,
        isLed: (own: Bool, other: Bool) = (true, true),
        isLonely: Bool = false,
        mayHaveServed: Bool = true
    ) -> BranchMeeting.Outcome {
        let meeting = BranchMeeting(
            branches: own.branches,
            branchID: own.branches.branchID,
            appliedIndex: own.appliedIndex,
            isLed: isLed.own,
            isLonely: isLonely,
            hasContact: false,
            mayHaveServed: mayHaveServed,
            rules: .all
        )
        let weight = other.branches.weight(against: own.branches.branchID)
        let lineage = Lineage(number: 0, branches: other.branches.all, isLed: isLed.other, weight: weight)
        return meeting.outcome(of: lineage, from: node(9), version: nil)
    }

    private func leave(
        for other: SliceTable,
        _ cause: LogSwitch.Cause,
        _ writes: LogSwitch.Writes?
    ) -> BranchMeeting.Outcome {
        .leave(LogSwitch(cause: cause, contact: node(9), branch: other.branches.branchID, version: nil, writes: writes))
    }

    @Test(arguments: [4, 5, 6] as [UInt32])
    func `of two branches with a quorum the lighter one ends, and the fork in a tie`(forkWeight: UInt32) {
        var (trunk, fork) = (trunk, fork)
        #expect(outcome(trunk, meeting: fork) == .weigh(against: fork.branches.branchID, after: 2))
        trunk.append(.weigh(fork.branches.branchID, slices: 5))
        #expect(outcome(trunk, meeting: fork) == .stay)
        fork.append(.weigh(trunk.branches.branchID, slices: forkWeight))
        #expect(outcome(trunk, meeting: fork) == (forkWeight > 5 ? leave(for: fork, .split, .after(2)) : .stay))
        #expect(outcome(fork, meeting: trunk) == (forkWeight > 5 ? .stay : leave(for: trunk, .split, .after(2))))
    }

    @Test func `a node that has long lacked a quorum joins a branch that has one`() {
        let behind = makeTable(.begin(process(1)))
        #expect(outcome(behind, meeting: fork, isLed: (false, true)) == .stay)
        #expect(outcome(behind, meeting: fork, isLed: (false, false), isLonely: true) == .stay)
        #expect(outcome(behind, meeting: fork, isLed: (false, true), isLonely: true) == leave(for: fork, .split, nil))
    }

    @Test func `of two unrelated clusters the younger one ends`() {
        let younger = SliceTable(sliceCount: 16).branched(
            by: process(2, generation: 9),
            at: 0,
            present: [],
            emptied: []
        )
        #expect(outcome(trunk, meeting: younger) == .stay)
        #expect(outcome(younger, meeting: trunk) == leave(for: trunk, .otherCluster, .after(0)))
        #expect(outcome(younger, meeting: trunk, mayHaveServed: false) == leave(for: trunk, .otherCluster, .nothing))
    }
}
