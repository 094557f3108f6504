/// Rules of cluster identity, recovery, clocks and upgrades.
package struct ClusterRules: RuleSet {
    /// A blank node does not bootstrap while members of a cluster are calling it.
    package var listensBeforeBootstrap = true
    /// The first bootstrap needs every seed.
    package var bootstrapNeedsAllSeeds = true
    /// A former member never bootstraps a new cluster.
    package var membersNeverBootstrap = true
    /// Former members restart without a quorum of the seeds.
    package var restartsWithoutSeeds = true
    /// Of two unrelated clusters, the older continues.
    package var olderClusterWins = true
    /// Two clusters merge only if they have the same seeds, or the seeds of each name a member of the other.
    package var mergesNeedSeeds = true
    /// A gateway takes another cluster from its seeds only, not from an address that it remembers.
    package var gatewaysSwitchBySeeds = true
    /// A log that a restore has forked is distinguished from the original.
    package var detectsForks = true
    /// A clone of a data directory does not displace the running node.
    package var runningNodeWins = true
    /// A slice whose owners are all gone or stopping goes to the next live node.
    package var substitutesOwners = true
    /// A node without a quorum asks all members for the log, not only the voters that it remembers.
    package var asksAllMembers = true
    /// A cluster whose quorum was wiped continues without an operator.
    package var recoversAutomatically = true
    /// That recovery waits while a remembered member is silent.
    package var recoveryAwaitsMembers = true
    /// A new node at a dead member's address gets none of its calls, and the dead member is retired.
    package var allowsAddressReuse = true
    /// `cluster.forget-after` applies only while a side without a quorum cannot serve.
    package var forgetsOnlyWhenSafe = true
    /// It does not apply to the members that a fork of the log has left behind.
    package var forksRememberAbsentMembers = true
    /// Of two sides of a split, the one that took writes continues.
    package var writingSideWins = true
    /// A node that forks the log before it has applied its report from an earlier fork makes that report in the new fork.
    package var forksKeepReports = true
    /// The leader finalizes an upgrade only if every member supports it.
    package var finalizeAwaitsMembers = true
    /// A pause during which the monotonic clock stopped voids the lease.
    package var detectsPauses = true
    /// So does one that only the host's clock shows.
    package var followsHostClock = true
    /// A voter counts a node's silence only while it runs itself and is in touch with a quorum.
    package var discountsVoterPauses = true
    /// A large cluster fences more slowly while several nodes are late.
    package var stretchesFenceDelay = true
    /// A non-voter pulls the log from another voter as soon as its source misses a ping.
    package var replacesSilentLogSource = true
    /// A draining voter does not count voters that have just left or stopped towards the remaining quorum.
    package var discountsDepartedVoters = true
    /// A write that is retried after its slice restarted empty gets an error.
    package var failsUnknownWrites = true
    /// A store serves nothing after its checkpoint.
    package var checkpointEndsService = true
    /// Kept items come with their slice's watermark.
    package var checkpointKeepsMarks = true
    /// Kept items come with the epoch of their slice's last empty start.
    package var checkpointKeepsEmptyEpochs = true
    /// Kept items are discarded unless the node continues in the same branch of the log.
    package var checkpointNeedsSameLog = true
    /// When a split heals, kept items count as written at their checkpoint.
    package var checkpointCountsAsWritten = true
    /// After a stop of all nodes, slices wait for the nodes that have saved them.
    package var awaitsSavedSlices = true
    /// A slice that was saved in part is resynced, unless it is the last in-sync copy.
    package var resyncsPartlySavedSlices = true
    /// A member that only others reach is called through one of them.
    package var relaysBrokenLinks = true
    /// A relay that passes no probe is replaced.
    package var replacesSilentRelays = true
    /// The direct path is used again when it works.
    package var returnsToDirectLinks = true
    /// No message of the cluster log, and so no lease, passes through a relay.
    package var leasesStayDirect = true
    /// The end of a relayed connection is no evidence against its target.
    package var ignoresClosedRelays = true
    /// A call that was delayed in a relay does not displace a later one.
    package var refusesLateCalls = true
    /// The same for a gateway's call.
    package var refusesLateGatewayCalls = true
    /// A gateway chooses the cluster to which most of its seeds lead.
    package var gatewaysFollowMostSeeds = true
    /// A gateway stays with its cluster while any node of it responds.
    package var gatewaysKeepCluster = true
    /// A gateway that restarts with other seeds forgets its nodes.
    package var newSeedsResetGateways = true
    /// A gateway whose topology is late is not cut off while nodes respond.
    package var gatewaysOutlastLateFeeds = true
    /// The stores follow `store.reserve`.
    package var reservesMemory = true
    /// No store follows it while any member has a disk tier.
    package var disksSuspendReservations = true
    /// The removal of an application or a credential is complete only when every node that may hold a lease refuses it.
    package var removalsAwaitLeaseHolders = true
    /// A node serves no gateway that lacks a change of its users, once it has confirmed that change.
    package var removalsAwaitGateways = true
    /// Its tenant is flushed then, and again before another application of that name is admitted.
    package var flushesApplications = true
    /// A node that is far worse than the others is quarantined.
    package var quarantinesSickNodes = true
    /// A fault that all nodes share quarantines none.
    package var comparesSickNodes = true
    /// No node is quarantined while the cluster could not tolerate its failure.
    package var quarantineNeedsTolerance = true
    /// A quarantined node is fenced, so that no write waits for it.
    package var fencesQuarantinedNodes = true
    /// A quarantined node passes on the leadership of the log.
    package var quarantinedNodesDoNotLead = true
    /// A quarantined node returns when its probes have passed for a while.
    package var quarantinedNodesReturn = true
    /// A slice that only it has, and that it can neither serve nor transfer, restarts empty.
    package var abandonsStuckLastCopies = true
    /// A primary removes a late replica only when third nodes confirm that the fault is not its own.
    package var sickPrimariesKeepReplicas = true
    /// They are asked until they confirm that or the wait ends, however rarely the replication thread reports it.
    package var inquiriesOutlastSlowTicks = true
    /// A quarantined node stays in the ring unless its items fit on the others.
    package var quarantineNeedsRoom = true
    /// Several sick nodes are compared with the healthy ones, and not with each other.
    package var comparesWithHealthyNodes = true
    /// With several sick nodes, a quarantine needs a healthy copy of each slice and a quorum of healthy voters.
    package var quarantineKeepsHealthyCopies = true
    /// Repeated fences and silences are evidence against a node.
    package var findsFlappingNodes = true
    /// They are no evidence while other nodes have them too.
    package var comparesFlappingNodes = true
    /// The drain of a node that cannot follow the log is refused.
    package var refusesStuckDrains = true
    /// The policy can flush the items after an outage.
    package var flushesAfterOutages = true
    /// After an outage, a node serves nothing until it has applied the decision.
    package var serviceAwaitsOutageReview = true
    /// That flush spares sessions.
    package var outageFlushSparesSessions = true
    /// Absent members count as having lost their memory if another has returned empty.
    package var countsAbsentMembersAsLost = true
    /// They do not count otherwise.
    package var absenceAloneFlushesNothing = true
    /// A member that returns with a saved store or a disk tier has not lost its memory.
    package var keptStoresCountAsMemory = true

    package init() {}
}
