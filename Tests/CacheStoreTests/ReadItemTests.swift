import CacheStore
import ClusterCore
import Testing

/// An item that was read outlasts unread ones. A larger one does once the shard has seen that nobody reads them.
@Suite struct ReadItemTests {
    private let key = Array("read".utf8)
    private let now = at(1_800_000_000_000)

    private func put(_ key: [UInt8], bytes: Int, version: UInt64 = 1, into shard: inout Shard) {
        key.withUnsafeBytes { key in
            [UInt8](repeating: 1, count: bytes).withUnsafeBytes { value in
                let item = ItemView(key: key, value: value, version: version, unique: version, hash: KeyHash.hash(key))
                _ = shard.put(item, now: now)
            }
        }
    }

    private func survives(bytes: Int, _ event: (inout Shard) -> Void) -> Bool {
        var shard = Shard(slices: 0..<Slice.count, configuration: StoreConfiguration(memoryBytes: 4 << 20))
        put(key, bytes: bytes, into: &shard)
        shard.noteAccess(hash: KeyHash.hash(key), now: now)
        event(&shard)
        for number in 0..<6000 as Range<UInt64> {
            var other = Request(.set, "other\(number)")
            other.value = [UInt8](repeating: 1, count: 1000)
            if bytes <= other.value.count {
                put(other.key, bytes: other.value.count, into: &shard)
            } else {
                let time = now.unixMilliseconds + number
                _ = apply(other, to: &shard, hash: KeyHash.hash(other.key), version: time << 16, now: at(time))
            }
        }
        return shard.statistics.evictions > 1000 && shard.hasItem(hash: KeyHash.hash(key), now: now)
    }

    @Test(arguments: [100, 1000, 50_000])
    func `a read item stays protected after a replica has evicted it`(bytes: Int) {
        let eviction = Eviction(hash: KeyHash.hash(key), version: 1)
        let isKept = survives(bytes: bytes) { _ = $0.evict(eviction, keepsRead: true, isRecorded: false, now: now) }
        #expect(isKept)
    }

    @Test(arguments: [100, 1000, 50_000])
    func `a read item stays protected after an overwrite`(bytes: Int) {
        let isKept = survives(bytes: bytes) { put(key, bytes: bytes + 8, version: 2, into: &$0) }
        #expect(isKept)
    }
}
