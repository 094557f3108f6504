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

/// A shard of a node: a contiguous range of slices, their items, and this node's role in each.
///
/// One lock protects a shard. A write is executed, versioned, stored and appended to its slice's streams under one
/// acquisition of it, so streams have the order of the writes. `SliceKeeper` derives from the cluster log what to do for
/// a slice: serve it, resync a replica, be resynced, or release it. This type passes each event to the role that it
/// concerns. It is the only one that names both roles.
package struct ShardPlane: ~Copyable {
    /// How many slices the replication thread works on under one hold of the lock, at one or two microseconds each.
    static let slicesPerStep = 128

    var core: ShardCore
    var primary: PrimarySide
    var replica: ReplicaSide
    var features: ShardFeatures
    var flushQueues = FlushQueues()
    private var censuses = CensusCache()
    /// The time of the last timer tick.
    private var advancedAt = Instant(nanoseconds: 0)
    /// The store has items of an earlier process, and this one has had no lease yet. Until then the time is only this
    /// machine's wall clock, which may be ahead, so housekeeping would remove items that have not expired.
    private(set) var awaitsClusterTime: Bool

    init(store: consuming Shard, configuration: ReplicationConfiguration, holders: HolderBook) {
        awaitsClusterTime = store.statistics.items > 0
        primary = PrimarySide(slices: store.slices.count, configuration)
        replica = ReplicaSide(configuration)
        features = ShardFeatures(
            slices: store.slices,
            nodeMemoryBytes: store.configuration.memoryBytes,
            configuration,
            holders: holders
        )
        core = ShardCore(store: store, configuration: configuration)
    }

    package var slices: Range<Int> { core.slices }

    package var store: Shard {
        _read { yield core.store }
        _modify { yield &core.store }
    }

    package var counters: ShardCounters {
        get { core.counters }
        _modify { yield &core.counters }
    }

    /// Adds this shard's counts. `desiredOwnerCount` is how many owners a slice can have at the moment.
    package mutating func count(topology: Topology, desiredOwnerCount: Int, into census: inout ShardCensus) {
        census.add(censuses.census(of: core.states, topology, desiredOwnerCount: desiredOwnerCount))
    }

    // MARK: - The timer tick

    /// Handles deadlines, retries, and housekeeping in bounded steps.
    ///
    /// - Parameter late: gets the members for which replies have waited too long.
    package mutating func advance(late: inout Set<PeerNumber>, _ turn: inout Turn) {
        var pass = beginTick(late: &late, &turn)
        while continueTick(&pass, &turn) {}
        while features.sweep(&core, now: turn.now.instant) {}
    }

    /// The first part of `advance`, for a caller that releases the lock between the parts.
    mutating func beginTick(late: inout Set<PeerNumber>, _ turn: inout Turn) -> SliceSchedule.Pass {
        primary.resyncs.slots.advance(to: turn.now.instant)
        var position = primary.beginReplyCheck()
        while let slice = primary.checkReplies(from: &position, late: &late, &core, &turn) {
            reconcile(slice.beginChange(), &turn)
        }
        return core.beginPass(turn.context)
    }

    /// Visits the next `slicesPerStep` slices. Returns false once the tick is complete.
    mutating func continueTick(_ pass: inout SliceSchedule.Pass, _ turn: inout Turn) -> Bool {
        for _ in 0..<Self.slicesPerStep {
            guard let slice = core.nextSlice(of: &pass, mayResync: primary.resyncs.hasRoom(core)) else {
                finishTick(&turn)
                return false
            }
            let change = slice.beginChange()
            PrimarySide.repeatOffers(change, core, &turn)
            reconcile(change, &turn)
        }
        return true
    }

    private mutating func finishTick(_ turn: inout Turn) {
        let now = turn.now.instant
        primary.expireReaders(now: now)
        core.drops.advance(&core.store)
        features.advance(&core, &turn)
        replica.resyncs.expirePulls(core, now: now)
        // The budget scales with the elapsed time, so that the work per second does not depend on the tick rate.
        let turns = Int(clamping: now.milliseconds(since: min(advancedAt, now)) / 10)
        advancedAt = now
        if turn.context.mayServe { awaitsClusterTime = false }
        if !awaitsClusterTime { core.store.advance(now: turn.now, budget: 256 * max(1, min(turns, 24))) }
        features.finishTick(&core, &turn)
    }

    /// Gives free resync slots to the slices that wait for one.
    mutating func startResyncs(_ turn: inout Turn) {
        for _ in 0..<core.schedule.queuedCount {
            guard primary.resyncs.hasRoom(core), let local = core.schedule.nextQueued() else { return }
            reconcile(core.states[local].beginChange(), &turn)
        }
    }

    /// Whether the timer tick has only housekeeping to do.
    package var isQuiet: Bool {
        primary.replies.waiting.isEmpty && core.schedule.isIdle && core.drops.isEmpty && replica.resyncs.pulls.isIdle
            && features.isQuiet && core.store.flushRules.isEmpty
    }
}
