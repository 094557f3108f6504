import ClusterCore

/// Rules of Raft.
package struct RaftRules: RuleSet {
    /// A voter votes for the first candidate of a term only.
    package var votesOncePerTerm = true
    /// A vote is sent only when it is on disk.
    package var storesVoteFirst = true
    /// Entries are acknowledged only when they are on disk.
    package var storesEntriesFirst = true
    /// A voter refuses a candidate that lacks entries which the voter has.
    package var needsCompleteCandidate = true
    /// A leader commits by counting only entries of its own term.
    package var commitsOwnTermOnly = true
    /// Entries are accepted only if the entry before them matches.
    package var matchesLogs = true
    /// While the voters change, both lists need a quorum.
    package var needsBothQuorums = true
    /// The voters change through a step in which both lists count.
    package var usesJointConsensus = true
    /// Elections allow for sync times: a candidate asks for votes while it syncs its own, the election timeout adapts,
    /// and a leader with a slow disk resigns only for a faster voter.
    package var allowsForSlowDisks = true

    package init() {}
}
