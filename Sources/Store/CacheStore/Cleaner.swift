import ClusterCore
import Glibc

/// Finds free segments for a shard: from the pool while that has some, and otherwise by cleaning one segment after another.
///
/// `chooseLossless` and `chooseEviction` choose the segments. `displace` is the only way in which an item leaves memory for lack of it,
/// and `evict` the only way in which it leaves the shard. An item stays if the `EvictionPolicy` finds it worth more than the price.
/// Work is measured in *records*: each counts one, and one more for every `bytesPerRecord` of a live one.
struct Cleaner: ~Copyable {
    /// Free segments that writes may not use, because cleaning needs them for the items that it moves.
    static let reserve = 2
    /// Below this many free segments each write cleans a little.
    static let lowWater = 4
    /// How many records a write cleans then.
    static let stepRecords = 24
    /// A write cleans at least this multiple of its own size, so that cleaning stays ahead of writes of any size.
    /// It passes more, up to the second number, in a segment of which little leaves.
    static let passedPerByte = 3...12
    /// How many records a waiting write may consider for eviction in vain. The price rises meanwhile, and then only sessions stay.
    static let examinedMax = 4096
    /// The price doubles with so many of those records, from a quarter of them on.
    private static let recordsPerDoubling: Float = 256
    /// Above the worth of all items but the sessions within their share.
    private static let overridingPrice = SessionShare.protection / 2
    /// A record that leaves makes up for so many that stay.
    private static let keptPerFreed = 8
    /// A segment of new items that is this old is cleaned even if it frees little.
    private static let stuckTurnovers: Float = 2
    private static let recentMissesMax = 8192
    /// With `prefersCompaction`, a segment is compacted if this percentage of it is gaps.
    private static let resyncGapPercent = 6
    /// After this many records without a free segment, a write no longer compresses, and keeps neither sessions nor items
    /// that the disk does not take.
    static let effortMax = 4 * examinedMax
    /// Records that are looked up together, so that their cache misses overlap.
    private static let batchMax = 16
    private static let bytesPerRecord = 512

    private enum Purpose {
        /// The segment has expired. Items whose expiry was extended are moved.
        case expired
        /// The segment is sparse: live items move, and keep their frequency.
        case compact
        /// The same for a segment of plain values that shrink.
        case compress
        /// Items that are worth more than the price move to the main pool, and the rest leaves.
        case evict
        /// The segment's items move to the disk if they can, and stay in memory otherwise.
        case demote
    }

    /// The cleaning of one segment, which spans several calls.
    private struct Victim {
        let segment: UInt32
        let purpose: Purpose
        /// Items of this worth or less leave.
        var price = -Float.infinity
        /// The share of the segment that is expected to become free.
        var yield: Float = 1
        /// Values below this length stay, because the disk does not take them and others can make the room.
        var keptBytesBelow = 0
        /// The price does not rise beyond this.
        var priceMax = Cleaner.overridingPrice
        var offset = 0
        /// The state of the record at `offset`.
        var pause = Pause.none
    }

    /// Cleaning pauses before a large record that it would compress, so that `CleanerAssistance` can do that without the lock.
    enum Pause {
        case none
        case needsAssistance
        case isAssisted
        /// The record has had its assistance.
        case isOver
    }

    /// The records that one write has cleaned since it last gained a free segment.
    struct Effort {
        var inVain = 0
        /// Those that were considered for eviction, less a credit for those that left.
        var examined = 0
        /// The most free segments so far.
        var best = 0
    }

    /// A live record of the victim.
    private struct Work {
        var offset: Int
        var location: UInt64
        var hash: UInt64
    }

