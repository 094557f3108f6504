import ClusterCore
import Raft
import SliceTable
import Testing

@testable import ClusterLog

@Suite struct LeaseGrantorTests {
    /// Node 1 is the only voter, and node 2 has registered.
    private let view = LeaseGrantor.View(
        table: makeTable(.begin(process(2))),
        voters: voters(1),
        leader: node(1),
        acknowledgedIndex: 2,
        hasMembers: true
    )

    private func makeGrantor(isNewLog: Bool = false) -> LeaseGrantor {
        LeaseGrantor(
            own: node(1),
            stored: ClusterLog.founding([node(1)], .small),
            isNewLog: isNewLog,
            .small,
            now: at(0)
        )
    }

    @Test(arguments: [false, true])
    func `only a ping with a valid lease ends a silence`(isStranded: Bool) {
        var grantor = makeGrantor()
        for time in [0, 100, 200, 300] as [UInt64] {
            _ = grantor.measureSilences(view, now: at(time))
            let isGranted = grantor.grant(
                to: process(2),
                isStranded: isStranded,
                naming: view.voters,
                view,
                now: at(time)
            )
            #expect(isGranted)
        }
        let overdue = SilenceReport.Silence(nodeGeneration: process(2), milliseconds: 400, isEnding: false)
        #expect(grantor.measureSilences(view, now: at(400)) == (isStranded ? [overdue] : []))
    }

    @Test func `a stored fence stops the answers, and is reported once it is acknowledged`() {
        var (grantor, view) = (makeGrantor(), view)
        _ = grantor.grant(to: process(2), isStranded: false, naming: view.voters, view, now: at(10))
        grantor.noteStored(LogSegment(previousIndex: 2, previousTerm: 1, entries: [command(.fence(2))]))
        let isGranted = grantor.grant(to: process(2), isStranded: false, naming: view.voters, view, now: at(20))
        #expect(!isGranted && grantor.isFencing)
        #expect(grantor.measureSilences(view, now: at(30)) == [])
        view.acknowledgedIndex = 3
        let ending = SilenceReport.Silence(nodeGeneration: process(2), milliseconds: 30, isEnding: true)
        #expect(grantor.measureSilences(view, now: at(40)) == [ending])
        grantor.noteApplied(through: 3)
        #expect(!grantor.isFencing)
    }

    @Test func `a voter without a leader reports nothing`() {
        var (grantor, view) = (makeGrantor(), view)
        view.leader = nil
        #expect(grantor.measureSilences(view, now: at(0)) == nil)
    }

    @Test func `a founder names its future voters for one lease period at most`() {
        var grantor = makeGrantor(isNewLog: true)
        let expected = voters(1, 2, 3).current
        let named = [0, 1000].map { grantor.foundingVoters(known: voters(1), expected: expected, now: at($0)) }
        #expect(named == [VoterLists([node(1)], next: expected), voters(1)])
        #expect(!grantor.isFounding && !makeGrantor().isFounding)
    }
}
