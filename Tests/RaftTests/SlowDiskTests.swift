import ClusterCore
import Testing

@testable import Raft

@Suite struct `Slow disks` {
    private let granted = RaftMessage.Content.voteReply(isPreVote: false, isGranted: true)
    private let preGranted = RaftMessage.Content.voteReply(isPreVote: true, isGranted: true)

    private func request(isPreVote: Bool = false, isHandoff: Bool = false, last: UInt64 = 1) -> RaftMessage.Content {
        .voteRequest(VoteRequest(isPreVote: isPreVote, isHandoff: isHandoff, lastIndex: last, lastTerm: 1))
    }

    private func entry(_ index: UInt64) -> RaftMessage.Content {
        let entries = [LogEntry(term: 1, content: .command([1]))]
        return .append(LogSegment(previousIndex: index - 1, previousTerm: 1, entries: entries), commitIndex: 1)
    }

    /// A candidate of term 2 whose own vote is being synced.
    private func candidate() -> RaftCourse {
        var course = RaftCourse()
        _ = course.waitForElection()
        _ = course.receive(preGranted, from: 2)
        return course
    }

    @Test func `the sync time is that of the last write, or of the write in flight if longer`() {
        var course = RaftCourse()
        #expect(course.raft.syncMilliseconds(now: course.now) == 0)
        _ = course.receive(entry(2), from: 2)
        _ = course.wait(70)
        _ = course.stored()
        _ = course.receive(entry(3), from: 2)
        #expect(course.raft.syncMilliseconds(now: course.now.advanced(byMilliseconds: 10)) == 70)
        #expect(course.raft.syncMilliseconds(now: course.now.advanced(byMilliseconds: 900)) == 900)
    }

    @Test func `the election timer starts when the own vote is on disk`() {
        var course = candidate()
        for _ in 0..<20 { #expect(course.wait(100).isEmpty) }
        _ = course.stored()
        #expect(course.wait(299).isEmpty)
        #expect(course.wait(301).messages(to: 2) == [request(isPreVote: true)])
    }

    @Test func `a vote from a slow voter counts after the election timeout`() {
        var course = candidate()
        _ = course.stored()
        for _ in 0..<6 { #expect(course.waitForElection().messages(to: 2) == [request(isPreVote: true)]) }
        _ = course.receive(granted, from: 2)
        #expect(course.raft.isLeader && course.raft.term == 2)
    }

    @Test func `late votes do not elect a former leader for the same term`() {
        var course = RaftCourse.leading()
        _ = course.wait(300)
        #expect(course.waitForElection().messages(to: 2).count == 1)
        for voter in [2, 3] as [UInt64] { _ = course.receive(granted, from: voter) }
        #expect(!course.raft.isLeader && course.raft.term == 2)
    }

    @Test func `a voter grants no pre-vote while its vote is in flight`() {
        var course = RaftCourse()
        _ = course.receive(request(), term: 2, from: 2)
        _ = course.wait(1900)
        #expect(course.receive(request(isPreVote: true), from: 3).isEmpty)
        #expect(course.stored().messages(to: 2) == [granted])
        #expect(course.receive(request(isPreVote: true), from: 3).isEmpty)
        _ = course.wait(50)
        #expect(course.receive(request(isPreVote: true), from: 3).messages(to: 3) == [preGranted])
    }

    @Test(arguments: [1, 2000] as [UInt64])
    func `a node with a slow disk campaigns later than one with a fast disk`(sync: UInt64) {
        var course = RaftCourse()
        _ = course.receive(entry(2), from: 2)
        course.now = course.now.advanced(byMilliseconds: sync)
        _ = course.stored()
        course.raft.noteRefusal(of: RaftCourse.id(2), now: course.now)
        let wait = course.raft.nextDeadline.milliseconds(since: course.now)
        #expect((sync == 1 ? 0...50 : 150...350).contains(wait))
        #expect(course.wait(wait + 1).messages(to: 3) == [request(isPreVote: true, last: 2)])
    }

    @Test func `a successor asks for votes only when its log is on disk`() {
        var course = RaftCourse()
        _ = course.receive(entry(2), from: 2)
        #expect(course.receive(.standForElection, from: 2).isEmpty && course.raft.term == 1)
        #expect(course.stored().messages(to: 3) == [request(isHandoff: true, last: 2)])
    }

    @Test func `a successor does not campaign if the leader has sent more entries since`() {
        var course = RaftCourse()
        _ = course.receive(entry(2), from: 2)
        _ = course.receive(.standForElection, from: 2)
        _ = course.receive(entry(3), from: 2)
        #expect((course.stored() + course.stored()).messages(to: 3).isEmpty && course.raft.term == 1)
    }

    /// The arguments are the sync times of the two followers.
    @Test(arguments: [[2000, 2000], [1200, 1200], [50, 2000]] as [[UInt64]])
    func `a slow leader stays unless a quorum is at least twice as fast`(syncs: [UInt64]) {
        var course = RaftCourse.leading()
        _ = course.propose([1])
        for elapsed in stride(from: 50, through: 2000, by: 50) as StrideThrough<UInt64> {
            let effects = course.wait(50)
            #expect(!(effects.messages(to: 2) + effects.messages(to: 3)).contains(.standForElection))
            for (voter, sync) in zip([2, 3] as [UInt64], syncs) {
                _ = course.receive(.appended(received: 3, stored: elapsed >= sync ? 3 : 2), from: voter)
            }
        }
        #expect(course.raft.isLeader && course.raft.commitIndex == 3)
    }
}
