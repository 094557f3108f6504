import ClusterCore
import TestSupport
import Testing

@testable import CacheStore

/// A shard of 64 MiB, whose records take up to 32 KiB, and which is nearly full of large plain values.
@Suite struct CleanerAssistanceTests {
    private static let slices = [0, 1, 2, 3]
    private let store = TestStore(StoreConfiguration(memoryBytes: 68 << 20), shards: 1)
    private let small = [UInt8](repeating: 1, count: 50)
    private let count: Int

    private static func value(_ number: Int) -> [UInt8] {
        Catalogue.value(number, bytes: number % 2 == 0 ? 30_000 : 70_000)
    }
    private static func hash(_ number: Int) -> UInt64 { TestStore.hash(number, in: slices) }

    init() {
        var number = 0
        while store.statistics.memoryUsedBytes < 62 << 20 {
            store.set(Self.hash(number), Self.value(number))
            number += 1
        }
        count = number
        store.shards[0].compression = .whenFull
    }

    private var compressedCount: UInt64 { store.statistics.compression.compressed }

    private func value(of number: Int) -> [UInt8]? {
        let hash = Self.hash(number)
        return withUnsafeBytes(of: hash) { store.shards[0].peek(hash: hash, key: $0, now: store.now)?.value.array }
    }

    /// Stores values that are too short for compression, until the cleaner pauses.
    private func fillUntilPause() throws -> Int {
        var number = count
        while !store.shards[0].needsAssistance {
            try #require(number < 500_000, "the cleaner never pauses")
            store.set(Self.hash(number), small)
            number += 1
        }
        return number
    }

    @Test(.slow) func `writes compress no large record under the lock, and nothing is evicted that compression keeps`()
        throws
    {
        let first = try fillUntilPause()
        #expect(compressedCount == 0)
        var underLock: UInt64 = 0
        for number in first..<(first + 40_000) {
            CleanerAssistance.give(forBytes: small.count, now: store.now) { body in body(&store.shards[0]) }
            let before = compressedCount
            store.set(Self.hash(number), small)
            // Only the short last chunks of the values remain for the write.
            underLock += compressedCount - before
        }
        #expect(compressedCount > 100 && underLock <= compressedCount / 4)
        #expect(store.statistics.evictions == 0)
        let areWhole = (0..<count).allSatisfy { value(of: $0) == Self.value($0) }
        #expect(areWhole)
        #expect(store.faults() == [])
    }

    @Test(.slow) func `a value that is overwritten in place during its compression keeps its new bytes`() throws {
        _ = try fillUntilPause()
        var step = 0
        CleanerAssistance.give(now: store.now) { body in
            step += 1
            if step == 2 {
                store.shards[0].compression = .off
                store.set(Self.hash(0), Self.value(2))
                store.shards[0].compression = .whenFull
            }
            body(&store.shards[0])
        }
        let isNew = value(of: 0) == Self.value(2)
        #expect(isNew && store.statistics.compression.items == 1)
        #expect(store.faults() == [])
    }

    @Test(.slow) func `without assistance, writes still find room`() throws {
        let first = try fillUntilPause()
        let areStored = (first..<(first + 40_000)).allSatisfy { store.set(Self.hash($0), small) }
        #expect(areStored && store.statistics.evictions == 0)
        #expect(store.faults() == [])
    }
}