    private let inPlace = InPlace()
    private(set) var account: PoolAccount
    private(set) var policies: ReservationPolicies
    let ghosts: GhostTable
    /// Nil with a disk tier, which takes any frequency for a read.
    private var misses: RecentMisses?
    private var hasGhosts = false
    private var survey = DemotionSurvey()
    private var victimCount = 0
    private let evenShare: Int
    /// `reserve`, or less in a tiny shard without a disk.
    private let reserveCount: Int
    private var victim: Victim?
    /// Records that were looked at since the start, fillers included.
    private(set) var visitedRecords: UInt64 = 0
    /// Evictions that have not been reported to the other nodes of their slices.
    var evictionLog = EvictionLog()
    var tenantEvictions = TenantEvictions()
    /// While true, even small gaps are reclaimed before anything is evicted.
    var prefersCompaction = false
    /// The hash of an item that is moved rather than displaced, because a change of it is under way.
    var sparedHash: UInt64?

    init(pool: SegmentPool, shard: Int, map: ReservationMap, image: ShardImage?) {
        account = PoolAccount(pool: pool, shard: shard)
        let shardBytes = pool.evenShare * pool.layout.segmentBytes
        policies = ReservationPolicies(weighsLosses: pool.disk == nil, shardBytes: shardBytes, map: map, image: image)
        ghosts = pool.ghostTable(of: shard)
        let missCount = StoreLayout.powerOfTwo(notAbove: shardBytes / 512)
        misses = pool.disk == nil ? RecentMisses(count: min(missCount, Self.recentMissesMax)) : nil
        evenShare = pool.evenShare
        reserveCount = pool.evenShare < 32 && pool.disk == nil ? 1 : Self.reserve
    }

    var isCleaning: Bool { victim != nil }

    var needsAssistance: Bool { victim?.pause == .needsAssistance }

    private var isPaused: Bool { needsAssistance || victim?.pause == .isAssisted }

    // MARK: For the policy

    @inline(__always)
    mutating func noteMiss(_ hash: UInt64) { misses?.insert(hash) }

    /// The frequency of a new item; nil if its key was not missed shortly before.
    @inline(__always)
    mutating func frequency(ofRefill hash: UInt64) -> UInt8? {
        guard misses?.remove(hash) == true else { return nil }
        return 1 + (hasGhosts ? ghosts.remove(hash) : 0)
    }

    /// Remembers the frequency of an item that goes. Until the first eviction, the ghosts' memory is not even resident.
    @inline(__always)
    func leaveGhost(_ slot: UInt64, _ hash: UInt64) {
        if hasGhosts { ghosts.insert(hash, frequency: Slot.frequency(slot)) }
    }

    /// Counts a write that has taken new memory. A resync says nothing about the load.
    @inline(__always)
    func noteAppend(bytes: Int, version: UInt64, in number: Int, _ items: borrowing ItemTable, now: Now) {
        guard !prefersCompaction, policies[number].noteAppend(bytes: bytes, version: version) else { return }
        advancePolicy(of: number, items, now)
    }

    @inline(never)
    private func advancePolicy(of number: Int, _ items: borrowing ItemTable, _ now: Now) {
        if policies[number].advance(now: now) { fitPolicy(of: number, items) }
    }

    /// While the pool has blocks, a reservation is expected to fill its share of an average shard.
    private func fitPolicy(of number: Int, _ items: borrowing ItemTable) {
        let (content, permille) = (items.content(of: number), items.ledger.map.permille(of: number))
        let share = evenShare * items.layout.segmentBytes / Reservation.whole * permille
        let held = max(content.bytes, items.chargedBytes(of: number) ?? 0)
        policies[number].fit(
            capacityBytes: max(held, account.isPoolScarce ? Self.lowWater * items.layout.segmentBytes : share),
            itemCount: content.items,
            itemBytes: content.bytes
        )
    }

    /// Whether an item that another node has evicted is worth twice this shard's price. Nearer to it, nodes differ by chance.
    func isWorthKeeping(_ slot: UInt64, _ items: borrowing ItemTable, now: Now) -> Bool {
        // A shard that has never been full has no price, and that of memory does not apply to the disk.
        guard items.disk == nil, account.isPoolScarce || items.counters.evictions > 0 else { return true }
        let number = items.reservation(at: Slot.location(slot))
        let worth = policies.worth(of: items.record(slot), slot: slot, in: number, items, now: now)
        return worth > policies.price(of: number, items, now: now) + 1
    }

