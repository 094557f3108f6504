package import ClusterCore
package import Membership
package import Raft
package import SliceTable

/// The invariants that a run checks. Each raw value is the text that identifies its failure messages.
package enum Invariant: String, Sendable {
    /// Acknowledged writes survive as long as enough replicas do.
    case survival = "should have survived"
    case nothingLost = "LOST"
    case noNeedlessEviction = "ITEMS"
    /// The items are flushed after an outage only where the policy calls for it.
    case noNeedlessFlush = "NEEDLESS FLUSH"
    case nothingStale = "STALE"
    /// The deletes that have arrived are carried out although their client has closed.
    case deletesRun = "DROPPED DELETES"
    case nothingTwice = "TWICE"
    /// An item that was missing does not come back.
    case nothingReturns = "RETURNED"
    /// A client's requests about one key take effect in its order.
    case clientOrder = "REORDERED"
    /// Overload removes no replica.
    case busyReplicasStay = "LATE REPLICA"
    case boundedBacklog = "BACKLOG"
    case equalReplicas = "UNEQUAL REPLICAS"
    /// All stores follow the same reservations.
    case equalReservations = "WRONG RESERVATIONS"
    /// No node with a lease admits what an acknowledged change has revoked, and no gateway that it serves.
    case removedStaysRemoved = "REVOKED"
    /// An application reads no item of an earlier one with its name.
    case noInheritedItems = "INHERITED ITEMS"
    case oneHolder = "TWO HOLDERS"
    /// A planned change costs no request.
    case silentChanges = "errors during a planned change"
    case fullDrain = "A9"
    case equalRings = "A6"
    /// The votes are with members that can vote, and do not move without need.
    case rightVoters = "WRONG VOTERS"
    /// An absent member leaves the ring when it is replaced, and no sooner.
    case rightRing = "WRONG RING"
    case oneCluster = "TWO CLUSTERS"
    /// Clusters with unrelated seeds exchange no members.
    case separateClusters = "MERGED"
    /// Gateways with the same seeds use the same cluster.
    case oneClusterOfGateways = "WRONG CLUSTER"
    /// All slices are served soon after a fault.
    case service = "NO SERVICE"
    /// The cluster reaches its desired placement.
    case convergence = "NOT SETTLED"
    case noLease = "UNEXPECTED LEASE"
    /// A running node keeps its id.
    case stableIdentity = "DISPLACED"
    case olderClusterContinues = "YOUNGER CLUSTER"
    case writingSideContinues = "DISCARDED"
    case supportedVersion = "VERSION"
    /// A node is not fenced for a pause that it shared with a quorum of voters.
    case noNeedlessFencing = "FENCED"
    /// No voter presumes that a running node is gone.
    case noFalseBlame = "BLAMED"
    /// Reads do not wait for a failover.
    case promptReads = "SLOW READ"
    /// No write waits, and no slice is unserved, for longer than the schedule allows.
    case promptWrites = "P6"
    /// A node is quarantined if it is sick and can be spared, and only then.
    case rightQuarantine = "WRONG QUARANTINE"
    /// The drain of a sick node ends, or is refused with advice that works.
    case endingDrain = "STUCK DRAIN"
    /// A row that was queried before a delete or flush is not read after it, or with a pool only for a second.
    case freshRows = "STALE ROW"
    case noStampede = "STAMPEDE"
    /// A read waits only for a refill that can come.
    case noNeedlessWait = "NEEDLESS WAIT"
    /// A gateway replies as a node would.
    case rightReplies = "WRONG REPLY"
    /// A gateway fetches a hot value once for each version and epoch.
    case oneFetch = "FETCHES"
    /// `status` announces no loss that does not follow, and names the node of a lasting fault.
    case trueStatus = "TRUTH"
    /// The removal that `henge key` names has happened, and is the key's last.
    case trueReasons = "WRONG REASON"

    /// Whether that failure is of this invariant.
    package func isBroken(by failure: String) -> Bool { failure.contains(rawValue) }
}

