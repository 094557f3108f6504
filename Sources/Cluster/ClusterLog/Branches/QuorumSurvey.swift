// A node without a quorum cannot tell from its own log what happened: the voters may have changed, be cut off, or have
// lost their data directories. So it asks all live members, and their stamps answer.
//
// If a member has a quorum, the node follows that member's log. If every member that anybody remembers answers or has been
// replaced, and none can win an election, then no quorum exists anywhere and none can arise. The member with the newest
// table then continues the cluster with all slices empty. Silence proves nothing and is left to the operator.

import ClusterCore
import Leases
import Raft

/// What a node without a quorum has recently heard from the other members.
struct QuorumSurvey: Sendable {
    /// What a node knows about itself when it looks at the answers.
    struct View {
        var members: MemberList
        var appliedIndex: UInt64
        /// Whether this node has been without a quorum for long enough to ask all members.
        var isSurveying: Bool
        /// Whether every member that this node remembers is alive or has been replaced.
        var areMembersAccountedFor: Bool
        /// Whether this node's log allows it to campaign.
        var mayCampaign: Bool
        /// The newest voter lists in this node's Raft log, and the last entry there.
        var voters: VoterLists
        var last: (index: UInt64, term: UInt64)
    }

    private struct Answer: Sendable {
        var nodeGeneration: NodeGeneration
        var stamp: LogStamp
        /// Whether that node follows the same log as this one.
        var isSameLog: Bool
        var isForked: Bool
        var heard: Instant
    }

    /// A node starts asking this long after its lease has expired, but no sooner than `startMilliseconds` after its start.
    static let patienceMilliseconds: UInt64 = 100
    static let startMilliseconds: UInt64 = 500
    /// How long an answer counts.
    static let freshMilliseconds: UInt64 = 700

    private let configuration: ClusterLogConfiguration
    /// Counts the rounds of questions.
    private var round = 0
    /// How much later than in a small cluster a member is asked again. Answers count, and a recovery waits, that much longer.
    private var spreadMilliseconds: UInt64 = 0
    private var answers: [NodeID: Answer] = [:]
    /// Since when all members have been stuck.
    private var stuckSince: Instant?
    /// See `LogStamp.isStuck`.
    private(set) var isStuck = false

    init(_ configuration: ClusterLogConfiguration) { self.configuration = configuration }

    /// Begins a round of questions, and returns the members to ask.
    mutating func nextRound(of members: MemberList) -> [NodeID] {
        round += 1
        return members.addressees(inRound: round).map(\.node)
    }

    mutating func note(
        _ stamp: LogStamp,
        from nodeGeneration: NodeGeneration,
        isSameLog: Bool,
        isForked: Bool,
        now: Instant
    ) {
        answers[nodeGeneration.node] = Answer(
            nodeGeneration: nodeGeneration,
            stamp: stamp,
            isSameLog: isSameLog,
            isForked: isForked,
            heard: now
        )
        if !stamp.isStuck { stuckSince = nil }
    }

    /// Forgets the answers of nodes that are not members, and adapts the waits to the size of the cluster.
    mutating func update(_ members: MemberList) {
        let nodes = Set(members.all.map(\.nodeGeneration.node))
        answers = answers.filter { nodes.contains($0.key) }
        spreadMilliseconds = UInt64(members.pace.surveyRounds - 1) * configuration.leases.pingMilliseconds
    }

    private var lifetimeMilliseconds: UInt64 { Self.freshMilliseconds + spreadMilliseconds }

    private func answer(of node: NodeID, _ now: Instant) -> Answer? {
        answers[node].flatMap { now.milliseconds(since: $0.heard) < lifetimeMilliseconds ? $0 : nil }
    }

    /// The nodes that have a quorum, sorted.
    func withQuorum(now: Instant) -> [NodeID] {
        answers.values.filter { $0.stamp.hasQuorum && now.milliseconds(since: $0.heard) < lifetimeMilliseconds }
            .map(\.nodeGeneration.node).sorted()
    }

    func hasFork(now: Instant) -> Bool { answers.keys.contains { answer(of: $0, now)?.isForked == true } }

    /// Whether all of these generations have answered, and none has a quorum.
    private func lackQuorum(_ others: [NodeGeneration], now: Instant) -> Bool {
        others.allSatisfy { nodeGeneration in
            answer(of: nodeGeneration.node, now).map { $0.nodeGeneration == nodeGeneration && !$0.stamp.hasQuorum }
                ?? false
        }
    }

    /// Whether a node would vote for a candidate whose log ends with that entry.
    private func wouldVote(_ node: NodeID, for last: (index: UInt64, term: UInt64), now: Instant) -> Bool {
        guard let answer = answer(of: node, now), answer.isSameLog, answer.stamp.isIntact else { return false }
        return (answer.stamp.lastTerm, answer.stamp.lastIndex) <= (last.term, last.index)
            && answer.stamp.applied.index <= last.index
    }

    /// Whether no member can win an election, and the voters that still have this log are no quorum.
    ///
    /// That this node cannot win shows nothing, because it may be no voter or merely behind. Silence is no evidence either,
    /// so an old answer counts.
    func showsLoss(of raft: borrowing Raft, own: NodeID) -> Bool {
        let (voters, isIntact) = (raft.newestVoters, !raft.isCatchingUp)
        guard stuckSince != nil, !voters.current.isEmpty else { return false }
        return !voters.isQuorum { voter in
            voter == own ? isIntact : answers[voter].map { $0.isSameLog && $0.stamp.isIntact } ?? false
        }
    }

    /// Updates `isStuck`, and returns whether this node must now continue the cluster with all slices empty.
    mutating func review(_ view: View, now: Instant) -> Bool {
        let own = view.members.own
        let ignoresSilence = !configuration.clusterRules.recoveryAwaitsMembers
        let others = view.members.all.filter { $0.nodeGeneration.node != own && !(ignoresSilence && $0.isDown) }
            .map(\.nodeGeneration)
        isStuck =
            view.isSurveying && !view.members.isEmpty && (view.areMembersAccountedFor || ignoresSilence)
            && lackQuorum(others, now: now) && !canWin(view, now)
        return isRecoveryDue(own: own, appliedIndex: view.appliedIndex, others: others, now: now)
    }

    /// Whether the voters that answer could elect this node.
    private func canWin(_ view: View, _ now: Instant) -> Bool {
        view.mayCampaign && view.voters.isQuorum { $0 == view.members.own || wouldVote($0, for: view.last, now: now) }
    }

    private mutating func isRecoveryDue(
        own: NodeID,
        appliedIndex: UInt64,
        others: [NodeGeneration],
        now: Instant
    ) -> Bool {
        guard isStuck, others.allSatisfy({ answer(of: $0.node, now)?.stamp.isStuck == true }) else {
            stuckSince = nil
            return false
        }
        let since = stuckSince ?? now
        stuckSince = since
        // The last leases must have expired.
        let wait = configuration.leases.expiryMilliseconds + spreadMilliseconds
        guard now.milliseconds(since: since) >= wait else { return false }
        // The member with the newest table continues. The lowest id breaks a tie.
        return others.allSatisfy { (answers[$0.node]?.stamp.applied.index ?? 0, own) < (appliedIndex, $0.node) }
    }
}
