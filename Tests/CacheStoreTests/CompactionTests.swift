import ClusterCore
import TestSupport
import Testing

@testable import CacheStore

@Suite struct CompactionTests {
    @Test(arguments: [false, true])
    func `items that were removed fit again only if compaction is preferred`(isPreferred: Bool) {
        var shard = Shard(slices: 0..<Slice.count, configuration: StoreConfiguration(memoryBytes: 16 << 20))
        let now = Now(instant: Instant(nanoseconds: 1), unixMilliseconds: 1_800_000_000_000)
        let value = [UInt8](repeating: 1, count: 1000)
        func key(_ number: Int) -> [UInt8] { Array("key\(number)".utf8) }
        func put(_ number: Int) {
            key(number).withUnsafeBytes { key in
                value.withUnsafeBytes { value in
                    _ = shard.put(
                        ItemView(key: key, value: value, version: 1, unique: 1, hash: KeyHash.hash(key)),
                        now: now
                    )
                }
            }
        }
        var count = 0
        while shard.statistics.evictions == 0 {
            put(count)
            count += 1
        }
        // Too few for the usual compaction.
        let removed = stride(from: 0, to: count, by: 6)
        for number in removed { shard.remove(hash: KeyHash.hash(key(number))) }
        shard.prefersCompaction = isPreferred
        for number in removed { put(number) }
        let kept = Double(shard.statistics.items) / Double(count)
        #expect(isPreferred ? kept > 0.99 : kept < 0.9, "kept \(kept)")
    }

    /// Writes `k0`, `k1` and so on until the first eviction, and returns the numbers of those that are left.
    private func fill(_ bench: inout Bench, value: String) -> [Int] {
        var count = 0
        while bench.shard.statistics.evictions == 0 {
            _ = bench.run(Request(.set, "k\(count)", value))
            count += 1
        }
        return (0..<count).filter { bench.peeked("k\($0)") != nil }
    }

    private func remove(_ number: Int, _ bench: inout Bench) {
        let hash = Array("k\(number)".utf8).withUnsafeBytes { bench.shard.items.hash($0) }
        bench.shard.remove(hash: hash)
    }

    /// On a node of a cluster, evictions at other nodes leave segments with only the read items.
    @Test func `a flood of large values spares read items that compaction has brought together`() {
        var bench = Bench(configuration: StoreConfiguration(memoryBytes: 32 << 20))
        let numbers = fill(&bench, value: String(repeating: "v", count: 1000))
        let read = numbers.filter { $0 % 5 == 0 }
        for number in read { _ = bench.value("k\(number)") }
        for number in numbers where number % 5 != 0 { remove(number, &bench) }
        let large = String(repeating: "v", count: 500_000)
        // Overwriting the first values frees the segments between those of the read items.
        for (step, number) in (Array(0..<45) + Array(0..<150)).enumerated() {
            _ = bench.run(Request(.set, "large\(number)", large), at: 1_001_000 + 10 * UInt64(step))
        }
        let lost = read.count { bench.value("k\($0)") == nil }
        #expect(lost == 0)
    }

    @Test(.slow, arguments: [8, 12, 24])
    func `a long compaction does not make the next eviction take read items`(segments: Int) {
        var bench = Bench(configuration: StoreConfiguration(memoryBytes: 32 << 20))
        let numbers = fill(&bench, value: String(repeating: "v", count: 60))
        let read = numbers.prefix(10_000).filter { $0 % 10 == 0 }
        for number in read { _ = bench.value("k\(number)") }
        let inSegment = numbers.count / bench.shard.items.segments.smallCount
        for number in numbers.dropFirst(20_000).prefix(segments * inSegment) where number % 14 == 0 {
            remove(number, &bench)
        }
        bench.shard.prefersCompaction = true
        _ = bench.run(Request(.set, "large", String(repeating: "v", count: 500_000)))
        let lost = read.count { bench.value("k\($0)") == nil }
        #expect(lost == 0)
    }
}
