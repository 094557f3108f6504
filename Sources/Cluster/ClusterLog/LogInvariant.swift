import ClusterCore
import Raft

/// What holds between the parts of a `ClusterLog` after every call. `ClusterLog.verify` checks it.
package enum LogInvariant: Hashable, Sendable {
    /// The newest digest in `ForkDetector` is that of the present table, at the applied index.
    case digestsEndAtAppliedIndex
    /// This generation's lease ends no later than the last one that a quorum has granted to this process.
    case leaseIsWithinQuorum
    /// `LeaderState` exists exactly while this node leads, and belongs to the present term.
    case onlyLeaderHasLeaderState
    /// The table has every entry that Raft knows to be committed.
    case committedEntriesAreApplied
}

/// The invariants that a log breaks.
package struct LogViolation: Error, Equatable {
    package let invariants: [LogInvariant]
}

extension ClusterLog {
    /// Checks the invariants. Call it between events. Its time grows with the number of nodes, but not of slices.
    package func verify() throws(LogViolation) {
        var broken: [LogInvariant] = []
        if forks.applied != applied.point { broken.append(.digestsEndAtAppliedIndex) }
        if lease.grantedUntil > quorum.until { broken.append(.leaseIsWithinQuorum) }
        // A halted log no longer follows Raft.
        if unreadable == nil {
            if leaderState?.term != (raft.isLeader ? raft.term : nil) { broken.append(.onlyLeaderHasLeaderState) }
            if applied.index < raft.commitIndex { broken.append(.committedEntriesAreApplied) }
        }
        if !broken.isEmpty { throw LogViolation(invariants: broken) }
    }
}
