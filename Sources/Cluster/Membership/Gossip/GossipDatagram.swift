package import ClusterCore

/// A gossip datagram: sender, recipient, message and piggybacked records.
package struct GossipDatagram: Hashable, Sendable {
    /// Hash of the cluster's name; a datagram with another one changes nothing.
    package var clusterTag: UInt64
    package var sender: NodeID
    package var senderGeneration: UInt64
    /// The recipient; nil if the sender does not know which node has the address.
    package var target: NodeID?
    package var message: GossipMessage
    package var entries: [GossipEntry]

    package init(
        clusterTag: UInt64,
        sender: NodeID,
        senderGeneration: UInt64,
        target: NodeID?,
        message: GossipMessage,
        entries: [GossipEntry] = []
    ) {
        self.clusterTag = clusterTag
        self.sender = sender
        self.senderGeneration = senderGeneration
        self.target = target
        self.message = message
        self.entries = entries
    }

    /// The hash that represents a cluster's name in every datagram.
    package static func tag(ofCluster name: String) -> UInt64 { KeyHash.mix(KeyHash.hash(Array(name.utf8))) }
}

/// The message of a datagram. A hash of 0 means that the sender is not a member yet.
package enum GossipMessage: Hashable, Sendable {
    /// A direct probe. Answered by `ack`.
    case ping(GossipProbe)
    case ack(GossipProbe)
    /// Asks the receiver to probe `subject`. Answered by `indirectAck` or `nack`.
    case pingRequest(sequence: UInt32, subject: NodeID)
    /// The subject of a `pingRequest` has answered.
    case indirectAck(sequence: UInt32)
    /// The subject has not answered yet. Shows that the intermediary is reachable.
    case nack(sequence: UInt32)
    /// Carries updates in the entries. Answered by `updated` unless the sequence is 0.
    case update(sequence: UInt32)
    /// Acknowledges an `update`, with the membership hash after merging it.
    case updated(sequence: UInt32, hash: UInt64)
    /// Requests the receiver's records; `hash` is the sender's. `sums` is empty, or has `MemberTable.bucketCount`
    /// hashes of buckets of the id space. Then only the buckets that differ are requested.
    case pull(nonce: UInt32, hash: UInt64, sums: [UInt32])
    /// One part of the reply to a pull. If `parts` is 0, the state is too large for datagrams and must be fetched over
    /// TCP; or, if a record is attached, the pull is redirected to that member.
    case state(nonce: UInt32, part: UInt8, parts: UInt8, hash: UInt64)
    /// A node that looks for its cluster, or a member that looks for lost seeds. Answered by `helloReply` or `refuse`.
    case hello(GossipHello)
    case helloReply(GossipHello)
    /// Enough seeds agree. Asks the receiver to bootstrap too, if it is still in that generation.
    case form(generation: UInt64)
    /// Refuses a join, with the reason.
    case refuse(GossipRefusal)
    /// The same as `pull` and `state`, whole, over TCP.
    case exchangeRequest(hash: UInt64)
    case exchangeReply(hash: UInt64)
}

extension GossipMessage {
    /// Whether the message is a reply, and so proves that the request arrived.
    var isAnswer: Bool {
        switch self {
        case .ack, .helloReply, .updated, .indirectAck, .nack: true
        default: false
        }
    }

    /// Whether the message shows that the sender has the cluster's state.
    var isOfMember: Bool {
        switch self {
        case .ping(let probe), .ack(let probe): probe.hash != 0
        case .update, .updated, .state: true
        case .hello(let hello), .helloReply(let hello): hello.joined
        default: false
        }
    }
}

/// The body of `ping` and `ack`.
package struct GossipProbe: Hashable, Sendable {
    package var sequence: UInt32
    /// The sender's membership hash.
    package var hash: UInt64
}

/// The body of `hello` and `helloReply`.
package struct GossipHello: Hashable, Sendable {
    /// Chosen by the sender of `hello` and repeated in the reply; 0 requests no reply.
    package var nonce: UInt32
    /// The sender is part of a cluster.
    package var joined: Bool
    /// The sender has had an answer from the receiver.
    package var seesReceiver: Bool
    /// The sender was a member of a cluster before its present start.
    package var wasMember = false
    /// The newest cluster version that the sender supports, 1 to 32.
    package var supportedVersion = ClusterVersion.oldest
    /// The sender's membership hash; 0 while it seeks.
    package var hash: UInt64
    /// Hash of the sender's list of seeds, resolved and de-duplicated; 0 where it has none.
    package var seedListHash: UInt64
    package var clusterName: String
    /// Unused, but part of the format.
    package var settings: String
    package var record: MemberRecord
    /// Nil from a program that is too old.
    package var affiliation: GossipAffiliation?
    /// Nil unless the sender's seed is a group.
    package var group: GossipGroup?
}

/// What a hello says about the name that lists the machines of its sender's group.
package struct GossipGroup: Hashable, Sendable {
    /// So many IPv6 addresses fit into a datagram with the longest hello.
    static let listingMax = 32

    /// Hash of the name and its port.
    package var tag: UInt64
    /// The machines that the name has shown to the sender. Empty unless the sender is blank.
    package var listing: [Endpoint]
}

/// The evidence in a hello on whether its sender and its receiver belong to one cluster.
package struct GossipAffiliation: Hashable, Sendable {
    package struct Decision: Hashable, Sendable {
        package var subject: NodeGeneration
        package var isAccepted: Bool
        /// The sender's seeds name that node, also by a host name.
        package var isNamed = false
    }

    /// Nil if the sender has never followed a cluster log.
    package var clusterID: UInt64?
    /// The sender's seeds name the receiver's address, whichever node is there.
    package var namesReceiver: Bool
    /// The sender's decision about the node that last answered at that address.
    package var decision: Decision?
}

/// The body of `refuse`.
package struct GossipRefusal: Hashable, Sendable {
    package enum Reason: UInt8, Hashable, Sendable {
        case foreignCluster = 1
        case configuration = 2
        case nameTaken = 3
        case forgotten = 4
    }

    /// The nonce of the refused hello.
    package var nonce: UInt32
    package var reason: Reason
    /// The name of the refusing cluster for `foreignCluster`, a `VersionRefusal` for `configuration`, the address of the node
    /// that has the name for `nameTaken`.
    package var detail: String
    /// The node that has the name, for `nameTaken`.
    package var holder: NodeID
}

/// An entry piggybacked on a datagram. Readers skip unknown kinds.
package enum GossipEntry: Hashable, Sendable {
    /// `ageSeconds`: how long it has been a tombstone or down, so that all forget it, or take it out of the ring, at about
    /// the same time.
    case record(MemberRecord, ageSeconds: UInt32)
    /// By its own probes, the accuser found the subject silent.
    case suspicion(subject: NodeID, generation: UInt64, incarnation: UInt32, accuser: NodeID)

    /// The most bytes of an entry on the wire.
    static let bytesMax = 3 + 4 + MemberRecord.encodedBytesMax
}
