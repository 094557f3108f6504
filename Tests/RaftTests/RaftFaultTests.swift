import ClusterCore
import RaftSimulation
import TestSupport
import Testing

@testable import Raft

@Suite struct `The log under faults` {
    @Test func `no seed breaks an invariant, and the log makes progress after the faults`() {
        for seed in 1...150 as ClosedRange<UInt64> {
            var simulation = RaftSimulation(seed: seed)
            let breach = simulation.run()
            #expect(breach == nil, "seed \(seed)")
        }
    }

    @Test(arguments: [
        (RaftRules.without(\.votesOncePerTerm), "one vote a term"), (.without(\.storesVoteFirst), "votes on disk"),
        (.without(\.storesEntriesFirst), "entries on disk"),
        (.without(\.needsCompleteCandidate), "complete candidates"),
        (.without(\.matchesLogs), "matching logs"),
    ])
    func `switching off a rule breaks an invariant`(rule: RaftRules, name: String) {
        for seed in 1...200 as ClosedRange<UInt64> {
            var simulation = RaftSimulation(seed: seed, rules: rule)
            if let breach = simulation.run() {
                print("without \(name), seed \(seed): \(breach)")
                return
            }
        }
        Issue.record("the lack of \(name) is not noticed")
    }

    @Test(.slow) func `elections finish and leaders stay with syncs of up to 2 s`() {
        for seed in 1...60 as ClosedRange<UInt64> {
            var scenario = SlowDiskScenario(seed: seed)
            let failure = scenario.run()
            #expect(failure == nil, "seed \(seed)")
        }
    }

    @Test func `a failover takes two sequential syncs unless the vote splits`() {
        let times = (1...10 as ClosedRange<UInt64>).map { seed in
            var scenario = SlowDiskScenario(seed: seed, syncMilliseconds: 2000)
            return scenario.run() == nil ? scenario.failoverMilliseconds ?? .max : .max
        }
        #expect(times.count { $0 < 5000 } >= 8 && !times.contains(.max), "\(times)")
    }

    @Test func `the scenario fails if no sync ends`() {
        var scenario = SlowDiskScenario(seed: 1, syncMilliseconds: 200)
        scenario.hangDisks()
        #expect(scenario.run() == "no leader after the faults")
    }

    /// Random seeds rarely reach this case, so it is scripted (figure 3.7 of the Raft dissertation).
    @Test(arguments: [RaftRules(), .without(\.commitsOwnTermOnly)])
    func `an entry of an earlier term that a majority has can still be lost`(rule: RaftRules) {
        let old = LogSegment(previousIndex: 1, previousTerm: 1, entries: [LogEntry(term: 2, content: .command([7]))])
        var disk = RaftCourse.founding(1...5)
        disk.apply(LogWrite(ballot: Ballot(term: 3), segment: old))
        // The leader of term 4 has replicated the entry of term 2 to a quorum, and its own entry to no node.
        var leader = RaftCourse(disk)
        leader.raft.rules = rule
        _ = leader.waitForElection()
        for voter in [2, 3] as [UInt64] {
            _ = leader.receive(.voteReply(isPreVote: true, isGranted: true), from: voter)
        }
        _ = leader.stored()
        for voter in [2, 3] as [UInt64] {
            _ = leader.receive(.voteReply(isPreVote: false, isGranted: true), from: voter)
        }
        _ = leader.stored()
        for voter in [2, 3] as [UInt64] { _ = leader.receive(.appended(received: 2, stored: 2), from: voter) }
        #expect(leader.raft.isLeader && leader.raft.term == 4)
        // A member of that quorum votes for a node that has an entry of term 3 at the same index.
        var voter = RaftCourse(disk)
        let request = VoteRequest(isPreVote: false, isHandoff: false, lastIndex: 2, lastTerm: 3)
        _ = voter.receive(.voteRequest(request), term: 5, from: 5)
        let isLost = voter.stored().messages(to: 5) == [.voteReply(isPreVote: false, isGranted: true)]
        #expect(isLost)
        // So it must not be committed; without the rule it is.
        #expect((leader.raft.commitIndex >= 2) == (rule == .without(\.commitsOwnTermOnly)))
    }

    @Test func `a seed always produces the same events`() {
        var first = RaftSimulation(seed: 3)
        var second = RaftSimulation(seed: 3)
        #expect(first.run() == second.run() && first.now == second.now)
        #expect(first.nodes.map(\.disk) == second.nodes.map(\.disk))
    }
}
