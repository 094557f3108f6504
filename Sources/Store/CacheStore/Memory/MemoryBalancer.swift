public import ClusterCore
import Glibc

/// What the balancer knows of a shard.
struct MemoryReport {
    /// The shard needs scarce blocks, or evicts.
    struct Demand {
        /// Segments that the shard has needed since its last report.
        var segments = 0
        var isResync = false
    }

    var segmentCount: Int
    /// The segments that hold stubs and their slots, which eviction does not free.
    var pinnedCount = 0
    var gapBytes: Int
    var demand: Demand?
}

/// What a shard's memory is worth to it.
struct MemoryPressure {
    /// A shard gains memory only from one that differs by more than this factor.
    private static let tolerance: Float = 8 / 7

    /// See `VictimSurvey.price` and `EvictionPolicy.turnover`.
    var price: Float
    var turnover: Float

    /// The highest price at which another shard evicts for this one.
    var offer: Float { price - log2f(Self.tolerance) }

    /// Each shard learns by itself, so prices differ by chance. The turnovers keep that from starving a shard.
    func exceeds(_ other: MemoryPressure) -> Bool { offer > other.price && turnover * Self.tolerance < other.turnover }
}

/// Moves memory between the shards of a full store, so that all evict at about the same price.
///
/// While the pool has blocks, each shard takes what it needs, and there is nothing to do. Once it is empty, each shard
/// cleans its own segments. That stays fair until slices come or go. A shard whose price is then too high gets blocks
/// that the balancer frees in the shards with the lowest price, or with gaps to compact.
public struct MemoryBalancer {
    /// In one round, a shard evicts at most one part in this many of its segments for others.
    private static let evictedShare = 8
    /// At most one part in this many of the blocks is freed ahead of the demand: by compaction, and by eviction. The latter
    /// is less than the pool's scarce part, so nothing is evicted while the pool has plenty.
    private static let compactedAheadShare = 16
    private static let evictedAheadShare = 2 * SegmentPool.scarceShare
    /// The work under one hold of a shard's lock, in records (see `Cleaner`) or bytes, and how many such steps a round has.
    static let stepRecords = 2048
    /// A step assists the cleaner as much as a write of this size, which covers about as many bytes as `stepRecords`.
    private static let assistedWriteBytes = 64 << 10
    private static let stepBytes = 1 << 20
    private static let stepsMax = 16

    private let pool: SegmentPool

    public init(_ pool: SegmentPool) { self.pool = pool }

