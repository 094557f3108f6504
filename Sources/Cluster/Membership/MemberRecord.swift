package import ClusterCore

/// The state that a member reports for itself. No other node changes it.
package enum Lifecycle: UInt8, Hashable, Sendable, CaseIterable {
    /// Resyncs and serves nothing as an owner; goes to `up` when it has taken its slices.
    case joining = 0
    /// A settled member; goes to `draining`, or to `left` by force.
    case up = 1
    /// The member hands off its slices; goes back to `up`, or to `left`.
    case draining = 2
    /// Gone on purpose: a tombstone. Only a higher generation comes back.
    case left = 3
}

/// A member's state as the others report it, in ascending rank. The member refutes it with a higher incarnation.
package enum Liveness: UInt8, Hashable, Sendable, CaseIterable {
    case alive = 0
    /// Failed a probe; reroutes requests, changes no ring.
    case suspect = 1
    /// Marked down by the others; remains a member, and is probed slowly for ever.
    case down = 2
    /// Removed by an operator or by a new id under its name: a tombstone. Only a higher generation comes back.
    case forgotten = 3
}

/// What the cluster knows about one member: its own statement, and what the others say about its liveness.
///
/// Records of one id form a semilattice under `merged(with:)`: whoever has heard the same set of records, in any order
/// and any number of times, holds the same one.
package struct MemberRecord: Hashable, Sendable {
    /// The longest name, in bytes of UTF-8.
    package static let nameBytesMax = 64
    /// The longest zone, in bytes of UTF-8.
    package static let zoneBytesMax = 32

    /// The zone in the records for a configured one. A longer name keeps its start, and gets a hash for the rest.
    package static func zone(named name: String) -> String {
        guard name.utf8.count > zoneBytesMax else { return name }
        let hash = hexadecimal(KeyHash.hash(Array(name.utf8))).prefix(8)
        return "\(String(decoding: name.utf8.prefix(20), as: UTF8.self))-\(hash)"
    }
    /// The greatest share of the ring.
    package static let weightMax: UInt32 = 100_000
    /// The most that `releasedParts` can be. It takes three bits of the encoded record.
    package static let allParts = 7

    package var id: NodeID
    /// Raised at every start, on disk before the first packet. The highest replaces the others whole.
    package var generation: UInt64
    /// Raised by the owner to refute.
    package var incarnation: UInt32
    /// Raised by the owner with each change of its statement; never falls within a generation.
    package var sequence: UInt32
    package var lifecycle: Lifecycle
    package var liveness: Liveness
    package var name: String
    package var zone: String
    /// Share of the ring, in thousandths of a plain node, at most `weightMax`; 0 is a witness.
    package var weight: UInt32
    /// The address for memcache clients; port 0 means none.
    package var client: Endpoint
    /// The address for clients that use TLS.
    package var securedClient: Endpoint?
    /// UDP for gossip and TCP for links, on one port.
    package var cluster: Endpoint
    /// The address of the admin port; it may be loopback.
    package var admin: Endpoint
    /// Unused, but part of the format and of the record's hash.
    package var configurationHash: UInt64
    package var protocolVersion: UInt16
    /// Memory that the node gives to items.
    package var memoryBytes: UInt64
    /// The owner has seen three members up. Never taken back, also not by a higher generation. No decision depends on
    /// it, but it is part of the hash by which members of release 0.7 compare their lists.
    package var sawThree: Bool
    /// The owner came back after the others had marked it down, and stays out of the ring for a while.
    package var isDamped: Bool
    /// The owner has announced that it is down.
    package var hasStopped = false
    /// A newcomer has ended the re-replication delay of this member, which is `down`. Like the liveness, it is set by others
    /// and holds for one incarnation.
    package var isReplaced = false
    /// The others have room for so many parts of the slices of this member, which is `down`. With `allParts` it is out of
    /// the ring. It is set like `isReplaced`, and only from cluster version 7 on.
    package var releasedParts = 0

    package init(
        id: NodeID,
        generation: UInt64,
        incarnation: UInt32 = 0,
        sequence: UInt32 = 0,
        lifecycle: Lifecycle = .joining,
        liveness: Liveness = .alive,
        name: String,
        zone: String = "",
        weight: UInt32 = 1000,
        client: Endpoint,
        securedClient: Endpoint? = nil,
        cluster: Endpoint,
        admin: Endpoint,
        configurationHash: UInt64 = 0,
        protocolVersion: UInt16 = 1,
        memoryBytes: UInt64 = 0,
        sawThree: Bool = false,
        isDamped: Bool = false
    ) {
        self.id = id
        self.generation = generation
        self.incarnation = incarnation
        self.sequence = sequence
        self.lifecycle = lifecycle
        self.liveness = liveness
        self.name = name
        self.zone = zone
        self.weight = weight
        self.client = client
        self.securedClient = securedClient
        self.cluster = cluster
        self.admin = admin
        self.configurationHash = configurationHash
        self.protocolVersion = protocolVersion
        self.memoryBytes = memoryBytes
        self.sawThree = sawThree
        self.isDamped = isDamped
    }

    /// Votes in the cluster log, and has neither items nor clients.
    package var isWitness: Bool { weight == 0 }

    /// Whether this generation has left the cluster or was forgotten.
    package var isTombstone: Bool { lifecycle == .left || liveness == .forgotten }

    /// A member that is not marked down: `alive` or `suspect`, and no tombstone.
    package var isLiving: Bool { liveness <= .suspect && lifecycle != .left }
}

