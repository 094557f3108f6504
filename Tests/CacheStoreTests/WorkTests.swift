import ClusterCore
import TestSupport
import Testing

@testable import CacheStore

/// The cost of one call, in records visited and bytes moved, and the memory in use after a long run. The tests count
/// instead of timing, so results are the same on every machine.
@Suite struct WorkTests {
    /// How many records the cleaner may visit for one write while it stays ahead of the writes.
    private func step(_ bytes: Int) -> Int {
        // The last batch of sixteen may exceed the limit.
        Cleaner.stepRecords + Cleaner.passedPerByte.upperBound * bytes / Record.headerBytes + 16
    }

    @Test(.slow, arguments: [1, 8] as [Int])
    func `a store cleans a few records, whatever the sizes, and a segment at most`(megabytes: Int) {
        var random = Xoshiro256(seed: UInt64(megabytes))
        var bench = Bench(configuration: StoreConfiguration(memoryBytes: megabytes << 20))
        let layout = bench.shard.items.layout
        // Start with the smallest records, so that each segment holds as many as possible.
        let count = (megabytes << 20) / 50
        for number in 0..<count { _ = bench.run(Request(.set, "k\(number)", "v")) }
        let recordsInSegment = layout.segmentBytes / Record.headerBytes
        // With only a few records in a segment, a write may wait for a whole one. If a fifth leaves, that moves four more.
        let (stores, segmentsMax) = (3000, megabytes == 1 ? 5 : 3)
        for bytesMax in [20, 200, 2000, layout.recordBytesMax - 100] {
            var over = 0
            for _ in 0..<stores {
                var request = Request(.set, "k\(Int.random(in: 0..<2 * count, using: &random))")
                request.value = [UInt8](repeating: 1, count: Int.random(in: 0..<bytesMax, using: &random))
                let visited = bench.shard.cleaner.visitedRecords
                let moved = bench.shard.statistics.movedBytes
                _ = bench.run(request)
                _ = bench.value("k\(Int.random(in: 0..<count, using: &random))")
                let records = Int(bench.shard.cleaner.visitedRecords - visited)
                let step = step(request.value.count + 40)
                #expect(records <= step + recordsInSegment, "\(request.value.count) bytes of at most \(bytesMax)")
                #expect(Int(bench.shard.statistics.movedBytes - moved) <= segmentsMax * layout.segmentBytes)
                if records > step { over += 1 }
            }
            // If several open segments fill at once, one of the writes waits for a segment.
            #expect(over * 50 <= stores, "\(over) stores of at most \(bytesMax) bytes cleaned more than their step")
        }
        #expect(bench.shard.statistics.evictions > 0 && bench.shard.faults().isEmpty)
    }

    @Test func `where all items were read a store still ends after a bounded number of them`() {
        var bench = Bench(configuration: StoreConfiguration(memoryBytes: 2 << 20))
        let value = String(repeating: "v", count: 60)
        var most = 0
        for number in 0..<40_000 {
            let visited = bench.shard.cleaner.visitedRecords
            _ = bench.run(Request(.set, "k\(number)", value))
            for _ in 0..<4 { _ = bench.value("k\(number)") }
            most = max(most, Int(bench.shard.cleaner.visitedRecords - visited))
        }
        #expect(bench.shard.statistics.evictions > 0)
        let segment = bench.shard.items.layout.segmentBytes / Record.headerBytes
        #expect(most <= Cleaner.examinedMax + 2 * segment, "\(most) records for one store")
    }

