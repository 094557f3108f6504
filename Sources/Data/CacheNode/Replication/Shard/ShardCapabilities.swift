import ClusterCore

/// What the cluster version allows a shard to send and store.
struct ShardCapabilities {
    private let version: ClusterVersion
    private let rules: ReplicationRules

    init(_ version: ClusterVersion, _ rules: ReplicationRules) { (self.version, self.rules) = (version, rules) }

    /// Replicas pull a resync in parts, and fetch the items that they miss.
    var pullsResyncs: Bool { version > .first }
    /// Writes are counted without a stream too, so that a returning replica needs only the changed keys.
    var keepsChangedKeys: Bool { version > .first }
    /// Primaries and replicas report their evictions to each other, and repeat access hints after a resync.
    var hasSharedEvictions: Bool { version > .first }
    /// A safety rule: a replica may show a write during a failover, before the primary has its acknowledgement.
    var mayReplicasShowWrites: Bool { version > .first }
    /// A safety rule: entries are tentative while replies wait for a replica that the log does not list yet.
    var hasTentativeEntries: Bool { version > .first }
    /// Handoffs and checkpoints carry the recent writes.
    var passesRecentWrites: Bool { version >= .third }
    /// Items may move to the disk tier.
    var usesDisk: Bool { version >= .third }
    /// Replicas compare their items when a stream starts.
    var comparesDigests: Bool { version >= .fourth && rules.comparesDigests }
    /// Slices may have `FlushRules`.
    var flushesByPrefix: Bool { version >= .fifth }
    /// An entry's `Requester` may be a gateway.
    var replicasRespondToGateways: Bool { version >= .fifth }
    /// No member has the long read permits of release 0.5.
    var hasShortPermits: Bool { version >= .fifth }
    /// A node fetches an item that its disk has lost from another node.
    var repairsLostItems: Bool { version >= .fourth && rules.repairsLostItems }
    /// A replica that stops or is quarantined still supplies such items.
    var repairsWithoutStream: Bool { version >= .fifth && repairsLostItems }
}