    /// Changes the reservations.
    mutating func adopt(_ map: ReservationMap, _ items: inout ItemTable) {
        guard map != items.ledger.map else { return }
        policies.divide(continuing: map.numbers(in: items.ledger.map))
        items.adopt(map)
        for number in 0..<policies.count { fitPolicy(of: number, items) }
    }

    // MARK: For writes

    /// Whether what is written or moved now is compressed.
    @inline(__always)
    func compresses(_ items: borrowing ItemTable) -> Bool {
        let mode = items.compressor.mode
        guard mode == .whenFull else { return mode == .always }
        let count = items.segments.count
        let liveCount = count - items.segments.gapBytes / items.layout.segmentBytes
        if account.isPoolScarce, liveCount * 100 > count * SegmentTable.sparseBelow { return true }
        // A resync may bring more than fits, and faster than the balancer makes room.
        let savedCount = items.compressor.statistics.savedBytes / items.layout.segmentBytes
        return (prefersCompaction || savedCount > 0) && liveCount + savedCount > evenShare / 2
    }

    /// A write's share of the cleaning while fewer than `lowWater` segments are free.
    @inline(never)
    mutating func keepAhead(of bytes: Int, _ items: inout ItemTable, now: Now) {
        if victim == nil { _ = findRoom(for: Self.lowWater, &items, now) }
        let multiple = min(Int(2 / max(victim?.yield ?? 1, 0.01)), Self.passedPerByte.upperBound)
        clean(limit: Self.stepRecords, passing: max(multiple, Self.passedPerByte.lowerBound) &* bytes, &items, now)
    }

    /// Gets `count` free segments beyond the reserve. False if cleaning cannot do that. It cannot wait, so it does not pause.
    mutating func makeFree(_ count: Int, _ items: inout ItemTable, now: Now) -> Bool {
        let wanted = count + reserveCount
        var effort = Effort(best: items.segments.freeCount)
        while items.segments.freeCount < wanted {
            guard step(towards: wanted, limit: .max, mayPause: false, &effort, &items, now) else { return false }
        }
        return true
    }

    /// One short step of `makeFree` before a write, which also spares it `keepAhead`. Returns whether another should follow.
    /// The last resorts are left to the write.
    mutating func makeFreeAhead(_ count: Int, _ effort: inout Effort, _ items: inout ItemTable, now: Now) -> Bool {
        let wanted = max(count + reserveCount, Self.lowWater)
        guard items.segments.freeCount < wanted, effort.inVain < Self.effortMax else { return false }
        return step(towards: wanted, limit: Self.stepRecords, mayPause: true, &effort, &items, now)
    }

    /// Borrows blocks, or cleans a batch of about `limit` records at most. False if `freeCount` cannot be reached.
    private mutating func step(
        towards freeCount: Int,
        limit: Int,
        mayPause: Bool,
        _ effort: inout Effort,
        _ items: inout ItemTable,
        _ now: Now
    ) -> Bool {
        if victim == nil, !findRoom(for: freeCount, effort: effort.inVain, &items, now) { return false }
        if effort.inVain >= Self.effortMax {
            victim?.keptBytesBelow = 0
            victim?.priceMax = .infinity
        }
        guard let current = victim else { return true }
        let raised = Float(max(0, effort.examined - Self.examinedMax / 4)) / Self.recordsPerDoubling
        let (records, freed) = cleanBatch(
            limit: limit,
            surcharge: effort.examined < Self.examinedMax ? raised : .infinity,
            mayPause: mayPause,
            &items,
            now
        )
        // Compaction does not show that cheap items are scarce.
        if current.purpose == .evict { effort.examined = max(0, effort.examined + records - Self.keptPerFreed * freed) }
        effort.inVain += records
        // Moving items takes a segment before the victim is freed, so only a new maximum is progress.
        if items.segments.freeCount > effort.best { effort = Effort(best: items.segments.freeCount) }
        let allRecords = items.segments.count * items.layout.segmentBytes / Record.headerBytes
        return effort.inVain <= Self.effortMax + Self.examinedMax + allRecords
    }

