package import ClusterCore
import PeerProtocol

/// The routing state that the control plane publishes to the workers: the members, each slice's primary, and the
/// desired placement.
///
/// Immutable: a change is a new value. Being outdated costs a hop, never a wrong answer, since the primary itself
/// checks every request.
package final class Topology: Sendable {
    package struct Peer: Hashable, Sendable {
        package var number: PeerNumber
        package var nodeGeneration: NodeGeneration
        package var name: String
        package var cluster: Endpoint
        /// Empty if it has none.
        package var zone: String
        /// Whether it answers reads from its replicas.
        package var readsReplicas: Bool

        package init(
            number: PeerNumber,
            nodeGeneration: NodeGeneration,
            name: String,
            cluster: Endpoint,
            zone: String = "",
            readsReplicas: Bool = false
        ) {
            self.number = number
            self.nodeGeneration = nodeGeneration
            self.name = name
            self.cluster = cluster
            self.zone = zone
            self.readsReplicas = readsReplicas
        }
    }

    /// The members that accept clients, for auto-discovery.
    package struct Clients: Hashable, Sendable {
        /// Where they connect, as each member advertises it; in order.
        package var endpoints: [Endpoint] = []
        /// Where they connect by TLS.
        package var secured: [Endpoint] = []
        /// The name of the member at each of those. Looked up only.
        package var names: [Endpoint: String] = [:]
        /// When the list last changed, in Unix seconds. Each further change within a second counts as a second.
        package var changedAt: UInt32 = 0
        /// From this second on, it is the list's version in place of `changedAt`.
        private var settledAt: UInt32 = 0

        /// How far another node's `changedAt` may be ahead of this one's.
        private static let leadSecondsMax: UInt32 = 10

        package init() {}

        /// Clients adopt only a list with a higher version, and some read it as a signed number of 32 bits. It follows the
        /// cluster time, so that it also rises from one node or process to the next.
        func version(at now: Now) -> UInt32 { now.unixSeconds >= settledAt ? max(settledAt, changedAt) : changedAt }

        /// Takes the present lists.
        ///
        /// In a burst of changes, a node that has left or restarted may have given out a higher version than this one has
        /// reached. So the version rises once more when the clock has passed all of those.
        package mutating func update(endpoints: [Endpoint], secured: [Endpoint], now: Now) {
            guard endpoints != self.endpoints || secured != self.secured else { return }
            let last = version(at: now)
            let isBurst = last == 0 || now.unixSeconds < last + Self.leadSecondsMax
            (self.endpoints, self.secured) = (endpoints, secured)
            changedAt = max(last + 1, now.unixSeconds)
            settledAt = isBurst ? changedAt + Self.leadSecondsMax : changedAt
        }
    }

    /// For a gateway whose nodes do not send their own figure. It covers the default fence delay under any partition policy.
    private static let unknownFailoverMilliseconds: UInt64 = 6600

    /// Rises with every publication.
    package let version: UInt64
    package let own: PeerNumber
    package let ringHash: UInt64
    /// The members that can receive requests, including this node, ordered by number.
    package let peers: [Peer]
    /// The primary of each slice; `none` if unknown.
    package let primaries: [PeerNumber]
    package let epochs: [UInt32]
    /// Slices whose primary or epoch differs from the previous version; nil if that is unknown.
    private let changedSlices: [Int]?
    /// How many owners each slice should have.
    package let ownerCount: Int
    /// The desired owners: `ownerCount` for each slice, preferred primary first; `none` if a member is missing.
    package let desired: [PeerNumber]
    package let clients: Clients
    /// Links to programs that do not support it are refused.
    package let clusterVersion: ClusterVersion
    /// The cluster's setting; `ownerCount` is lower if there are too few nodes.
    package let replicas: Int
    /// Whether a replica might fail to respond in the primary's place, so that a write would wait until it is repeated. A
    /// member that stops may be gone by then. While this node joins, a replica may not know its generation yet.
    package let needsPrimaryResponses: Bool
    /// Set at a gateway that reaches no node. Its requests fail at once.
    package let isCutOff: Bool
    /// A node has no lease, or a gateway finds no node with one.
    package let lacksQuorum: Bool
    /// False if a node has no lease, and gossip does not show a quorum of the voters alive either.
    package let seesQuorum: Bool
    /// No failover takes longer under the cluster's settings. A slice that stays unserved for longer is in an outage.
    package let failoverMillisecondsMax: UInt64
    /// The memory and disk of all members, divided by `ownerCount`; 0 if it is unknown.
    package let capacityBytes: UInt64
    /// The id in the cluster log, by which a gateway recognizes a cluster whose nodes were all replaced.
    package let clusterID: UInt64?
    /// The cluster's settings.
    package let cacheAside: CacheAsideSettings
    /// The cluster's setting. It is empty at a gateway while cache-aside is off.
    package let sessions: SessionPrefixes

    package init(
        version: UInt64,
        own: PeerNumber,
        ringHash: UInt64,
        peers: [Peer],
        primaries: [PeerNumber],
        epochs: [UInt32],
        changedSlices: [Int]? = nil,
        ownerCount: Int,
        desired: [PeerNumber],
        clients: Clients = Clients(),
        clusterVersion: ClusterVersion = .oldest,
        replicas: Int = 1,
        needsPrimaryResponses: Bool = false,
        isCutOff: Bool = false,
        lacksQuorum: Bool = false,
        seesQuorum: Bool = true,
        failoverMillisecondsMax: UInt64? = nil,
        capacityBytes: UInt64 = 0,
        clusterID: UInt64? = nil,
        cacheAside: CacheAsideSettings = CacheAsideSettings(),
        sessions: SessionPrefixes = .empty
    ) {
        self.version = version
        self.own = own
        self.ringHash = ringHash
        let isSorted = peers.indices.dropFirst().allSatisfy { peers[$0 - 1].number < peers[$0].number }
        self.peers = isSorted ? peers : peers.sorted { $0.number < $1.number }
        self.changedSlices = changedSlices
        self.primaries = primaries
        self.epochs = epochs
        self.ownerCount = ownerCount
        self.desired = desired
        self.clients = clients
        self.clusterVersion = clusterVersion
        self.replicas = replicas
        self.needsPrimaryResponses = needsPrimaryResponses
        self.isCutOff = isCutOff
        self.lacksQuorum = lacksQuorum
        self.seesQuorum = seesQuorum
        self.clusterID = clusterID
        self.failoverMillisecondsMax = failoverMillisecondsMax ?? Self.unknownFailoverMilliseconds
        self.capacityBytes = capacityBytes
        self.cacheAside = cacheAside
        self.sessions = sessions
    }

    package func peer(_ number: PeerNumber) -> Peer? {
        let index = peers.partitionPoint { $0.number < number }
        return index < peers.count && peers[index].number == number ? peers[index] : nil
    }

    /// The slices whose primary or epoch differs from an earlier topology's; nil if any may.
    func changedSlices(since old: Topology) -> [Int]? {
        version == old.version + 1 && own == old.own ? changedSlices : nil
    }

    /// Whether the members and the desired placement are the same. Unchanged arrays share their storage, which is fast to compare.
    func hasPlacement(of other: Topology) -> Bool { peers == other.peers && desired == other.desired }

    /// This node's generation, once it is among the peers.
    package var ownNodeGeneration: NodeGeneration? { peer(own)?.nodeGeneration }

    /// Whether a member is known to be in another zone than this node.
    package func isInOtherZone(_ number: PeerNumber) -> Bool {
        guard let zone = peer(number)?.zone, let ownZone = peer(own)?.zone else { return false }
        return zone != ownZone
    }

    package func number(of nodeGeneration: NodeGeneration) -> PeerNumber? {
        peers.first { $0.nodeGeneration == nodeGeneration }?.number
    }

    /// The owners that the slice should have, primary first.
    package func desiredOwners(of slice: Int) -> ArraySlice<PeerNumber> {
        desired[(slice * ownerCount)..<((slice + 1) * ownerCount)]
    }
}
