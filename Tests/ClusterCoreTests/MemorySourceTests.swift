import ClusterCore
import Testing

@Suite struct MemorySourceTests {
    @Test(arguments: [4096, 100_000, 8 << 20])
    func `heap memory is aligned and zeroed, also when it is used again`(_ byteCount: Int) {
        for _ in 0..<3 {
            let region = HeapMemory().allocate(byteCount: byteCount)
            #expect(region.count == byteCount)
            #expect(Int(bitPattern: region.baseAddress) % 4096 == 0)
            #expect(region.allSatisfy { $0 == 0 })
            region.initializeMemory(as: UInt8.self, repeating: 0xff)
            HeapMemory().release(region)
        }
    }
}