    /// Borrows blocks or begins to clean a segment. False if neither is possible.
    private mutating func findRoom(for freeCount: Int, effort: Int = 0, _ items: inout ItemTable, _ now: Now) -> Bool {
        // Otherwise a resync could end with evictions in one shard and plain values in another.
        if prefersCompaction, effort < Self.effortMax, compresses(items), let next = chooseCompressible(&items) {
            begin(next, &items, now)
            return true
        }
        let missing = freeCount - items.segments.freeCount
        if account.borrow(missing, .convenient, isResync: prefersCompaction, for: &items) { return true }
        var next = chooseLossless(&items, now)
        if next == nil, account.borrow(missing, .urgent, isResync: prefersCompaction, for: &items) { return true }
        account.note(shortage: next == nil ? 1 : 0, isResync: prefersCompaction)
        if next == nil { next = chooseEviction(effort: effort, &items, now) }
        if let next { begin(next, &items, now) }
        return next != nil
    }

    // MARK: In the background

    /// Cleans about `limit` records of an expired segment, and lets the policies learn while writes are few.
    mutating func advance(limit: Int, _ items: inout ItemTable, now: Now) {
        for number in 0..<policies.count where policies[number].isOverdue(now) { advancePolicy(of: number, items, now) }
        if items.segments.mayHaveExpired(now) {
            if victim == nil, let segment = items.segments.findExpired(now) {
                begin(Victim(segment: segment, purpose: .expired), &items, now)
            }
            if items.segments.mayHaveExpired(now) { clean(limit: limit, &items, now) }
        }
        if let segment = victim?.segment, items.segments.rows[Int(segment)].live == 0 { finish(segment, &items) }
    }

    /// Moves the items of the segments that were opened before a Unix millisecond to the disk, while that keeps up. A shard
    /// with a disk has no reservations.
    mutating func demote(openedBefore time: UInt64, _ items: inout ItemTable, now: Now) {
        while items.disk?.pressure(now: now.instant) == DiskLog.Pressure.none {
            if victim == nil {
                let oldest = items.segments.pools(of: 0).oldest
                let rows = items.segments.rows
                guard let segment = oldest.first(where: { $0 != SegmentTable.none && rows[Int($0)].openedAt < time }),
                    makeFree(1, &items, now: now)
                else { return }
                // Making room may have cleaned it.
                guard victim == nil, items.segments.pools(of: 0).oldest.contains(segment) else {
                    continue
                }
                begin(Victim(segment: segment, purpose: .demote), &items, now)
            }
            _ = cleanBatch(limit: 1, mayPause: false, &items, now)
        }
    }

    /// Starts with an empty table, or with that of an image, which lacks the reserve.
    mutating func start(_ items: inout ItemTable) {
        if items.segments.count > 0 { _ = account.borrow(Self.reserve, .urgent, for: &items) }
        for number in 0..<policies.count { fitPolicy(of: number, items) }
    }

    /// The idle items of one reservation must not make a shard look cheap while it evicts valuable items of another.
    func pressure(_ items: borrowing ItemTable, now: Now) -> MemoryPressure? {
        items.evictingReservations.filter { items.content(of: $0).items > 0 }.map {
            MemoryPressure(price: policies.price(of: $0, items, now: now), turnover: policies[$0].turnover)
        }.max { $0.price < $1.price }
    }

