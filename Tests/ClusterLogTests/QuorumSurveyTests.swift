import ClusterCore
import Raft
import Testing

@testable import ClusterLog

@Suite struct QuorumSurveyTests {
    /// When node 1 recovers, if it cannot campaign and node 2 sends that stamp every 100 ms; nil if it does not in 3 s.
    private func recoveryTime(_ stamp: LogStamp?, change: (inout QuorumSurvey.View) -> Void = { _ in }) -> UInt64? {
        var survey = QuorumSurvey(.small)
        var view = QuorumSurvey.View(
            members: memberList(2),
            appliedIndex: 5,
            isSurveying: true,
            areMembersAccountedFor: true,
            mayCampaign: false,
            voters: voters(1, 2),
            last: (5, 1)
        )
        change(&view)
        return stride(from: 0, through: 3000 as UInt64, by: 100).first { time in
            if let stamp { survey.note(stamp, from: process(2), isSameLog: true, isForked: false, now: at(time)) }
            return survey.review(view, now: at(time))
        }
    }

    @Test func `the member with the newest table recovers once all have been stuck for a lease period`() {
        #expect([4, 5, 6].map { recoveryTime(LogStamp(index: $0) { $0.isStuck = true }) } == [900, 900, nil])
    }

    @Test func `a member that is silent, unaccounted for or has a quorum prevents a recovery`() {
        #expect(recoveryTime(nil) == nil)
        #expect(recoveryTime(LogStamp { $0.hasQuorum = true }) == nil)
        #expect(recoveryTime(LogStamp { $0.isStuck = true }) { $0.areMembersAccountedFor = false } == nil)
    }

    @Test(arguments: [false, true])
    func `a node that can win an election does not recover`(isOtherIntact: Bool) {
        let stamp = LogStamp { ($0.isStuck, $0.isIntact) = (true, isOtherIntact) }
        #expect(recoveryTime(stamp) { $0.mayCampaign = true } == (isOtherIntact ? nil : 900))
    }
}
