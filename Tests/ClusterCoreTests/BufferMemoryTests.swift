import ClusterCore
import TestSupport
import Testing

@Suite struct BufferMemoryTests {
    @Test(.slow) func `buffers of many sizes keep their bytes while other threads reuse blocks`() async {
        await withTaskGroup { group in
            for seed in 1...4 as ClosedRange<UInt64> {
                group.addTask {
                    var random = Xoshiro256(seed: seed)
                    for _ in 0..<50 {
                        let mark = UInt8.random(in: 0...255, using: &random)
                        var buffer = ByteBuffer(capacity: Int.random(in: 0..<300_000, using: &random))
                        for _ in 0..<3 {
                            let count = Int.random(in: 0..<(1 << 20), using: &random)
                            buffer.append([UInt8](repeating: mark, count: count))
                        }
                        buffer.shrink(to: 0)
                        let isIntact = buffer.bytes.allSatisfy { $0 == mark }
                        #expect(isIntact, "seed \(seed)")
                    }
                }
            }
        }
    }

    @Test(arguments: [128 << 10, 1_500_000, 12 << 20, 13 << 20])
    func `the cache of freed blocks stays within its limit`(bytes: Int) {
        func hold(_ count: Int) {
            guard count > 0 else { return }
            var buffer = ByteBuffer(capacity: bytes)
            hold(count - 1)
            buffer.append(1 as UInt8)
        }
        hold(2 * BufferMemory.cachedBytesMax / bytes + 1)
        #expect(BufferMemory.cachedBytes <= BufferMemory.cachedBytesMax)
    }
}
