import ClusterCore
import Testing

@testable import CacheNode

/// One of the 256 shards of a node with 16 GiB, at its share of a million writes a second.
@Suite struct HistorySizeTests {
    private let slices = Slice.count / 256
    private let memoryBytes = 16 << 30
    private let writesPerMillisecond = 4

    @Test func `a refill after three seconds is rarely in doubt`() {
        var random = Xoshiro256(seed: 5)
        let bytes = HistorySize.bytes(
            usualBytes: RefillGuard.invalidationBytes,
            slices: slices,
            memoryBytes: memoryBytes
        )
        var table = Invalidations(slices: slices, bytesMax: bytes)
        let miss = table.stamp(now: 1)
        for now in 2...UInt64(3000) {
            for _ in 0..<writesPerMillisecond { table.note(random.next(), now: now) }
        }
        var dropped = 0
        for _ in 0..<1000 {
            if table.isInvalidated(random.next(), LocalSlice(offset: 0), after: miss) != .no { dropped += 1 }
        }
        #expect(dropped < 50)
    }

    @Test func `a key that was not written for three seconds counts as unchanged`() {
        let bytes = HistorySize.bytes(usualBytes: RecentWrites.usualBytes, slices: slices, memoryBytes: memoryBytes)
        var list = RecentWrites(slices: slices, countMax: bytes / RecentWrites.entryBytes)
        for number in 0..<(3000 * writesPerMillisecond) {
            let now = UInt64(1000 + number / writesPerMillisecond)
            list.note(1, by: 0, LocalSlice(offset: number % slices), now: now)
        }
        let key = UnsafeRawBufferPointer(start: nil, count: 0)
        let hasChanged = list.hasChanged(2, key: key, LocalSlice(offset: 0), since: 1000, ignoring: 0)
        #expect(!hasChanged)
    }

    @Test func `a small node keeps the usual size, within a 64th of its memory`() {
        let sizes: [Int] = [64, 512].map { (megabytes: Int) -> Int in
            4 * HistorySize.bytes(usualBytes: 2 << 20, slices: Slice.count / 4, memoryBytes: megabytes << 20)
        }
        let expected: [Int] = [1 << 20, 2 << 20]
        #expect(sizes == expected)
    }
}
