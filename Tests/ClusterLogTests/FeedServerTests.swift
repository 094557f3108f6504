import ClusterCore
import Raft
import Testing

@testable import ClusterLog

@Suite struct FeedServerTests {
    /// The server of node 1, which is the only voter of a new log.
    private final class Server {
        var server = FeedServer(.small)
        var raft: Raft
        let applied: AppliedLog
        var view = FeedServer.View(isVoter: true, relaysTable: false, hearsay: [], pace: ClusterPace())

        init() throws {
            let stored = ClusterLog.founding([node(1)], .small)
            raft = Raft(id: node(1), stored: stored, now: at(0), randomSeed: 1)
            applied = try AppliedLog(stored, .small)
        }

        func answer(_ number: UInt64, after index: UInt64, time: UInt64 = 0) -> ClusterLogContent? {
            let pull = PullFilter.Pull(after: index, snapshotIndex: 0, snapshotBytes: 0)
            return server.answer(pull, from: node(number), raft, applied, view, now: at(time))
        }
    }

    @Test func `a backlog of repeated pulls gets one snapshot for each node`() throws {
        let server = try Server()
        for time in [0, 60] as [UInt64] {
            let replies = (0..<200 as Range<UInt64>).compactMap { server.answer(2 + $0 % 2, after: 0, time: time) }
            #expect(replies == Array(repeating: .snapshot(server.raft.snapshotPart(from: 0)), count: 2))
        }
    }

    @Test func `a pull waits for the next commit, unless it has expired`() throws {
        let server = try Server()
        #expect(server.answer(2, after: 1) == nil && server.answer(3, after: 1, time: 1000) == nil)
        #expect(server.server.answerWaiters(server.raft, now: at(1000)) == [])
        // The voter stores its vote and then its first entry.
        var effects: [RaftEffect] = []
        server.raft.advance(to: at(2000), effects: &effects)
        for _ in 0..<2 { server.raft.stored(now: at(2000), effects: &effects) }
        let entries = try #require(server.raft.committedEntries(after: 1))
        let reply = OutgoingMessage(.entries(entries), to: node(3))
        #expect(server.server.answerWaiters(server.raft, now: at(2000)) == [reply])
        #expect(server.server.answerWaiters(server.raft, now: at(2000)) == [])
    }

    @Test func `a non-voter names the voters, but may relay its table to a node without a log`() throws {
        let server = try Server()
        server.view.isVoter = false
        #expect(server.answer(2, after: 0) == .voters([node(1)]))
        server.view.relaysTable = true
        #expect(server.answer(2, after: 0) == .snapshot(server.applied.snapshot().part(from: 0, bytesMax: 10_000)))
        #expect(server.answer(2, after: 1) == .voters([node(1)]))
    }
}
