public import ClusterCore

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
    /// How long ago the items that it would evict next were queued; nil if it has none.
    var ageMilliseconds: UInt64?
    var demand: Demand?
}

/// Moves memory between the shards of a full store, so that all evict their items at about the same age.
///
/// While the pool has blocks, each shard takes what it needs, and there is nothing to do. Once it is empty, each shard
/// cleans its own segments. That stays fair until slices come or go. A shard whose items then leave too young gets blocks
/// that the balancer frees in the shards with the oldest items, or with gaps to compact.
public struct MemoryBalancer {
    /// A shard is favored if its items are younger than the oldest ones by one part in this many.
    static let toleranceShare: UInt64 = 8
    /// At most one part in this many of the blocks is freed ahead of the demand: by compaction, and by eviction. The latter
    /// is less than the pool's scarce part, so nothing is evicted while the pool has plenty.
    private static let compactedAheadShare = 16
    private static let evictedAheadShare = 2 * SegmentPool.scarceShare
    /// The work under one hold of a shard's lock, in records (see `Cleaner`) or bytes, and how many such steps a round has.
    static let stepRecords = 2048
    private static let stepBytes = 1 << 20
    private static let stepsMax = 16

    private let pool: SegmentPool

    public init(_ pool: SegmentPool) { self.pool = pool }

    /// Runs one round, and returns whether the next one should follow soon.
    ///
    /// - Parameter withShard: runs a step on the shard of a number, under its lock.
    public func balance(now: Now, withShard: (Int, (inout Shard) -> Void) -> Void) -> Bool {
        var reports: [MemoryReport] = []
        for shard in 0..<pool.layout.shardCount { withShard(shard) { reports.append($0.reportMemory(now: now)) } }
        let donors = reports.indices.filter { surplus(reports[$0]) > 0 }
        let oldest = donors.compactMap { reports[$0].ageMilliseconds }.max() ?? 0
        let youngBelow = oldest - oldest / Self.toleranceShare
        let isYoung = reports.map { ($0.ageMilliseconds ?? 0) < youngBelow }
        let wanted = demand(reports, share: Self.compactedAheadShare) { _ in true }
        let favored = demand(reports, share: Self.evictedAheadShare) { isYoung[$0] }
        var spare = pool.setAside(favored, for: isYoung)
        var (steps, hasWorked) = (Self.stepsMax, false)
        let isResync = reports.contains { $0.demand?.isResync == true }

        func reclaim(upTo target: Int, from shard: Int, atMost limit: Int, evictsUntil: UInt64?) {
            var left = min(target - spare, limit, surplus(reports[shard]))
            while left > 0, steps > 0 {
                var freed: Int?
                withShard(shard) {
                    freed = $0.surrender(left, evictsUntil: evictsUntil, prefersCompaction: isResync, now: now)
                }
                guard let freed else { return }
                (left, spare, steps, hasWorked) = (left - freed, spare + freed, steps - 1, true)
            }
        }

        if spare < wanted {
            let gapPercent = isResync ? 0 : 100 - SegmentTable.sparseBelow
            for shard in donors.sorted(by: { (reports[$0].gapBytes, $0) > (reports[$1].gapBytes, $1) }) {
                let gaps = reports[shard].gapBytes / pool.layout.segmentBytes
                let excess = gaps - reports[shard].segmentCount * gapPercent / 100
                reclaim(upTo: wanted, from: shard, atMost: excess, evictsUntil: nil)
            }
        }
        if spare < favored {
            // If the clock has gone back, all segments seem to be from the future.
            let until = oldest == 0 ? .max : now.unixMilliseconds - youngBelow
            let ranks = reports.enumerated().map { ($1.ageMilliseconds ?? 0, $1.segmentCount, $0) }
            for shard in donors.sorted(by: { ranks[$0] > ranks[$1] }) where !isYoung[shard] {
                let limit = 1 + reports[shard].segmentCount / Int(Self.toleranceShare)
                reclaim(upTo: favored, from: shard, atMost: limit, evictsUntil: until)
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
    mutating func reportMemory(now: Now) -> MemoryReport {
        if items.counters.evictions > 0 || items.counters.demotions > 0 { cleaner.account.pool.settle() }
        return cleaner.report(&items, now: now)
    }

    /// Takes one step towards returning `count` segments to the pool.
    ///
    /// - Returns: see `Cleaner.surrender`.
    mutating func surrender(_ count: Int, evictsUntil: UInt64?, prefersCompaction: Bool, now: Now) -> Int? {
        // Items that the disk cannot take now would be evicted.
        if let disk = items.disk, disk.pressure(now: now.instant) != .none { return nil }
        releaseLimbo()
        let before = exchange(&cleaner.prefersCompaction, with: prefersCompaction)
        defer { cleaner.prefersCompaction = before }
        return cleaner.surrender(count, evictsUntil: evictsUntil, limit: MemoryBalancer.stepRecords, &items, now: now)
    }

    mutating func relocate(bytes: Int) -> Bool { cleaner.account.relocate(bytes: bytes, &items) }
}
