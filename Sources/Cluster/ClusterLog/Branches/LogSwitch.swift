package import ClusterCore
package import SliceTable

/// Why and how a node leaves its log for another one.
package struct LogSwitch: Hashable, Sendable {
    package enum Cause: Hashable, Sendable {
        /// The other side of a split continues.
        case split
        /// The other log belongs to an unrelated cluster, which is older or has a quorum.
        case otherCluster
        /// A restore has forked the log, and the other side has the quorum.
        case fork
    }

    /// The slices that this side has written and that the other side must therefore empty.
    package enum Writes: Hashable, Sendable {
        /// None that the other side could have an older value for.
        case nothing
        /// Those written while a later entry than this one was applied.
        case after(UInt64)
        case all
    }

    package var cause: Cause
    /// A member that has the other log.
    package var contact: NodeID
    package var branch: UInt64
    /// The cluster version there; nil if unknown.
    package var version: ClusterVersion?
    /// Nil if this node's table is an earlier state of the other one, so that its items stay a base for a resync.
    package var writes: Writes?
}

/// Describes a node's join of an existing log.
package struct Arrival: Sendable {
    /// A member that has the log, if one is known.
    package var contact: NodeID?
    /// The id of the branch to join.
    package var branch: UInt64
    /// Slices that were written in the node's previous branch; nil if it was in none, or its items stay valid.
    package var emptied: [Range<Int>]?
    /// Slices whose replicas the previous branch lost.
    package var lost = BranchLosses()

    package init(contact: NodeID?, branch: UInt64, emptied: [Range<Int>]?) {
        self.contact = contact
        self.branch = branch
        self.emptied = emptied
    }
}