    /// As on a node of a cluster, which has only some of the slices.
    @Test(arguments: [2, 8, 64] as [UInt64])
    func `items of a few slices lie near their buckets`(oneSliceIn: UInt64) {
        let hash: @Sendable (UnsafeRawBufferPointer) -> UInt64 = { key in
            let hash = KeyHash.hash(key)
            return (hash % (256 / oneSliceIn) * oneSliceIn) << 50 | KeyHash.mix(hash) >> 14
        }
        var shard = Shard(slices: 0..<256, configuration: StoreConfiguration(memoryBytes: 8 << 20), hash: hash)
        let count = 200 * 256 / Int(oneSliceIn)
        for number in 0..<count {
            let entry = Entry(key: Array("k\(number)".utf8), version: 1)
            _ = put(entry, into: &shard, hash: entry.key.withUnsafeBytes(hash), now: at(1_000_000))
        }
        let index = shard.items.index
        var distance = 0
        for page in (0..<index.pages.count).map({ index.pages[$0] }) {
            let buckets = page.pointee.bucketCount
            for bucket in 0..<buckets {
                let slots = UnsafeBufferPointer(start: index.bucket(bucket, of: page), count: HashIndex.bucketSlots)
                for slot in slots where slot != 0 {
                    distance += (bucket - index.bucketIndex(slot >> Slot.tagShift, in: page) + buckets) % buckets
                }
            }
        }
        #expect(shard.statistics.items == count)
        #expect(distance < count / 2, "\(count) items are \(distance) buckets away in all")
    }

    @Test func `housekeeping looks at no more than its budget`() {
        var bench = Bench(configuration: StoreConfiguration(memoryBytes: 8 << 20))
        for number in 0..<30_000 { _ = bench.run(Request(.set, "k\(number)", "value", expiry: 1060)) }
        var turns = 0
        while bench.shard.statistics.items > 0, turns < 10_000 {
            let visited = bench.shard.cleaner.visitedRecords
            bench.shard.advance(now: at(1_060_000), budget: 100)
            #expect(bench.shard.cleaner.visitedRecords - visited <= 100)
            turns += 1
        }
        #expect(bench.shard.statistics.items == 0 && turns >= 300)
    }

    /// Distributions of value sizes; each generation of overwrites uses one.
    private static let generations: [@Sendable (inout Xoshiro256) -> Int] = [
        { Int.random(in: 50...100, using: &$0) },
        { Int.random(in: 1...400, using: &$0) },
        { _ in 150 },
        { Bool.random(using: &$0) ? 20 : 300 },
        { 10 << Int.random(in: 0...5, using: &$0) },
        { Int.random(in: 0..<100, using: &$0) == 0 ? 3000 : 90 },
    ]

    @Test(.slow, arguments: [1, 2] as [UInt64])
    func `memory does not creep over many generations of overwrites with new sizes`(seed: UInt64) {
        var random = Xoshiro256(seed: seed)
        let configuration = StoreConfiguration(memoryBytes: 1 << 20)
        var bench = Bench(configuration: configuration)
        // More keys than fit, whatever their sizes.
        let count = 15_000
        var leastShare = 100
        var full = 0
        for generation in 0..<24 {
            let size = Self.generations[Int.random(in: 0..<Self.generations.count, using: &random)]
            // Overwrite in key order or at random, and leave some keys unchanged.
            let isInOrder = Bool.random(using: &random)
            let evictions = bench.shard.statistics.evictions
            for turn in 0..<count / 2 {
                let number =
                    isInOrder ? (turn + generation * count / 2) % count : Int.random(in: 0..<count, using: &random)
                let value = String(repeating: "v", count: size(&random))
                _ = bench.run(Request(.set, "k\(number)", value))
                if turn % 3 == 0 { _ = bench.value("k\(Int.random(in: 0..<count, using: &random))") }
            }
            let statistics = bench.shard.statistics
            let label = Comment(rawValue: "seed \(seed), generation \(generation)")
            #expect(statistics.memoryUsedBytes <= configuration.memoryBytes, label)
            // Overhead matters only while items are being evicted.
            guard statistics.evictions > evictions else { continue }
            let held = statistics.bytes + statistics.indexBytes + configuration.fixedBytes(sliceCount: 1)
            leastShare = min(leastShare, held * 100 / configuration.memoryBytes)
            full += 1
        }
        #expect(full > 12 && leastShare >= Self.liveShareMin, "seed \(seed): \(leastShare) %")
        #expect(bench.shard.statistics.movedBytes > 0 && bench.shard.faults().isEmpty)
    }

    /// The minimum percentage of a full store's memory that items and their index take.
    private static let liveShareMin = 70
}