    mutating func report(_ items: inout ItemTable) -> MemoryReport {
        account.returnSurplus(of: &items, keepsBatch: true)
        return MemoryReport(
            segmentCount: items.segments.count,
            pinnedCount: items.stubs.count == 0 ? 0 : items.segments.stubs.count + items.segments.index.count,
            gapBytes: items.segments.gapBytes,
            demand: account.report()
        )
    }

    /// Cleans about `limit` records in order to return `count` segments to the pool.
    ///
    /// - Parameter priceMax: it evicts only while its price is at most this; nil for not at all.
    ///   A victim that is under way is finished in any case.
    /// - Returns: how many it has returned; nil if there was nothing to clean.
    mutating func surrender(_ count: Int, priceMax: Float?, limit: Int, _ items: inout ItemTable, now: Now) -> Int? {
        var left = limit
        while left > 0, !isPaused, items.segments.freeCount < Self.lowWater + count {
            if victim == nil {
                var next = chooseLossless(&items, now)
                if next == nil, priceMax != nil { next = chooseEviction(effort: 1, &items, now) }
                guard let next, next.price <= priceMax ?? .infinity else { break }
                begin(next, &items, now)
            }
            left -= cleanBatch(limit: left, &items, now).records
        }
        let returned = account.returnSurplus(of: &items, keepsBatch: false)
        items.counters.surrenderedBytes &+= UInt64(returned * items.layout.segmentBytes)
        return returned == 0 && left == limit ? nil : returned
    }

    // MARK: Pauses

    /// The location of the record that needs assistance, if any. `resume` must follow.
    mutating func beginAssistance(_ items: borrowing ItemTable) -> UInt64? {
        guard needsAssistance else { return nil }
        victim?.pause = .isAssisted
        return assistedLocation(items)
    }

    /// Nil if a write that could not wait has cleaned on.
    func assistedLocation(_ items: borrowing ItemTable) -> UInt64? {
        guard let victim, victim.pause == .isAssisted else { return nil }
        return items.segments.location(segment: victim.segment, offset: victim.offset)
    }

    /// Cleans the assisted record, and a few more.
    mutating func resume(_ items: inout ItemTable, now: Now) {
        victim?.pause = .isOver
        _ = cleanBatch(limit: 1, &items, now)
        clean(limit: Self.stepRecords, &items, now)
    }

    // MARK: The victim

    /// An expired segment, or a sparse one.
    private func chooseLossless(_ items: inout ItemTable, _ now: Now) -> Victim? {
        if let segment = items.segments.findExpired(now) { return Victim(segment: segment, purpose: .expired) }
        // A compaction without room would evict items of any age.
        if items.segments.freeCount > 0 {
            if let segment = items.segments.findSparsest() {
                let live = Float(items.segments.rows[Int(segment)].live) / Float(items.layout.segmentBytes)
                return Victim(segment: segment, purpose: .compact, yield: 1 - live)
            }
            let gapBytes = items.layout.segmentBytes * Self.resyncGapPercent / 100
            if prefersCompaction, let segment = items.segments.findLargestGaps(above: gapBytes) {
                return Victim(segment: segment, purpose: .compact)
            }
        }
        return nil
    }

    /// Items that were stored while there was room are at the old end of their pool.
    private func chooseCompressible(_ items: inout ItemTable) -> Victim? {
        guard items.compressor.mode != .off, items.segments.freeCount > 0 else { return nil }
        let pools = items.segments.pools(of: items.fullestReservation)
        let (small, main) = (pools.small.oldest, pools.main.oldest)
        if items.compressStart(of: small) { return Victim(segment: small, purpose: .compress) }
        return items.compressStart(of: main) ? Victim(segment: main, purpose: .compress) : nil
    }

