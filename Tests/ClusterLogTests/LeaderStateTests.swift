import ClusterCore
import Leases
import Raft
import SliceTable
import Testing

@testable import ClusterLog

@Suite struct LeaderStateTests {
    private func view(_ table: SliceTable, members: MemberList = memberList(4)) -> LeaderState.View {
        LeaderState.View(
            planner: SlicePlanner(
                table: table,
                members: members,
                desired: .none,
                savedSlices: SavedSliceWait(),
                configuration: .small
            ),
            voters: voters(1, 2, 3),
            fenceDelayMilliseconds: 600,
            overload: OverloadWatch()
        )
    }

    @Test func `a generation is fenced when recent reports of a quorum show it silent for the fence delay`() {
        let table = makeTable(.begin(process(4)))
        var leader = LeaderState(term: 2, table, .small, now: at(0))
        func report(_ milliseconds: UInt32, from voter: UInt64) -> [TableEntry] {
            let silence = SilenceReport.Silence(nodeGeneration: process(4), milliseconds: milliseconds, isEnding: false)
            leader.receive(SilenceReport(term: 2, silences: [silence]), from: node(voter), now: at(0))
            return leader.dueEnds(view(table), now: at(0))
        }
        #expect([report(600, from: 1), report(599, from: 2), report(600, from: 2)] == [[], [], [.fence(4)]])
        #expect(leader.dueEnds(view(table), now: at(241)) == [])
    }

    @Test(arguments: [false, true])
    func `a fenced generation is over one lease period after the leader saw the fence`(isInherited: Bool) {
        let fenced = makeTable(.begin(process(4)), .fence(4))
        var leader = LeaderState(term: 2, isInherited ? fenced : makeTable(), .small, now: at(0))
        if !isInherited { leader.noteApplied([.fence(4)], now: at(0)) }
        let expiry = LeaseConfiguration().expiryMilliseconds
        #expect([expiry - 1, expiry].map { leader.dueEnds(view(fenced), now: at($0)) } == [[], [.over(process(4))]])
    }

    @Test func `a generation with a successor in gossip ends without a wait`() {
        let table = makeTable(.begin(process(4)))
        let members = MemberList(own: node(1), [LogMember(nodeGeneration: process(4, generation: 2))])
        let entries = LeaderState(term: 2, table, .small, now: at(0)).dueEnds(view(table, members: members), now: at(0))
        #expect(entries == [.end(process(4), isOver: true, reassignments: [])])
    }
}
