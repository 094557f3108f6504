/// Times and bounds of replication; all but `reads` equal on all nodes of a cluster.
package struct ReplicationConfiguration: Hashable, Sendable {
    /// The longest usual round trip to a replica that its deadlines allow for. It is below most election timeouts.
    package static let roundTripMillisecondsMax: UInt64 = 200

    /// Replicas beyond the primary.
    package var replicas = 1
    package var partition = PartitionPolicy.auto
    /// See `ClusterSettings.fenceDelayMilliseconds`.
    package var fenceDelayMilliseconds = ClusterSettings.defaultFenceDelayMilliseconds
    /// How long a node may serve after it sent a ping that a quorum answered. Longer: takeovers wait longer.
    package var leaseMilliseconds: UInt64 = 700
    /// How long a reply or a takeover waits for a replica before the primary proposes to drop it.
    package var writeDeadlineMilliseconds: UInt64 = 100
    /// How long a write waits for a replica that keeps sending other data. It must leave time for the removal before
    /// the request times out.
    package var progressDeadlineMilliseconds: UInt64 = 2000
    package var reads = ReadPlace.nearest
    /// How long this node's read permits last, counted from their request. With a longer one, a dead replica would delay
    /// writes by more than `writeDeadlineMilliseconds` and its removal do anyway.
    package var readMilliseconds: UInt64 = 100
    /// The interval at which a replica renews its permit while clients read there. With a longer one, reads of a newly
    /// written value go to the primary for longer.
    package var readRequestMilliseconds: UInt64 = 50
    /// For how long a node that was late for one slice gets only the short deadline, and no new slices.
    package var lateMilliseconds: UInt64 = 200
    /// The short deadline: how long a reply waits for a replica on a node that was recently late.
    package var lateDeadlineMilliseconds: UInt64 = 10
    /// How long an offer waits for an answer before it is first repeated.
    package var offerMilliseconds: UInt64 = 1000
    /// How long after a refusal the next offer is made.
    package var retryMilliseconds: UInt64 = 10
    /// Slices that one shard resyncs at a time. The replica's window limits their bytes.
    package var resyncsMax = 256
    /// The bytes of resync data that a node has asked for and not received: it starts in the middle of this range.
    package var resyncWindowBytes = (256 << 10)...(4 << 20)
    /// How long a request for a part of a slice waits for an answer before it is first repeated.
    package var pullMilliseconds: UInt64 = 5000
    /// Writes and evictions that a node's primaries remember for replicas that return. Each takes 24 bytes.
    package var changedKeysMax = 1 << 18
    /// Bytes of one batch of a snapshot.
    package var snapshotBytesMax = 256 * 1024
    /// Entries that a replica holds back, in one shard, because an earlier one is still under way.
    package var earlyEntriesMax = 16_384
    /// The bytes of those entries. The windows of the writers normally keep them far below this.
    package var earlyBytesMax = 16 << 20
    package var buffers = BufferLimits()
    /// Writes of one shard that wait for replicas; beyond it requests are answered `busy`.
    package var pendingWritesMax = 65_536
    /// Forwarded writes that one shard remembers to detect retries. With more than this in ten seconds, the outcome of
    /// the older ones is unknown.
    package var requestsKnownMax = 8192
    /// Hashes in one part of an inventory.
    package var inventoryMax = 4096
    /// The items that a node examines per second after a flush by prefix. An item on disk counts for 64 or more.
    package var flushSweepItemsPerSecond: UInt64 = 1_600_000
    /// The keys of a node that gateways may read locally at a time; 0 refuses all grants.
    package var grantsMax = 65_536
    /// For how long a key is not granted after a write.
    package var grantQuietMilliseconds: UInt64 = 1000
    /// Only simulations and tests switch a rule off.
    package var rules: ReplicationRules = .all
    package var clusterRules: ClusterRules = .all

    package init() {}

    /// Gives the changed keys a 512th of a large node's memory: the more items it has, the longer it takes to compare them all.
    package mutating func growChangedKeys(memoryBytes: Int) {
        changedKeysMax = max(changedKeysMax, memoryBytes / 512 / 24)
    }
}