    /// A segment of the fullest reservation. Compression and the disk come first: they lose less, for more work.
    ///
    /// - Parameter effort: the records that the write has cleaned without freeing a segment.
    private mutating func chooseEviction(effort: Int, _ items: inout ItemTable, _ now: Now) -> Victim? {
        var keptBytesBelow = 0
        let mayMove = effort < Self.effortMax && items.segments.freeCount > 0
        if mayMove {
            if let next = chooseCompressible(&items) { return next }
            if let bytesMin = items.disk?.configuration.itemBytesMin,
                survey.hasLargeItems(items.segments, bytesMin: bytesMin)
            {
                if effort >= Self.examinedMax, let segment = survey.findLargeItems(items.segments, bytesMin: bytesMin) {
                    return Victim(segment: segment, purpose: .demote)
                }
                keptBytesBelow = bytesMin
            }
        }
        let number = items.fullestReservation
        guard var found = policies.chooseVictim(in: number, keptBytesBelow: keptBytesBelow, items, now: now) else {
            return nil
        }
        // Values that stayed plain while they were hot can be anywhere in the main pool.
        if mayMove, items.compressor.mode != .off, items.segments.rows[Int(found.segment)].role == .main,
            items.compressStart(of: found.segment)
        {
            return Victim(segment: found.segment, purpose: .compress)
        }
        // New items that are worth keeping would otherwise hide the younger ones from the survey and from compression.
        let oldest = items.segments.pools(of: number).small.oldest
        victimCount &+= 1
        if victimCount.isMultiple(of: 4), effort == 0, items.segments.freeCount > reserveCount,
            oldest != SegmentTable.none,
            Float(now.unixMilliseconds &- items.segments.rows[Int(oldest)].openedAt) > Self.stuckTurnovers
                * policies[number].turnover
        {
            found.segment = oldest
        }
        return Victim(
            segment: found.segment,
            purpose: .evict,
            price: found.price,
            yield: found.yield,
            keptBytesBelow: keptBytesBelow
        )
    }

    private mutating func begin(_ next: Victim, _ items: inout ItemTable, _ now: Now) {
        // Moving items may take the last free segment. Those that find no room then go to the disk, and need stubs.
        if items.disk != nil { items.open.prepareStubs(&items.segments, now: now) }
        victim = next
        items.segments.rows[Int(next.segment)].hasCursor = true
        if items.segments.rows[Int(next.segment)].isOpen { items.open.close(next.segment, &items.segments) }
    }

    private mutating func finish(_ segment: UInt32, _ items: inout ItemTable) {
        victim = nil
        items.segments.release(segment)
    }

    // MARK: Its records

    /// Cleans about `limit` records of the victim, and on until it has passed so many bytes. It stops at a pause, and at
    /// the victim's end.
    private mutating func clean(limit: Int, passing bytes: Int = 0, _ items: inout ItemTable, _ now: Now) {
        guard let start = victim?.offset else { return }
        var left = limit
        while let offset = victim?.offset, !isPaused, left > 0 || offset &- start < bytes {
            left -= cleanBatch(limit: left > 0 ? left : limit, &items, now).records
        }
    }

