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
    /// A voter that is fenced and does not return loses its vote within seconds.
    package var movesVotesOfFailedMembers = true
    /// So does a voter that is quarantined or cannot write the log.
    package var movesVotesOfImpairedMembers = true
    /// A voter that may have failed does not count when the voters grow.
    package var growsByReadyMembers = true
    /// A failure never reduces three voters to one.
    package var keepsThreeVoters = true
    /// Orderly stops that would end the quorum leave the remaining member as the only voter.
    package var stopsLeaveOneVoter = true
    /// They first wait for that member's own stop.
    package var lastVoterMayStopToo = true
    /// A member that is still joining can replace a voter.
    package var joinersTakeVacantVotes = true
    /// A member that does not catch up with the log blocks no change of the voters.
    package var passesOverLaggingMembers = true
    /// A member that fails repeatedly waits before it gets a vote again.
    package var holdsBackRelapsingVoters = true
    /// A starting node is not ready while a vote may be about to move.
    package var readinessAwaitsVotes = true

    package init() {}
}
