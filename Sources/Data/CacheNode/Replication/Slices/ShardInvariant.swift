/// What holds for a shard between any two events. `ShardPlane.verify` checks it.
package enum ShardInvariant: Hashable, Sendable {
    /// A field of `SliceSummary`.
    package enum Column: CaseIterable, Sendable {
        case level
        case epoch
        case answerer
        case roles
        case involved
        case inSyncCount
        case resyncCount
        case listener
        case source
        case readSource
        case areEntriesTentative
    }

    /// The column has what the slice's state yields.
    case isCurrent(Column)

    // The fields of `SliceState` explain these.
    case followersHaveStreams
    case streamsHaveFollowers
    case logNamesPrimary
    case primaryFollowsNoStream
    case onlyPrimaryHoldsReplies
    case repliesAreOrdered
    case heldEntriesAreUnapplied
    case earlyOfferAwaitsLog

    /// `PendingReplies` lists each slice that has replies, and knows the version of its oldest one.
    case oldestVersionIsCurrent
    /// The shard's counts of resyncs, listeners, pending replies and held entries are the sums over its slices.
    case totalsAreCurrent
}

/// The invariants that a shard breaks.
package struct ShardViolation: Error, Equatable {
    /// Nil if they concern the whole shard.
    package let slice: Int?
    package let invariants: [ShardInvariant]
}