    /// Cleans up to a batch of the victim's records. Returns the work, which is at least 1, and its part that has freed memory.
    ///
    /// - Parameter surcharge: is added to the price.
    private mutating func cleanBatch(
        limit: Int,
        surcharge: Float = 0,
        mayPause: Bool = true,
        _ items: inout ItemTable,
        _ now: Now
    ) -> (records: Int, freed: Int) {
        guard let current = victim, !(mayPause && isPaused) else { return (1, 0) }
        let movedBefore = items.counters.movedBytes
        var price = min(current.price + surcharge, current.priceMax)
        if current.purpose == .evict, surcharge == 0 {
            // All items have aged if writes have paused since the survey.
            let number = items.segments.rows[Int(current.segment)].reservation
            price = min(price, policies.price(of: number, keptBytesBelow: current.keptBytesBelow, items, now: now))
        }
        let end = Int(items.segments.rows[Int(current.segment)].used)
        var (records, offset, pause) = (0, current.offset, Pause.none)
        withUnsafeTemporaryAllocation(of: Work.self, capacity: Self.batchMax) { batch in
            var count = 0
            while offset < end, count < Self.batchMax, records < limit {
                let location = items.segments.location(segment: current.segment, offset: offset)
                let record = items.segments.record(location)
                let bytes = record.byteCount
                precondition(bytes > 0, "a record of no length at \(offset) of segment \(current.segment)")
                offset &+= bytes
                visitedRecords &+= 1
                records &+= 1
                if record.kind == .filler { continue }
                let hash = items.hash(ofRecord: record)
                batch[count] = Work(offset: offset &- bytes, location: location, hash: hash)
                items.index.prefetch(hash)
                records &+= bytes / Self.bytesPerRecord
                count &+= 1
            }
            for position in 0..<count {
                let purpose = batch[position].hash == sparedHash ? .compact : current.purpose
                // It may have been freed with an earlier record of the batch, because a value's chunks are removed together.
                if items.segments.record(batch[position].location).kind == .filler { continue }
                let work = batch[position]
                let isAssisted = current.pause == .isOver && work.offset == current.offset
                if !clean(work, purpose, price: price, mayPause: mayPause && !isAssisted, &items, now) {
                    records -= (offset - work.offset) / Self.bytesPerRecord
                    (records, offset, pause) = (max(0, records), work.offset, .needsAssistance)
                    break
                }
            }
        }
        victim?.offset = offset
        victim?.pause = pause
        if offset >= end { finish(current.segment, &items) }
        let (passed, moved) = (offset - current.offset, Int(items.counters.movedBytes &- movedBefore))
        return (records &+ 1, records * (passed - moved) / max(1, passed))
    }

    /// Moves, demotes or evicts the item of a record. A chunk is kept as long as its item, and they leave together.
    ///
    /// - Returns: false if it pauses before the record.
    private mutating func clean(
        _ work: Work,
        _ purpose: Purpose,
        price: Float,
        mayPause: Bool,
        _ items: inout ItemTable,
        _ now: Now
    ) -> Bool {
        let (record, slot) = (items.segments.record(work.location), items.slot(ofRecord: work.location, work.hash))
        let (before, head) = (slot.pointee, items.record(slot.pointee))
        if items.isDead(head, work.hash, now) {
            leaveGhost(before, work.hash)
            items.reap(slot, work.hash, now)
            return true
        }
        if purpose == .demote, demote(slot, work.hash, &items, now) { return true }
        let number = items.reservation(of: head)
        // An item of another reservation was written before the list changed, and only moves there.
        if purpose == .evict, number == items.reservation(at: work.location) || price >= Self.overridingPrice {
            let keptBytesBelow = victim?.keptBytesBelow ?? 0
            let isKept = !head.isChunked && head.valueBytes < keptBytesBelow
            guard isKept || policies.worth(of: head, slot: before, in: number, items, now: now) > price else {
                displace(slot, work.hash, &items, now)
                return true
            }
        }
        let isMain = purpose == .evict || Slot.isMain(before) || Slot.frequency(before) > 1 || head.isFetched
        let place = Place(pool: head.isStub ? .stub : isMain ? .main : .small, reservation: number, expiry: head.expiry)
        if items.segments.freeCount == 0 { _ = account.borrow(1, .urgent, for: &items) }
        if purpose == .compress || compresses(items) {
            if mayPause, items.isSlowToCompress(record, of: head, hash: work.hash, for: place.pool) { return false }
            items.compressRecord(at: work.location, of: head, hash: work.hash, for: place.pool)
        }
        move(work, in: slot, to: place, &items, now)
        return true
    }

