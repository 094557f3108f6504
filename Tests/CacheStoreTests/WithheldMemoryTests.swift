import ClusterCore
import Testing

@testable import CacheStore

@Suite struct WithheldMemoryTests {
    private static let memoryBytes = 512 << 10
    private static let withheldBytes = 128 << 10
    private let hasher = Hasher(slices: 0..<4)

    private func shard(withholds: Bool, _ memory: CopiedMemory, isBlank: Bool) -> Shard {
        var configuration = StoreConfiguration(memoryBytes: Self.memoryBytes)
        configuration.withheldBytes = withholds ? Self.withheldBytes : 0
        return Shard(slices: hasher.slices, configuration: configuration, memory: memory, isBlank: isBlank) {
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
    func `it stays untouched, and a checkpoint opens whole either way`(before: Bool, after: Bool) throws {
        let memory = CopiedMemory()
        var old = shard(withholds: before, memory, isBlank: true)
        fill(&old, 0..<1500)
        var checkpoint = ByteBuffer()
        old.appendCheckpoint(to: &checkpoint)
        var new = shard(withholds: after, CopiedMemory(Array(memory.region)), isBlank: false)
        try ByteReader.read(checkpoint.array()) { reader throws(MalformedBytes) in try new.restore(from: &reader) }
        let (kept, had) = (new.statistics.items, old.statistics.items)
        #expect(kept == had)
        fill(&new, 1500..<3000)
        let (touchedBytes, faults) = (new.touchedBytes, new.faults())
        #expect((touchedBytes <= Self.memoryBytes - Self.withheldBytes) == (before && after))
        #expect(faults.isEmpty)
    }
}
