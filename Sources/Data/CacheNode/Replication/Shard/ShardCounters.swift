import ClusterCore

/// What a shard has done since the process started.
package struct ShardCounters: Counts {
    /// Slices that this node handed off to another, began to serve, and gave up.
    package var handedOff: UInt64 = 0
    package var begun: UInt64 = 0
    package var lost: UInt64 = 0
    /// Slices whose items were discarded because the log restarted them empty.
    package var emptied: UInt64 = 0
    package var resynced: UInt64 = 0
    /// Of those, slices of which only the changed keys were fetched; and attempts that needed an inventory instead.
    package var repaired: UInt64 = 0
    package var repairsUnavailable: UInt64 = 0
    /// Comparisons with a primary at the start of a stream.
    package var comparedEqual: UInt64 = 0
    package var comparedUnequal: UInt64 = 0
    package var snapshotBytes: UInt64 = 0
    package var refusals: UInt64 = 0
    /// Streams that this node refused since it had applied other writes than the primary had sent.
    package var sumMismatches: UInt64 = 0
    package var earlyOverflows: UInt64 = 0
    package var lostWrites: UInt64 = 0
    /// Attempts that were refused because too many bytes waited for replicas.
    package var throttledRequests: UInt64 = 0
    /// Attempts that were refused, and times that a stream's entry was held back, because the disk was behind.
    package var diskThrottledRequests: UInt64 = 0
    package var diskHeldEntries: UInt64 = 0
    /// Kept deletes that have spared an item which may have been older.
    package var doubtfulDeletes: UInt64 = 0
    /// Reads that this node answered as a replica of the slice.
    package var replicaReads: UInt64 = 0
    /// Access hints sent, counted once for each recipient.
    package var accessesSent: UInt64 = 0
    /// Access hints received and applied.
    package var accessesReceived: UInt64 = 0
    /// Access hints ignored, because this node does not replicate the slice from their sender.
    package var accessesIgnored: UInt64 = 0
    /// Access hints not sent, because the recipient was unreachable or its link congested. The store counts the
    /// hints that it dropped itself.
    package var accessesDropped: UInt64 = 0
    /// Evictions that were reported to another node, and reports or items that could not be sent.
    package var evictionsSent: UInt64 = 0
    package var evictionsDropped: UInt64 = 0
    /// Another node's evictions that this node repeated, and those that it answered with the item.
    package var evictionsFollowed: UInt64 = 0
    package var evictionsOverruled: UInt64 = 0
    /// Attempts to flush a slice by prefix that were refused because it had too many rules.
    package var flushRuleRefusals: UInt64 = 0
    /// Records that were read from the disk to compare their keys with those rules.
    package var flushSweepReads: UInt64 = 0
    /// How often a slice was given a new view, sampled for writes or asked for its next step.
    package var visitedSlices: UInt64 = 0
    /// Value bytes that were not sent because a gateway's near cache had them.
    package var omittedBytes: UInt64 = 0
    /// Grants for local reads: those given or renewed, those refused by a full table, and those revoked.
    package var grants: UInt64 = 0
    package var grantOverflows: UInt64 = 0
    package var revocations: UInt64 = 0
    /// Attempts that waited for a revocation, and waits that lasted until the end of a lease that was under half over.
    package var holderWaits: UInt64 = 0
    package var longHolderWaits: UInt64 = 0

    package init() {}
}