    /// Runs one round, and returns whether the next one should follow soon.
    ///
    /// - Parameter withShard: runs a step on the shard of a number, under its lock.
    public func balance(now: Now, withShard: (Int, (inout Shard) -> Void) -> Void) -> Bool {
        var (reports, paused) = ([MemoryReport](), [Int]())
        for shard in 0..<pool.layout.shardCount {
            withShard(shard) {
                reports.append($0.reportMemory())
                if $0.needsAssistance { paused.append(shard) }
            }
        }
        for shard in paused { assistCleaner(of: shard, now, withShard) }
        let donors = reports.indices.filter { surplus(reports[$0]) > 0 }
        let wanted = demand(reports, share: Self.compactedAheadShare) { _ in true }
        var pressures = [MemoryPressure?](repeating: nil, count: reports.count)
        for shard in reports.indices where wanted > 0 || pool.isOverdrawn {
            withShard(shard) { pressures[shard] = $0.memoryPressure(now: now) }
        }
        func gives(_ donor: Int, to shard: Int) -> Bool {
            guard let low = pressures[donor], reports[shard].demand != nil else { return false }
            return pressures[shard]?.exceeds(low) ?? true
        }
        let isFavored = reports.indices.map { shard in donors.contains { gives($0, to: shard) } }
        let favored = demand(reports, share: Self.evictedAheadShare) { isFavored[$0] }
        var spare = pool.setAside(favored, for: isFavored)
        var (steps, hasWorked) = (Self.stepsMax, !paused.isEmpty)
        let isResync = reports.contains { $0.demand?.isResync == true }

        func reclaim(upTo target: Int, from shard: Int, atMost limit: Int, priceMax: Float?) {
            var left = min(target - spare, limit, surplus(reports[shard]))
            while left > 0, steps > 0 {
                var (freed, needsAssistance) = (nil as Int?, false)
                withShard(shard) {
                    freed = $0.surrender(left, priceMax: priceMax, prefersCompaction: isResync, now: now)
                    needsAssistance = $0.needsAssistance
                }
                if needsAssistance { assistCleaner(of: shard, now, withShard) }
                guard let freed else { return }
                (left, spare, steps, hasWorked) = (left - freed, spare + freed, steps - 1, true)
            }
        }

        if spare < wanted {
            let gapPercent = isResync ? 0 : 100 - SegmentTable.sparseBelow
            for shard in donors.sorted(by: { (reports[$0].gapBytes, $0) > (reports[$1].gapBytes, $1) }) {
                let gaps = reports[shard].gapBytes / pool.layout.segmentBytes
                let excess = gaps - reports[shard].segmentCount * gapPercent / 100
                reclaim(upTo: wanted, from: shard, atMost: excess, priceMax: nil)
            }
        }
        // A shard's demand outlasts its writes, and reads change the prices. Without writes, nobody needs an eviction.
        let isWritten = reports.contains { $0.demand?.segments ?? 0 > 0 }
        if spare < favored, isWritten || spare < 0 {
            let ranks = reports.indices.map { (pressures[$0]?.price ?? .infinity, -reports[$0].segmentCount, $0) }
            for shard in donors.sorted(by: { ranks[$0] < ranks[$1] }) where !isFavored[shard] {
                let offers = reports.indices.filter { gives(shard, to: $0) }.map { pressures[$0]?.offer ?? .infinity }
                // After the memory was reduced, no price is too high.
                guard let priceMax = spare < 0 ? .infinity : offers.max() else { continue }
                let limit = 1 + reports[shard].segmentCount / Self.evictedShare
                reclaim(upTo: favored, from: shard, atMost: limit, priceMax: priceMax)
            }
        }
        for shard in reports.indices {
            var hasMoved = true
            while hasMoved, steps > 0, pool.wantsRelocation {
                withShard(shard) { hasMoved = $0.relocate(bytes: Self.stepBytes) }
                if hasMoved { (steps, hasWorked) = (steps - 1, true) }
            }
        }
        return !pool.trim() || hasWorked
    }

    private func assistCleaner(of shard: Int, _ now: Now, _ withShard: (Int, (inout Shard) -> Void) -> Void) {
        withoutActuallyEscaping(withShard) { withShard in
            _ = CleanerAssistance.give(forBytes: Self.assistedWriteBytes, now: now) { body in withShard(shard, body) }
        }
    }

    private func surplus(_ report: MemoryReport) -> Int { report.segmentCount - report.pinnedCount - pool.guaranteed }

    /// The blocks that some shards will probably want before the next round.
    private func demand(_ reports: [MemoryReport], share: Int, where isIncluded: (Int) -> Bool) -> Int {
        var blocks = 0
        for (shard, report) in reports.enumerated() where isIncluded(shard) {
            if let demand = report.demand { blocks += 1 + 2 * demand.segments }
        }
        return min(blocks, max(1, pool.capacity / share))
    }
}

extension Shard {
    /// Also returns the free segments that the shard does not need.
    mutating func reportMemory() -> MemoryReport {
        if items.counters.evictions > 0 || items.counters.demotions > 0 { cleaner.account.pool.settle() }
        return cleaner.report(&items)
    }

    /// Nil if the shard has no items in memory.
    func memoryPressure(now: Now) -> MemoryPressure? { cleaner.pressure(items, now: now) }

    /// Takes one step towards returning `count` segments to the pool.
    ///
    /// - Returns: see `Cleaner.surrender`.
    mutating func surrender(_ count: Int, priceMax: Float?, prefersCompaction: Bool, now: Now) -> Int? {
        // Items that the disk cannot take now would be evicted.
        if let disk = items.disk, disk.pressure(now: now.instant) != .none { return nil }
        releaseLimbo()
        let before = exchange(&cleaner.prefersCompaction, with: prefersCompaction)
        defer { cleaner.prefersCompaction = before }
        return cleaner.surrender(count, priceMax: priceMax, limit: MemoryBalancer.stepRecords, &items, now: now)
    }

    mutating func relocate(bytes: Int) -> Bool { cleaner.account.relocate(bytes: bytes, &items) }
}
