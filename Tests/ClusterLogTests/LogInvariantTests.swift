import ClusterCore
import Raft
import SliceTable
import Testing

@testable import ClusterLog

@Suite struct LogInvariantTests {
    private let stored = ClusterLog.founding([node(1)], .small)

    /// The invariants that a sole voter breaks after a change, once it leads and has a lease.
    private func broken(after change: (inout ClusterLog) -> Void) throws -> [LogInvariant] {
        var log = try ClusterLog(
            nodeGeneration: process(1),
            stored: stored,
            configuration: .small,
            now: at(0),
            randomSeed: 1
        )
        for time in stride(from: 0, to: 500 as UInt64, by: 10) {
            var effects: [ClusterLogEffect] = []
            log.advance(to: at(time), effects: &effects)
            if log.isWriting { log.stored(now: at(time), effects: &effects) }
            try log.verify()
        }
        let isServing = log.raft.isLeader && log.leaseUntil > at(500)
        try #require(isServing)
        change(&log)
        do {
            try log.verify()
            return []
        } catch {
            return error.invariants
        }
    }

    @Test func `an entry that bypasses the fork detector is noticed`() throws {
        let invariants = try broken { log in
            let next = log.appliedIndex + 1
            _ = log.applied.apply(command(.begin(process(2))), at: next, own: process(1))
        }
        #expect(invariants == [.digestsEndAtAppliedIndex])
    }

    @Test func `a lease that no quorum has granted is noticed`() throws {
        #expect(try broken { $0.quorum = QuorumHistory() } == [.leaseIsWithinQuorum])
    }

    @Test func `a leader state that is missing or from another term is noticed`() throws {
        for state in [nil, LeaderState(term: 9, makeTable(), .small, now: at(0))] {
            #expect(try broken { $0.leaderState = state } == [.onlyLeaderHasLeaderState])
        }
    }

    @Test func `a table that lacks committed entries is noticed`() throws {
        let initial = try AppliedLog(stored, .small)
        #expect(try broken { $0.applied = initial } == [.digestsEndAtAppliedIndex, .committedEntriesAreApplied])
    }
}
