import ClusterCore
import Testing

@testable import CacheStore

extension TieredStore {
    /// A store with about 128 KiB of memory for items, and regions of 32 KiB.
    convenience init(regions: Int, seed: UInt64 = 1, _ change: (inout DiskConfiguration) -> Void = { _ in }) {
        var settings = DiskConfiguration(regionCount: regions, regionBytes: 32 << 10, bufferBytes: 64 << 10)
        change(&settings)
        self.init(settings, segments: 32, seed: seed)
    }

    static func hash(_ number: Int) -> UInt64 { TestStore.hash(number, in: [1, 2, 3]) }

    static func value(_ number: Int, bytes: Int = 900) -> [UInt8] {
        Array(repeating: UInt8(truncatingIfNeeded: number), count: bytes)
    }

    /// Stores items, at a pace that the disk keeps up with.
    func fill(_ numbers: Range<Int>, bytes: Int = 900, hash: (Int) -> UInt64 = TieredStore.hash) {
        for number in numbers {
            store.set(hash(number), Self.value(number, bytes: bytes))
            // Several shards need the balancer.
            if store.count > 1 { store.tick() } else { store.time += 1 }
            settle()
        }
    }

    func demoteAll() {
        store.time += 1
        for _ in 0..<20 {
            for shard in 0..<store.count { store.shards[shard].demoteItems(olderThan: 0, now: now) }
            log.flush()
            writeAll()
        }
    }

    /// Those of the items that are there, with the right value.
    func intact(_ numbers: Range<Int>, bytes: Int = 900) -> [Int] {
        numbers.filter { number in
            guard let value = entry(withUnsafeBytes(of: Self.hash(number)) { Array($0) })?.value else { return false }
            let isRight = value == Self.value(number, bytes: bytes)
            #expect(isRight, "item \(number) has another value")
            return true
        }
    }

    /// A client's read.
    func read(_ number: Int) {
        let (hash, shard) = (Self.hash(number), shard(Self.hash(number)))
        if withUnsafeBytes(of: hash, { shard.pointee.find(hash: hash, key: $0, now: now) != nil }) { return }
        withRecord(hash) { shard.pointee.noteRead(of: $0, now: now) }
    }
}

/// Individual rules of the disk tier. DiskModelTests covers them in combination.
@Suite struct DiskTierTests {
    private func hash(_ number: Int) -> UInt64 { TieredStore.hash(number) }

    // MARK: The write budget

    @Test func `with the same budget left, all nodes refuse the same items, and unread ones first`() {
        func admitted(left: Int, frequency: UInt8 = 0) -> Set<Int> {
            var budget = WriteBudget(bytesPerDay: 4000)
            budget.spend(4000 - left)
            let empty = UnsafeRawBufferPointer(start: nil, count: 0)
            return Set(0..<1000).filter {
                budget.admits(
                    ItemView(key: empty, value: empty, version: 9, unique: 9, hash: hash($0), frequency: frequency)
                )
            }
        }
        #expect(admitted(left: 1000).count == 1000 && admitted(left: 0).isEmpty)
        #expect((400..<600).contains(admitted(left: 500).count))
        #expect(admitted(left: 400).isStrictSubset(of: admitted(left: 500)))
        #expect(admitted(left: 1, frequency: 1).count == 1000 && admitted(left: 0, frequency: 1).isEmpty)
    }

    @Test func `the budget limits the writes, outlasts a restart, and returns within a day`() throws {
        let tiers = [1, 2].map { TieredStore(regions: 64, seed: $0) { $0.writeBudgetBytes = 200_000 } }
        for tier in tiers { tier.fill(0..<800) }
        let (tier, statistics) = (tiers[0], tiers[0].diskStatistics)
        #expect((150_000...201_000).contains(statistics.demotedBytes) && statistics.budgetRefusals > 300)
        #expect(tier.takeEvictions().count == statistics.budgetRefusals)
        #expect(tier.intact(0..<800) == tiers[1].intact(0..<800))
        try tier.restart()
        #expect(tier.diskStatistics.budgetLeftBytes == statistics.budgetLeftBytes)
        tier.store.time += 43_200_000
        tier.settle()
        #expect((99_000...110_000).contains(tier.diskStatistics.budgetLeftBytes ?? 0))
    }

