import ClusterCore
import Testing

@testable import Raft

@Suite struct `Entries` {
    private func segment(after index: UInt64, _ previousTerm: UInt64, terms: UInt64...) -> LogSegment {
        let entries = terms.map { LogEntry(term: $0, content: .leaderStart) }
        return LogSegment(previousIndex: index, previousTerm: previousTerm, entries: entries)
    }

    @Test func `an entry is committed when a majority has it on disk`() {
        var course = RaftCourse.leading()
        let (answer, effects) = course.propose([5])
        #expect(answer == .accepted(index: 3, term: 2))
        #expect(effects.messages(to: 2).count == 1 && effects.writes.count == 1)
        #expect(course.receive(.appended(received: 3, stored: 2), from: 2).applied.isEmpty)
        #expect(course.receive(.appended(received: 3, stored: 3), from: 2).applied.isEmpty)
        let told = course.stored()
        #expect(told.applied == [3])
        // The followers are notified at once.
        let last = LogSegment(previousIndex: 3, previousTerm: 2)
        #expect(told.messages(to: 2) == [.append(last, commitIndex: 3)])
    }

    @Test func `entries of an earlier term are committed with one of the leader's term`() {
        var disk = RaftCourse.founding(1...3)
        disk.apply(LogWrite(ballot: Ballot(term: 2), segment: segment(after: 1, 1, terms: 2, 2)))
        var course = RaftCourse(disk)
        _ = course.waitForElection()
        _ = course.receive(.voteReply(isPreVote: true, isGranted: true), from: 2)
        _ = course.stored()
        _ = course.receive(.voteReply(isPreVote: false, isGranted: true), from: 2)
        _ = course.stored()
        #expect(course.receive(.appended(received: 3, stored: 3), from: 2).applied.isEmpty)
        #expect(course.receive(.appended(received: 4, stored: 4), from: 2).applied == [2, 3, 4])
    }

    @Test func `an acknowledgement covers only stored entries, and one write is in flight at a time`() {
        var course = RaftCourse()
        let first = course.receive(.append(segment(after: 1, 1, terms: 1), commitIndex: 1), from: 2)
        #expect(first.messages(to: 2) == [.appended(received: 2, stored: 1)] && first.writes.count == 1)
        let second = course.receive(.append(segment(after: 2, 1, terms: 1, 1), commitIndex: 2), from: 2)
        #expect(second.messages(to: 2) == [.appended(received: 4, stored: 1)])
        #expect(second.writes.isEmpty && second.applied == [2])
        let next = course.stored()
        #expect(next.messages(to: 2) == [.appended(received: 4, stored: 2)])
        #expect(next.writes == [LogWrite(segment: segment(after: 2, 1, terms: 1, 1))])
        #expect(course.stored().messages(to: 2) == [.appended(received: 4, stored: 4)])
    }

    @Test func `a conflict truncates the log, and a delayed message does not`() {
        var course = RaftCourse()
        _ = course.receive(.append(segment(after: 1, 1, terms: 1, 1, 1), commitIndex: 1), from: 2)
        _ = course.receive(.append(segment(after: 1, 1, terms: 1), commitIndex: 1), from: 2)
        #expect(course.raft.last == (4, 1))
        let effects = course.receive(.append(segment(after: 2, 1, terms: 3), commitIndex: 1), term: 3, from: 3)
        #expect(course.raft.last == (3, 3))
        #expect(effects.messages(to: 3) == [.appended(received: 3, stored: 1)])
        // The write in flight contains entries that were replaced since, and those do not count as stored.
        #expect(course.stored().messages(to: 3) == [.appended(received: 3, stored: 2)])
    }

    @Test func `a follower that lacks entries replies with the last index that may match`() {
        var course = RaftCourse()
        let early = course.receive(.append(segment(after: 7, 1, terms: 1), commitIndex: 1), from: 2)
        #expect(early.messages(to: 2) == [.mismatch(hint: 1)])
        _ = course.receive(.append(segment(after: 1, 1, terms: 1, 2, 2, 2), commitIndex: 1), term: 2, from: 2)
        let other = course.receive(.append(segment(after: 4, 3, terms: 3), commitIndex: 1), term: 3, from: 3)
        #expect(other.messages(to: 3) == [.mismatch(hint: 2)])
        // A leader goes back to the hint, even below the stored index: the follower's disk may have been wiped.
        course = .leading()
        _ = course.propose([5])
        let again = course.receive(.mismatch(hint: 1), from: 2).messages(to: 2)
        #expect(again.first?.segment?.previousIndex == 1 && again.first?.segment?.entries.count == 2)
        #expect(course.raft.storedIndex(of: RaftCourse.id(2)) == 1)
    }

    @Test func `a node that has lost entries does not vote until it has caught up`() {
        var course = RaftCourse(StoredLog())
        course.raft.forget()
        let request = VoteRequest(isPreVote: false, isHandoff: false, lastIndex: 9, lastTerm: 9)
        #expect(course.receive(.voteRequest(request), term: 2, from: 2).messages(to: 2).isEmpty)
        #expect(course.stored().messages(to: 2).isEmpty)
        // Its first leader has two entries.
        _ = course.receive(.append(segment(after: 2, 2), commitIndex: 2), term: 3, from: 3)
        #expect(course.raft.forgottenIndex == 2)
        _ = course.receive(.append(segment(after: 0, 0, terms: 1, 2), commitIndex: 2), term: 3, from: 3)
        #expect(course.raft.forgottenIndex == 2)
        // It stores its ballot first, then the entries.
        for _ in 0..<3 { _ = course.stored() }
        #expect(course.raft.forgottenIndex == nil)
    }

    @Test func `the limits hold`() {
        var configuration = RaftConfiguration()
        configuration.messageEntriesMax = 2
        configuration.messageBytesMax = 100
        configuration.proposalsMax = 4
        var course = RaftCourse.leading(configuration: configuration)
        #expect(course.propose(Array(repeating: 0, count: 101)).0 == .refused(.tooLarge))
        for index in 3...6 as ClosedRange<UInt64> {
            let (answer, effects) = course.propose(Array(repeating: 0, count: index == 3 ? 1 : 50))
            #expect(answer == .accepted(index: index, term: 2))
            // Only one message with entries is in flight.
            #expect(effects.messages(to: 2).count == (index == 3 ? 1 : 0))
        }
        #expect(course.propose([]).0 == .refused(.busy))
        for (received, count) in [(3, 1), (4, 1), (5, 1)] as [(UInt64, Int)] {
            let next = course.receive(.appended(received: received, stored: 2), from: 2).messages(to: 2)
            #expect(next.first?.segment?.entries.count == count)
        }
    }

    @Test func `a proposal is forwarded to the leader through one other node`() {
        var course = RaftCourse()
        #expect(course.propose([1]).0 == .refused(.noLeader))
        _ = course.receive(.append(segment(after: 1, 1), commitIndex: 1), from: 3)
        let (answer, effects) = course.propose([1])
        #expect(answer == .passedOn(to: RaftCourse.id(3)))
        #expect(effects.messages(to: 3) == [.proposal([1], isPassedOn: false)])
        let passed = course.receive(.proposal([2], isPassedOn: false), term: 0, from: 2)
        #expect(passed.messages(to: 3) == [.proposal([2], isPassedOn: true)])
        #expect(course.receive(.proposal([2], isPassedOn: true), term: 0, from: 2).isEmpty)
        course = .leading()
        #expect(course.receive(.proposal([2], isPassedOn: true), term: 0, from: 2).writes.count == 1)
    }
}
