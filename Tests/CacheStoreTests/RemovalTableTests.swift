import ClusterCore
import Testing

@testable import CacheStore

extension Bench {
    fileprivate mutating func removal(_ key: String, at time: UInt64) -> Removal? {
        let (bytes, hash) = (Array(key.utf8), hasher(Array(key.utf8)))
        return bytes.withUnsafeBytes { shard.lastRemoval(hash: hash, key: $0, now: at(time)) }
    }

    /// Frees all dead items and the rules that hide them.
    fileprivate mutating func sweep(at time: UInt64) {
        var sweep = FlushSweep()
        while sweep.advance(&shard, budget: 100, lost: { _ in }) != nil {}
        sweep.confirm(&shard, records: nil)
        for _ in 0..<10 { shard.advance(now: at(time), budget: 1000) }
    }
}

@Suite struct RemovalTableTests {
    enum Flush: CaseIterable {
        case slice, delayed, tenant, prefix
    }

    @Test(arguments: Flush.allCases)
    func `a flush and an expiry keep their own times through the sweep, and the earlier one counts`(_ flush: Flush) {
        var bench = Bench()
        _ = bench.answer(Request(.set, "k:early", "v", expiry: 1005))
        _ = bench.answer(Request(.set, "k:late", "v", expiry: 1015))
        _ = bench.answer(Request(.set, "k:lasting", "v"))
        let version: UInt64 = 1_010_000 << 16
        switch flush {
        case .slice: bench.shard.flush(slice: 5, version: version)
        case .delayed: bench.shard.scheduleFlush(slice: 5, atUnixMilliseconds: 1_010_000)
        case .tenant: bench.shard.flush(slice: 5, tenant: 0, version: version)
        case .prefix:
            bench.shard.flush(slice: 5, by: FlushRule(filter: FlushFilter(prefixes: ["k:"]), version: version))
        }
        let expected = [Removal(.expired, at: 1005), Removal(.flushed, at: 1010), Removal(.flushed, at: 1010), nil]
        let keys = ["k:early", "k:late", "k:lasting", "k:never"]
        let before = keys.map { bench.removal($0, at: 1_020_000) }
        bench.sweep(at: 1_100_000)
        let (after, count) = (keys.map { bench.removal($0, at: 1_200_000) }, bench.shard.statistics.items)
        #expect(before == expected && after == expected && count == 0, "\(before), \(after)")
    }

    @Test func `a shortened item keeps that reason through the sweep, unless it was written again`() {
        var bench = Bench()
        for key in ["a", "b"] {
            _ = bench.answer(Request(.set, key, "v", expiry: 1005))
            let hash = bench.hasher(Array(key.utf8))
            bench.shard.removals.record(Removal(.shortened, at: 1005), hash: hash, tenant: 0)
        }
        _ = bench.answer(Request(.set, "b", "w", expiry: 1008))
        let expected: [Removal?] = [Removal(.shortened, at: 1005), Removal(.expired, at: 1008)]
        let before = ["a", "b"].map { bench.removal($0, at: 1_020_000) }
        bench.sweep(at: 1_100_000)
        let after = ["a", "b"].map { bench.removal($0, at: 1_200_000) }
        #expect(before == expected && after == expected, "\(before), \(after)")
    }

    @Test(arguments: RemovalReason.allCases.filter { $0 != .unknown })
    func `every reason is found with its time`(_ reason: RemovalReason) {
        var bench = Bench()
        let (removal, hash) = (Removal(reason, at: 1_800_000_000), bench.hasher(Array("a".utf8)))
        bench.shard.removals.record(removal, hash: hash, tenant: 0)
        let found = bench.removal("a", at: 1_800_000_009_000)
        #expect(found == removal)
    }

    @Test func `a key that was written again no longer has its earlier reason`() {
        var bench = Bench()
        _ = bench.answer(Request(.set, "a", "v", expiry: 1005))
        _ = bench.answer(Request(.set, "a", "w"), at: 1_010_000)
        let present = bench.removal("a", at: 1_010_000)
        _ = bench.shard.drop(slice: 5, limit: 10)
        let dropped = bench.removal("a", at: 1_010_000)
        #expect(present == nil && dropped == nil)
    }

