/// A shard's dealings with the `SegmentPool`.
///
/// After a refusal the shard does not ask again until the next `report`, so the writes to a full store share no lock.
struct PoolAccount {
    /// A shard borrows one part in this many of an even share at a time.
    private static let batchShare = 128

    let pool: SegmentPool
    private let shard: Int
    private let batch: Int
    /// The most pressing need that the pool has refused since the last report.
    private var refused: SegmentPool.Need?
    private(set) var isPoolScarce = false
    /// Nil if the shard got its last segment without scarce blocks and without evicting.
    private var demand: MemoryReport.Demand?

    init(pool: SegmentPool, shard: Int) {
        self.pool = pool
        self.shard = shard
        batch = pool.evenShare / Self.batchShare
    }

    /// Tries to get `count` more free segments, and returns whether it got any.
    mutating func borrow(
        _ count: Int,
        _ need: SegmentPool.Need,
        isResync: Bool = false,
        for items: inout ItemTable
    ) -> Bool {
        let (before, room) = (items.segments.count, items.segments.roomForBlocks)
        guard refused == nil || (refused == .convenient && need == .urgent) || before < pool.guaranteed else {
            return false
        }
        isPoolScarce = pool.lend(min(count, room), batch: min(batch, room), to: shard, need) { items.add(block: $0) }
        let borrowed = items.segments.count - before
        if borrowed < count, refused != .urgent { refused = need }
        if borrowed > 0 { note(shortage: isPoolScarce ? borrowed : 0, isResync: isResync) }
        return borrowed > 0
    }

    /// Records that the shard lacked so many segments; 0 if it has found room by itself without evicting.
    mutating func note(shortage segments: Int, isResync: Bool) {
        guard segments > 0 else {
            demand = nil
            return
        }
        let before = demand ?? MemoryReport.Demand()
        demand = MemoryReport.Demand(segments: before.segments + segments, isResync: before.isResync || isResync)
    }

    /// Gives back the free segments that the shard does not need for cleaning. Returns their number.
    @discardableResult
    func returnSurplus(of items: inout ItemTable, keepsBatch: Bool) -> Int {
        let (before, isUnused) = (items.segments.count, items.segments.freeCount == items.segments.count)
        let kept = isUnused ? 0 : Cleaner.lowWater + (keepsBatch && !isPoolScarce ? batch : 0)
        guard items.segments.freeCount > kept else { return 0 }
        pool.takeBack(from: shard) { items.segments.freeCount > kept ? items.segments.removeFreeBlock() : nil }
        return before - items.segments.count
    }

    /// The demand since the last call. The pool may be asked again afterwards.
    mutating func report() -> MemoryReport.Demand? {
        defer { (refused, demand) = (nil, demand.map { _ in MemoryReport.Demand() }) }
        return demand
    }

    /// Moves up to `bytes` of segments out of the blocks beyond the pool's capacity. Returns whether it moved any.
    func relocate(bytes: Int, _ items: inout ItemTable) -> Bool {
        var left = bytes
        for segment in 0..<items.segments.rowCount where left > 0 {
            let old = items.segments.rows[segment].block
            guard old != SegmentTable.none, old >= pool.capacity else { continue }
            guard let block = pool.exchangeBlock() else { break }
            items.segments.move(UInt32(segment), to: block)
            left -= items.segments.segmentBytes
        }
        return left < bytes
    }
}
