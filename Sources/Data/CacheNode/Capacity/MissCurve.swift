import CacheStore
package import ClusterCore

/// Predicts a node's misses at other capacities.
///
/// The eviction policy has no stack property, so each capacity needs a simulation. A share of the keys in that share of the
/// memory behaves like the whole (Waldspurger and others, "Cache modeling and optimization using miniature simulations",
/// ATC 2017). The sample's own miss ratio depends on which hot keys it has. So a prediction is the real misses, plus the
/// difference between two simulations.
package struct MissCurve: Sendable {
    package struct Prediction: Sendable {
        /// The reads that it is based on, and the time that they span.
        package var reads = 0
        package var seconds = 0
        /// For each of `factors`.
        package var hitRatios = MissCurve.factors.map { _ in 0.0 }
        package var isWarmingUp = true
        package var samplingRate = 0.0
        package var droppedEvents = 0

        package init() {}
    }

    /// Counts since the simulations began.
    private struct Totals {
        var at = Instant(nanoseconds: 0)
        var reads = 0
        var misses = 0
        var sampledReads = 0
        /// Scaled up to all keys, as the next.
        var simulatedMisses = MissCurve.factors.map { _ in 0.0 }
        var largestUsedBytes = 0.0
    }

    package static let factors = [0.5, 1, 2, 4]
    private static let presentIndex = 1
    private static let rateMax = 1.0 / 8
    /// Items in the miniature of the present capacity: as a rule, and at least.
    private static let itemsWanted = 4096.0
    private static let itemsMin = 1024.0
    /// Beyond this, fewer keys are sampled. It is about 1% of a core.
    private static let eventsPerSecondMax = 5000.0
    /// What all shards together can record between two steps, and what each can at least.
    private static let eventsMax = (node: 16_384, shard: 1024)
    private static let stepMilliseconds = (busy: 50, inUse: 250, idle: 1000)
    private static let windowMillisecondsMax: UInt64 = 3_600_000
    /// Fewer reads give no prediction, because hits are counted in steps.
    private static let readsMin = 8 * Int(KeySampler.hitStep)
    private static let settledReadsMin = 1000
    /// A miniature with room has settled if it has grown by less than this factor within the window.
    private static let settledGrowthMax = 1.05

    private(set) var share = KeyShare(rate: rateMax)
    private var caches = makeCaches(ReservationMap())
    private var capacity = StoreCapacity()
    private var fittedAt: Instant?
    private var eventsSinceFit = 0
    /// When the simulations began.
    private var initialSlices = 0
    private var delayedFlushTime: UInt32?
    private var totals = Totals()
    /// Earlier `totals`, oldest first. The window begins at the first: it has the later half of all reads, or an hour.
    private var history: [Totals] = []
    private var droppedEvents = 0
    private let isMemoryTight: Bool

    /// - Parameter isMemoryTight: uses the smallest sample, for a process that barely fits into its limit.
    package init(isMemoryTight: Bool = false) { self.isMemoryTight = isMemoryTight }

    private static func makeCaches(_ map: ReservationMap) -> [SimulatedCache] {
        factors.map { SimulatedCache(map, itemsMax: Int(2 * $0 * itemsWanted)) }
    }

    /// Simulates what the shards have sampled. Returns the milliseconds until the next call.
    package mutating func step(_ shards: ShardTable, now: Now) -> Int {
        var samples = KeySamples()
        let eventsMax = max(Self.eventsMax.shard, Self.eventsMax.node / shards.count)
        shards.withEach { $0.features.drainSamples(into: &samples, next: share, eventsMax: eventsMax) }
        let isIdle = samples.events.isEmpty && samples.hits + samples.misses == 0
        if !isIdle, capacity.items == nil || fittedAt.map({ now.instant.milliseconds(since: $0) >= 1000 }) ?? true {
            fit(to: shards.capacity(), now: now.instant)
        }
        add(samples, now: now)
        if isIdle { return Self.stepMilliseconds.idle }
        return samples.events.count < Self.eventsMax.shard / 2
            ? Self.stepMilliseconds.inUse : Self.stepMilliseconds.busy
    }

    /// Adjusts the sampling rate and the miniatures.
    mutating func fit(to capacity: StoreCapacity, now: Instant) {
        func rate(forItems count: Double) -> Double? { capacity.items.map { min(Self.rateMax, count / max(1, $0)) } }
        let seconds = Double(max(1000, now.milliseconds(since: fittedAt ?? now))) / 1000
        let affordable = share.rate * Self.eventsPerSecondMax * seconds / Double(max(1, eventsSinceFit))
        // The errors of several nodes partly cancel out, so a single node needs more.
        let least = rate(forItems: Self.itemsMin * (capacity.servedSlices == Slice.count ? 2 : 1)) ?? share.rate
        let wanted = isMemoryTight ? least : max(least, min(affordable, rate(forItems: Self.itemsWanted) ?? share.rate))
        let hasOtherReservations = capacity.reservations != self.capacity.reservations
        (self.capacity, fittedAt, eventsSinceFit) = (capacity, now, 0)
        if hasOtherReservations || share.rate < least / 2
            || abs(capacity.servedSlices - initialSlices) > initialSlices / 4
        {
            // The miniatures know nothing of the keys that are added.
            (share, initialSlices) = (KeyShare(rate: wanted), capacity.servedSlices)
            caches = Self.makeCaches(capacity.reservations)
            (totals, history) = (Totals(at: now), [])
        } else if wanted < 0.8 * share.rate {
            share = KeyShare(rate: wanted)
            removeAll { [share] in !share.contains($0) }
        }
        for index in caches.indices { caches[index].resize(bytes: Self.factors[index] * capacity.bytes * share.rate) }
    }

    mutating func add(_ samples: KeySamples, now: Now) {
        if history.isEmpty { history = [Totals(at: now.instant)] }
        apply(samples.flushes, now: now)
        let events = samples.events.filter { share.contains($0.id) }
        for index in caches.indices {
            var misses = 0
            for event in events { misses += caches[index].apply(event, now: now) }
            totals.simulatedMisses[index] += Double(misses) / share.rate
        }
        eventsSinceFit += events.count
        droppedEvents += samples.dropped
        totals.at = now.instant
        totals.reads += samples.hits + samples.misses
        totals.misses += samples.misses
        totals.sampledReads += events.count { $0.reads > 0 }
        totals.largestUsedBytes = Double(caches[caches.count - 1].miniatures.usedBytes) / share.rate
        moveWindow()
    }

    private mutating func apply(_ flushes: [KeySamples.Flush], now: Now) {
        for flush in flushes {
            if flush.tenant == nil { delayedFlushTime = flush.time }
            if flush.time == nil { removeAll(where: flush.covers) }
        }
        guard let time = delayedFlushTime, time <= now.unixSeconds else { return }
        delayedFlushTime = nil
        removeAll { _ in true }
    }

    private mutating func removeAll(where isRemoved: (UInt64) -> Bool) {
        for index in caches.indices { caches[index].removeAll(where: isRemoved) }
    }

    /// It moves in steps of a 64th, which bounds `history`.
    private mutating func moveWindow() {
        let (last, now) = (history[history.count - 1], totals.at)
        if totals.reads > last.reads + last.reads / 64
            || now.milliseconds(since: last.at) >= Self.windowMillisecondsMax / 64
        {
            history.append(totals)
        }
        while history.count > 1,
            history[1].reads <= totals.reads / 2 || now.milliseconds(since: history[0].at) > Self.windowMillisecondsMax
        {
            history.removeFirst()
        }
    }

    package var prediction: Prediction {
        var result = Prediction()
        (result.samplingRate, result.droppedEvents) = (share.rate, droppedEvents)
        guard let start = history.first, totals.reads - start.reads >= Self.readsMin else { return result }
        let (reads, misses) = (totals.reads - start.reads, Double(totals.misses - start.misses))
        (result.reads, result.seconds) = (reads, Int(totals.at.milliseconds(since: start.at) / 1000))
        let simulated = zip(totals.simulatedMisses, start.simulatedMisses).map(-)
        result.hitRatios = simulated.map { other in
            let predicted = misses + other - simulated[Self.presentIndex]
            return min(1, max(0, 1 - predicted / Double(reads)))
        }
        // A store with much room may have hardly any sampled keys, and needs none: all capacities hit alike.
        let evidence = capacity.isHalfFull ? totals.sampledReads - start.sampledReads : reads
        let isSettled =
            caches[caches.count - 1].miniatures.hasEvicted
            || totals.largestUsedBytes <= Self.settledGrowthMax * start.largestUsedBytes
        result.isWarmingUp = evidence < Self.settledReadsMin || !isSettled
        return result
    }
}
