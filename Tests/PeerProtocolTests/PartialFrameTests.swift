import ClusterCore
import PeerProtocol
import Testing

@Suite struct PartialFrameTests {
    private func frame(bodyBytes: Int) -> [UInt8] {
        var buffer = ByteBuffer()
        Frame.append(.evictions, to: &buffer) { $0.append((0..<bodyBytes).map { UInt8(truncatingIfNeeded: $0) }) }
        return buffer.array()
    }

    @Test(arguments: [1, 2, 3, 5, 7, 1000])
    func `a frame is assembled from pieces of any size, and takes nothing of the next`(pieceBytes: Int) throws {
        var partial = PartialFrame()
        for expected in [frame(bodyBytes: 0), frame(bodyBytes: 10_000), frame(bodyBytes: 3)] {
            var rest = (expected + frame(bodyBytes: 1))[...]
            while partial.missingBytes > 0 {
                let taken = try rest.prefix(pieceBytes).withUnsafeBytes { try partial.fill(from: $0) }
                try #require(taken > 0)
                rest = rest.dropFirst(taken)
            }
            let assembled = partial.buffer.array()
            #expect(assembled == expected)
            #expect(Array(rest) == frame(bodyBytes: 1))
            partial.removeAll()
        }
    }

    @Test func `a large frame takes its size in memory, and returns it`() throws {
        var partial = PartialFrame()
        let bytes = frame(bodyBytes: 300_000)
        _ = try bytes.prefix(10).withUnsafeBytes { try partial.fill(from: $0) }
        let during = partial.buffer.capacityBytes
        partial.removeAll()
        let after = partial.buffer.capacityBytes
        #expect(during == bytes.count && after <= 4096)
    }

    @Test func `a malformed header is refused`() {
        var partial = PartialFrame()
        let isRefused = [UInt8](repeating: 255, count: 8).withUnsafeBytes { (try? partial.fill(from: $0)) == nil }
        #expect(isRefused)
    }
}