/// The rules that all simulated nodes follow.
package struct NodeRules: Hashable, Sendable {
    package var replication: ReplicationRules
    package var slices: SliceRules
    package var cluster: ClusterRules
    package var raft: RaftRules
    package var membership: MembershipRules
    /// A wrong `LeaseConfiguration.driftPermille` that the simulator gives the nodes; nil for the program's.
    package var leaseDriftPermille: UInt64?

    package init(
        _ replication: ReplicationRules = .all,
        slices: SliceRules = .all,
        cluster: ClusterRules = .all,
        raft: RaftRules = .all,
        membership: MembershipRules = .all,
        leaseDriftPermille: UInt64? = nil
    ) {
        self.replication = replication
        self.slices = slices
        self.cluster = cluster
        self.raft = raft
        self.membership = membership
        self.leaseDriftPermille = leaseDriftPermille
    }
}

/// A disabled rule, the invariant that must then be violated, and a scenario that does it. This proves that the check
/// can fail.
package struct ReplicationControl: Sendable {
    package var name: String
    package var rules: NodeRules
    package var invariant: Invariant
    /// A schedule in which the invariant breaks without the rule, and nothing does with it.
    package var scheduleText: String
    /// With how many loads a scenario is run, at most.
    package static let loadCount: UInt64 = 60

    /// Where nodes answer reads from in the scenario.
    package var reads: ReadPlace { (try? Schedule(scheduleText))?.scenario.reads ?? .primary }

    package func isProved(by finding: Finding) -> Bool { invariant.isBroken(by: finding.text) }

    init(_ name: String, _ rules: NodeRules, breaks invariant: Invariant, in scheduleText: String) {
        self.name = name
        self.rules = rules
        self.invariant = invariant
        self.scheduleText = scheduleText
    }

    package static let all =
        replication + lateWrites + cacheAside + diskTier + nearCache + outages + sickNodes + brokenLinks + cluster
        + votes + reservations + flushes + appends + localReads + reasons + apps + slowThreads

    private static let replication: [ReplicationControl] = [
        ReplicationControl(
            "answersAwaitCopies",
            NodeRules(.without(\.awaitsReplicas)),
            breaks: .nothingLost,
            in: "nodes=3 replicas=1 clients=40 seed=4; partition n1 | n2 n3; run 2500"
        ),
        ReplicationControl(
            "answersAwaitWhatTheyShow",
            NodeRules(.without(\.readsAwaitReplicas)),
            breaks: .nothingStale,
            in: "nodes=3 replicas=1 clients=40; cut n1 n2; run 200; crash n1; run 1500"
        ),
        // Most of these writes would also be refused as overtaken. The cut ends before a relay replaces the link.
        ReplicationControl(
            "lateWritesRefused",
            NodeRules(.without(\.refusesLateWrites)),
            breaks: .nothingStale,
            in:
                "nodes=4 replicas=1 takesOvertaken=true clients=200 keys=24 seed=4; cut n3 n1; run 10; drain n1; run 300; undrain n1; run 500; heal; run 500"
        ),
        // Overtaken writes are taken, as in `lateWritesRefused`.
        ReplicationControl(
            "earlierLivesUnheard",
            NodeRules(.without(\.ignoresOldGenerations)),
            breaks: .nothingTwice,
            in: "nodes=3 replicas=1 takesOvertaken=true clients=40 seed=4; partition n1 | n2 n3; run 2500"
        ),
        ReplicationControl(
            "deletesReachCopies",
            NodeRules(.without(\.replicatesDeletes)),
            breaks: .nothingStale,
            in: "nodes=3 replicas=1 clients=40; crash n1; run 1500"
        ),
        // Reports of evictions would hide the absence of these two.
        ReplicationControl(
            "absentDeletesReachCopies",
            NodeRules(.without(\.replicatesAbsentDeletes)),
            breaks: .nothingStale,
            in:
                "nodes=3 replicas=1 evictsAlone=true unrepaired=true clients=24 keys=200 values=32000 memory=1500000 lag=50 seed=12; run 500; crash n1; run 1000"
        ),
        ReplicationControl(
            "replicatesRefusals",
            NodeRules(.without(\.replicatesRefusals)),
            breaks: .nothingReturns,
            in:
                "nodes=3 replicas=1 evictsAlone=true unrepaired=true clients=60 keys=1000 varied=true values=8000 memory=1500000 seed=8; crash n1; run 1500"
        ),
        ReplicationControl(
            "resyncRepeatsEvictions",
            NodeRules(.without(\.resyncRepeatsEvictions)),
            breaks: .equalReplicas,
            in:
                "nodes=3 replicas=1 unrepaired=true clients=40 keys=4000 values=4000 memory=1500000; run 2000; pause n1; run 1600; stopWrites; resume n1; settle 60000; compareSurplus n1"
        ),
        ReplicationControl(
            "comparesDigests",
            NodeRules(.without(\.comparesDigests)),
            breaks: .equalReplicas,
            in:
                "nodes=3 replicas=1 clients=40 keys=4000 values=4000 memory=1500000 seed=2; run 2000; stopWrites; saveOnStop; "
                + "stop n1; awaitEnd n1 20000; burst 12 60000; restart n2; awaitSuccessor n2 20000; run 1000; "
                + "start n1; settle 60000; compareSurplus n1"
        ),
        ReplicationControl(
            "learnersDropSurplus",
            NodeRules(.without(\.resyncDropsSurplus)),
            breaks: .nothingStale,
            in:
                "nodes=3 replicas=1 clients=24 values=32000 memory=1500000 seed=2; partition n1 | n2 n3; run 1500; heal; run 1500"
        ),
        ReplicationControl(
            "writesReachLearners",
            NodeRules(.without(\.streamsDuringResync)),
            breaks: .nothingStale,
            in:
                "nodes=3 replicas=1 unrepaired=true clients=40 snapshots=64 seed=18; late 20; addNode; run 1500; crash n1; run 1500"
        ),
        ReplicationControl(
            "answersOfCopiesCount",
            NodeRules(.without(\.countsReplicaReplies)),
            breaks: .nothingStale,
            // The race is rare.
            in:
                "nodes=3 replicas=1 unrepaired=true clients=100 snapshots=64 seed=285; late 20; addNode; run 330; cut n1 n4; run 40; crash n1; run 1500"
        ),
        ReplicationControl(
            "readersAreAwaited",
            NodeRules(.without(\.awaitsReadPermits)),
            breaks: .nothingStale,
            in: "nodes=3 permit=250 reads=nearest clients=400 pauses=150 keys=1000; partition n1 | n2 n3; run 500"
        ),
        ReplicationControl(
            "copiesShowSettled",
            NodeRules(.without(\.replicasReadSettled)),
            breaks: .nothingStale,
            in: "nodes=3 replicas=2 reads=nearest clients=40; cut n1 n2; run 100; crash n1; run 1500"
        ),
        ReplicationControl(
            "queuesQuietWrites",
            NodeRules(.without(\.queuesQuietWrites)),
            breaks: .noNeedlessWait,
            in: "nodes=3 replicas=1 clients=0 aside=mixed asideThreads=0; race quietWrites"
        ),
        ReplicationControl(
            "readsFailOver",
            NodeRules(.without(\.readsFailOver)),
            breaks: .promptReads,
            in: "nodes=3 replicas=1; stopWrites; run 100; beginTimes; pause n1; run 1500; endReadTimes 100"
        ),
        ReplicationControl(
            "failoverReadsNeedQuorum",
            NodeRules(.without(\.failoverReadsNeedQuorum)),
            breaks: .nothingStale,
            in: "nodes=3 witness=true replicas=1 clients=24 readers=8 keys=8 seed=19; partition n2 | n1 n3; run 700"
        ),
        ReplicationControl(
            "failoverReadsCompareReplicas",
            NodeRules(.without(\.failoverReadsCompareReplicas)),
            breaks: .nothingStale,
            in: "nodes=4 replicas=2 clients=100 readers=20 keys=24 seed=19; cut n1 n2; run 60; crash n1; run 1500"
        ),
        ReplicationControl(
            "failoverReadsCompareMisses",
            NodeRules(.without(\.failoverReadsCompareMisses)),
            breaks: .nothingReturns,
            in: "nodes=4 replicas=2 clients=100 readers=20 keys=24 seed=15; cut n1 n2; run 60; crash n1; run 1500"
        ),
        ReplicationControl(
            "writesAwaitReads",
            NodeRules(.without(\.writesAwaitReads)),
            breaks: .clientOrder,
            in: "nodes=3 replicas=1 clients=40 keys=4 values=2000 buffers=16384; run 1000"
        ),
        ReplicationControl(
            "ordersReads",
            NodeRules(.without(\.ordersReads)),
            breaks: .clientOrder,
            in: "nodes=3 replicas=1 clients=40 keys=4 values=2000 buffers=16384 keyPipelines=2; run 1000"
        ),
        ReplicationControl(
            "checksPredecessors",
            NodeRules(.without(\.checksPredecessors)),
            breaks: .clientOrder,
            in: "nodes=3 replicas=1 clients=12 keyPipelines=1; run 200; drain n2; run 1500"
        ),
        ReplicationControl(
            "replicatesUnchangedOutcomes",
            NodeRules(.without(\.replicatesUnchangedOutcomes)),
            breaks: .clientOrder,
            in: "nodes=3 replicas=1 clients=0; linkRace lostResponses"
        ),
        // The first requests are about as old as their slices' records of outcomes, so a retry of one may fail.
        ReplicationControl(
            "busyReplicasAreAwaited",
            NodeRules(.without(\.awaitsProgressingReplicas)),
            breaks: .busyReplicasStay,
            in: "nodes=3 replicas=1 clients=100 values=20000 buffers=4000000 bandwidth=1000000; run 2000; bearLoad 2000"
        ),
        ReplicationControl(
            "linkBacklogIsBounded",
            NodeRules(.without(\.boundsLinkBacklog)),
            breaks: .boundedBacklog,
            in: "nodes=3 replicas=1 clients=400 values=20000 buffers=131072 bandwidth=2000000; bearLoad 1000"
        ),
        ReplicationControl(
            "leaseAwaitsShards",
            NodeRules(.without(\.leaseAwaitsShards)),
            breaks: .oneHolder,
            in: "nodes=3 replicas=1 lag=400; pause n3; run 2500; resume n3; run 1000"
        ),
        ReplicationControl(
            "changedKeysAreComplete",
            NodeRules(.without(\.repairsFromCompleteList)),
            breaks: .nothingStale,
            in: "nodes=3 replicas=1 unrepaired=true clients=40 snapshots=64; pause n1; run 2000; resume n1; run 1500"
        ),
        ReplicationControl(
            "resyncsWithinWindow",
            NodeRules(.without(\.resyncsWithinWindow)),
            breaks: .boundedBacklog,
            in:
                "nodes=3 replicas=1 clients=24 keys=2000 values=4000 buffers=65536 bandwidth=2000000; run 2000; addNode; watchResync 1500"
        ),
        ReplicationControl(
            "evictionsAreShared",
            NodeRules(.without(\.sharesEvictions)),
            breaks: .equalReplicas,
            in: "nodes=3 replicas=1 clients=40 keys=4000 values=4000 memory=1500000; run 3000; compareReplicas"
        ),
        ReplicationControl(
            "missingItemsAreReported",
            NodeRules(.without(\.reportsMissingItems)),
            breaks: .equalReplicas,
            in:
                "nodes=3 replicas=1 clients=40 keys=4000 values=4000 memory=1500000 seed=7; run 2000; pause n1; run 1600; "
                + "stopWrites; resume n1; settle 60000; compareReadItems n1"
        ),
        // The returning node evicts unread items to make room, and clients read them only after its resync.
        ReplicationControl(
            "hintedItemsAreReported",
            NodeRules(.without(\.reportsHintedItems)),
            breaks: .equalReplicas,
            in: "nodes=3 replicas=1 clients=40 keys=4000 values=4000 memory=1500000 seed=4; run 2000; pause n1; "
                + "run 1600; stopWrites; resume n1; settle 60000; run 2000; compareReadItems n1"
        ),
        ReplicationControl(
            "accessHintsAreRepeated",
            NodeRules(.without(\.repeatsAccessHints)),
            breaks: .equalReplicas,
            in: "nodes=3 replicas=1 clients=40 keys=8000; run 1000; stopWrites; run 100; pause n1; run 2000; "
                + "resume n1; settle 60000; compareFrequencies"
        ),
        ReplicationControl(
            "drainHandsOver",
            NodeRules(.without(\.drainsCompletely)),
            breaks: .fullDrain,
            in: "nodes=4 replicas=1; drain n2; run 500"
        ),
        ReplicationControl(
            "recordedDrop",
            NodeRules(slices: .without(\.awaitsRecordedDrop)),
            breaks: .nothingStale,
            in: "nodes=3 orderedIDs=true clients=40 keys=200; moveClients; run 200; cut n1 n2; cut n2 n1; run 850; "
                + "crash n2; run 1500"
        ),
        ReplicationControl(
            "expiredLeases",
            NodeRules(slices: .without(\.awaitsExpiredLeases)),
            breaks: .oneHolder,
            in:
                "nodes=5 replicas=1 keys=12 varied=true snapshots=64 pauses=200 diesWithPower=true seed=7; partition n5 n1 | n2 n3 n4; run 13262"
        ),
    ]
}