    @Test func `an item that was dead at a resync by inventory gives no reason, also after the sweep`() {
        var bench = Bench()
        _ = bench.answer(Request(.set, "dead", "v", expiry: 1005))
        _ = bench.answer(Request(.set, "live", "v", expiry: 1015))
        let resyncedAt = at(1_010_000)
        bench.shard.removals.forget(slice: 5, resyncedAt: resyncedAt)
        let before = ["dead", "live"].map { bench.removal($0, at: 1_020_000) }
        bench.sweep(at: 1_100_000)
        let after = ["dead", "live"].map { bench.removal($0, at: 1_200_000) }
        #expect(before == [nil, Removal(.expired, at: 1015)] && after == before)
    }

    @Test func `an empty start stands for all keys of its slice, but for later removals`() {
        var bench = Bench()
        let hashes = ["before", "after"].map { bench.hasher(Array($0.utf8)) }
        bench.shard.removals.record(Removal(.deleted, at: 1000), hash: hashes[0], tenant: 0)
        bench.shard.removals.forget(slice: 5)
        let forgotten = bench.removal("before", at: 1_000_000)
        bench.shard.removals.noteEmptyStart(of: 5, now: at(1_000_000))
        bench.shard.removals.record(Removal(.deleted, at: 1000), hash: hashes[1], tenant: 0)
        let found = ["before", "after"].map { bench.removal($0, at: 1_001_000) }
        #expect(forgotten == nil && found == [Removal(.lost, at: 1000), Removal(.deleted, at: 1000)])
        for time in [1_001_000, 1_001_000 + 1000 * UInt64(RemovalTable.lostSeconds)] {
            Array("before".utf8).withUnsafeBytes { bench.shard.countMisses(1, hash: hashes[0], key: $0, now: at(time)) }
        }
        let counts = bench.shard.removals.missCounts()
        #expect(counts[0, .lost] == 1 && counts[0, .unknown] == 1)
    }

    @Test func `a miss counts under the reason that it had, although a refill follows at once`() {
        var bench = Bench()
        let keys = (0..<1500).map { "k\($0)" }
        for key in keys { _ = bench.answer(Request(.set, key, String(repeating: "v", count: 1000))) }
        var missCount: UInt64 = 0
        for key in keys.prefix(200) where bench.peeked(key) == nil {
            let (bytes, hash) = (Array(key.utf8), bench.hasher(Array(key.utf8)))
            bytes.withUnsafeBytes { bench.shard.countMisses(1, hash: hash, key: $0, now: at(1_000_000)) }
            _ = bench.answer(Request(.set, key, "v"))
            missCount += 1
        }
        let counts = bench.shard.removals.missCounts()
        #expect(missCount > 100 && counts[0, .evicted] > missCount * 9 / 10, "\(counts) of \(missCount)")
        #expect(counts[0, .evicted] + counts[0, .unknown] == missCount)
    }

    /// Records removals at a steady rate. Returns for each tenant the share of those after `since` that are found.
    private func foundShares(perMinute rate: Int, minutes: Int, since: Int, tenant: (Int) -> UInt32) -> [UInt32: Double]
    {
        let store = TestStore(StoreConfiguration(memoryBytes: 16 << 20), shards: 4)
        func removal(_ number: Int) -> Removal { Removal(.evicted, at: UInt32(1_000_000 + number * 60 / rate)) }
        var counts: [UInt32: (found: Double, all: Double)] = [:]
        for number in 0..<(rate * minutes) {
            let hash = KeyHash.mix(UInt64(number) + 1)
            store.shard(of: Slice.index(of: hash)).pointee.removals.record(
                removal(number),
                hash: hash,
                tenant: tenant(number)
            )
        }
        for number in (rate * since)..<(rate * minutes) {
            let hash = KeyHash.mix(UInt64(number) + 1)
            let found = store.shard(of: Slice.index(of: hash)).pointee.removals.find(hash, now: at(1_010_000_000))
            counts[tenant(number), default: (0, 0)].all += 1
            if found == removal(number) { counts[tenant(number), default: (0, 0)].found += 1 }
        }
        return counts.mapValues { $0.found / $0.all }
    }

