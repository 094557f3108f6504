import ClusterCore
import Testing

@testable import CacheStore

@Suite struct WithheldMemoryTests {
    private static let memoryBytes = 512 << 10
    private static let withheldBytes = 128 << 10
    private let hasher = Hasher(slices: 0..<4)

    private func shard(withholds: Bool, _ memory: KeptMemory, image: StoreImage? = nil) -> Shard {
        var configuration = StoreConfiguration(memoryBytes: Self.memoryBytes)
        configuration.withheldBytes = withholds ? Self.withheldBytes : 0
        return Shard(slices: hasher.slices, configuration: configuration, memory: memory, image: image) {
            [hasher] in hasher(Array($0))
        }
    }

    private func fill(_ shard: inout Shard, _ numbers: Range<Int>) {
        for number in numbers {
            let request = Request(.set, "k\(number)", String(repeating: "v", count: 500))
            _ = apply(request, to: &shard, hash: hasher(request.key), version: UInt64(number + 1), now: at(1000))
        }
    }

    @Test(arguments: [true, false], [true, false])
    func `withheld memory stays untouched, and an image opens whole with or without it`(
        before: Bool,
        after: Bool
    ) throws {
        let memory = KeptMemory()
        var old = shard(withholds: before, memory)
        fill(&old, 0..<1500)
        var new = shard(withholds: after, memory, image: StoreImage(of: old.cleaner.account.pool, shards: [old.image]))
        let (kept, had) = (new.statistics.items, old.statistics.items)
        #expect(kept == had)
        fill(&new, 1500..<3000)
        let (touchedBytes, faults) = (memory.byteCount, new.faults())
        #expect((touchedBytes <= Self.memoryBytes - Self.withheldBytes) == (before && after))
        #expect(faults.isEmpty)
    }
}
