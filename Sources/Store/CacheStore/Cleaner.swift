import ClusterCore
import Glibc

/// Finds free segments for a shard: from the pool while that has some, and otherwise by cleaning one segment after another.
///
/// `chooseVictim` with `alternative` is the only choice of a segment, `displace` the only way in which an item leaves memory for lack of it,
/// and `evict` the only way in which it leaves the shard. The `EvictionPolicy` decides which pool is cleaned and what stays.
/// Work is measured in *records*: each counts one, and one more for every `bytesPerRecord` of a live one.
struct Cleaner: ~Copyable {
    /// Free segments that writes may not use, because cleaning needs them for the items that it moves.
    static let reserve = 2
    /// Below this many free segments each write cleans a little.
    static let lowWater = 4
    /// How many records a write cleans then.
    static let stepRecords = 24
    /// A write cleans at least this multiple of its own size, so that cleaning stays ahead of writes of any size.
    static let passedPerByte = 3
    /// How many records a write may consider for eviction without freeing a segment, before read items are evicted too.
    static let examinedMax = 4096
    /// With `prefersCompaction`, a segment is compacted if this percentage of it is gaps.
    private static let resyncGapPercent = 6
    /// After this many records without a free segment, a write no longer compresses or keeps items that the disk does
    /// not take.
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
        /// S3-FIFO: what was read moves to the main pool, and the rest leaves.
        case evict
        /// The segment's items move to the disk if they can, and stay in memory otherwise.
        case demote
    }

    /// The cleaning of one segment, which spans several calls.
    private struct Victim {
        let segment: UInt32
        let purpose: Purpose
        /// The segment belongs to the main pool, and cleaned only so that the small pool grows. That never costs a read
        /// item.
        var isOptional = false
        /// Items that were written after this Unix millisecond stay, because unread items of that age are still there.
        var keptAfter = UInt64.max
        /// Values below this length stay, because the disk does not take them and others can make the room.
        var keptBytesBelow = 0
        var offset = 0
    }

    /// A live record of the victim.
    private struct Work {
        var location: UInt64
        var hash: UInt64
        var bytes: Int
    }

    private let inPlace = InPlace()
    private(set) var account: PoolAccount
    private(set) var policies: ReservationPolicies
    private var survey = DemotionSurvey()
    private let evenShare: Int
    /// `reserve`, or less in a tiny shard.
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

    init(pool: SegmentPool, shard: Int, map: ReservationMap) {
        account = PoolAccount(pool: pool, shard: shard)
        let policy = EvictionPolicy(promotionHits: pool.configuration.promotionHits, protectsUnread: pool.disk == nil)
        policies = ReservationPolicies(policy, ghosts: pool.ghostTable(of: shard), map: map)
        evenShare = pool.evenShare
        reserveCount = pool.evenShare < 32 ? 1 : Self.reserve
    }

    var isCleaning: Bool { victim != nil }

    // MARK: For the policy

    /// Whether a new item enters the main pool, because its key was evicted shortly before. The ghost is forgotten.
    @inline(__always)
    mutating func admits(_ hash: UInt64, to place: Place, bytes: Int, version: UInt64) -> Bool {
        policies[place.reservation].policy.noteWrite(hash)
        guard policies[place.reservation].ghosts.table.remove(hash) else { return false }
        let draw = EvictionPolicy.draw(hash: hash, version: version)
        return policies[place.reservation].policy.admits(bytes: bytes, draw: draw)
    }

    /// See `EvictionPolicy.noteMiss`. A hint has no key, so each reservation is asked.
    @inline(never)
    mutating func noteMiss(_ hash: UInt64, isLoss: Bool = false) -> Bool {
        for number in 0..<policies.count where policies[number].policy.noteMiss(hash, isLoss: isLoss) { return true }
        return false
    }

    /// Lowers an item's frequency by the cost of one pass.
    func age(_ slot: SlotPointer, hash: UInt64, _ items: borrowing ItemTable) {
        let (record, number) = (items.record(slot.pointee), items.reservation(at: Slot.location(slot.pointee)))
        let (before, draw) = (Slot.frequency(slot.pointee), EvictionPolicy.draw(hash: hash, version: record.version))
        let after = policies[number].policy.aged(before, bytes: record.isStub ? 0 : record.plainByteCount, draw: draw)
        slot.pointee &-= UInt64(before - after) &<< Slot.frequencyShift
    }

    private mutating func observe(_ items: borrowing ItemTable) {
        for number in 0..<policies.count {
            let (content, pools) = (items.content(of: number), items.segments.pools(of: number))
            policies[number].ghosts.resize(itemCount: content.items + items.stubs.count)
            policies[number].policy.observe(
                itemCount: content.items,
                itemBytes: content.bytes,
                small: pools.small.count,
                main: pools.main.count
            )
        }
    }

    /// Changes the reservations.
    mutating func adopt(_ map: ReservationMap, _ items: inout ItemTable) {
        guard map != items.ledger.map else { return }
        // Until the first eviction, the ghosts' memory is not even resident.
        if items.counters.evictions > 0 { policies.forgetGhosts() }
        policies.divide(by: map, continuing: map.numbers(in: items.ledger.map))
        items.adopt(map)
        observe(items)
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
        clean(limit: Self.stepRecords, passing: Self.passedPerByte &* bytes, &items, now)
    }

    /// Gets `count` free segments beyond the reserve. False if cleaning cannot do that.
    mutating func makeFree(_ count: Int, _ items: inout ItemTable, now: Now) -> Bool {
        let wanted = count + reserveCount
        var (inVain, examined, best) = (0, 0, items.segments.freeCount)
        while items.segments.freeCount < wanted {
            if victim == nil, !findRoom(for: wanted, effort: inVain, &items, now) { return false }
            if inVain >= Self.effortMax { victim?.keptBytesBelow = 0 }
            guard let current = victim else { continue }
            let records = cleanBatch(limit: .max, sparesRead: examined < Self.examinedMax, &items, now)
            // Compaction does not show that unread items are scarce.
            if current.purpose == .evict, !current.isOptional { examined += records }
            inVain += records
            // Moving items takes a segment before the victim is freed, so only a new maximum is progress.
            if items.segments.freeCount > best { (inVain, examined, best) = (0, 0, items.segments.freeCount) }
            if inVain > Self.effortMax + Self.examinedMax + items.segments.count * items.layout.segmentBytes
                / Record.headerBytes
            {
                return false
            }
        }
        return true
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
        var next = chooseVictim(&items, now)
        let wouldEvict = next == nil || next?.purpose == .evict
        if wouldEvict, account.borrow(missing, .urgent, isResync: prefersCompaction, for: &items) {
            return true
        }
        account.note(shortage: wouldEvict ? 1 : 0, isResync: prefersCompaction)
        if wouldEvict, let usual = next { next = alternative(to: usual, effort: effort, &items, now) }
        if let next { begin(next, &items, now) }
        return next != nil
    }

    // MARK: In the background

    /// Cleans about `limit` records of an expired segment.
    mutating func advance(limit: Int, _ items: inout ItemTable, now: Now) {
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
            _ = cleanBatch(limit: 1, sparesRead: true, &items, now)
        }
    }

    /// Continues from an image, which has neither the reserve nor the policy's state.
    mutating func resume(_ items: inout ItemTable) {
        _ = account.borrow(Self.reserve, .urgent, for: &items)
        observe(items)
        for number in 0..<policies.count { policies[number].policy.adoptObservedShare() }
    }

    mutating func report(_ items: inout ItemTable, now: Now) -> MemoryReport {
        account.returnSurplus(of: &items, keepsBatch: true)
        observe(items)
        // The idle items of one reservation must not make a shard look old while it evicts young items of another.
        let ages = items.evictingReservations.compactMap { number in
            // A main pool that is cleaned faster than the small one has only items that are being read.
            let (small, main) = items.segments.ages(of: number, now)
            return policies[number].policy.smallHasSurplus ? small : main.map { min($0, small ?? .max) }
        }
        return MemoryReport(
            segmentCount: items.segments.count,
            pinnedCount: items.stubs.count == 0 ? 0 : items.segments.stubs.count + items.segments.index.count,
            gapBytes: items.segments.gapBytes,
            ageMilliseconds: ages.min(),
            demand: account.report()
        )
    }

    /// Cleans about `limit` records in order to return `count` segments to the pool.
    ///
    /// - Parameter evictsUntil: only segments that were opened by this Unix millisecond are evicted from; nil for none.
    ///   A victim that is under way is finished in any case.
    /// - Returns: how many it has returned; nil if there was nothing to clean.
    mutating func surrender(_ count: Int, evictsUntil: UInt64?, limit: Int, _ items: inout ItemTable, now: Now) -> Int?
    {
        var left = limit
        while left > 0, items.segments.freeCount < Self.lowWater + count {
            if victim == nil {
                guard var next = chooseVictim(&items, now) else { break }
                let openedAt = items.segments.rows[Int(next.segment)].openedAt
                if next.purpose == .evict, evictsUntil.map({ openedAt > $0 }) ?? true { break }
                if next.purpose == .evict { next = alternative(to: next, effort: 0, &items, now) }
                begin(next, &items, now)
            }
            left -= cleanBatch(limit: left, sparesRead: true, &items, now)
        }
        let returned = account.returnSurplus(of: &items, keepsBatch: false)
        items.counters.surrenderedBytes &+= UInt64(returned * items.layout.segmentBytes)
        return returned == 0 && left == limit ? nil : returned
    }

    // MARK: The victim

    /// An expired segment, a sparse one, or the oldest of the fullest reservation's pool that has too many.
    private mutating func chooseVictim(_ items: inout ItemTable, _ now: Now) -> Victim? {
        observe(items)
        if let segment = items.segments.findExpired(now) { return Victim(segment: segment, purpose: .expired) }
        // A compaction without room would evict items of any age.
        if items.segments.freeCount > 0 {
            if let segment = items.segments.findSparsest() { return Victim(segment: segment, purpose: .compact) }
            let gapBytes = items.layout.segmentBytes * Self.resyncGapPercent / 100
            if prefersCompaction, let segment = items.segments.findLargestGaps(above: gapBytes) {
                return Victim(segment: segment, purpose: .compact)
            }
        }
        let number = items.fullestReservation
        let pools = items.segments.pools(of: number)
        let oldest = policies[number].policy.smallHasSurplus ? pools.small.oldest : pools.main.oldest
        return oldest == SegmentTable.none ? nil : Victim(segment: oldest, purpose: .evict)
    }

    /// Items that were stored while there was room are at the old end of their pool.
    private func chooseCompressible(_ items: inout ItemTable) -> Victim? {
        guard items.compressor.mode != .off, items.segments.freeCount > 0 else { return nil }
        let pools = items.segments.pools(of: items.fullestReservation)
        let (small, main) = (pools.small.oldest, pools.main.oldest)
        if items.compressStart(of: small) { return Victim(segment: small, purpose: .compress) }
        return items.compressStart(of: main) ? Victim(segment: main, purpose: .compress) : nil
    }

    /// A way to make room that loses less than evicting from `usual`, at the price of more work; or `usual`.
    ///
    /// - Parameter effort: the records that the write has cleaned without freeing a segment.
    private mutating func alternative(to usual: Victim, effort: Int, _ items: inout ItemTable, _ now: Now) -> Victim {
        guard effort < Self.effortMax, items.segments.freeCount > 0 else { return usual }
        let number = items.segments.rows[Int(usual.segment)].reservation
        let (small, main) = (
            items.segments.pools(of: number).small.oldest, items.segments.pools(of: number).main.oldest
        )
        if let next = chooseCompressible(&items) { return next }
        if let bytesMin = items.disk?.configuration.itemBytesMin {
            guard survey.hasLargeItems(items.segments, bytesMin: bytesMin) else { return usual }
            // The pool ends in a long run of items that stay.
            if effort >= Self.examinedMax, let segment = survey.findLargeItems(items.segments, bytesMin: bytesMin) {
                return Victim(segment: segment, purpose: .demote)
            }
            return Victim(segment: usual.segment, purpose: .evict, keptBytesBelow: bytesMin)
        }
        var next = usual
        if usual.segment == small, effort < Self.examinedMax,
            case (let smallAge?, let mainAge?) = items.segments.ages(of: number, now),
            policies[number].policy.growsSmall(smallAge: smallAge, mainAge: mainAge)
        {
            let keptAfter = items.segments.rows[Int(small)].openedAt
            next = Victim(segment: main, purpose: .evict, isOptional: true, keptAfter: keptAfter)
        }
        guard effort > 0 || items.segments.freeCount <= reserveCount else { return next }
        let segment = skipTinyItems(from: next.segment, items.segments)
        return Victim(segment: segment, purpose: .evict, isOptional: next.isOptional, keptAfter: next.keptAfter)
    }

    /// A run of tiny items frees nothing, so a write that waits passes over it. Returns a later segment of the pool that
    /// has others, or `oldest`.
    private func skipTinyItems(from oldest: UInt32, _ segments: SegmentTable) -> UInt32 {
        guard segments.rows[Int(oldest)].live > 0 else { return oldest }
        let number = segments.rows[Int(oldest)].reservation
        var (segment, distance) = (oldest, 0)
        while segment != SegmentTable.none {
            var hasOthers = false
            // Only at powers of two, so that a long run costs few cache misses.
            if distance.nonzeroBitCount <= 1, distance == 0 || !segments.rows[Int(segment)].isOpen {
                segments.visitFirst(Self.batchMax, of: segment) { record, _ in
                    hasOthers = record.kind == .chunk || !policies[number].policy.isTiny(bytes: record.plainByteCount)
                    return !hasOthers
                }
            }
            if hasOthers { return segment }
            (segment, distance) = (segments.rows[Int(segment)].next, distance + 1)
        }
        return oldest
    }

    private mutating func begin(_ next: Victim, _ items: inout ItemTable, _ now: Now) {
        if next.purpose == .evict, items.disk != nil {
            items.open.prepareStubs(items.layout.segmentBytes / 4, &items.segments, now: now)
        }
        victim = next
        items.segments.rows[Int(next.segment)].hasCursor = true
        if items.segments.rows[Int(next.segment)].isOpen { items.open.close(next.segment, &items.segments) }
    }

    private mutating func finish(_ segment: UInt32, _ items: inout ItemTable) {
        victim = nil
        items.segments.release(segment)
    }

    // MARK: Its records

    /// Cleans about `limit` records of the victim, and on until it has passed so many bytes. It stops at the victim's end.
    private mutating func clean(limit: Int, passing bytes: Int = 0, _ items: inout ItemTable, _ now: Now) {
        guard let start = victim?.offset else { return }
        var left = limit
        while let offset = victim?.offset, left > 0 || offset &- start < bytes {
            left -= cleanBatch(limit: left > 0 ? left : limit, sparesRead: true, &items, now)
        }
    }

    /// Cleans up to a batch of the victim's records. Returns the work, which is at least 1.
    private mutating func cleanBatch(limit: Int, sparesRead: Bool, _ items: inout ItemTable, _ now: Now) -> Int {
        guard let current = victim else { return 1 }
        let end = Int(items.segments.rows[Int(current.segment)].used)
        var (records, offset) = (0, current.offset)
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
                let hash =
                    record.kind == .chunk
                    ? ChunkRecord(record.raw).hash : record.isStub ? Stub(record).hash : items.hash(record.key)
                batch[count] = Work(location: location, hash: hash, bytes: bytes)
                items.index.prefetch(hash)
                records &+= bytes / Self.bytesPerRecord
                count &+= 1
            }
            for position in 0..<count {
                let purpose = batch[position].hash == sparedHash ? .compact : current.purpose
                switch items.segments.record(batch[position].location).kind {
                // Freed with an earlier record of the batch, because a value's chunks are removed together.
                case .filler: continue
                case .chunk: cleanChunk(batch[position], purpose, sparesRead, &items, now)
                case .item, .tombstone: cleanItem(batch[position], purpose, sparesRead, &items, now)
                }
            }
        }
        victim?.offset = offset
        if offset >= end { finish(current.segment, &items) }
        return records &+ 1
    }

    /// An eviction only moves the items of another reservation, which were written before the list changed.
    @inline(__always)
    private func purpose(
        _ purpose: Purpose,
        for work: Work,
        of reservation: Int,
        _ sparesRead: Bool,
        _ items: borrowing ItemTable
    ) -> Purpose {
        purpose == .evict && sparesRead && reservation != items.reservation(at: work.location) ? .compact : purpose
    }

    /// Whether an item survives an eviction from its segment.
    @inline(__always)
    private func stays(_ slot: UInt64, _ head: Record, _ reservation: Int, _ sparesRead: Bool) -> Bool {
        let isKept = policies[reservation].policy.keeps(
            frequency: Slot.frequency(slot),
            isMain: Slot.isMain(slot),
            bytes: head.plainByteCount
        )
        let isYoung = head.version >> 16 > victim?.keptAfter ?? .max
        return ((isKept || isYoung) && sparesRead) || (!head.isChunked && head.valueBytes < victim?.keptBytesBelow ?? 0)
    }

    /// Left in the small pool by a compaction, read items would form runs that are too long for one write to promote.
    private func destination(_ slot: UInt64, _ head: Record, _ reservation: Int, _ purpose: Purpose) -> Place {
        let isMain =
            purpose == .evict || Slot.isMain(slot)
            || policies[reservation].policy.isRead(frequency: Slot.frequency(slot), isMain: false)
        let pool: Slot.Kind = Slot.isStub(slot) ? .stub : isMain ? .main : .small
        return Place(pool: pool, reservation: reservation, expiry: head.expiry)
    }

    private mutating func cleanItem(
        _ work: Work,
        _ purpose: Purpose,
        _ sparesRead: Bool,
        _ items: inout ItemTable,
        _ now: Now
    ) {
        guard let slot = items.index.slot(work.hash, location: work.location) else {
            preconditionFailure("an item at \(work.location) is not in the index")
        }
        let (before, record) = (slot.pointee, items.record(slot.pointee))
        if items.isDead(record, work.hash, now) { return items.reap(slot, work.hash, now) }
        let number = items.reservation(of: record)
        let purpose = self.purpose(purpose, for: work, of: number, sparesRead, items)
        var frequency = Slot.frequency(before)
        if purpose == .demote, demote(slot, work.hash, &items, now) { return }
        if purpose == .evict {
            guard stays(before, record, number, sparesRead) else { return displace(slot, work.hash, &items, now) }
            let draw = EvictionPolicy.draw(hash: work.hash, version: record.version)
            frequency = policies[number].policy.keep(
                frequency: frequency,
                isMain: Slot.isMain(before),
                bytes: record.plainByteCount,
                draw: draw
            )
        }
        let place = destination(before, record, number, purpose)
        guard let location = move(work, of: record, to: place, purpose, &items, now) else {
            return displace(slot, work.hash, &items, now)
        }
        slot.pointee = Slot.moved(before, kind: place.pool, frequency: frequency, location: location)
    }

    /// A chunk is kept as long as its item. Evicting the item removes all of its chunks.
    private mutating func cleanChunk(
        _ work: Work,
        _ purpose: Purpose,
        _ sparesRead: Bool,
        _ items: inout ItemTable,
        _ now: Now
    ) {
        let part = ChunkRecord(items.segments.record(work.location).raw).index
        let slot = items.slot(ofChunk: work.location)
        let head = items.record(slot.pointee)
        if items.isDead(head, work.hash, now) { return items.reap(slot, work.hash, now) }
        if purpose == .demote, demote(slot, work.hash, &items, now) { return }
        let (isMain, number) = (Slot.isMain(slot.pointee), items.reservation(of: head))
        let purpose = self.purpose(purpose, for: work, of: number, sparesRead, items)
        let place = destination(slot.pointee, head, number, purpose)
        // The head's frequency changes when the head's own segment is cleaned.
        let isLeftBehind = isMain && items.segments.rows[Int(items.segments.segment(of: work.location))].role != .main
        guard purpose != .evict || (sparesRead && isLeftBehind) || stays(slot.pointee, head, number, sparesRead),
            let location = move(work, of: head, to: place, purpose, &items, now)
        else { return displace(slot, work.hash, &items, now) }
        head.setChunkLocation(part, location)
    }

    /// Moves a record to the end of a pool, and returns its new location. Nil if there is no room.
    private mutating func move(
        _ work: Work,
        of head: Record,
        to place: Place,
        _ purpose: Purpose,
        _ items: inout ItemTable,
        _ now: Now
    ) -> UInt64? {
        if items.segments.freeCount == 0 { _ = account.borrow(1, .urgent, for: &items) }
        var bytes = work.bytes
        if purpose == .compress || compresses(items) {
            items.compressRecord(at: work.location, of: head, hash: work.hash, for: place.pool)
            bytes = items.segments.record(work.location).byteCount
        }
        return items.move(work.location, bytes: bytes, to: place, now: now)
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

    /// Removes a live item for lack of room. An item from the small pool leaves a ghost.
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
        let (record, isMain) = (items.record(slot.pointee), Slot.isMain(slot.pointee))
        let number = items.reservation(at: Slot.location(slot.pointee))
        if !isMain { policies[number].ghosts.table.insert(hash) }
        if !record.isStub { policies[number].policy.noteEviction(hash, isMain: isMain, bytes: record.plainByteCount) }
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
