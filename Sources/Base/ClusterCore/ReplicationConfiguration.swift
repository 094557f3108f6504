/// Times and bounds of replication; all but `reads` equal on all nodes of a cluster.
package struct ReplicationConfiguration: Hashable, Sendable {
    /// Replicas beyond the primary.
    package var replicas = 1
    package var partition = PartitionPolicy.auto
    /// See `ClusterSettings.fenceDelayMilliseconds`.
    package var fenceDelayMilliseconds = ClusterSettings.defaultFenceDelayMilliseconds
    /// How long a node may serve after it sent a ping that a quorum answered. Longer: takeovers wait longer.
    package var leaseMilliseconds: UInt64 = 700
    /// How long an answer, or the beginning of a primary, waits for a replica before it is to go on without.
    package var writeDeadlineMilliseconds: UInt64 = 100
    /// How long a write waits for a replica that keeps sending other data. It must leave time for the removal before
    /// the request times out.
    package var progressDeadlineMilliseconds: UInt64 = 2000
    package var reads = ReadPlace.primary
    /// How long a replica may answer reads after it asked its primary for that. Longer: who goes on without a lost
    /// replica waits longer.
    package var readMilliseconds: UInt64 = 250
    /// How much later the primary takes that time for over: clocks differ.
    package var readMarginMilliseconds: UInt64 = 50
    /// How often a replica asks while clients read there. Longer: a value that was just written is asked of the primary
    /// for longer.
    package var readRequestMilliseconds: UInt64 = 50
    /// How long a node that was late for one slice is waited for no longer than a moment, and given no slices.
    package var lateMilliseconds: UInt64 = 200
    /// That moment: how long an answer waits for a replica at a node that was late just before.
    package var lateDeadlineMilliseconds: UInt64 = 10
    /// How long an offer waits for an answer before it is made again.
    package var offerMilliseconds: UInt64 = 1000
    /// How long after a refusal the next offer is made.
    package var retryMilliseconds: UInt64 = 10
    /// Slices that one shard resyncs at a time, at cluster version 1.
    package var pushedResyncsMax = 16
    /// The same from cluster version 2 on, where the replica's window limits the bytes.
    package var pulledResyncsMax = 256
    /// The bytes of resync data that a node has asked for and not received: it starts in the middle of this range.
    package var resyncWindowBytes = (256 << 10)...(4 << 20)
    /// After this long, a replica asks again for a part of a slice.
    package var pullMilliseconds: UInt64 = 5000
    /// Writes and evictions that a node's primaries remember for replicas that return. Each takes 24 bytes.
    package var changedKeysMax = 1 << 18
    /// Writes that they remember to judge abandoned ones; a power of two. Each takes 16 bytes.
    package var recentWritesMax = 1 << 17
    /// Bytes of one batch of a snapshot.
    package var snapshotBytesMax = 256 * 1024
    /// Entries that a replica holds back, in one shard, because an earlier one is still under way.
    package var earlyEntriesMax = 16_384
    /// The bytes of those entries. The windows of the writers normally keep them far below this.
    package var earlyBytesMax = 16 << 20
    package var buffers = BufferLimits()
    /// Writes of one shard that wait for replicas; beyond it requests are answered `busy`.
    package var pendingWritesMax = 65_536
    /// Writes of one shard that are known again where other nodes ask for them twice. With more in ten seconds, the fate of
    /// the older ones cannot be told.
    package var requestsKnownMax = 8192
    /// Hashes in one part of an inventory. At cluster version 1 there is one part, and a longer slice is sent whole.
    package var inventoryMax = 4096
    /// Only simulations and tests switch a rule off.
    package var rules: ReplicationRules = .all
    package var clusterRules: ClusterRules = .all

    package init() {}

    /// Gives the changed keys a 512th of a large node's memory: the more items it has, the longer it takes to compare them all.
    package mutating func growChangedKeys(memoryBytes: Int) {
        changedKeysMax = max(changedKeysMax, memoryBytes / 512 / 24)
    }
}
