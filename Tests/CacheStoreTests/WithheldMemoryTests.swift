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

    private func yieldingShard(_ memory: KeptMemory, after old: StoreImage? = nil) -> Shard {
        var configuration = StoreConfiguration(memoryBytes: Self.memoryBytes, itemBytesMax: 1024)
        configuration.yieldedBytes = Self.withheldBytes
        return Shard(slices: hasher.slices, configuration: configuration, memory: memory, image: old) {
            [hasher] in hasher(Array($0))
        }
    }

    private func image(of shard: inout Shard) -> StoreImage {
        StoreImage(of: shard.cleaner.account.pool, shards: [shard.image])
    }

    private func fill(_ shard: inout Shard, _ numbers: Range<Int>) {
        for number in numbers {
            let request = Request(.set, "k\(number)", String(repeating: "v", count: 500))
            _ = apply(request, to: &shard, hash: hasher(request.key), version: UInt64(number + 1), now: at(1000))
        }
    }

    @Test(arguments: [(200, true), (1500, false)])
    func `an inherited store yields memory only if it evicts nothing for that`(count: Int, yields: Bool) {
        let memory = KeptMemory()
        var old = shard(withholds: false, memory)
        fill(&old, 0..<count)
        var new = yieldingShard(memory, after: image(of: &old))
        let (hasYielded, isOverdrawn) = (new.cleaner.account.pool.yieldMemory(), new.cleaner.account.pool.isOverdrawn)
        let (kept, had) = (new.statistics.items, old.statistics.items)
        #expect(hasYielded == yields && !isOverdrawn && kept == had)
        fill(&new, 1500..<3000)
        let (limitBytes, faults) = (new.cleaner.account.pool.progress.limitBytes, new.faults())
        #expect((limitBytes <= Self.memoryBytes - Self.withheldBytes) == yields && faults.isEmpty)
    }

    @Test func `a full store that has yielded memory still does without it after a restart`() {
        let memory = KeptMemory()
        var old = yieldingShard(memory)
        let hasYielded = old.cleaner.account.pool.yieldMemory()
        fill(&old, 0..<1500)
        var new = yieldingShard(memory, after: image(of: &old))
        let (kept, had) = (new.statistics.items, old.statistics.items)
        fill(&new, 1500..<3000)
        let stillHasYielded = new.cleaner.account.pool.yieldMemory()
        let limitBytes = new.cleaner.account.pool.progress.limitBytes
        #expect(hasYielded && stillHasYielded && kept == had)
        #expect(limitBytes <= Self.memoryBytes - Self.withheldBytes)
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
