package import CacheStore
package import ClusterCore
package import PeerProtocol
package import SliceTable

/// The control plane's commands to the replication plane. Commands are carried out in order, some time later.
package enum ReplicationCommand: Sendable {
    /// The arguments of `ShardPlane.setPeer`.
    package struct Peer: Equatable, Sendable {
        package var number: PeerNumber
        var nodeGeneration: NodeGeneration
        var slot: NodeSlot?
        var isReachable: Bool
        var isStopping: Bool
        var readsReplicas: Bool
        var isQuarantined: Bool

        package init(
            number: PeerNumber,
            nodeGeneration: NodeGeneration,
            slot: NodeSlot?,
            isReachable: Bool,
            isStopping: Bool,
            readsReplicas: Bool,
            isQuarantined: Bool = false
        ) {
            self.number = number
            self.nodeGeneration = nodeGeneration
            self.slot = slot
            self.isReachable = isReachable
            self.isStopping = isStopping
            self.readsReplicas = readsReplicas
            self.isQuarantined = isQuarantined
        }
    }

    /// This node has a new generation.
    case begin(NodeGeneration)
    case peer(Peer)
    /// That generation of a member has ended.
    case forget(PeerNumber)
    /// A connection with a member has ended, so its streams start again.
    case interrupt(PeerNumber)
    /// Whether a late replica is removed only after `mayRemoveReplicas`.
    case removalsNeedConfirmation(Bool)
    /// That member is late by no fault of this node. This holds for the waits that begin before `until`.
    case mayRemoveReplicas(on: PeerNumber, until: Instant)
    /// The usual round trips to the distant members, in milliseconds.
    case roundTrips([PeerNumber: UInt64])
    /// The desired placement has changed.
    case ring(Topology)
    /// The cache-aside settings or the sessions have changed. The topology may have no ring yet.
    case cacheAside(Topology)
    case itemRules(ItemRules)
    case compression(CompressionMode)
    case reservations(ReservationMap)
    /// Whether this node's cluster time is well ahead of the others'.
    case clockAhead(Bool)
    /// Entries of the log were applied. `slices` are those that changed, in order; nil stands for all.
    case table(SliceTable, slices: [Int]?, logNumber: Int)
    /// Flush all slices by a rule of the log, also those that this node does not serve. Later writes get higher versions than
    /// the rule. It may be repeated.
    case flush(FlushRule)
    case leaseGained
    /// Hand off all slices.
    case stop
    /// Revoke all grants, and give gateways no further lease. `stop` does that too.
    case endLocalReads
    /// Whether this node is quarantined. It hands off all slices meanwhile.
    case quarantine(Bool)
    /// Stop serving all slices permanently, and reply with `checkpoint`.
    case checkpoint
    /// The node leaves its log, and has no role in any slice.
    case forgetSlices
    /// Forget under which entries the slices were written.
    case forgetWrites
    case voidReadPermits(at: Instant)
    case moveFlushDeadlines(backByMilliseconds: UInt64)
    case discardItems(expiringFrom: UInt32)
    case readRequest(ReadRequest, from: PeerNumber, slot: NodeSlot)
    case readPermit(ReadPermit, from: NodeSlot)
    /// The tables so far have all entries that were committed when these rounds began.
    case readRoundsConfirmed([ReadRound])
    /// The limit on received resync data; 0 is none.
    case rebalanceRate(bytesPerSecond: Int)
    /// Reply with `answer`.
    case ask(SliceQuestion, logNumber: Int)
    /// Reply with `confirmed`.
    case confirm(UInt64)
}

/// One of a shard's `ConfirmationRounds`.
package struct ReadRound: Hashable, Sendable {
    /// The shard's first slice, which identifies it.
    package var firstSlice: Int
    package var number: UInt64

    package init(firstSlice: Int, number: UInt64) {
        self.firstSlice = firstSlice
        self.number = number
    }
}

/// A request for a list of slices.
package enum SliceQuestion: Hashable, Sendable {
    /// Where this node's replica may lack acknowledged writes.
    case doubtful
    /// What this node wrote after an index of the log. `weighedAgainst` is returned as it came.
    case written(after: UInt64, weighedAgainst: UInt64?)
}

/// What the control plane knows of the shards.
package struct ShardSummary: Equatable, Sendable {
    /// How many `table` commands the summary includes.
    package var tables: UInt64 = 0
    package var census = ShardCensus()
    package var blockedWrites: BlockedWrites?
    package var items = 0
    package var bytes = 0
    package var disk = DiskEvidence()
    /// Whether a gateway may read keys of this node locally, now or later.
    package var hasLocalReads = false

    package init() {}
}

/// What the replication plane, or a shard on any thread, tells the control plane.
package enum ReplicationSignal: Sendable {
    /// A slice proposes a log entry. Signals of different threads may overtake each other.
    case proposes(ServingState.Proposal, slice: Int, logNumber: Int)
    /// A reply has waited too long for a replica on that member.
    case late(PeerNumber)
    /// All members for whose replicas slices wait, and since when. They may soon need `mayRemoveReplicas`.
    case awaits([PeerNumber: Instant])
    /// That member owes a response, and has been silent for a while.
    case silent(PeerNumber)
    /// Something waits for the next renewal of the lease.
    case wantsLease
    case summary(ShardSummary)
    /// To be sent on the control lane.
    case readRequest(ReadRequest, to: NodeSlot, logNumber: Int)
    case readPermit(ReadPermit, to: PeerNumber, logNumber: Int)
    case wantsReadRound(ReadRound)
    case answer(SliceQuestion, [Range<Int>], logNumber: Int)
    case confirmed(UInt64)
    case checkpoint(StoreCheckpoint)

    /// The log whose slots and indices it refers to. They mean something else in any other log.
    package var logNumber: Int? {
        switch self {
        case .proposes(_, _, let number), .readRequest(_, _, let number), .readPermit(_, _, let number),
            .answer(_, _, let number):
            number
        case .late, .awaits, .silent, .wantsLease, .summary, .wantsReadRound, .confirmed, .checkpoint: nil
        }
    }
}
