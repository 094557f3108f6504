/// Rules of replication. Those of slice ownership are `SliceRules`.
package struct ReplicationRules: RuleSet {
    /// A write is acknowledged only when all in-sync replicas have it.
    package var awaitsReplicas = true
    /// A read that returns an unreplicated write waits for the replicas too.
    package var readsAwaitReplicas = true
    /// A write that was sent in an earlier epoch of its slice is refused.
    package var refusesLateWrites = true
    /// A retried request is not executed again.
    package var executesOnce = true
    /// The time that a retry has spent on its way counts towards its age.
    package var countsDelayOfRetries = true
    /// A write is abandoned if it is overdue and its client has closed the connection.
    package var dropsAbandonedWrites = true
    /// A write that arrives together with the close of its connection is overdue.
    package var doubtsWritesAtClose = true
    /// An abandoned write stores no value if its key has changed since the client sent it.
    package var checksKeysOfAbandonedWrites = true
    /// An abandoned write is executed if its key has not changed.
    package var keepsWritesOfUnchangedKeys = true
    /// An abandoned `incr` or `decr` with `noreply` counts in any case.
    package var countsQuietIncrements = true
    /// A handoff tells the next primary which keys have changed recently.
    package var handsOffRecentWrites = true
    /// A checkpoint tells the next process which keys have changed recently.
    package var checkpointsRecentWrites = true
    /// A forwarded write is overdue before its coordinator reports a timeout.
    package var writesAreOverdueAtTimeout = true
    /// A write that began to arrive during a stall is overdue, however late its last part arrives.
    package var keepsPartialWritesOverdue = true
    /// A write that is overdue when it reaches the router is forwarded without a new time allowance.
    package var forwardsWritesAsOverdue = true
    /// A forwarded write is returned to its coordinator if its key has changed since it became overdue.
    package var refusesOvertakenWrites = true
    /// So is a forwarded delete, or a read that changes its item.
    package var refusesOvertakenDeletes = true
    /// The writes and deletes that have arrived are executed although their connection can take no more replies.
    package var executesInputAfterReset = true
    /// Requests of a node's earlier generation are not read after those of a later one.
    package var ignoresOldGenerations = true
    /// A replica applies deletes.
    package var replicatesDeletes = true
    /// A delete is replicated even if the primary does not have the key.
    package var replicatesAbsentDeletes = true
    /// A write that is refused because its key is missing removes that key at the replicas.
    package var replicatesRefusals = true
    /// A replica that lacks the value which an append extends fetches the result before it acknowledges.
    package var joinsNeedPreviousValue = true
    /// A tenant's flush is not skipped as repeated after a write of that tenant.
    package var writesEndTenantFlushes = true
    /// A resync removes the items that the primary has evicted in the replica's absence.
    package var resyncRepeatsEvictions = true
    /// When a stream starts, a replica whose digest differs drops the items that its primary does not have.
    package var comparesDigests = true
    /// A resyncing replica applies the writes that arrive before the primary waits for it.
    package var streamsDuringResync = true
    /// A resyncing replica drops the items that its primary does not have.
    package var resyncDropsSurplus = true
    /// A replica is not added while it may lack a write that another replica has acknowledged.
    package var countsReplicaReplies = true
    /// A primary continues without a replica only when that can no longer answer reads.
    package var awaitsReadPermits = true
    /// A replica answers reads only with writes that all replicas have.
    package var replicasReadSettled = true
    /// A replica answers reads only if it has applied the log as far as its primary.
    package var readPermitsNeedLog = true
    /// A read whose primary is silent is sent to the replicas too.
    package var readsFailOver = true
    /// Such a replica answers only when a quorum of voters has confirmed its log after the read began.
    package var failoverReadsNeedQuorum = true
    /// In a failover, a replica answers only with a version that the other in-sync replicas have too, or have
    /// overwritten.
    package var failoverReadsCompareReplicas = true
    /// In a failover, a replica compares a miss with the other in-sync replicas too.
    package var failoverReadsCompareMisses = true
    /// In a failover, a replica does not answer with a write that a newly added replica may lack.
    package var failoverReadsSkipTentative = true
    /// A replica that keeps sending data is waited for, not removed.
    package var awaitsProgressingReplicas = true
    /// A `noreply` write that waits for an earlier write of its key does not hold up its connection.
    package var queuesQuietWrites = true
    /// A client's write waits for its earlier reads of the key, which may be repeated.
    package var writesAwaitReads = true
    /// A read's result counts only if it is not older than those of its client's earlier reads of the key.
    package var ordersReads = true
    /// A request that was sent behind a write is executed only if that write has been.
    package var checksPredecessors = true
    /// If that write has changed nothing, the replicas get its outcome before the next write.
    package var replicatesUnchangedOutcomes = true
    /// A primary adds no large values to a link that has a backlog.
    package var boundsLinkBacklog = true
    /// A node that regains its lease serves only when its shards have carried out all earlier commands.
    package var leaseAwaitsShards = true
    /// A replica is resynced from the changed keys only if these are all the writes since its watermark.
    package var repairsFromCompleteList = true
    /// A replica keeps a stream whose offer is repeated.
    package var acceptsRepeatedOffers = true
    /// A node asks for no more resync data than its window allows.
    package var resyncsWithinWindow = true
    /// The nodes that have a slice report their evictions to each other.
    package var sharesEvictions = true
    /// A primary keeps an item that clients read although a replica has evicted it, and sends it again.
    package var overrulesEvictions = true
    /// A replica reports an item that it lacks when it gets an access hint for it.
    package var reportsHintedItems = true
    /// A primary sends its pending access hints before a handoff.
    package var sendsHintsBeforeHandoff = true
    /// When its resync ends, a replica reports the items that it has evicted meanwhile.
    package var reportsMissingItems = true
    /// When a replica's resync ends, its primary repeats the recent access hints.
    package var repeatsAccessHints = true
    /// A drain ends only when other nodes have all of the node's slices.
    package var drainsCompletely = true

    // MARK: Outages

    /// Requests for a slice that has been unserved for longer than any failover takes are answered at once.
    package var failsFastInOutages = true
    /// A delete that has failed is kept, and carried out when its slice is served again.
    package var keepsFailedDeletes = true
    /// Until a kept delete is carried out, its coordinator serves no other request for that key.
    package var keptDeletesGoFirst = true
    /// A kept delete removes no item that may have been written after it.
    package var keptDeletesSpareNewerItems = true
    /// A kept delete outdates the refills of its key in any case.
    package var keptDeletesOutdateRefills = true
    /// A kept delete does not spare an item that is marked stale, whose version dates only the mark.
    package var keptDeletesRemoveStaleItems = true
    /// A kept delete removes what its process had acknowledged before, whatever the clocks say.
    package var keptDeletesRemoveOwnWrites = true
    /// A kept delete is written to the data directory at once.
    package var logsKeptDeletes = true
    /// A full list keeps the hashes of further deletes.
    package var fullListsKeepDeletes = true

    // MARK: The disk tier

    /// The timeout of a disk read counts from when the device got it, not from when it was queued.
    package var timesOnlyTheDevice = true
    /// Another process's write does not wait for the disk at the primary. It is returned once its item is in memory.
    package var returnsDiskWrites = true
    /// The other nodes of a slice are notified of an item whose record is unreadable.
    package var reportsUnreadableItems = true
    /// An item that a disk has lost keeps its stub, and is fetched from another node of its slice.
    package var repairsLostItems = true
    /// A lost item is repaired even if no request asks for it.
    package var repairsInBackground = true
    /// A lost item is not evicted while a replica that may have it is restarting.
    package var repairsAwaitAbsentReplicas = true
    /// An item is not demoted while another key has its hash.
    package var stubsHaveUniqueHashes = true
    /// A slice's count includes its items on disk.
    package var countsStubsInSlices = true
    /// A record must have been written for the place at which it is read.
    package var checksRecordPositions = true
    /// A slice that was recovered from the disk has a watermark that equals no other.
    package var spoilsRecoveredWatermarks = true
    /// A recovered slice is emptied if the log gives the node a role in it without a resync.
    package var emptiesRecoveredSlices = true
    /// A recovery ignores what was written in another branch of the log, or before the node discarded its items.
    package var recoversOwnBranchOnly = true
    /// A primary refuses large writes while its disk is behind.
    package var throttlesForDisk = true
    /// A replica holds entries back while its disk is far behind.
    package var replicasWaitForDisk = true

    // MARK: The near cache

    /// A validator changes with the item's version.
    package var validatesVersions = true
    /// A validator changes with the slice's epoch.
    package var validatesEpochs = true
    /// A validator changes with the primary's id and generation, and so with the cluster.
    package var validatesPrimaries = true
    /// Only plain reads carry a validator.
    package var validatesPlainReadsOnly = true
    /// Concurrent reads of a large value fetch it once.
    package var sharesFetches = true

    // MARK: Local reads

    /// By default, only a process that trusts its clock uses local reads and read permits.
    package var readLeasesNeedTrustedClock = true
    /// A write revokes the grants of its key.
    package var writesRevokeGrants = true
    /// It runs only when the holders have confirmed, or their leases have ended.
    package var writesAwaitHolders = true
    /// A confirmation ends the wait before the lease does.
    package var confirmationsEndWaits = true
    /// A gateway uses a grant only under a lease.
    package var localReadsNeedLease = true
    /// The node counts the lease a quarter longer, for the rates of the clocks.
    package var leasesAllowClockRates = true
    /// The lease also ends by the gateway's wall clock, which runs on if the monotonic clock stops.
    package var leasesFollowWallClock = true
    /// A lease comes with all earlier revocations.
    package var leasesCarryRevocations = true
    /// A lease ends before the node's serving lease does.
    package var leasesNeedServingLease = true
    /// A new link ends the grants of the previous one.
    package var newLinksEndGrants = true
    /// A gateway uses no grant whose record the node may have dropped.
    package var grantsExpire = true
    /// A grant ends before its item expires.
    package var grantsEndWithItems = true
    /// Only a state that all replicas have is granted.
    package var grantsNeedReplicas = true
    /// An item that is marked stale or won is not granted.
    package var grantsSpareStaleItems = true
    /// A miss that cache-aside protects or observes is not granted.
    package var grantsSpareCacheAsideMisses = true
    /// Nothing is granted in a slice with a delayed flush.
    package var grantsSpareDelayedFlushes = true
    /// Only a key whose version has not changed between its reads is granted.
    package var grantsNeedStableKeys = true
    /// The first read of a key that a write has revoked recently is not granted.
    package var firstReadsSpareWrittenKeys = true
    /// A write does not wait for the holder that has sent it.
    package var writesSpareTheirHolder = true
    /// That holder stops using the key before it sends the write.
    package var holdersDropBeforeWrites = true
    /// It also ignores the grants that it has asked for until then.
    package var writesOutdateGrantRequests = true
    /// Of its writes that are under way, it keeps only the last.
    package var holdersKeepOnlyLastWrite = true
    /// The primary still counts it as a holder of the key.
    package var keptWritesStayGranted = true
    /// If the write has revoked the key at that holder too, other writes wait for it.
    package var writesAwaitEarlierWriters = true
    /// A write that revokes the key at that holder also waits for the revocation at the others.
    package var revocationsJoinEarlierOnes = true
    /// A holder keeps no write of a key that cache-aside protects or observes.
    package var keptWritesSpareCacheAside = true
    /// A miss of a key that was granted with a value waits as a write does.
    package var missesRevokeGrants = true
    /// So does a flush, for all keys of its slice.
    package var flushesRevokeGrants = true
    /// So does a handoff.
    package var handoffsRevokeGrants = true
    /// A node that loses a slice or its items without a request revokes their grants.
    package var lossesRevokeGrants = true
    /// A generation is ended or replaced only after its leases.
    package var generationsOutlastLeases = true
    /// A key with a kept delete is not read locally.
    package var localReadsAwaitKeptDeletes = true
    /// A gateway that confirms late gets no lease for a while.
    package var suspendsSlowHolders = true
    /// No gateway gets one while many writes wait long.
    package var limitsLongWaits = true

    // MARK: Flushes by prefix

    /// A replica applies the rule of a flush.
    package var replicatesFlushRules = true
    /// Each part of a resync is preceded by the slice's rules.
    package var resyncsCarryFlushRules = true
    /// A replica forgets the flushes that its primary's versions have not passed.
    package var forgetsForeignFlushes = true
    /// A record from the disk is checked against the rules.
    package var filtersDiskRecords = true
    /// A rule stays until the sweep has read the keys of the items on disk.
    package var sweepsDiskRecords = true
    /// The flush invalidates the matching cache-aside keys.
    package var prefixFlushesOutdateRefills = true
    /// The flush counts as a change of the matching keys for abandoned writes.
    package var prefixFlushesSupersedeWrites = true

    // MARK: The reasons of misses

    /// The delete of a missing key does not become the reason why it is missing.
    package var absentDeletesAreNoRemovals = true
    /// A node forgets a slice's removals after a resync that has not named every changed key.
    package var resyncsForgetRemovals = true

    // MARK: Cache-aside

    /// A refill is not stored if its key was invalidated after its miss.
    package var dropsOutdatedRefills = true
    /// An outdated `set` deletes its key.
    package var outdatedSetsDelete = true
    /// A flush invalidates every key.
    package var flushesOutdateRefills = true
    /// A refill is outdated if its miss is from another primary or epoch.
    package var refillsNeedSameService = true
    /// A refill is outdated if no primary has answered its miss.
    package var refillsNeedBounds = true
    /// A refill lives for at most a second if it overlaps an outdated miss of its address.
    package var shortensOverlappedRefills = true
    /// A delete closes no miss.
    package var deletesLeaveMissesOpen = true
    /// While a coordinator may have lost misses, a write without one is outdated if its key was invalidated recently.
    package var doubtsAfterLostMisses = true
    /// A miss stays open until the client has the reply to its refill.
    package var keepsMissesUntilAnswered = true
    /// A refill that another connection repeats is judged by the same miss.
    package var recognizesRepeatedRefills = true
    /// A read waits while another client refills its key.
    package var readsAwaitRefills = true
    /// The wait ends when another request arrives on its connection.
    package var requestsEndWaits = true
    /// A connection with an open miss of the key does not wait.
    package var ownMissesSkipWaits = true
    /// When the refilling client closes, a waiting reader takes over.
    package var closesEndRefills = true
    /// Reads of a key no longer wait once that has been in vain.
    package var stopsFutileWaits = true
    /// Reads of a prefix no longer wait if that has more often been in vain than not.
    package var budgetsWaits = true
    /// A reader that has waited keeps the bound of its arrival as its oldest one.
    package var waitersKeepBounds = true
    /// A miss that another connection's `set` has closed still stops the refill of its own connection.
    package var checksTakenMisses = true
    /// A refill lives for at most a second if a `set` was matched by address after its miss.
    package var shortensRacedRefills = true
    /// Such a race shortens a key's refill only once in a window.
    package var limitsRacesPerKey = true
    /// The first misses of a connection that always looks twice do not shorten its later refills.
    package var recognizesDoubleChecks = true
    /// A value that is stored in a hold-off expires with it.
    package var holdsOff = true
    /// A touch does not extend such a value.
    package var holdOffsResistTouches = true
    /// A hold-off begins when a primary takes over.
    package var holdsOffAfterTakeover = true
    /// With a hold-off, a `set` without a miss lives for at most a second if it closely follows a refill.
    package var shortensSetsAfterRefills = true

    package init() {}
}
