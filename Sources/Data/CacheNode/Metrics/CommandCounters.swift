import ClusterCore

/// One worker's counters, as memcached defines them. A request counts on the node to which its client is connected.
package struct CommandCounters: Counts, Hashable {
    package var getHits: UInt64 = 0
    package var getMisses: UInt64 = 0
    package var touchHits: UInt64 = 0
    package var touchMisses: UInt64 = 0
    package var sets: UInt64 = 0
    package var deleteHits: UInt64 = 0
    package var deleteMisses: UInt64 = 0
    package var incrementHits: UInt64 = 0
    package var incrementMisses: UInt64 = 0
    package var decrementHits: UInt64 = 0
    package var decrementMisses: UInt64 = 0
    package var casHits: UInt64 = 0
    package var casMisses: UInt64 = 0
    package var casBadValue: UInt64 = 0
    package var flushes: UInt64 = 0
    /// Inspections by `me`.
    package var metas: UInt64 = 0
    package var tooLarge: UInt64 = 0
    package var noMemory: UInt64 = 0
    /// Times that a connection had to yield, because it had reached its limit of keys for one event-loop iteration.
    package var yields: UInt64 = 0
    /// Of `getHits`, those that another node found.
    package var forwardedHits: UInt64 = 0
    /// Overdue writes of clients that had closed their connections, which were dropped or deleted their keys.
    package var abandonedWrites: UInt64 = 0
    package var logins: UInt64 = 0
    package var refusedLogins: UInt64 = 0
    /// Zero in the counters of sessions and tenants; `DataPlane` fills it in from the router.
    package var routing = RoutingCounters()

    package init() {}
}

/// What a worker's router counts.
package struct RoutingCounters: Counts, Hashable {
    package var forwarded: UInt64 = 0
    package var parked: UInt64 = 0
    package var timedOut: UInt64 = 0
    package var ambiguous: UInt64 = 0
    package var served: UInt64 = 0
    /// Of `served`, writes that were refused because they were sent in an earlier epoch.
    package var outdated: UInt64 = 0
    /// Of `served`, writes that were returned to their coordinator because they had been in transit for too long.
    package var overtaken: UInt64 = 0
    /// Reads that were answered by a second attempt, because the first node was silent or did not serve the slice.
    package var failoverReads: UInt64 = 0
    /// Gateways' requests that their keys or this node's settings did not allow.
    package var denied: UInt64 = 0
    /// Gateways' requests that this node executed, without repetitions.
    package var gatewayHits: UInt64 = 0
    package var gatewayMisses: UInt64 = 0
    package var gatewayWrites: UInt64 = 0
    /// Reads whose value came from a gateway's near cache, and their bytes.
    package var nearHits: UInt64 = 0
    package var nearSavedBytes: UInt64 = 0
    /// The bytes of values that were large enough for the near cache, but were fetched from a node.
    package var nearFetchedBytes: UInt64 = 0
    /// Reads that waited for another read's value, and those that needed a further request.
    package var nearWaits: UInt64 = 0
    package var nearRepeats: UInt64 = 0
    /// Reads that a gateway answered without a node, and reads of its granted keys that it forwarded for lack of a lease.
    package var localReads: UInt64 = 0
    package var unleasedReads: UInt64 = 0
    /// Keys that were asked for before their read, and those of them that were then read locally.
    package var fetchesAhead: UInt64 = 0
    package var usedFetchesAhead: UInt64 = 0
    /// Of `gatewayHits` and `gatewayMisses`, those that gateways answered by themselves and reported.
    package var gatewayLocalReads: UInt64 = 0
    /// Responses to gateways' writes that this node sent as their replica, and those that it left out.
    package var replicaResponses: UInt64 = 0
    package var omittedReplicaResponses: UInt64 = 0
}
