import ClusterCore
import Testing

@testable import Raft

@Suite struct `Voters` {
    private func ids(_ numbers: UInt64...) -> [NodeID] { numbers.map(RaftCourse.id) }

    @Test func `a majority of each list decides`() {
        let lists = VoterLists(ids(3, 1, 2, 2), next: ids(3, 4, 5))
        #expect(lists.current == ids(1, 2, 3) && lists.all == ids(1, 2, 3, 4, 5))
        #expect(lists.isQuorum(ids(1, 3, 4).contains))
        #expect(!lists.isQuorum(ids(1, 2, 3).contains) && !lists.isQuorum(ids(3, 4, 5).contains))
        #expect(lists.quorumValue(\.low) == 2 && VoterLists(ids(1, 2, 3, 4)).quorumValue(\.low) == 2)
        #expect(!VoterLists([]).isQuorum { _ in true } && VoterLists([]).quorumValue(\.low) == nil)
        #expect(VoterLists(ids(1)).isQuorum(ids(1).contains))
    }

    /// One voter becomes three.
    @Test func `voters change in two steps, and the second waits for the owner`() {
        var course = RaftCourse.leading(1...1)
        let voters = ids(1, 2, 3)
        func change() -> VoterChangeRefusal? { course.act { $0.changeVoters(to: voters, now: $1, effects: &$2) }.0 }
        func finish() -> VoterChangeRefusal? { course.act { $0.finishVoterChange(now: $1, effects: &$2) }.0 }
        #expect(change() == .notFollowing(RaftCourse.id(2)))
        course.raft.updateLearners(ids(2, 3), now: course.now)
        #expect(change() == .notFollowing(RaftCourse.id(2)))
        for follower in [2, 3] as [UInt64] { _ = course.receive(.appended(received: 2, stored: 2), from: follower) }
        #expect(finish() == .noChange && change() == nil && change() == .underWay)
        // The change takes effect before it is committed, so the old voter alone is no longer a quorum.
        #expect(course.raft.newestVoters == VoterLists(ids(1), next: voters))
        #expect(course.raft.committedVoters == VoterLists(ids(1)))
        #expect(course.stored().applied.isEmpty && finish() == .tooEarly && course.raft.jointCommitted == nil)
        _ = course.wait(10)
        #expect(course.receive(.appended(received: 3, stored: 3), from: 3).applied == [3])
        #expect(course.raft.jointCommitted == course.now)
        #expect(finish() == nil && course.raft.newestVoters == VoterLists(voters))
        _ = course.stored()
        _ = course.receive(.appended(received: 4, stored: 4), from: 3)
        #expect(course.raft.commitIndex == 4 && course.raft.jointCommitted == nil && course.raft.isLeader)
    }

    /// The voters 1, 2 and 3 become 1, 4 and 5.
    @Test(arguments: [([2, 3], 4), ([4, 5], 2)] as [([UInt64], UInt64)])
    func `while the voters change, a quorum of one list commits nothing`(oneList: [UInt64], other: UInt64) {
        var course = RaftCourse.leading(1...3)
        course.raft.updateLearners(ids(4, 5), now: course.now)
        for follower in 2...5 as ClosedRange<UInt64> {
            _ = course.receive(.appended(received: 2, stored: 2), from: follower)
        }
        let voters = ids(1, 4, 5)
        #expect(course.act { $0.changeVoters(to: voters, now: $1, effects: &$2) }.0 == nil)
        _ = course.stored()
        for follower in oneList { _ = course.receive(.appended(received: 3, stored: 3), from: follower) }
        #expect(course.raft.commitIndex == 2)
        _ = course.receive(.appended(received: 3, stored: 3), from: other)
        #expect(course.raft.commitIndex == 3)
    }

