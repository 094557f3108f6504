import ClusterCore

/// Rules of slice ownership.
package struct SliceRules: RuleSet {
    /// A new primary serves only when the replicas are equal to it.
    package var resyncsBeforeServing = true
    /// Writes wait for a replica until its removal is committed.
    package var awaitsRecordedDrop = true
    /// Writes wait for a replica as soon as its addition is proposed.
    package var awaitsProposedReplica = true
    /// A primary hands off only when none of its proposals can still be committed.
    package var decidesBeforeRelease = true
    /// If the next primary is fenced before it serves, the slice returns to the previous one.
    package var returnsToPrevious = true
    /// A branch that ends also reports the slices that it has emptied for a third branch.
    package var passesOnReports = true
    /// An entry has no effect if the slice has changed since its sender knew it.
    package var checksRevision = true
    /// A new primary serves only when the leases of earlier ones have expired.
    package var awaitsExpiredLeases = true
    /// A replica discards its items when the slice starts empty.
    package var clearsAtEmptyStart = true
    /// A replica ignores streams from before the slice started empty.
    package var ignoresOldStreams = true
    /// A node that resyncs others ignores the writes of an earlier primary.
    package var ignoresEarlierPrimaries = true

    package init() {}
}