    /// Moves a record to the end of a pool. Without room there, its item leaves.
    private mutating func move(
        _ work: Work,
        in slot: SlotPointer,
        to place: Place,
        _ items: inout ItemTable,
        _ now: Now
    ) {
        let (record, before) = (items.segments.record(work.location), slot.pointee)
        let part = record.kind == .chunk ? ChunkRecord(record.raw).index : nil
        guard let location = items.move(work.location, bytes: record.byteCount, to: place, now: now) else {
            return displace(slot, work.hash, &items, now)
        }
        if let part { return items.record(before).setChunkLocation(part, location) }
        let moved = items.segments.record(location)
        if place.pool == .main, !Slot.isMain(before), moved.isCompressed, compresses(items) {
            items.compressor.queue.offer(moved, work.hash, frequency: Slot.frequency(before))
        }
        slot.pointee = Slot.moved(before, kind: place.pool, frequency: Slot.frequency(before), location: location)
    }

    // MARK: Demotion and eviction

    /// Moves a live item out of memory: to the disk if that takes it.
    @inline(__always)
    private mutating func displace(_ slot: SlotPointer, _ hash: UInt64, _ items: inout ItemTable, _ now: Now) {
        if items.disk != nil, demote(slot, hash, mayLose: evictionLog.keepsLostItems, &items, now) { return }
        evict(slot, hash, &items, now: now)
    }

    @inline(never)
    private mutating func demote(
        _ slot: SlotPointer,
        _ hash: UInt64,
        mayLose: Bool = false,
        _ items: inout ItemTable,
        _ now: Now
    ) -> Bool {
        if Slot.isStub(slot.pointee) { return false }
        if items.segments.freeCount == 0, !items.open.hasRoomForStub(items.segments) {
            _ = account.borrow(1, .urgent, for: &items)
        }
        return items.demote(slot, hash, prefersCompaction ? .resync : .write, mayLose: mayLose, now: now)
    }

    /// Discards a damaged disk record. Its item is evicted, unless another node may supply it.
    ///
    /// - Parameter isMissing: reports an evicted item as missing here, so that other nodes keep theirs.
    mutating func discard(
        unreadable slot: SlotPointer,
        _ hash: UInt64,
        isMissing: Bool,
        _ items: inout ItemTable,
        now: Now
    ) {
        let isReported = items.disk?.rules.reportsUnreadableItems ?? true
        items.counters.unreadableItems &+= 1
        if evictionLog.keepsLostItems { return items.loseRecord(slot) }
        evict(slot, hash, isRecorded: isReported && !isMissing, &items, now: now)
        if isReported, isMissing { _ = evictionLog.record(Eviction(hash: hash, version: Eviction.unknownVersion)) }
    }

    /// Removes a live item for lack of room.
    ///
    /// - Parameters:
    ///   - isRecorded: whether the eviction is reported to other nodes.
    ///   - followsPeer: another node has evicted it first.
    mutating func evict(
        _ slot: SlotPointer,
        _ hash: UInt64,
        isRecorded: Bool = true,
        followsPeer: Bool = false,
        _ items: inout ItemTable,
        now: Now
    ) {
        let (record, number) = (items.record(slot.pointee), items.reservation(at: Slot.location(slot.pointee)))
        if !record.isStub, record.valueBytes >= UnreadValues.valueBytesMin, !record.isFetched {
            items.compressor.unread.noteEviction(
                valueBytes: record.valueBytes,
                isCompressed: record.isCompressed,
                now: now.instant
            )
        }
        hasGhosts = misses != nil
        leaveGhost(slot.pointee, hash)
        if !items.ledger.map.isEmpty { items.ledger.countEviction(of: record, in: number, now: now) }
        items.counters.countEviction(of: record, now: now)
        items.noteRemoval(of: record, hash, Removal(.evicted, at: now.unixSeconds), now)
        tenantEvictions.count(record)
        if !followsPeer {
            evictionLog.notifyObserver(
                of: hash,
                lostVersion: record.isStub && Stub(record).isLost ? record.version : nil
            )
        }
        if isRecorded, !evictionLog.record(Eviction(hash: hash, version: record.version)) {
            items.counters.evictionsUnreported &+= 1
        }
        items.unlink(slot, hash)
    }
}