    @Test func `a learner that started empty is promoted only when it can vote`() {
        var leader = RaftCourse.leading(1...1)
        leader.raft.updateLearners(ids(2), now: leader.now)
        var learner = RaftCourse(StoredLog())
        learner.raft.forget()
        func promote(after answers: [RaftEffect]) -> VoterChangeRefusal? {
            for answer in answers.messages(to: 2) { _ = leader.receive(answer, from: 2) }
            return leader.act { $0.changeVoters(to: ids(1, 2), now: $1, effects: &$2) }.0
        }
        // It stores the whole log before it receives a heartbeat.
        _ = learner.receive(.snapshot(leader.raft.snapshotPart(from: 0)), term: 2, from: 2)
        let entry = LogSegment(previousIndex: 1, previousTerm: 1, entries: [LogEntry(term: 2, content: .leaderStart)])
        _ = learner.receive(.append(entry, commitIndex: 2), from: 2)
        #expect(promote(after: learner.stored() + learner.stored()) == .notFollowing(RaftCourse.id(2)))
        #expect(learner.raft.isCatchingUp && learner.raft.acknowledgedIndex == 2)
        let answers = learner.receive(.append(LogSegment(previousIndex: 2, previousTerm: 2), commitIndex: 2), from: 2)
        #expect(promote(after: answers) == nil && learner.raft.mayVote)
    }

    @Test func `a node catches up with a later leader whose log is shorter`() {
        var course = RaftCourse()
        course.raft.forget()
        _ = course.receive(.append(LogSegment(previousIndex: 9, previousTerm: 2), commitIndex: 1), term: 2, from: 2)
        #expect(course.raft.isCatchingUp)
        let entry = LogSegment(previousIndex: 1, previousTerm: 1, entries: [LogEntry(term: 3, content: .leaderStart)])
        _ = course.receive(.append(entry, commitIndex: 1), term: 3, from: 3)
        _ = course.receive(.append(LogSegment(previousIndex: 2, previousTerm: 3), commitIndex: 1), from: 3)
        #expect(course.raft.isCatchingUp)
        _ = course.stored() + course.stored()
        #expect(!course.raft.isCatchingUp)
    }

    @Test func `the voters do not change until an entry of the leader's term is committed`() {
        var course = RaftCourse(RaftCourse.founding(1...1))
        _ = course.waitForElection()
        _ = course.stored()
        #expect(course.act { $0.changeVoters(to: ids(2), now: $1, effects: &$2) }.0 == .tooEarly)
    }

    @Test func `a leader that is removed from the voters hands off`() {
        var course = RaftCourse.leading()
        #expect(course.act { $0.changeVoters(to: ids(2, 3), now: $1, effects: &$2) }.0 == nil)
        _ = course.stored()
        _ = course.receive(.appended(received: 3, stored: 3), from: 2)
        _ = course.receive(.appended(received: 3, stored: 3), from: 3)
        #expect(course.act { $0.finishVoterChange(now: $1, effects: &$2) }.0 == nil)
        _ = course.stored()
        // Its own disk does not count any more.
        #expect(course.receive(.appended(received: 4, stored: 4), from: 2).applied.isEmpty)
        let last = course.receive(.appended(received: 4, stored: 4), from: 3)
        #expect(last.applied == [4] && last.messages(to: 2).contains(.standForElection))
        #expect(course.wait(300).messages(to: 2).isEmpty && !course.raft.isLeader)
    }

    @Test func `a removed voter campaigns until its removal is committed`() {
        var disk = RaftCourse.founding(1...1)
        let lists = [VoterLists(ids(1), next: ids(2)), VoterLists(ids(2))]
        let entries = lists.map { LogEntry(term: 1, content: .voters($0)) }
        disk.apply(LogWrite(segment: LogSegment(previousIndex: 1, previousTerm: 1, entries: entries)))
        var course = RaftCourse(disk)
        #expect(course.waitForElection().messages(to: 2).count == 1)
        _ = course.receive(.append(LogSegment(previousIndex: 3, previousTerm: 1), commitIndex: 3), from: 2)
        #expect(course.raft.nextDeadline == .distantFuture)
    }
}