    /// A 64th of 1 GiB and of 1,000 removals a second. The first tenant has `busyPercent` of them, and 100 share the rest.
    @Test(arguments: [100, 80, 0])
    func `95 percent of the removals of ten minutes are found`(busyPercent: Int) {
        let shares = foundShares(perMinute: 938, minutes: 60, since: 50) {
            $0 % 100 < busyPercent ? 0 : UInt32(1 + $0 / 100 % 100)
        }
        let others = shares.filter { $0.key != 0 }.values
        let share =
            (shares[0, default: 0] * Double(busyPercent) + others.reduce(0, +) / Double(max(1, others.count))
                * Double(100 - busyPercent))
        print("with a tenant of \(busyPercent)%, \(share)% are found")
        #expect(share > 95)
    }

    @Test func `a flood does not erase the removals of a quiet tenant`() {
        let shares = foundShares(perMinute: 6000, minutes: 15, since: 0) { $0 % 500 == 0 ? 2 : 1 }
        #expect(shares[2, default: 0] > 0.95 && shares[1, default: 1] < 0.3, "\(shares)")
    }

    @Test(arguments: [(1 << 20, Int.max, 500...500), (1 << 20, 0, 140...163), (2 << 20, Int.max, 0...0)])
    func `an image keeps the newest removals that fit, for a table of the same size`(
        memoryBytes: Int,
        bytesMax: Int,
        keptCounts: ClosedRange<Int>
    ) throws {
        var old = Bench()
        var new = Bench(configuration: StoreConfiguration(memoryBytes: memoryBytes))
        let keys = (0..<500).map { "k\($0)" }
        old.shard.removals.noteEmptyStart(of: 5, now: at(900_000))
        old.shard.removals.forget(slice: 5)
        for key in keys {
            old.shard.removals.record(Removal(.deleted, at: 1000), hash: old.hasher(Array(key.utf8)), tenant: 0)
        }
        let had = keys.count { old.removal($0, at: 1_000_000)?.reason == .deleted }
        try ByteReader.read(old.shard.removals.image(bytesMax: bytesMax)) { reader throws(MalformedBytes) in
            try new.shard.removals.restore(&reader)
        }
        let found = keys.map { new.removal($0, at: 1_000_000) }
        let kept = found.count { $0 == Removal(.deleted, at: 1000) }
        #expect(keptCounts.contains(kept == had ? 500 : kept) && had > 490, "\(kept) of \(had)")
        #expect(found.count { $0 == Removal(.lost, at: 900) } == 500 - kept)
        #expect((found.last??.reason == .deleted) == (kept > 0))
    }

    @Test func `a full store without a removal table opens whole, and makes room for one when it evicts`() throws {
        let (configuration, value) = (
            StoreConfiguration(memoryBytes: 8 << 20, itemBytesMax: 4096), [UInt8](repeating: 1, count: 900)
        )
        var larger = configuration
        larger.memoryBytes += configuration.memoryBytes / 100
        let old = TestStore(larger, shards: 2)
        for number in 0..<9000 { old.set(TestStore.hash(number, in: [Slice.count - 1, 0]), value) }
        let (layout, shards) = (old.pool.layout, try old.image.encodedAndDecoded().shards)
        let image = StoreImage(layout: layout, memoryBytes: 8 << 20, capacity: old.pool.capacity, shards: shards)
        let new = TestStore(configuration, shards: 2, memory: old.memory, image: image)
        let allowed = configuration.blockCount(layout, sliceCount: Slice.count)
        for _ in 0..<20 { new.tick() }
        #expect(new.statistics.items == old.statistics.items && new.pool.capacity > allowed)
        for number in 9000..<9500 {
            new.set(TestStore.hash(number, in: [Slice.count - 1, 0]), value)
            if number % 10 == 0 { new.tick() }
        }
        #expect(new.pool.capacity == allowed && new.memory.byteCount == layout.offset(of: allowed))
        #expect(new.statistics.items > old.statistics.items * 95 / 100 && new.faults() == [])
    }
}
