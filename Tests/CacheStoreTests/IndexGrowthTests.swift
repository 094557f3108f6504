import CacheStore
import ClusterCore
import Testing

/// A resync fills one slice after the other, so the split of an index page may leave one half without any slots.
@Suite struct IndexGrowthTests {
    enum Write: CaseIterable {
        case set, chunkedSet, replicated, tombstone
    }

    /// A page splits at 784 items.
    @Test(arguments: Write.allCases, 782...786)
    func `the first write to a slice finds room beside a filled slice`(_ write: Write, neighbors: Int) {
        let now = at(1_000_000)
        var bench = Bench(slices: 0..<4)
        let hasher = bench.hasher
        func keys(of slice: Int, count: Int) -> [String] {
            let all = (0...).lazy.map { "key\($0)" }
            return Array(all.filter { Slice.index(of: hasher(Array($0.utf8))) == slice }.prefix(count))
        }
        for key in keys(of: 0, count: neighbors) { _ = bench.run(Request(.set, key, "a")) }
        let key = keys(of: 1, count: 1)[0]
        let (bytes, version) = (Array(key.utf8), bench.version + 1)
        switch write {
        case .set: _ = bench.run(Request(.set, key, "a"))
        case .chunkedSet: _ = bench.run(Request(.set, key, String(repeating: "a", count: 10_000)))
        case .replicated:
            _ = put(Entry(key: bytes, version: version), into: &bench.shard, hash: hasher(bytes), now: now)
        case .tombstone: addTombstone(bytes, in: &bench.shard, hash: hasher(bytes), version: version, now: now)
        }
        let (stored, evictions, faults) = (bench.peeked(key), bench.shard.statistics.evictions, bench.shard.faults())
        #expect(stored?.version == version)
        #expect(stored?.isTombstone == (write == .tombstone))
        #expect(evictions == 0)
        #expect(faults.isEmpty)
    }
}
