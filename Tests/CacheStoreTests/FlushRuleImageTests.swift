import ClusterCore
import Testing

@testable import CacheStore

@Suite struct FlushRuleImageTests {
    /// With a much smaller memory the items are copied into a new store, which has other shards.
    @Test(arguments: [64 << 20, 4 << 20])
    func `rules outlast a restart, and are then swept in bounded steps`(memoryBytes: Int) throws {
        let old = TestStore(StoreConfiguration(memoryBytes: 64 << 20), shards: 2, hash: { KeyHash.hash($0) })
        let keys = (0..<600).map { Array("\($0 % 3):\($0)".utf8) }
        for key in keys {
            let hash = KeyHash.hash(key)
            key.withUnsafeBytes { key in
                let item = ItemView(key: key, value: key, version: 10, unique: 10, hash: hash)
                _ = old.shard(of: Slice.index(of: hash)).pointee.put(item, now: old.now)
            }
        }
        // The second rule is older than the items.
        let rules = [
            FlushRule(filter: FlushFilter(prefixes: ["0:"]), version: 10),
            FlushRule(filter: FlushFilter(prefixes: ["1:"]), version: 9),
        ]
        for slice in Set(keys.map { Slice.index(of: KeyHash.hash($0)) }) {
            for rule in rules { old.shard(of: slice).pointee.flush(slice: slice, by: rule) }
        }
        let store = try old.restarted(StoreConfiguration(memoryBytes: memoryBytes), shards: 1)
        let expected = keys.map { $0[0] != UInt8(ascii: "0") }
        #expect(keys.map { store.has(KeyHash.hash($0)) } == expected)
        for shard in 0..<store.count {
            var (sweep, steps) = (FlushSweep(), 0)
            while let work = sweep.advance(&store.shards[shard], budget: 100, lost: { _ in }) {
                #expect(work < 120)
                steps += 1
            }
            sweep.confirm(&store.shards[shard], records: nil)
            let left = store.shards[shard].flushRules.count
            #expect(steps > 10 && left == 0)
        }
        #expect(keys.map { store.has(KeyHash.hash($0)) } == expected)
        #expect(store.statistics.items == 400)
        #expect(store.faults() == [])
    }
}
