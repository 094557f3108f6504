import ClusterCore
import Testing

@testable import Raft

@Suite struct `Disks and snapshots` {
    @Test func `a leader whose disk hangs hands off, and then steps down`() {
        var course = RaftCourse.leading()
        _ = course.propose([1])
        for _ in 0..<9 {
            _ = course.wait(50)
            for voter in [2, 3] as [UInt64] { _ = course.receive(.appended(received: 3, stored: 3), from: voter) }
        }
        #expect(course.raft.nextDeadline <= course.now.advanced(byMilliseconds: 50))
        #expect(course.wait(50).messages(to: 2).contains(.standForElection))
        for _ in 0..<5 {
            _ = course.wait(50)
            for voter in [2, 3] as [UInt64] { _ = course.receive(.appended(received: 3, stored: 3), from: voter) }
        }
        #expect(course.raft.isLeader)
        _ = course.wait(50)
        #expect(!course.raft.isLeader)
        // Without a disk it does not stand for election either.
        #expect(course.waitForElection().isEmpty)
    }

    @Test func `after a failed write nothing is acknowledged, voted or written, and entries still come`() {
        var course = RaftCourse()
        let entry = LogEntry(term: 1, content: .command([1]))
        let segment = LogSegment(previousIndex: 1, previousTerm: 1, entries: [entry])
        _ = course.receive(.append(segment, commitIndex: 1), from: 2)
        _ = course.act { $0.storageFailed(now: $1, effects: &$2) }
        #expect(course.raft.hasStorageFailed && course.stored().isEmpty)
        let again = course.receive(.append(segment, commitIndex: 2), from: 2)
        #expect(again.applied == [2] && again.writes.isEmpty)
        #expect(again.messages(to: 2) == [.appended(received: 2, stored: 1)])
        _ = course.waitForElection()
        let request = VoteRequest(isPreVote: false, isHandoff: false, lastIndex: 9, lastTerm: 9)
        #expect(course.receive(.voteRequest(request), term: 9, from: 2).isEmpty)
        #expect(course.raft.nextDeadline == .distantFuture)
    }

    @Test func `once the failed write is on disk, it is acknowledged and later entries are written`() {
        var course = RaftCourse()
        func append(after index: UInt64) {
            let entries = [LogEntry(term: 1, content: .command([1]))]
            let segment = LogSegment(previousIndex: index, previousTerm: 1, entries: entries)
            _ = course.receive(.append(segment, commitIndex: 1), from: 2)
        }
        append(after: 1)
        _ = course.act { $0.storageFailed(now: $1, effects: &$2) }
        append(after: 2)
        let recovered = course.act { $0.storageRecovered(now: $1, effects: &$2) }.1
        #expect(course.raft.mayVote && recovered.messages(to: 2) == [.appended(received: 3, stored: 2)])
        #expect(recovered.writes.map { $0.segment?.previousIndex } == [2])
    }

    @Test func `a leader whose disk fails hands off at once`() {
        var course = RaftCourse.leading()
        let failed = course.act { $0.storageFailed(now: $1, effects: &$2) }.1
        #expect(failed.messages(to: 2) == [.standForElection])
    }

    @Test func `a follower that lacks compacted entries gets the snapshot in parts`() {
        var configuration = RaftConfiguration()
        configuration.messageBytesMax = 4
        configuration.retainedEntriesMax = 0
        var leader = RaftCourse.leading(configuration: configuration)
        let state = Array(0..<10) as [UInt8]
        let compacted = leader.act { $0.compact(through: 2, state: state, now: $1, effects: &$2) }.1
        #expect(compacted.writes.first?.snapshot?.state == state)
        leader.raft.updateLearners([RaftCourse.id(9)], now: leader.now)
        var learner = RaftCourse(StoredLog(), configuration: configuration)
        _ = leader.propose([3])
        var next = leader.receive(.mismatch(hint: 0), from: 9)
        var parts = 0
        var restored: LogSnapshot?
        while let message = next.messages(to: 9).first, parts < 9 {
            parts += 1
            let answers = learner.receive(message, term: 2, from: 2)
            for case .restore(let snapshot) in answers { restored = snapshot }
            next = answers.messages(to: 2).reduce([]) { $0 + leader.receive($1, from: 9) }
        }
        #expect(restored?.state == state && restored?.index == 2)
        // Three parts, and the entry after them.
        #expect(parts == 4 && learner.raft.last == (3, 2) && learner.raft.newestVoters == leader.raft.newestVoters)
    }

    @Test func `a snapshot stored without its later entries truncates a conflicting log`() {
        func segment(_ index: UInt64, _ previous: UInt64, _ terms: [UInt64]) -> LogSegment {
            let entries = terms.map { LogEntry(term: $0, content: .leaderStart) }
            return LogSegment(previousIndex: index, previousTerm: previous, entries: entries)
        }
        var disk = RaftCourse.founding(1...3)
        disk.apply(LogWrite(segment: segment(1, 1, [1, 1, 1, 1])))
        var same = disk
        let voters = disk.snapshot.voters
        disk.apply(LogWrite(snapshot: LogSnapshot(index: 3, term: 2, voters: voters, state: [])))
        #expect(disk.segment == segment(3, 2, []))
        same.apply(LogWrite(snapshot: LogSnapshot(index: 3, term: 1, voters: voters, state: [])))
        #expect(same.segment == segment(3, 1, [1, 1]))
        same.apply(LogWrite(segment: segment(4, 1, [3])))
        #expect(same.segment == segment(3, 1, [1, 3]))
    }
}
