import ClusterCore
import Testing

@Suite struct BufferGrowthTests {
    @Test func `a large value behind the rest of another does not double the buffer`() {
        let value = [UInt8](repeating: 1, count: 500_000)
        var buffer = ByteBuffer()
        buffer.append(value)
        buffer.removeFirst(490_000)
        buffer.append(value)
        let capacity = buffer.capacityBytes
        #expect(capacity == 510_000)
    }

    @Test(arguments: [100, 200_000])
    func `growth copies each byte only a few times`(bytes: Int) {
        let value = [UInt8](repeating: 1, count: bytes)
        var buffer = ByteBuffer()
        var copied = 0
        for _ in 0..<100 {
            let (count, capacity) = (buffer.count, buffer.capacityBytes)
            buffer.append(value)
            if buffer.capacityBytes != capacity { copied += count }
        }
        #expect(copied <= 200 * bytes)
    }
}
