import ClusterCore
import TestSupport
import Testing

@testable import CacheStore

@Suite struct LargeWriteTests {
    private let store = TestStore(StoreConfiguration(memoryBytes: 16 << 20), shards: 1)
    private let hash = TestStore.hash(0, in: [0])

    /// Prepares a write of `first` and stores `second` from the same memory. Returns the value that the store then has.
    private func value(preparing first: [UInt8], storing second: [UInt8], between: () -> Void = {}) -> [UInt8]? {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: first.count, alignment: 8)
        defer { buffer.deallocate() }
        buffer.copyBytes(from: first)
        return withUnsafeBytes(of: hash) { (key: UnsafeRawBufferPointer) -> [UInt8]? in
            let bytes = UnsafeRawBufferPointer(buffer)
            let write = LargeWrite(hash: hash, key: key, value: bytes)
            let prepared = write.prepare(now: store.now) { body in body(&store.shards[0]) }
            buffer.copyBytes(from: second)
            LargeWrite.begin(with: prepared.map { [$0] } ?? [], in: &store.shards[0])
            between()
            let (version, now) = (store.nextVersion(), store.now)
            let item = ItemView(key: key, value: bytes, version: version, unique: version, hash: hash)
            _ = store.shards[0].put(item, now: now)
            LargeWrite.end(in: &store.shards[0])
            return store.shards[0].peek(hash: hash, key: key, now: now)?.value.array
        }
    }

    private func makeDictionary() {
        store.shards[0].compression = .always
        for number in 1...20 { store.set(TestStore.hash(number, in: [0]), Catalogue.value(number)) }
    }

    /// The store has the prepared value only if it has not compressed the bytes again.
    @Test(arguments: [false, true])
    func `a write takes the blocks that were compressed without the lock`(hasDictionary: Bool) {
        store.shards[0].compression = .always
        if hasDictionary { makeDictionary() }
        let (first, second) = (Catalogue.value(1, bytes: 100_000), Catalogue.value(2, bytes: 100_000))
        let isPrepared = value(preparing: first, storing: second) == first
        #expect(isPrepared)
        #expect(store.faults() == [])
    }

    @Test(arguments: [false, true])
    func `blocks are not used after the write's end, or after a flush has retired their dictionary`(isFlushed: Bool) {
        makeDictionary()
        let (first, second) = (Catalogue.value(1, bytes: 100_000), Catalogue.value(2, bytes: 100_000))
        let stored = value(preparing: first, storing: second) {
            if isFlushed {
                store.shards[0].items.compressor.noteFlush(upTo: store.version)
            } else {
                LargeWrite.end(in: &store.shards[0])
            }
        }
        let isCompressedAgain = stored == second
        #expect(isCompressedAgain)
        #expect(store.faults() == [])
    }

    @Test(.slow) func `room for a large value is made in short steps, which spare the key's old item`() {
        let small = [UInt8](repeating: 1, count: 500)
        store.set(hash, small)
        var number = 1
        while store.statistics.memoryUsedBytes < 15 << 20, store.statistics.evictions == 0 {
            store.set(TestStore.hash(number, in: [0, 1, 2, 3]), small)
            number += 1
        }
        let large = [UInt8](repeating: 2, count: 1_000_000)
        var stepRecordsMax: UInt64 = 0
        for next in [hash, TestStore.hash(number, in: [0])] {
            let hadItem = store.has(next)
            withUnsafeBytes(of: next) { key in
                large.withUnsafeBytes { bytes in
                    _ = LargeWrite(hash: next, key: key, value: bytes).prepare(now: store.now) { body in
                        let before = store.shards[0].cleaner.visitedRecords
                        body(&store.shards[0])
                        stepRecordsMax = max(stepRecordsMax, store.shards[0].cleaner.visitedRecords - before)
                    }
                }
            }
            #expect(store.has(next) == hadItem)
            let before = store.shards[0].cleaner.visitedRecords
            #expect(store.set(next, large))
            let visited = store.shards[0].cleaner.visitedRecords - before
            #expect(visited < 200)
        }
        #expect(store.statistics.evictions > 0)
        #expect(stepRecordsMax > 0 && stepRecordsMax <= UInt64(Cleaner.stepRecords))
        #expect(store.faults() == [])
    }
}
