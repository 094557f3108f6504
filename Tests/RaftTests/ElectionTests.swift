import ClusterCore
import Testing

@testable import Raft

@Suite struct `Elections` {
    private func request(_ index: UInt64 = 1, term: UInt64 = 1, isHandoff: Bool = false) -> RaftMessage.Content {
        .voteRequest(VoteRequest(isPreVote: false, isHandoff: isHandoff, lastIndex: index, lastTerm: term))
    }

    private let granted = RaftMessage.Content.voteReply(isPreVote: false, isGranted: true)
    private let sign = RaftMessage.Content.append(LogSegment(previousIndex: 1, previousTerm: 1), commitIndex: 1)

    @Test func `a follower without a leader begins with a pre-vote`() {
        var course = RaftCourse()
        #expect(course.wait(149).isEmpty)
        let asked = course.wait(151)
        let preVote = VoteRequest(isPreVote: true, isHandoff: false, lastIndex: 1, lastTerm: 1)
        #expect(asked.messages(to: 2) == [.voteRequest(preVote)] && asked.messages(to: 3) == [.voteRequest(preVote)])
        #expect(course.raft.term == 1 && asked.writes.isEmpty)
    }

    @Test func `votes are requested while the own one is synced, and count once it is on disk`() {
        var course = RaftCourse()
        _ = course.waitForElection()
        let won = course.receive(.voteReply(isPreVote: true, isGranted: true), from: 3)
        #expect(won.writes == [LogWrite(ballot: Ballot(term: 2, vote: RaftCourse.id(1)))])
        #expect(won.messages(to: 2) == [request()])
        #expect(course.receive(granted, from: 3).isEmpty && !course.raft.isLeader)
        #expect(course.receive(granted, from: 2).isEmpty && !course.raft.isLeader)
        let first = course.stored()
        #expect(course.raft.isLeader)
        let entry = LogSegment(previousIndex: 1, previousTerm: 1, entries: [LogEntry(term: 2, content: .leaderStart)])
        #expect(first.messages(to: 2) == [.append(entry, commitIndex: 1)] && first.writes == [LogWrite(segment: entry)])
    }

    @Test func `one voter alone leads when its vote is on disk`() {
        var course = RaftCourse(RaftCourse.founding(1...1))
        _ = course.waitForElection()
        _ = course.stored()
        #expect(course.raft.isLeader && course.raft.commitIndex == 1)
        #expect(course.stored().applied == [2])
    }

    @Test func `a vote is sent once it is on disk, and only one per term`() {
        var course = RaftCourse()
        let first = course.receive(request(), term: 5, from: 2)
        #expect(first.messages(to: 2).isEmpty)
        #expect(first.writes == [LogWrite(ballot: Ballot(term: 5, vote: RaftCourse.id(2)))])
        #expect(course.receive(request(), term: 5, from: 3).isEmpty)
        #expect(course.stored().messages(to: 2) == [granted])
        // It grants a repeated request again, even after a restart.
        #expect(course.receive(request(), term: 5, from: 2).messages(to: 2) == [granted])
        var disk = RaftCourse.founding(1...3)
        disk.apply(first.writes[0])
        course = RaftCourse(disk)
        #expect(course.receive(request(), term: 5, from: 3).isEmpty)
        #expect(course.receive(request(), term: 5, from: 2).messages(to: 2) == [granted])
    }

    @Test func `a candidate that lacks an entry gets no vote`() {
        var course = RaftCourse.leading()
        _ = course.receive(sign, term: 3, from: 3)
        _ = course.wait(200)
        #expect(course.receive(request(9, term: 1), term: 4, from: 2).messages(to: 2).isEmpty)
        #expect(course.receive(request(1, term: 2), term: 5, from: 2).messages(to: 2).isEmpty)
        for _ in 0..<3 { _ = course.stored() }
        _ = course.receive(request(2, term: 2), term: 5, from: 2)
        #expect(course.stored().messages(to: 2) == [granted])
    }

    @Test func `an active leader is replaced only by its own handoff`() {
        var course = RaftCourse()
        _ = course.receive(sign, from: 3)
        _ = course.wait(149)
        #expect(course.receive(request(), term: 9, from: 2).isEmpty && course.raft.term == 1)
        _ = course.receive(request(isHandoff: true), term: 9, from: 2)
        #expect(course.raft.term == 9 && course.stored().messages(to: 2) == [granted])
    }

    @Test func `a refused connection to the leader shortens the election timeout`() {
        var course = RaftCourse()
        _ = course.receive(sign, from: 3)
        course.raft.noteRefusal(of: RaftCourse.id(2), now: course.now)
        #expect(course.wait(51).isEmpty)
        course.raft.noteRefusal(of: RaftCourse.id(3), now: course.now)
        #expect(course.wait(51).messages(to: 2).count == 1)
    }

    @Test func `a leader that no majority answers steps down`() {
        var course = RaftCourse.leading()
        _ = course.wait(200)
        _ = course.receive(.appended(received: 2, stored: 2), from: 2)
        _ = course.wait(299)
        #expect(course.raft.isLeader)
        _ = course.wait(1)
        #expect(!course.raft.isLeader && course.raft.leader == nil)
    }

    @Test func `a leader hands off to the follower with the longest log, and accepts no proposal meanwhile`() {
        var course = RaftCourse.leading()
        _ = course.propose([1])
        _ = course.receive(.appended(received: 3, stored: 3), from: 3)
        let (isAsked, effects) = course.act { $0.handOff(to: nil, now: $1, effects: &$2) }
        #expect(isAsked && effects.messages(to: 3) == [.standForElection] && effects.messages(to: 2).isEmpty)
        #expect(course.propose([2]).0 == .refused(.busy))
        // No node took over, so it remains the leader.
        _ = course.receive(.appended(received: 3, stored: 3), from: 3)
        _ = course.wait(299)
        _ = course.receive(.appended(received: 3, stored: 3), from: 3)
        _ = course.wait(1)
        #expect(course.propose([2]).0 == .accepted(index: 4, term: 2))
    }

    @Test func `the target of a handoff skips the pre-vote`() {
        var course = RaftCourse()
        _ = course.receive(sign, from: 3)
        let asked = course.receive(.standForElection, from: 3)
        #expect(asked.messages(to: 2) == [request(isHandoff: true)] && course.raft.term == 2)
    }
}
