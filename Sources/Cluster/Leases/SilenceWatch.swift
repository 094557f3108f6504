package import ClusterCore
package import Raft

/// Measures for how long a voter has not reached each node. The leader fences nodes by these times.
///
/// Time counts only while the voter runs and is in touch with a quorum. Otherwise no node could have renewed its lease
/// there, so silence says nothing about it. Cassandra and Redis Sentinel also suspend failure detection after a local pause.
///
/// These times decide only when a node is fenced. The expiry of its lease is computed from elapsed time (`LeaseVoter`,
/// `EndWatch`).
package struct SilenceWatch: Sendable {
    private let own: NodeID
    private let configuration: LeaseConfiguration
    private let rules: ClusterRules
    /// When `advance` was last called.
    private var advanced: Instant
    /// The time that has counted up to then.
    private var countedNanoseconds: UInt64 = 0
    /// When the last message came from each of the other voters.
    private var heard: [(voter: NodeID, at: Instant)] = []
    /// The newest generation of each node, and `countedNanoseconds` when it was last reached. Never iterated.
    private var reached: [NodeID: (generation: UInt64, nanoseconds: UInt64)] = [:]

    package init(own: NodeID, _ configuration: LeaseConfiguration, rules: ClusterRules = .all, now: Instant) {
        self.own = own
        self.configuration = configuration
        self.rules = rules
        advanced = now
    }

    /// A message came from another voter.
    package mutating func hear(_ voter: NodeID, now: Instant) {
        let overdue = configuration.overdueMilliseconds
        heard.removeAll { $0.voter == voter || now.milliseconds(since: $0.at) >= overdue }
        heard.append((voter, now))
    }

    /// Counts the time since the previous call. Call it regularly, and before the methods below.
    ///
    /// A long gap counts as `stepMillisecondsMax` and not as zero, so a voter that is always late still reaches any delay.
    ///
    /// - Parameter leader: the Raft leader, if this voter knows one.
    package mutating func advance(to now: Instant, voters: VoterLists, leader: NodeID?) {
        let elapsed = now.nanoseconds(since: advanced)
        advanced = max(advanced, now)
        guard isInTouch(voters, leader, now) || !rules.discountsVoterPauses else { return }
        let stepMax = rules.discountsVoterPauses ? configuration.stepMillisecondsMax * 1_000_000 : .max
        countedNanoseconds += min(elapsed, stepMax)
    }

    /// Starts measuring the silence of a generation, unless it is known already.
    package mutating func meet(_ nodeGeneration: NodeGeneration) {
        if reached[nodeGeneration.node].map({ $0.generation < nodeGeneration.generation }) ?? true {
            noteReached(nodeGeneration)
        }
    }

    /// The voter answered a ping of a node whose lease had not expired, so earlier answers have reached that node.
    package mutating func noteReached(_ nodeGeneration: NodeGeneration) {
        reached[nodeGeneration.node] = (nodeGeneration.generation, countedNanoseconds)
    }

    /// The counted time since the node was last reached; 0 for an unknown node.
    package func silenceMilliseconds(of nodeGeneration: NodeGeneration) -> UInt64 {
        reached[nodeGeneration.node].map { (countedNanoseconds - $0.nanoseconds) / 1_000_000 } ?? 0
    }

    private func isInTouch(_ voters: VoterLists, _ leader: NodeID?, _ now: Instant) -> Bool {
        func isHeard(_ voter: NodeID) -> Bool { heard.contains { $0.voter == voter && !isOverdue($0.at, now) } }
        guard voters.contains(own) else { return false }
        // A leader steps down without a quorum, so hearing it is enough.
        return leader.map(isHeard) == true || voters.isQuorum { $0 == own || isHeard($0) }
    }

    private func isOverdue(_ heard: Instant, _ now: Instant) -> Bool {
        now.milliseconds(since: heard) >= configuration.overdueMilliseconds
    }
}
