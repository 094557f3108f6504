import ClusterCore
import Testing

@testable import CacheNode

@Suite struct RecentWritesTests {
    /// Only flushes by prefix look at the bytes of a key.
    private static var anyKey: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: nil, count: 0) }

    @Test(arguments: [4, 64, 4096], 1...5 as ClosedRange<UInt64>)
    func `no change is overlooked, and none is invented while the list is complete`(countMax: Int, seed: UInt64) {
        var random = Xoshiro256(seed: seed)
        var list = RecentWrites(slices: 2, countMax: countMax)
        // Start just before the entries' times wrap around.
        var now = UInt64(UInt32.max) - 500
        var writes: [(key: UInt64, writer: UInt32, time: UInt64)] = []
        for _ in 0..<500 {
            now += .random(in: 0...4, using: &random)
            let (key, writer) = (UInt64.random(in: 0..<8, using: &random), UInt32.random(in: 0..<3, using: &random))
            let moment = now - .random(in: 0..<100, using: &random)
            let isChanged = writes.contains {
                $0.key == key && $0.time >= moment && (writer == 0 || $0.writer != writer)
            }
            let answer = list.hasChanged(
                key,
                key: Self.anyKey,
                LocalSlice(offset: Int(key % 2)),
                since: moment,
                ignoring: writer
            )
            #expect(answer == isChanged || (answer && writes.count > countMax), "seed \(seed)")
            list.note(key, by: writer, LocalSlice(offset: Int(key % 2)), now: now)
            writes.append((key, writer, now))
        }
    }

    @Test func `a new primary knows nothing from before its start`() {
        var list = RecentWrites(slices: 1, countMax: 8)
        func isChanged(since moment: UInt64) -> Bool {
            list.hasChanged(1, key: Self.anyKey, 0, since: moment, ignoring: 0)
        }
        list.beginService(0, now: 100)
        #expect(isChanged(since: 100) && !isChanged(since: 101))
        list.endService(0)
        list.beginService(0, now: 200)
        #expect(isChanged(since: 200) && !isChanged(since: 201))
    }

    @Test func `a list that is passed on makes its writes seem no older than they are`() throws {
        var old = RecentWrites(slices: 1, countMax: 8)
        old.beginService(0, now: 1000)
        old.note(1, by: 7, 0, now: 1900)
        var buffer = ByteBuffer()
        old.append(0, to: &buffer, now: 2000)
        var new = RecentWrites(slices: 1, countMax: 8)
        try ByteReader.read(buffer.array()) { reader throws(MalformedBytes) in
            try new.replace(0, from: &reader, now: 50_000)
        }
        new.beginService(0, now: 50_010)
        func isChanged(_ key: UInt64, since moment: UInt64, ignoring writer: UInt32 = 0) -> Bool {
            new.hasChanged(key, key: Self.anyKey, 0, since: moment, ignoring: writer)
        }
        #expect(isChanged(1, since: 49_920) && !isChanged(1, since: 49_921))
        #expect(!isChanged(1, since: 49_500, ignoring: 7))
        #expect(isChanged(2, since: 49_200) && !isChanged(2, since: 49_201))
    }
}
