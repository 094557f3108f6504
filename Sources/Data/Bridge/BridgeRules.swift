import ClusterCore

/// The rules that keep a migration free of stale values and lost items. docs/internals/bridge.md explains each.
package struct BridgeRules: RuleSet {
    /// A move ends with a delete at the source.
    package var deletesAtSource = true
    /// Requests for a key that is moving wait for that move.
    package var movesOneAtATime = true
    /// A write does not rely on a miss at the source.
    package var distrustsMisses = true
    /// Henge's misses are confirmed by a `cas`. A delete that fails there is carried out later.
    package var confirmsWithoutDeleting = true
    /// A write whose move has failed is not forwarded.
    package var failsUnmovedWrites = true
    /// No request waits while any move is overdue.
    package var limitsWaiting = true
    /// Requests that have waited are dropped if their client has closed. Deletes are not.
    package var dropsAbandonedRequests = true
    /// The remaining lifetime is converted to the protocol's expiry.
    package var convertsExpiry = true
    /// Items that are marked as stale or being recomputed are not copied.
    package var skipsMarkedItems = true
    /// A client's flush empties the source too.
    package var flushesSource = true
    /// It first waits for the moves in progress.
    package var flushWaitsForMoves = true
    /// The phase changes only when no request or move is in flight.
    package var drainsBeforeChange = true
    /// No key moves while Henge may still execute a write that the bridge has given up.
    package var awaitsAbandonedConnections = true
    /// A phase is saved before it takes effect.
    package var savesPhase = true
    /// `switch` is refused while the old server has other clients.
    package var refusesDirectClients = true
    /// That includes connections too short to be listed.
    package var countsShortConnections = true
    /// An old server that was out of use is flushed before it serves again.
    package var emptiesOldServer = true
    /// `switch` is refused if Henge has items from before the migration.
    package var requiresEmptyHenge = true
    /// `--flush-after-crash` is obeyed.
    package var flushesAfterCrash = true
    /// A start without a saved phase needs `--new`.
    package var requiresSavedPhase = true

    package init() {}
}