    @Test func `a resync is exempt from the budget`() {
        let tier = TieredStore(regions: 64) { $0.writeBudgetBytes = 10_000 }
        tier.store.shards[0].prefersCompaction = true
        tier.fill(0..<500)
        #expect(tier.intact(0..<500).count == 500)
        #expect(tier.diskStatistics.resyncBytes > 300_000 && tier.diskStatistics.budgetLeftBytes == 10_000)
    }

    // MARK: A slow or failing disk

    @Test(arguments: [DiskStatistics.State.stalled, .failing])
    func `a disk that stalls or fails throttles nobody, and loses nothing that it has taken`(
        state: DiskStatistics.State
    ) {
        let tier = TieredStore(regions: 64)
        var (count, pressures) = (0, [DiskLog.Pressure]())
        while pressures.last != .severe, count < 1000 {
            tier.store.set(hash(count), TieredStore.value(count))
            count += 1
            let pressure = tier.log.pressure(now: tier.now.instant)
            if pressure != pressures.last { pressures.append(pressure) }
        }
        #expect(pressures == [.none, .high, .severe] && tier.store.statistics.evictions == 0)
        tier.store.time += DiskLog.stallMilliseconds - 1
        #expect(tier.log.pressure(now: tier.now.instant) == .severe && tier.diskStatistics.state == .working)
        if state == .stalled { tier.store.time += 1 }
        for _ in 0..<2 where state == .failing { tier.disk.advanceWriter(of: tier.log, .failed, now: tier.now) }
        #expect(tier.log.pressure(now: tier.now.instant) == .none && tier.diskStatistics.state == state)
        for number in count..<500 { #expect(tier.store.set(hash(number), TieredStore.value(number))) }
        let evictions = tier.takeEvictions().count
        #expect(evictions > 200 && evictions == tier.diskStatistics.fullRefusals)
        tier.settle()
        #expect(tier.diskStatistics.state == .working && tier.intact(0..<500).count == 500 - evictions)
    }

    @Test func `an idle disk is not taken for a stalled one when a burst begins`() {
        let tier = TieredStore(regions: 64)
        tier.fill(0..<200)
        tier.store.time += 60_000
        for number in 200..<270 { tier.store.set(hash(number), TieredStore.value(number)) }
        #expect(tier.log.pressure(now: tier.now.instant) != .none)
    }

    @Test func `a hung read abandons its batch, and a pause of the process does not`() throws {
        let tier = TieredStore(regions: 64)
        tier.fill(0..<300)
        let items = [0, 100].compactMap { tier.diskItem(hash($0)) }
        let batch = DiskBatch(items, of: tier.log)
        tier.reads.add(batch)
        tier.clean()
        try #require(tier.flights.count == 2)
        tier.finishRead(at: 0)
        tier.store.time += 60_000
        tier.clean()
        #expect(!batch.isComplete)
        for _ in 0..<(DiskBatchQueue.timeoutMilliseconds / 100) {
            tier.store.time += 100
            tier.clean()
        }
        #expect(batch.isComplete && batch.isAbandoned && batch.unreadable.isEmpty)
        tier.finishRead(at: 0)
        #expect(items.map { batch[$0.hash] != nil } == [true, false])
        #expect(tier.intact(0..<300).count == 300)
    }

    @Test func `a region with an unreadable summary is freed, and its items are reported as missing`() throws {
        let tier = TieredStore(regions: 16)
        tier.fill(0..<300)
        let (settings, region) = (tier.log.configuration, try #require(tier.log.regions.oldest))
        let hashes = tier.store.stubs.filter { settings.region(at: $0.range.lowerBound) == region }.map(\.hash)
        tier.disk.file[RegionSummary.range(ofRegion: region, recordCount: 1, settings).lowerBound] ^= 1
        tier.fill(300..<600)
        let missing = tier.takeEvictions().filter { $0.version == Eviction.unknownVersion }
        #expect(missing.map(\.hash).sorted() == hashes.sorted() && hashes.count > 10)
        #expect(tier.diskStatistics.lostRegions == 1 && tier.log.lostRegions.isEmpty)
        #expect(tier.store.faults() == [])
    }

    /// Stores values under one key until a record lands at the position of the first.
    private func reusePlace(_ tier: TieredStore) throws -> (item: DiskItem, bytes: [UInt8], file: [UInt8]) {
        func store(_ number: Int) throws -> DiskItem {
            tier.store.set(hash(0), TieredStore.value(number))
            tier.demoteAll()
            return try #require(tier.diskItem(hash(0)))
        }
        let first = try store(1)
        let old = (first, try #require(tier.bytes(of: first)), tier.disk.file)
        for _ in 0..<100 where try store(0).range == first.range { return old }
        throw DiskModelRun.Mismatch(description: "the place is not used again")
    }

    @Test(arguments: [false, true])
    func `a lost write does not expose an older record in the same place`(isOff: Bool) throws {
        let settings = DiskConfiguration(regionCount: 8, regionBytes: 16 << 10, bufferBytes: 16 << 10)
        let tier = TieredStore(settings, segments: 32, rules: isOff ? .without(\.checksRecordPositions) : .all)
        tier.disk.file = try reusePlace(tier).file
        #expect(tier.entry(withUnsafeBytes(of: hash(0)) { Array($0) })?.value == (isOff ? TieredStore.value(1) : nil))
    }

    @Test func `a late read or copy leaves a newer record in the same place alone`() throws {
        let tier = TieredStore(regions: 8)
        let old = try reusePlace(tier)
        _ = tier.finishRead(of: old.item, old.bytes) {
            tier.shard(hash(0)).pointee.rewrite($0, isAged: false, now: tier.now)
        }
        #expect(tier.intact(0..<1) == [0])
        #expect(tier.finishRead(of: old.item, tier.disk.read(old.item.range)) { _ in true } == nil)
        #expect(tier.intact(0..<1) == [0])
    }

    @Test func `a late read does not undo a change that has since moved from the stub to a new record`() throws {
        let (tier, key) = (TieredStore(regions: 8), withUnsafeBytes(of: hash(0)) { Array($0) })
        tier.fill(0..<1)
        tier.demoteAll()
        var entry = try #require(tier.entry(key))
        let (before, version) = (entry.version, tier.store.nextVersion())
        (entry.version, entry.unique) = (version, version)
        alter(entry, from: before, in: &tier.shard(hash(0)).pointee, hash: hash(0), now: tier.now)
        let item = try #require(tier.diskItem(hash(0)))
        let bytes = tier.bytes(of: item)
        tier.withRecord(hash(0)) { tier.shard(hash(0)).pointee.promote($0, now: tier.now) }
        tier.demoteAll()
        let late = tier.finishRead(of: item, bytes) { tier.shard(hash(0)).pointee.item(in: $0, now: tier.now)?.unique }
        #expect(late == nil && tier.diskItem(hash(0)) != nil && tier.entry(key) == entry)
    }

    // MARK: Which tier holds an item

    @Test func `items below the least size are evicted`() {
        let tier = TieredStore(
            DiskConfiguration(regionCount: 64, regionBytes: 16 << 10, bufferBytes: 64 << 10),
            segments: 32
        )
        tier.fill(0..<1000, bytes: 255)
        #expect(tier.store.statistics.demotions == 0 && tier.store.statistics.evictions > 0)
        tier.fill(1000..<2000, bytes: 256)
        #expect(tier.intact(1000..<2000, bytes: 256).count == 1000)
    }

    @Test func `stubs and their slots take at most half of the memory`() {
        let tier = TieredStore(regions: 64) { $0.itemBytesMin = 1 }
        let half = tier.store.pool.capacity * tier.store.pool.layout.segmentBytes / 2
        var most = 0
        for start in stride(from: 0, to: 6000, by: 50) {
            tier.fill(start..<(start + 50), bytes: 200)
            most = max(most, tier.store.statistics.stubBytes + 11 * tier.store.statistics.diskItems)
        }
        #expect((half * 9 / 10...half * 21 / 20).contains(most))
        #expect(tier.diskStatistics.isIndexFull && tier.diskStatistics.indexBytesMax == half)
        #expect(tier.diskStatistics.usedBytes < tier.diskStatistics.sizeBytes / 2)
        #expect(tier.intact(4800..<6000, bytes: 200).count == 1200 && tier.store.faults() == [])
    }

    @Test func `without the cleaner, stubs give way to new items`() {
        let tier = TieredStore(regions: 128) { $0.itemBytesMin = 1 }
        for number in 0..<10_000 {
            #expect(tier.store.set(hash(number), TieredStore.value(number, bytes: 200)), "item \(number)")
            tier.writeAll()
        }
        #expect(tier.store.statistics.diskEvictions > 0 && tier.diskStatistics.fullRefusals == 0)
        #expect(tier.intact(9000..<10_000, bytes: 200).count == 1000 && tier.store.faults() == [])
    }

    @Test func `a second hit soon after the first promotes an item`() {
        let tier = TieredStore(regions: 64)
        tier.fill(0..<1000)
        tier.read(0)
        #expect(tier.diskItem(hash(0)) != nil)
        for number in [1, 2, 0] { tier.read(number) }
        #expect(tier.diskItem(hash(0)) == nil && tier.intact(0..<1000).count == 1000)
        #expect(tier.store.statistics.promotions == 1 && tier.store.statistics.diskHits == 4)
    }

    @Test func `evenly spread reads promote few items`() {
        let tier = TieredStore(regions: 64)
        tier.fill(0..<1000)
        var random = Xoshiro256(seed: 1)
        for _ in 0..<5000 {
            tier.read(Int.random(in: 0..<1000, using: &random))
            tier.settle()
        }
        let statistics = tier.store.statistics
        #expect(statistics.diskHits > 4000 && statistics.promotions < statistics.diskHits / 25)
    }

    @Test func `a full disk evicts the oldest items that were not read`() {
        let tier = TieredStore(regions: 28)
        tier.fill(0..<500)
        let read = Array(stride(from: 0, to: 200, by: 5))
        for number in read { tier.read(number) }
        tier.fill(500..<900)
        #expect(tier.intact(0..<200) == read)
        #expect(tier.intact(500..<900).count == 400)
    }

    @Test(arguments: [false, true])
    func `regions that restarts or short writes leave nearly empty cause no eviction`(restarts: Bool) throws {
        let tier = TieredStore(regions: 8)
        for number in 0..<40 {
            tier.fill(number..<(number + 1), bytes: 300)
            tier.demoteAll()
            if restarts { try tier.restart() }
            tier.settle()
        }
        #expect(tier.store.stubs.count == 40)
        #expect(tier.intact(0..<40, bytes: 300).count == 40)
    }

    @Test func `disk space follows the slices`() {
        let tier = TieredStore(
            DiskConfiguration(regionCount: 50, regionBytes: 32 << 10, bufferBytes: 64 << 10),
            segments: 64,
            shards: 4
        )
        for slice in [0, Slice.count - 1] {
            tier.fill(0..<900) { TestStore.hash($0, in: [slice]) }
            #expect(tier.store.shard(of: slice).pointee.statistics.items == 900)
            #expect(tier.diskStatistics.usedBytes > tier.diskStatistics.sizeBytes / 3 * 2)
            while !tier.store.shard(of: slice).pointee.drop(slice: slice, limit: 100) {}
            #expect(tier.diskStatistics.liveBytes == 0)
        }
        #expect(tier.store.statistics.evictions == 0 && tier.diskStatistics.copiedBytes == 0)
    }

    @Test func `a shard that fills late gets memory for its stubs from a full one`() {
        let settings = DiskConfiguration(regionCount: 100, regionBytes: 32 << 10, bufferBytes: 128 << 10)
        let tier = TieredStore(settings, segments: 128, shards: 4)
        for slice in [0, Slice.count - 1] { tier.fill(0..<2000, bytes: 400) { TestStore.hash($0, in: [slice]) } }
        #expect(tier.store.statistics.items == 4000 && tier.store.faults() == [])
    }

    @Test func `an item that is too large for a region is evicted`() throws {
        let tier = TieredStore(regions: 16)
        var next = tier.configuration
        next.itemBytesMax = 20_000
        try tier.restart(next)
        let largest = tier.log.configuration.recordBytesMax - DiskRecord.headerBytes - 8
        tier.fill(0..<1, bytes: largest)
        tier.fill(1..<2, bytes: largest + 1)
        tier.fill(2..<150)
        #expect(tier.diskItem(hash(0)) != nil && tier.intact(0..<1, bytes: largest) == [0])
        #expect(tier.takeEvictions().map(\.hash) == [hash(1)] && tier.diskStatistics.sizeRefusals == 1)
    }

    @Test func `an item that must move for a change is not demoted meanwhile`() {
        let tier = TieredStore(regions: 128)
        // The oldest items in memory are the next to be demoted.
        for number in 0..<1500 {
            tier.fill(number..<(number + 1))
            guard let oldest = (max(0, number - 150)...number).first(where: { tier.diskItem(hash($0)) == nil }) else {
                continue
            }
            var request = Request(.metaGet, withUnsafeBytes(of: hash(oldest)) { Array($0) })
            (request.parameters.options, request.expiry) = ([.touches, .leavesNoTrace], number % 2 == 0 ? 0 : .max - 1)
            let version = tier.store.nextVersion()
            let result = apply(request, to: &tier.store.shards[0], hash: hash(oldest), version: version, now: tier.now)
            guard result.answer == .miss else { continue }
            Issue.record("item \(oldest) is missed")
            return
        }
        #expect(tier.intact(0..<1500).count == 1500)
    }

    // MARK: Starts

    enum Change: CaseIterable {
        case oldCopy, truncated, otherRegions, turnedOff
    }

    @Test(arguments: Change.allCases)
    func `with another file, a restart keeps only the items in memory`(change: Change) throws {
        let tier = TieredStore(regions: 32)
        tier.fill(0..<300)
        let old = tier.disk.file
        tier.fill(300..<500)
        let inMemory = (0..<500).filter { tier.diskItem(hash($0)) == nil }
        var next = tier.configuration
        if change == .otherRegions {
            next.disk = DiskConfiguration(regionCount: 16, regionBytes: 64 << 10, bufferBytes: 64 << 10)
        }
        if change == .turnedOff { next.disk = nil }
        try tier.restart(next) {
            if change == .oldCopy { tier.disk.file = old }
            if change == .truncated { tier.disk.file.removeLast(old.count * 3 / 4) }
        }
        #expect(tier.store.pool.hasLostDisk && tier.intact(0..<500) == inMemory && tier.store.faults() == [])
    }

    @Test func `a recovery takes only the newest branch, and nothing of a discarded store or of another node`() {
        let tier = TieredStore(regions: 32)
        let fork = DiskLabel(branch: 8, appliedIndex: 3)
        tier.fill(0..<100)
        tier.demoteAll()
        tier.log.setLabel(fork)
        tier.fill(100..<200)
        tier.demoteAll()
        tier.log.setLabel(nil)
        tier.writeAll()
        let file = tier.disk.file
        #expect(tier.crash() == fork && tier.intact(0..<200) == Array(100..<200))
        tier.log.disown()
        tier.writeAll()
        #expect(tier.crash() == nil && tier.store.statistics.items == 0)
        tier.disk.file = file
        #expect(tier.crash(as: NodeID(high: 1, low: 3)) == nil && tier.store.statistics.items == 0)
    }
}
