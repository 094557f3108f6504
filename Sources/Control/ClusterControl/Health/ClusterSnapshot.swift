package import ClusterCore
package import Membership
package import PeerProtocol
package import SliceTable

/// What `status` shows of one member.
package struct MemberView: Sendable {
    package var record: MemberRecord
    package var report: NodeReport
    package var number: PeerNumber
    package var isOwn: Bool
    package var desiredPrimaries: Int
    package var desiredSlices: Int
    /// The member was stopped on purpose, and the re-replication delay has not passed.
    package var isExpectedBack = false
    /// How often writes went on without its replica.
    package var lateCount: UInt64 = 0
    /// From this node; nil for itself, for a member that is down, and before the first answer.
    package var roundTripMicroseconds: UInt64?
    var sickness: SickMember?

    /// The reports of a quarantined member may not arrive, so its last one can count slices that the log has taken from it.
    func corrected(by table: SliceTable) -> MemberView {
        guard sickness?.isQuarantined == true, table.quarantinedSlices(of: record.id) == QuarantinedSlices() else {
            return self
        }
        var view = self
        (view.report.primaries, view.report.storedSlices) = (0, 0)
        (view.report.settled, view.report.moving, view.report.underReplicated) = (0, 0, 0)
        return view
    }
}

extension MemberRecord {
    /// Whether that is its name, its id, or one of its addresses.
    package func isCalled(_ text: String) -> Bool {
        [name, id.description, client.description, cluster.description, admin.description].contains(text)
    }
}

/// What `status` shows of the cluster, as this node knows it.
package struct ClusterSnapshot: Sendable {
    package var ringHash: UInt64
    /// How many members the ring has.
    package var ringSize: Int
    package var settled: Int
    package var moving: Int
    package var underReplicated: Int
    package var unavailable: Int
    package var members: [MemberView]
    /// The drains of all nodes, newest last, and this node's latest.
    package var drains: [DrainTask]
    package var ownDrain: DrainTask?
    /// Nil until the node has had a log.
    package var clusterID: UInt64?
    package var upgrade: UpgradeView
    /// The cluster's settings, and the members whose own differ.
    package var replicas: Int
    package var partition: PartitionPolicy
    package var fenceDelayMilliseconds: UInt64
    package var cacheAside: CacheAsideSettings
    package var settingsDifferences: [(name: String, settings: ClusterSettings)]
    package var lastOutage: Outage?
    package var isSafe: Bool
    package var hasLease: Bool
    /// The names of the members that keep the cluster log; their ids where they have none.
    package var voters: [String]
    /// The Raft leader, as far as this node knows.
    package var logLeader: String?
    /// The index of the last entry that this node has applied.
    package var logIndex: UInt64
    package var phase: MembershipPhase
    package var lifecycle: Lifecycle
    package var isReady: Bool
    package var notReadyBecause: [String]
    /// Whether clients may be sent here: it is ready, or lacks only primaries that every other node lacks too. A
    /// balancer that took all nodes out for that would turn the loss of some keys into the loss of all.
    package var takesClients: Bool
    package var outcomes: ControlPlane.Outcomes
    /// The pause of removals from the ring, while it is on.
    package var rebalancePause: RebalancePause.Engagement?
    /// The time until the pause expires; nil if there is none, or it has not delayed a removal yet.
    package var rebalancePauseLeftMilliseconds: UInt64?
    package var membership: MembershipStatistics
    /// The number of addresses to which gossip uses TCP, because UDP does not reach them.
    package var streamedCount: Int
    package var journal: MembershipJournal
    /// Nil where the cluster has no key.
    package var keyRing: KeyRingView?
}
