import ClusterCore
import Testing

@testable import CacheStore

@Suite struct WriteQueueTests {
    private static let block = DiskConfiguration.blockBytes

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `through many laps of the ring, each record is found in the queue until it is in the file`(seed: UInt64) {
        let ringBytes = (4 << Int(seed)) * Self.block
        var random = Xoshiro256(seed: seed)
        var queue = WriteQueue(bytes: ringBytes)
        var file = [UInt8](repeating: 0, count: 8 << 20)
        var waiting: [(range: Range<Int>, bytes: [UInt8])] = []
        var (flight, refusals) = (nil as DiskWrite?, 0)
        for step in 0..<1500 {
            switch Int.random(in: 0..<20, using: &random) {
            case 0: queue.seek(to: DiskConfiguration.wholeBlocks(queue.cursor) + Self.block)
            case 1..<10:
                guard let write = flight.take() else {
                    flight = queue.take()
                    continue
                }
                #expect(write.offset % Self.block == 0 && write.bytes.count % Self.block == 0, "seed \(seed)")
                file.replaceSubrange(write.offset..<(write.offset + write.bytes.count), with: write.bytes)
                let finished = queue.finish().bytes
                #expect(finished == write.bytes.count, "seed \(seed)")
            default:
                let count = 32 * Int.random(in: 1...(step % 7 == 0 ? ringBytes / 64 : 100), using: &random)
                let (cursor, pendingBytes) = (queue.cursor, queue.pendingBytes)
                guard let (offset, memory) = queue.reserve(count) else {
                    #expect(pendingBytes > 0, "seed \(seed): an empty queue refuses \(count) bytes")
                    refusals += 1
                    continue
                }
                #expect((cursor...DiskConfiguration.wholeBlocks(cursor)).contains(offset), "seed \(seed)")
                memory.initializeMemory(as: UInt8.self, repeating: UInt8(step % 255 + 1))
                waiting.append((offset..<(offset + count), Array(memory)))
            }
            waiting.removeAll { range, bytes in
                let found = queue.find(range).map { Array($0) }
                let isIntact = (found ?? Array(file[range])) == bytes
                #expect(isIntact, "seed \(seed), step \(step)")
                return found == nil
            }
        }
        let cursor = queue.cursor
        #expect(refusals > 0 && cursor > 10 * ringBytes, "seed \(seed)")
    }

    @Test func `a summary is written after its records and a sync, and a failed write comes again`() {
        var queue = WriteQueue(bytes: 64 * Self.block)
        queue.seek(to: Self.block)
        for _ in 0..<2 {
            queue.reserve(64)?.bytes.initializeMemory(as: UInt8.self, repeating: 1)
            queue.seal()
        }
        [UInt8](repeating: 2, count: Self.block).withUnsafeBytes { queue.add($0, at: 3 * Self.block, summaryOf: 5) }
        func take() -> [Int]? {
            queue.take().map { [$0.offset / Self.block, $0.bytes.count / Self.block, $0.syncsFirst ? 1 : 0] }
        }
        let writes = [
            take(), take(), queue.finish().summaryOf.map { [$0] }, take(), queue.finish().summaryOf.map { [$0] },
        ]
        #expect(writes == [[1, 2, 0], [1, 2, 0], nil, [3, 1, 1], [5]])
        let isEmpty = queue.isEmpty && queue.pendingBytes == 0
        #expect(isEmpty)
    }
}
