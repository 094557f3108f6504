// How the writes of a slice reach its copies.
//
// The cluster log names the holder of each slice and its copies (`SliceTable`). The holder decides every write, stamps it,
// and sends the result to the copies; a client is answered when all that the log names have it. To go on without one, its
// removal is recorded first. So any copy that the log names has every acknowledged write, and can take over.
//
// The simple idea that fails is "newest version wins" among copies: absence has no version (evicted, expired and deleted
// look alike), so a copy that was away would bring deleted values back. Here the holder's content is the truth, and a copy's
// content is a function of a prefix of its stream.
//
// The rules follow the family of primary-backup protocols with leases (Gray and Cheriton, "Leases", 1989; Lin et al.,
// "PacificA", 2008).

/// A node's own short number for one life (id and generation) of a member; 0 is nobody. Never reused in a process.
///
/// Public, since comparing two of a `package` type is a call through a witness table in another module.
public struct PeerNumber: Hashable, Comparable, Sendable {
    public var value: UInt32

    @inlinable
    public init(_ value: UInt32) {
        self.value = value
    }

    @inlinable
    public static var none: PeerNumber { PeerNumber(0) }

    // By hand, so that comparisons in other modules are inlined: loops over all slices are made of them.
    @inlinable
    public static func == (left: PeerNumber, right: PeerNumber) -> Bool { left.value == right.value }

    @inlinable
    public static func < (left: PeerNumber, right: PeerNumber) -> Bool { left.value < right.value }
}

/// What happens on the side of a split that has no majority.
package enum PartitionPolicy: String, CaseIterable, Sendable {
    /// `available` until the cluster has had three members, `safe` from then on.
    case auto
    /// The side without a majority serves nothing once its lease ended.
    case safe
    /// Both sides serve; after the heal one of them goes on.
    case available
}

extension ClusterSettings {
    package init(replicas: Int, partition: PartitionPolicy) {
        let code: UInt8 =
            switch partition {
            case .auto: 0
            case .safe: 1
            case .available: 2
            }
        self.init(replicas: UInt8(replicas), partitionCode: code)
    }

    package var partition: PartitionPolicy { [.auto, .safe, .available][Int(partitionCode)] }
}

/// Where a node answers reads from.
package enum ReadPlace: String, Sendable, CaseIterable {
    /// Whoever serves the slice is asked.
    case primary
    /// This node's own copy, where it has one and its holder lets it.
    case nearest
}

/// Times and bounds of replication; all but `reads` equal on all nodes of a cluster.
package struct ReplicationConfiguration: Hashable, Sendable {
    /// Copies beyond the primary.
    package var replicas = 1
    package var partition = PartitionPolicy.auto
    /// How long a node may serve after it sent a ping that a majority of the voters answered. Longer: takeovers wait longer.
    package var leaseMilliseconds: UInt64 = 700
    /// How long an answer, or the beginning of a holder, waits for a copy before it is to go on without.
    package var writeDeadlineMilliseconds: UInt64 = 100
    package var reads = ReadPlace.primary
    /// How long a copy may answer reads after it asked its holder for that. Longer: who goes on without a lost copy waits
    /// longer.
    package var readMilliseconds: UInt64 = 250
    /// How much later the holder takes that time for over: clocks differ.
    package var readMarginMilliseconds: UInt64 = 50
    /// How often a copy asks while clients read there. Longer: a value that was just written is asked of the holder for longer.
    package var readRequestMilliseconds: UInt64 = 50
    /// How long a node that was late for one slice is waited for no longer than a moment, and given no slices.
    package var lateMilliseconds: UInt64 = 200
    /// That moment: how long an answer waits for a copy at a node that was late just before.
    package var lateDeadlineMilliseconds: UInt64 = 10
    /// How long an offer waits for an answer before it is made again.
    package var offerMilliseconds: UInt64 = 1000
    /// How long after a refusal the next offer is made.
    package var retryMilliseconds: UInt64 = 10
    /// Slices that one shard teaches at a time.
    package var learnersMax = 16
    /// Bytes of one batch of a snapshot.
    package var snapshotBytesMax = 256 * 1024
    /// Entries that a copy holds back, in one shard, because an earlier one is still under way.
    package var earlyEntriesMax = 16_384
    /// Writes of one shard that wait for copies; beyond it requests are answered `busy`.
    package var pendingWritesMax = 65_536
    /// Writes of one shard that are known again where other nodes ask for them twice. With more in ten seconds, the fate of
    /// the older ones cannot be told.
    package var requestsKnownMax = 8192
    /// Hashes that a returning copy lists for one slice; a longer slice is learned from nothing.
    package var inventoryMax = 4096
    /// Only simulations and tests switch a rule off.
    package var rules: ReplicationRules = .all
    package var clusterRules: ClusterRules = .all

    package init() {}
}
