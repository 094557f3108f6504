package import CacheStore
package import ClusterCore
import SliceTable

// How the writes of a slice reach its replicas.
//
// The cluster log lists each slice's primary and in-sync replicas (`SliceTable`). The primary executes a write, assigns
// its version, and sends the result to the replicas. The client gets its reply when all in-sync replicas have the
// write. To continue without one, the primary first records its removal in the log. So every in-sync replica has every
// acknowledged write, and can take over.
//
// The simple idea that fails is "newest version wins" among replicas: absence has no version (evicted, expired and deleted
// look alike), so a replica that was away would bring deleted values back. Here the primary's content is the truth, and
// a replica's content is a function of a prefix of its stream.
//
// The rules follow the family of primary-backup protocols with leases (Gray and Cheriton, "Leases", 1989; Lin et al.,
// "PacificA", 2008).
//
// A shard of a node: a contiguous range of slices, their items, and this node's role in each.
//
// One lock protects a shard. A write is executed, versioned, stored and appended to its slice's streams under one
// acquisition of it, so streams have the order of the writes. `SliceKeeper` derives from the cluster log what to do for
// a slice (serve it, resync a replica, be resynced, release it), and this type carries that out.

package struct ShardPlane: ~Copyable {
    /// How many slices the replication thread works on under one hold of the lock, at one or two microseconds each.
    static let slicesPerStep = 128

    package let slices: Range<Int>
    package let configuration: ReplicationConfiguration
    package var store: Shard
    let states: UnsafeMutablePointer<SliceState>

    // Derived from `states` by `refreshService`.
    private(set) var services: SliceServices
    private(set) var accesses: AccessReports
    private(set) var resyncs: ResyncSlots
    private(set) var roles: SliceRoles
    /// Nil after any change that a census would show.
    private var lastCensus: (topology: UInt64, desiredOwnerCount: Int, census: Census)?

    var schedule: SliceSchedule
    /// The time of the last timer tick.
    private var advancedAt = Instant(nanoseconds: 0)
    var peers: PeerDirectory
    /// Replica reads: the permits that this node has received, and then those that it has granted.
    var reading: ReplicaReading
    var readers: ReaderWatch
    private(set) var rounds = ConfirmationRounds()
    private(set) var stamps = VersionStamps()
    /// This node's present generation.
    private(set) var nodeGeneration = NodeGeneration(node: NodeID(high: 0, low: 0), generation: 0)
    private(set) var applied = AppliedLog()
    /// Whether the cluster uses version 2 or a later one. Each of the next five properties names one consequence.
    private var isPastFirstVersion = false
    /// Replicas pull a resync in parts, and fetch the items that they miss.
    var pullsResyncs: Bool { isPastFirstVersion }
    /// Writes are counted without a stream too, so that a returning replica needs only the changed keys.
    private var keepsChangedKeys: Bool { isPastFirstVersion }
    /// Primaries and replicas report their evictions to each other, and repeat access hints after a resync.
    var hasSharedEvictions: Bool { isPastFirstVersion }
    /// A safety rule: a replica may show a write during a failover, before the primary has its acknowledgement.
    var mayReplicasShowWrites: Bool { isPastFirstVersion }
    /// A safety rule: entries are tentative while answers wait for a replica that the log does not list yet.
    private var hasTentativeEntries: Bool { isPastFirstVersion }
    /// Whether it has handoffs and checkpoints with recent writes.
    private(set) var passesRecentWrites = false
    /// Whether replicas compare their items when a stream starts.
    private(set) var comparesDigests = false
    private(set) var areClientsSlow = false
    private(set) var placement: DesiredPlacement
    /// The outcomes of forwarded writes, for the deduplication of retries.
    var requests: RequestMemory
    var replies: PendingReplies
    var reordering: ReorderBuffer
    private var drops = DropQueue()
    private(set) var missing = MissingItems()
    private(set) var changes: ChangedKeys
    private var lastFlushes: LastFlushes
    /// When a client last had a whole slice flushed here.
    package private(set) var flushRequestedAt = Instant(nanoseconds: 0)
    private(set) var recentWrites: RecentWrites
    var pulls = PullQueue()
    /// Nil while cache-aside is off.
    private(set) var refills: RefillGuard?
    /// Nil while no prefix is observed.
    private var observer: RefillObserver?
    /// See `ReplicationCommand.clockAhead`.
    private(set) var isClockAhead = false
    package var counters = Counters()
    /// Whether the store has a disk tier. Reading this counts no references.
    let hasDisk: Bool
    private(set) var diskJobs = DiskJobs()
    private(set) var sampler = KeySampler()

    package struct Counters: Counts {
        /// Slices that this node handed off to another, began to serve, and gave up.
        package var handedOff: UInt64 = 0
        package var begun: UInt64 = 0
        package var lost: UInt64 = 0
        /// Slices whose items were discarded because the log restarted them empty.
        package var emptied: UInt64 = 0
        package var resynced: UInt64 = 0
        /// Of those, slices of which only the changed keys were fetched; and attempts that needed an inventory instead.
        package var repaired: UInt64 = 0
        package var repairsUnavailable: UInt64 = 0
        /// Comparisons with a primary at the start of a stream.
        package var comparedEqual: UInt64 = 0
        package var comparedUnequal: UInt64 = 0
        package var snapshotBytes: UInt64 = 0
        package var refusals: UInt64 = 0
        /// Streams that this node refused since it had applied other writes than the primary had sent.
        package var sumMismatches: UInt64 = 0
        package var earlyOverflows: UInt64 = 0
        package var lostWrites: UInt64 = 0
        /// Attempts that were refused because too many bytes waited for replicas.
        package var throttledRequests: UInt64 = 0
        /// Attempts that were refused, and times that a stream's entry was held back, because the disk was behind.
        package var diskThrottledRequests: UInt64 = 0
        package var diskHeldEntries: UInt64 = 0
        /// Kept deletes that have spared an item which may have been older.
        package var doubtfulDeletes: UInt64 = 0
        /// Reads that this node answered as a replica of the slice.
        package var replicaReads: UInt64 = 0
        /// Access hints sent, counted once for each recipient.
        package var accessesSent: UInt64 = 0
        /// Access hints received and applied.
        package var accessesReceived: UInt64 = 0
        /// Access hints ignored, because this node does not replicate the slice from their sender.
        package var accessesIgnored: UInt64 = 0
        /// Access hints not sent, because the recipient was unreachable or its link congested. The store counts the
        /// hints that it dropped itself.
        package var accessesDropped: UInt64 = 0
        /// Evictions that were reported to another node, and reports or items that could not be sent.
        package var evictionsSent: UInt64 = 0
        package var evictionsDropped: UInt64 = 0
        /// Another node's evictions that this node repeated, and those that it answered with the item.
        package var evictionsFollowed: UInt64 = 0
        package var evictionsOverruled: UInt64 = 0
        /// How often a slice was given a new view, sampled for writes or asked for its next step.
        package var visitedSlices: UInt64 = 0
        /// Value bytes that were not sent because a gateway's near cache had them.
        package var omittedBytes: UInt64 = 0

        package init() {}
    }

    init(store: consuming Shard, configuration: ReplicationConfiguration) {
        let slices = store.slices
        let memoryBytes = store.configuration.memoryBytes / (Slice.count / slices.count)
        self.slices = slices
        self.configuration = configuration
        hasDisk = store.disk != nil
        self.store = store
        services = SliceServices(slices: slices.count)
        accesses = AccessReports(slices: slices)
        resyncs = ResyncSlots(slices: slices.count, totalMax: configuration.pushedResyncsMax)
        roles = SliceRoles(slices: slices.count)
        // The list takes at most a sixteenth as much memory as the items.
        let changesMax = memoryBytes / 16 / ChangedKeys.entryBytes
        changes = ChangedKeys(
            countMax: min(configuration.changedKeysMax * slices.count / Slice.count, changesMax),
            rules: configuration.rules
        )
        lastFlushes = LastFlushes(slices: slices.count)
        let writesMax = memoryBytes / 64 / RecentWrites.entryBytes
        recentWrites = RecentWrites(
            slices: slices.count,
            countMax: min(configuration.recentWritesMax * slices.count / Slice.count, writesMax)
        )
        schedule = SliceSchedule(slices: slices.count)
        peers = PeerDirectory(configuration)
        reading = ReplicaReading(slices: slices.count, configuration)
        readers = ReaderWatch(configuration)
        placement = DesiredPlacement(configuration)
        requests = RequestMemory(slices: slices, entriesMax: configuration.requestsKnownMax)
        replies = PendingReplies(slices: slices.count, configuration)
        reordering = ReorderBuffer(countMax: configuration.earlyEntriesMax, bytesMax: configuration.earlyBytesMax)
        states = .allocate(capacity: slices.count)
        states.initialize(repeating: SliceState(), count: slices.count)
    }

    deinit {
        states.deinitialize(count: slices.count)
        states.deallocate()
    }

    // MARK: - This node

    /// This node has another generation from now on.
    package mutating func begin(_ nodeGeneration: NodeGeneration) { self.nodeGeneration = nodeGeneration }

    mutating func noteFlushRequest(at now: Instant) { flushRequestedAt = now }

    /// The ring has changed.
    package mutating func follow(_ topology: Topology) {
        let before = placement
        placement.follow(own: topology.own, ownerCount: topology.ownerCount, owners: topology.desired)
        store.recordsEvictions = sharesEvictions
        missing.keepSlices(where: placement.isOwner)
        guard let changed = placement.changedSlices(since: before, in: slices, peers) else {
            return schedule.markAllDue()
        }
        for slice in changed where mayHaveWork(slice) { schedule[slice - slices.lowerBound] = .time }
        markDue(dependingOn: SliceSchedule.ChangedPeers())
    }

    /// Has the next tick look at the slices whose next step may depend on these members.
    private mutating func markDue(dependingOn changed: SliceSchedule.ChangedPeers) {
        for local in roles.involved where mayHaveWork(slices.lowerBound + local) {
            let (slice, state) = (slices.lowerBound + local, states + local)
            // A slice that this node gives away may go to any member.
            let isDue =
                !placement.isOwner(slice)
                || (!changed.slots.isEmpty && placement.isOwner(slice, anyOf: changed.numbers))
                || state.pointee.view.row.inSync.contains(where: changed.slots.contains)
                || state.pointee.streams.all.contains { changed.slots.contains($0.replica) }
            if isDue { schedule[local] = .time }
        }
    }

    /// Visits the slices that may have been written since the previous call, each with the version of its newest write and
    /// whether a write still waits for replicas.
    mutating func newestWrites(_ visit: (_ slice: Int, _ version: UInt64, _ isPending: Bool) -> Void) {
        for local in roles.takeWritable() {
            let slice = slices.lowerBound + local
            counters.visitedSlices += 1
            visit(slice, store.row(slice).pointee.newest, replies.oldestVersion(local) != .max)
        }
    }

    /// The node has applied the log up to here; views follow.
    ///
    /// - Parameter boundary: the first slice whose view follows only under a later hold of the lock.
    package mutating func noteApplied(_ index: UInt64, logNumber: Int = 0, below boundary: Int? = nil) {
        applied.advance(to: AppliedLog.Position(index: index, logNumber: logNumber), below: boundary)
    }

    mutating func noteClock(isAhead: Bool) { isClockAhead = isAhead }

    /// Uses the frames of a cluster version from now on.
    package mutating func adopt(_ version: ClusterVersion) {
        isPastFirstVersion = version > .first
        passesRecentWrites = version >= .third
        comparesDigests = version >= .fourth && configuration.rules.comparesDigests
        store.repairsLostItems = version >= .fourth && configuration.rules.repairsLostItems
        store.disk?.setEnabled(version >= .third)
        if !pullsResyncs { missing = MissingItems() }
        resyncs.totalMax = pullsResyncs ? configuration.pulledResyncsMax : configuration.pushedResyncsMax
        store.recordsEvictions = sharesEvictions
        schedule.markAllDue()
    }

    private var sharesEvictions: Bool {
        guard hasSharedEvictions, configuration.rules.sharesEvictions else { return false }
        // When one of a pair leaves the ring, the slices keep both copies until it has handed off.
        return placement.wantsReplicas || (!peers.members.isEmpty && placement.hasOneNode)
    }

    /// Replicas that resync from this node are told so, and slow down.
    mutating func setClientsSlow(_ areSlow: Bool) { areClientsSlow = areSlow }

    /// See `ConfirmationRounds.begin`.
    mutating func beginRound(now: Instant) -> UInt64? { rounds.begin(now: now) }

    /// The node has applied all that a quorum of voters had stored after the round began.
    package mutating func confirmRound(_ number: UInt64) { rounds.confirm(number) }

    /// Begins to hand off all slices, and accepts no new ones.
    package mutating func stop() {
        placement.stop()
        schedule.markAllDue()
        for local in 0..<slices.count { refreshReplica(local) }
    }

    mutating func setQuarantined(_ isQuarantined: Bool) {
        placement.isQuarantined = isQuarantined
        schedule.markAllDue()
    }

    // MARK: - Content

    @inline(__always)
    mutating func withRecentWrites<Failure>(_ body: (inout RecentWrites) throws(Failure) -> Void) throws(Failure) {
        try body(&recentWrites)
    }

    /// Creates or frees the tables of cache-aside.
    mutating func setCacheAside(isOn: Bool) {
        guard isOn != (refills != nil) else { return }
        let memoryBytes = store.configuration.memoryBytes
        refills = isOn ? RefillGuard(slices: slices.count, memoryBytes: memoryBytes, rules: configuration.rules) : nil
    }

    /// Nil while cache-aside is off.
    @inline(__always)
    @discardableResult
    mutating func withRefills<Result>(_ body: (inout RefillGuard) -> Result) -> Result? {
        // The condition proves the unwrapping safe. A binding would move the tables out and back.
        refills == nil ? nil : body(&refills!)
    }

    /// Creates, updates or frees the observer.
    mutating func observe(_ settings: CacheAsideSettings) {
        if settings.observed.isEmpty {
            observer = nil
        } else if observer == nil {
            observer = RefillObserver(slices: slices, memoryBytes: store.configuration.memoryBytes)
        }
        observer?.adopt(settings)
    }

    @inline(__always)
    mutating func withObserver(_ body: (inout RefillObserver) -> Void) {
        // The condition proves the unwrapping safe.
        if observer != nil { body(&observer!) }
    }

    @discardableResult
    mutating func withDiskJobs<Result>(_ body: (inout DiskJobs) -> Result) -> Result { body(&diskJobs) }

    @inline(__always)
    mutating func withSampler<Result>(_ body: (inout KeySampler) -> Result) -> Result { body(&sampler) }

    /// Whether a flush of the slice is done without any work; see `LastFlushes`.
    mutating func isFlushedEverywhere(_ slice: Int) -> Bool {
        let local = slice - slices.lowerBound
        return lastFlushes.isFlushedEverywhere(local, store.row(slice), states + local)
    }

    /// Flushes a slice as its primary.
    mutating func flushAsPrimary(_ slice: Int, _ version: UInt64) {
        flushNow(slice, version)
        lastFlushes.note(slice - slices.lowerBound, version: version)
    }

    /// Removes a slice's items step by step, until `keepItems` is called.
    mutating func dropItems(of slice: Int) { drops.add(slice) }

    mutating func keepItems(of slice: Int) { drops.cancel(slice) }

    mutating func noteMissing(_ hash: UInt64) { if !missing.add(hash) { counters.evictionsDropped += 1 } }

    mutating func takeMissing(of slice: Int) -> [UInt64] { missing.take(slice) }

    /// Records a write to a slice that was at `watermark`.
    @inline(__always)
    mutating func recordChange(_ hash: UInt64, at watermark: StreamWatermark, _ state: UnsafeMutablePointer<SliceState>)
    {
        changes.record(hash, at: watermark, &state.pointee.changes)
    }

    /// Records that a slice's primary has evicted an item, for the replicas that are away.
    mutating func recordEviction(_ eviction: Eviction, _ local: Int) {
        guard eviction.version != Eviction.unknownVersion, configuration.rules.resyncRepeatsEvictions else { return }
        changes.record(eviction, &states[local].changes)
    }

    // MARK: - Derived state

    /// Derives from a slice's state how it is served, and what else is kept beside it.
    mutating func refreshService(_ local: Int) {
        let state = states + local
        let expectsReplicas = keepsChangedKeys && placement.wantsReplicas
        if services.refresh(
            local,
            &state.pointee,
            peers,
            nodeGeneration: nodeGeneration,
            expectsReplicas: expectsReplicas
        ) {
            invalidateCensus()
            lastFlushes.reset(local)
        }
        let wasComparing = roles.isComparing(local)
        roles.refresh(local, state)
        if roles.isComparing(local) != wasComparing { invalidateCensus() }
        state.pointee.streams.areEntriesTentative =
            hasTentativeEntries && services.epoch(local) > 0
            && !state.pointee.awaitedReplicas.isSubset(of: state.pointee.view.row.inSync)
        if resyncs.update(local, count: state.pointee.streams.resyncCount) { invalidateCensus() }
        let primary = refreshReplica(local)
        let listener = services.epoch(local) > 0 ? AccessReports.listener(of: state.pointee.streams) : primary
        let source = state.pointee.source?.peer
        accesses.update(local, listener: listener, source: source, expectsReplicas: expectsReplicas, &store)
    }

    mutating func invalidateCensus() { lastCensus = nil }

    /// Adds this shard's counts. `desiredOwnerCount` is how many owners a slice can have at the moment.
    package mutating func count(topology: Topology, desiredOwnerCount: Int, into census: inout Census) {
        if let last = lastCensus, last.topology == topology.version, last.desiredOwnerCount == desiredOwnerCount {
            census.add(last.census)
            return
        }
        let fresh = takeCensus(topology, desiredOwnerCount)
        lastCensus = (topology.version, desiredOwnerCount, fresh)
        census.add(fresh)
    }

    /// Returns a version before which all replicas have every write of this shard, including future ones.
    mutating func settleVersions(_ now: Now) -> UInt64 { stamps.settle(oldestPending: replies.oldestVersion(), now) }

    // MARK: - Time

    /// Deadlines, retries, and housekeeping in bounded steps. `late` gets members for which answers have waited too long.
    package mutating func advance(late: inout Set<PeerNumber>, _ turn: inout Turn) {
        var pass = beginTick(late: &late, &turn)
        while continueTick(&pass, &turn) {}
    }

    /// The first part of `advance`, for a caller that releases the lock between the parts.
    mutating func beginTick(late: inout Set<PeerNumber>, _ turn: inout Turn) -> SliceSchedule.Pass {
        resyncs.advance(to: turn.now.instant)
        advanceReplies(late: &late, &turn)
        for peer in peers.refreshLateness(turn.context) { schedule.markDue(peer, slot: peers.slot(of: peer)) }
        if let changed = schedule.takeChangedPeers() { markDue(dependingOn: changed) }
        return SliceSchedule.Pass(visitsAll: schedule.beginTick(hasLease: turn.mayServe))
    }

    /// Visits the next `slicesPerStep` slices. Returns false once the tick is complete.
    mutating func continueTick(_ pass: inout SliceSchedule.Pass, _ turn: inout Turn) -> Bool {
        for _ in 0..<Self.slicesPerStep {
            let next =
                pass.visitsAll
                ? (pass.start..<slices.count).first { mayHaveWork(slices.lowerBound + $0) }
                : schedule.nextDue(from: pass.start, mayResync: resyncs.hasRoom)
            guard let local = next else {
                finishTick(&turn)
                return false
            }
            let slice = slices.lowerBound + local
            if pass.visitsAll { settle(slice, &turn) } else { lookAgain(slice, &turn) }
            pass.start = local + 1
        }
        return true
    }

    private mutating func finishTick(_ turn: inout Turn) {
        let now = turn.now.instant
        if !readers.isEmpty { readers.advance(to: now) }
        drops.advance(&store)
        accesses.send(from: &store, states, peers, &counters, &turn)
        sendEvictions(&turn)
        expirePulls(now: now)
        observer?.expire(now: now)
        if hasDisk { diskJobs.listed.expire(now: now) }
        refills?.expire(now: turn.context.monotonicMilliseconds)
        // Scales the budget with the elapsed time, so that the work per second does not depend on the tick rate.
        let turns = Int(clamping: now.milliseconds(since: min(advancedAt, now)) / 10)
        advancedAt = now
        store.advance(now: turn.now, budget: 256 * max(1, min(turns, 24)))
        if hasDisk { advanceRepairs(&turn) }
    }

    /// For a handoff, after which the hints of the slice would have no listener.
    mutating func sendAccessesNow(_ turn: inout Turn) {
        accesses.hurry()
        accesses.send(from: &store, states, peers, &counters, &turn)
    }

    /// False where `settle` would do nothing, whatever the members and the ring are. It does not read the slice's state.
    private func mayHaveWork(_ slice: Int) -> Bool {
        let local = slice - slices.lowerBound
        if roles.leads(local) { return true }
        return accesses.source(local) == .none ? store.row(slice).pointee.count > 0 : configuration.reads == .nearest
    }

    mutating func notePlannedStop(now: Instant) { resyncs.notePlannedStop(now: now) }

    /// Gives free resync slots to the slices that wait for one.
    mutating func startResyncs(_ turn: inout Turn) {
        for _ in 0..<schedule.queuedCount {
            guard resyncs.hasRoom, let local = schedule.nextQueued() else { return }
            settle(slices.lowerBound + local, &turn)
        }
    }

    private mutating func advanceReplies(late: inout Set<PeerNumber>, _ turn: inout Turn) {
        // Most have been answered long ago.
        replies.unlistReplicated()
        var index = 0
        while index < replies.waiting.count {
            let local = replies.waiting[index]
            complete(slices.lowerBound + local, &turn)
            guard let first = states[local].answers.first else {
                replies.unlist(at: index)
                continue
            }
            if findLate(states[local], first, turn.context, &late) { settle(slices.lowerBound + local, &turn) }
            index += 1
        }
    }

    /// Adds the replicas for which a reply has waited too long to `late`. Returns whether one was already marked as
    /// late, in which case the slice continues without it now.
    private mutating func findLate(
        _ state: borrowing SliceState,
        _ answer: PendingAnswer,
        _ context: Context,
        _ late: inout Set<PeerNumber>
    ) -> Bool {
        let waited = context.now.instant.milliseconds(since: answer.since)
        guard waited >= configuration.lateDeadlineMilliseconds, !state.awaitsReaders else { return false }
        var isKnown = false
        for follower in state.keeper.followers
        where follower.acknowledged.map({ $0 < answer.position }) ?? true
            && state.view.row.inSync.contains(follower.replica)
        {
            let peer = peers[slot: follower.replica]
            guard peer.isLate || waited >= configuration.writeDeadlineMilliseconds else { continue }
            if follower.acknowledged != nil, peers.isProgressing(follower.replica, waited: waited, context) { continue }
            late.insert(peer.number)
            isKnown = isKnown || peer.isLate
        }
        return isKnown
    }

    /// Whether the timer tick has only housekeeping to do.
    package var isQuiet: Bool {
        replies.waiting.isEmpty && schedule.isIdle && drops.isEmpty && pulls.isIdle && diskJobs.repairs.isEmpty
    }

    private mutating func lookAgain(_ slice: Int, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        let overdue = state.pointee.streams.overdueOffer(after: configuration.offerMilliseconds, now: turn.now.instant)
        if let overdue { end(slice, stream: overdue) }
        settle(slice, &turn)
    }
}
