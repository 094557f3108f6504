import CacheStore
import ClusterCore
import Testing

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
}