extension Liveness: Comparable {
    package static func < (left: Liveness, right: Liveness) -> Bool { left.rawValue < right.rawValue }
}

extension MemberRecord {
    /// The least record that is no older than either; commutes, associates, is idempotent. Both must be of one id.
    ///
    /// Within a generation the two halves merge apart: the statement by (incarnation, sequence), liveness by
    /// (incarnation, rank). One tuple for both would hide what an owner says while it is suspected: a leave would
    /// become a crash. `forgotten` outranks every incarnation, since a tombstone is not to be refuted.
    package func merged(with other: MemberRecord) -> MemberRecord {
        precondition(id == other.id, "records of \(id) and \(other.id) do not merge")
        // Most received records are already known.
        if self == other { return self }
        var result = self
        if generation != other.generation {
            if generation < other.generation { result = other }
        } else {
            if isStatedBefore(other) { result = other }
            let mergedLiveness: Liveness
            if liveness == .forgotten || other.liveness == .forgotten {
                mergedLiveness = .forgotten
            } else if incarnation == other.incarnation {
                mergedLiveness = max(liveness, other.liveness)
            } else {
                mergedLiveness = incarnation > other.incarnation ? liveness : other.liveness
            }
            result.liveness = mergedLiveness
            result.isReplaced =
                (isReplaced && incarnation >= other.incarnation)
                || (other.isReplaced && other.incarnation >= incarnation)
            result.releasedParts = max(
                incarnation >= other.incarnation ? releasedParts : 0,
                other.incarnation >= incarnation ? other.releasedParts : 0
            )
        }
        result.sawThree = sawThree || other.sawThree
        return result
    }

    /// Whether the other statement of the same generation is newer. An owner never states two things under one
    /// (incarnation, sequence); where a broken one does, the bytes decide, so that all nodes still agree.
    private func isStatedBefore(_ other: MemberRecord) -> Bool {
        if incarnation != other.incarnation { return incarnation < other.incarnation }
        if sequence != other.sequence { return sequence < other.sequence }
        return statementBytes.lexicographicallyPrecedes(other.statementBytes)
    }

    private var statementBytes: [UInt8] {
        var bare = self
        bare.liveness = .alive
        bare.sawThree = false
        bare.isReplaced = false
        bare.releasedParts = 0
        return bare.encoded
    }

    /// Mixed from every field; the same on every node and platform.
    package var hash: UInt64 {
        var buffer = ByteBuffer(capacity: 160)
        encode(into: &buffer)
        return Self.hash(ofEncoded: buffer.bytes)
    }
}
