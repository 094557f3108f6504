import ClusterCore
import Glibc
import TestSupport
import Testing

@testable import CacheStore

/// JSON of a catalogue: the same fields with varied content.
enum Catalogue {
    private static let text: [UInt8] = {
        var random = Xoshiro256(seed: 1)
        func word() -> String { String(UInt32.random(in: 99 ... .max, using: &random), radix: 36) }
        let fields = (0..<24).map { _ in "\(word())_\(word())" }
        return Array((0..<40_000).map { "\"\(fields[$0 % fields.count])\": \"\(word())\", " }.joined().utf8)
    }()

    static func value(_ number: Int, bytes: Int = 700) -> [UInt8] {
        let start = Int(KeyHash.mix(UInt64(number)) % UInt64(text.count - bytes))
        return Array(text[start..<(start + bytes)])
    }
}

@Suite struct CompressionTests {
    /// 8 MiB beside the removal table.
    private static let configuration = {
        var configuration = StoreConfiguration(memoryBytes: 8 << 20)
        configuration.withheldBytes = -configuration.memoryBytes / 100
        return configuration
    }()
    private static let hash: @Sendable (UnsafeRawBufferPointer) -> UInt64 = { KeyHash.hash($0) >> 13 }

    /// Its keys are in the slices 0 and 1.
    private func store(_ mode: CompressionMode) -> TestStore {
        let store = TestStore(Self.configuration, shards: 1, hash: Self.hash)
        store.shards[0].compression = mode
        return store
    }

    private func key(_ number: Int, _ tenant: UInt32) -> [UInt8] {
        (tenant == 0 ? [] : StoredKey.prefix(of: tenant)) + Array("k\(number)".utf8)
    }

    private func write(
        _ numbers: Range<Int>,
        to store: TestStore,
        tenant: UInt32 = 0,
        value: (Int) -> [UInt8] = { Catalogue.value($0) }
    ) {
        for number in numbers {
            let (key, version) = (key(number, tenant), store.nextVersion())
            let entry = Entry(key: key, value: value(number), version: version, unique: version)
            _ = put(entry, into: &store.shards[0], hash: key.withUnsafeBytes(Self.hash), now: store.now)
        }
    }

    private func intact(_ numbers: Range<Int>, in store: TestStore, tenant: UInt32 = 0, bytes: Int = 700) -> Int {
        numbers.count { number in
            let key = key(number, tenant)
            let found = peek(key, in: store.shards[0], hash: key.withUnsafeBytes(Self.hash), now: store.now)
            return found?.value == Catalogue.value(number, bytes: bytes)
        }
    }

    private func noise(_ number: Int, mask: UInt64 = .max) -> [UInt8] {
        var random = Xoshiro256(seed: UInt64(number))
        return (0..<88).map { _ in random.next() & mask }.withUnsafeBytes { Array($0) }
    }

    /// A full store whose items were all read, so that the cleaner has kept some.
    private func storeWithKeptItems() -> TestStore {
        let store = store(.whenFull)
        for number in 0..<24_000 {
            write(number..<(number + 1), to: store)
            let key = key(number, 0)
            for _ in 0..<(number % 4) {
                _ = find(key, in: &store.shards[0], hash: key.withUnsafeBytes(Self.hash), now: store.now)
            }
            store.time += 1
        }
        return store
    }

    @Test func `kept values are recompressed within the budget, and one that changes meanwhile keeps its new value`() {
        let store = storeWithKeptItems()
        func values() -> [[UInt8]?] {
            (0..<24_000).map { number in
                let key = key(number, 0)
                return peek(key, in: store.shards[0], hash: key.withUnsafeBytes(Self.hash), now: store.now)?.value
            }
        }
        func step() -> Bool { Recompressor(store.pool).step(now: store.now) { _, body in body(&store.shards[0]) } }
        let (before, bytes) = (values(), store.statistics.bytes)
        #expect(step() && !step())
        for _ in 0..<5 {
            store.time += 20
            #expect(step())
        }
        let count = Int(store.statistics.compression.recompressions)
        #expect(count > 300 && count * 700 < 120 * Recompressor.costPerMillisecond)
        #expect(bytes - store.statistics.bytes > 10 * count && values() == before && store.faults() == [])

        // Between the two holds of the lock, each value becomes a shorter one, which is compressed too.
        var holds = 0
        store.time += 20
        _ = Recompressor(store.pool).step(now: store.now) { _, body in
            holds += 1
            for number in before.indices where holds == 2 && before[number] != nil {
                write(number..<(number + 1), to: store) { Catalogue.value($0 + 1, bytes: 600) }
            }
            body(&store.shards[0])
        }
        #expect(holds == 2 && store.statistics.compression.recompressions == UInt64(count) && store.faults() == [])
        #expect(values().enumerated().allSatisfy { $1 == nil || $1 == Catalogue.value($0 + 1, bytes: 600) })
    }

    @Test(arguments: [700, 30_000])
    func `a store compresses only when it is full, and before it evicts`(bytes: Int) throws {
        let (store, plainCount) = (store(.whenFull), 7_000_000 / (bytes + 40))
        write(0..<(plainCount * 3 / 4), to: store) { Catalogue.value($0, bytes: bytes) }
        #expect(store.statistics.compression.items == 0 && store.statistics.compression.dictionaries == 0)
        let all = 0..<(plainCount * 3 / 2)
        write(all.dropFirst(plainCount * 3 / 4), to: store) { Catalogue.value($0, bytes: bytes) }
        #expect(intact(all, in: store, bytes: bytes) == all.count && store.faults() == [])
        // The next processes have compression off. The first continues in place, and the second copies.
        let same = try store.restarted(Self.configuration, shards: 1)
        #expect(intact(all, in: same, bytes: bytes) == all.count && same.faults() == [])
        let copy = try same.restarted(StoreConfiguration(memoryBytes: 128 << 20), shards: 1)
        #expect(copy.memory !== same.memory && copy.statistics.bytes < 7_500_000)
        #expect(intact(all, in: copy, bytes: bytes) == all.count && copy.faults() == [])
    }

    @Test func `a full store stops evicting when compression is turned on`() {
        let store = store(.off)
        write(0..<12_000, to: store)
        #expect(store.image.shards[0].compression == nil)
        let before = store.statistics
        store.shards[0].compression = .whenFull
        write(12_000..<16_000, to: store)
        #expect(before.evictions > 0 && store.statistics.evictions < before.evictions + 50)
        store.shards[0].compression = .off
        for number in 16_000..<40_000 {
            store.time += 1
            write(number..<(number + 1), to: store)
        }
        store.tick()
        #expect(store.statistics.compression.items == 0 && store.statistics.compression.dictionaries == 0)
    }

    /// With the mask, the bytes resemble Base64, which does not look random.
    @Test(.slow, arguments: [.max, 0x3f3f_3f3f_3f3f_3f3f] as [UInt64])
    func `values that do not shrink are soon left alone`(mask: UInt64) {
        let store = store(.whenFull)
        write(0..<20_000, to: store) { noise($0, mask: mask) }
        #expect(store.statistics.compression.notSmaller * 20 < store.statistics.compression.skipped)
        write(20_000..<50_000, to: store)
        #expect(store.statistics.items > 14_000, "other values are compressed again")
    }

    @Test func `a flushed dictionary keeps its id until its last record has gone`() {
        let store = store(.always)
        write(0..<500, to: store)
        store.shards[0].flush(slice: 0, version: store.nextVersion())
        for _ in 0..<100 { store.tick() }
        let left = store.statistics.items
        write(500..<1000, to: store)
        #expect(store.statistics.compression.dictionaries == 2 && left > 200)
        #expect(intact(0..<1000, in: store) == left + 500 && store.faults() == [])
        for slice in 0..<2 { store.shards[0].flush(slice: slice, version: store.nextVersion()) }
        for _ in 0..<100 { store.tick() }
        #expect(store.statistics.compression.dictionaries == 0 && store.statistics.compression.savedBytes == 0)
    }

    @Test func `tenants share no dictionary, and beyond the limit only values that need none shrink`() {
        let store = store(.whenFull)
        write(0..<10_000, to: store) { noise($0) }
        let limit = UInt32(store.statistics.compression.dictionariesMax)
        for tenant in 1...limit { write(0..<100, to: store, tenant: tenant) }
        let before = store.statistics.compression
        write(0..<100, to: store, tenant: 99)
        #expect(before.dictionaries == limit && store.statistics.compression.items == before.items)
        #expect(store.statistics.compression.withoutDictionary == before.withoutDictionary + 100)
        write(0..<20, to: store, tenant: 98) { Catalogue.value($0, bytes: 20_000) }
        #expect(store.statistics.compression.items == before.items + 20)
        #expect(intact(0..<20, in: store, tenant: 98, bytes: 20_000) == 20)
        for slice in 0..<2 { store.shards[0].flush(slice: slice, tenant: 1, version: store.nextVersion()) }
        #expect(store.statistics.compression.dictionaries == limit - 1)
        write(100..<200, to: store, tenant: 99)
        #expect(store.statistics.compression.dictionaries == limit && store.faults() == [])
        #expect(intact(0..<200, in: store, tenant: 99) == 200 && intact(0..<100, in: store, tenant: 2) == 100)
    }

    @Test func `the disk gets plain values`() {
        let tier = TieredStore(regions: 64)
        tier.store.shards[0].compression = .always
        tier.fill(0..<200)
        #expect(tier.store.statistics.compression.items == 200)
        tier.demoteAll()
        #expect(tier.intact(0..<200).count == 200 && tier.store.statistics.diskBytes > 200 * 900)
        #expect(tier.store.faults() == [])
    }

    @Test func `the estimate is close to what the store achieves`() {
        let store = store(.always)
        write(0..<4000, to: store)
        let achieved = 700 - store.statistics.compression.savedBytes / 4000
        let estimates = CompressionEstimate.storedBytes(of: (0..<300).map { Catalogue.value($0) } + [noise(1), []])
        #expect(abs(estimates.prefix(300).reduce(0, +) / 300 - achieved) * 10 < achieved)
        #expect(estimates.suffix(2) == [704, 0])
    }

    @Test func `without a dictionary the estimate expects a gain only from large values`() {
        let values = [700, 700, 20_000].enumerated().map { Catalogue.value($0, bytes: $1) }
        let estimates = CompressionEstimate.storedBytes(of: values, dictionaryShare: 0)
        #expect(estimates.prefix(2) == [700, 700] && estimates[2] < 12_000)
    }

    // MARK: Values that stay plain

    private func stored(_ number: Int, in store: TestStore) -> ItemView? {
        key(number, 0).withUnsafeBytes { store.shards[0].peek(hash: Self.hash($0), key: $0, now: store.now) }
    }

    @discardableResult
    private func read(_ number: Int, in store: TestStore, times: Int = 1) -> Bool {
        key(number, 0).withUnsafeBytes { key in
            (0..<times).allSatisfy { _ in store.shards[0].find(hash: Self.hash(key), key: key, now: store.now) != nil }
        }
    }

    /// A full store whose values of that size, numbered from 1, are compressed.
    private func fullStore(bytes: Int) -> (TestStore, next: Int) {
        let (store, next) = (store(.whenFull), 10_000_000 / bytes)
        write(1..<next, to: store) { Catalogue.value($0, bytes: bytes) }
        return (store, next)
    }

    @Test(arguments: [CacheStore.Operation.Kind.append, .prepend], [2000, 30_000])
    func `an append compresses nothing, on the primary or on a replica`(kind: CacheStore.Operation.Kind, bytes: Int) {
        let (primary, replica) = (store(.always), store(.always))
        var list = Catalogue.value(0, bytes: bytes)
        for store in [primary, replica] { write(0..<1, to: store) { _ in list } }
        let attempts = primary.statistics.compression.compressed
        for number in 1...2 {
            let (key, entry) = (key(0, 0), Catalogue.value(number, bytes: 50))
            list = kind == .append ? list + entry : entry + list
            key.withUnsafeBytes { key in
                entry.withUnsafeBytes { entry in
                    let operation = Operation(kind, hash: Self.hash(key), key: key, value: entry)
                    _ = primary.shards[0].apply(operation, version: primary.nextVersion(), now: primary.now)
                }
            }
            write(0..<1, to: replica) { _ in list }
            for store in [primary, replica] {
                #expect(stored(0, in: store)?.value.array == list && store.faults() == [])
                #expect(store.statistics.compression.compressed == attempts && store.statistics.compression.items == 0)
            }
        }
        write(0..<1, to: replica) { _ in Catalogue.value(7, bytes: bytes + 200) }
        #expect(replica.statistics.compression.items == 1, "a longer value is no append")
    }

    @Test(arguments: [HotValues.valueBytesMin, 100_000])
    func `a large value is plain while it is hot, and nothing else about it changes`(bytes: Int) throws {
        let (store, next) = fullStore(bytes: bytes)
        let number = next - 1
        read(number, in: store, times: 3)
        store.tick()
        #expect(stored(number, in: store)?.value.isCompressed == true)
        read(number, in: store, times: 20)
        let (before, totalItems) = (Entry(try #require(stored(number, in: store))), store.statistics.totalItems)
        store.time += 5000
        store.tick()
        let item = try #require(stored(number, in: store))
        #expect(!item.value.isCompressed && Entry(item) == before && store.statistics.totalItems == totalItems)
        #expect(item.isFetched && item.idleSeconds(now: store.now) == 5 && store.statistics.evictions == 0)
        // The cleaner moves it, and leaves it plain.
        for other in next..<(3 * next) {
            write(other..<(other + 1), to: store) { Catalogue.value($0, bytes: bytes) }
            #expect(read(number, in: store) && stored(number, in: store)?.value.isCompressed == false)
        }
        for _ in 0..<3 {
            store.time += 60_000
            store.tick()
        }
        // The cleaner compresses it instead of evicting it.
        for other in (3 * next)..<(7 * next) where stored(number, in: store)?.value.isCompressed == false {
            write(other..<(other + 1), to: store) { Catalogue.value($0, bytes: bytes) }
        }
        #expect(stored(number, in: store)?.value.isCompressed == true && store.faults() == [])
        #expect(store.statistics.compression.expansions == 1)
    }

    @Test func `a hot value in one record is expanded too, also after a restart without compression`() throws {
        let configuration = StoreConfiguration(memoryBytes: 64 << 20)
        let first = TestStore(configuration, shards: 1, hash: Self.hash)
        first.shards[0].compression = .always
        write(0..<2, to: first) { Catalogue.value($0, bytes: 10_000) }
        let store = try first.restarted(configuration, shards: 1)
        read(0, in: store, times: 20)
        store.tick()
        #expect(stored(0, in: store)?.value.whole != nil && stored(1, in: store)?.value.isCompressed == true)
        #expect(intact(0..<2, in: store, bytes: 10_000) == 2 && store.faults() == [])
    }

    @Test func `even reads of more than would fit plain expand few values`() {
        let (store, next) = fullStore(bytes: 30_000)
        for _ in 0..<20 {
            #expect((1..<next).allSatisfy { read($0, in: store) })
            store.tick()
        }
        #expect(store.statistics.compression.expansions * 10 < next && store.statistics.evictions == 0)
    }

    @Test func `a large value that is rewritten often stays plain`() {
        let (store, _) = fullStore(bytes: 30_000)
        for round in 0..<5 { write(0..<1, to: store) { _ in Catalogue.value(round, bytes: 30_000) } }
        #expect(stored(0, in: store)?.value.isCompressed == false && store.faults() == [])
    }

    @Test func `large values that leave unread are not compressed, until they may fit again`() {
        let (store, bytes, plainCount) = (store(.whenFull), 30_000, 230)
        var next = 0
        /// Writes so many times what fits plain, and returns the number of values that this has compressed.
        func flood(_ memories: Int) -> Int {
            let before = store.statistics.compression.compressed
            for _ in 0..<(memories * plainCount) {
                write(next..<(next + 1), to: store) { Catalogue.value($0, bytes: bytes) }
                (next, store.time) = (next + 1, store.time + 1)
            }
            return Int(store.statistics.compression.compressed - before)
                / store.pool.layout.chunkCount(valueBytes: bytes)
        }
        _ = flood(5)
        #expect(flood(10) < plainCount / 10)
        let tried = flood(10)
        #expect(tried > plainCount && tried < 3 * plainCount, "\(tried)")
        store.time += 60_000
        store.tick()
        let evictions = store.statistics.evictions
        write(next..<(next + plainCount / 2), to: store) { Catalogue.value($0, bytes: bytes) }
        #expect(store.statistics.evictions == evictions && store.faults() == [])
    }

    /// Unread values stay plain, and take about half of the memory.
    @Test(arguments: 1...6 as ClosedRange<UInt64>)
    func `under skewed reads most large values that were read are compressed, and most hits are plain`(seed: UInt64) {
        let (store, bytes, keys) = (store(.whenFull), 30_000, 4000.0)
        var random = Xoshiro256(seed: seed)
        var (plainHits, hits, before, wereRead) = (0, 0, store.statistics, Set<Int>())
        var forms: [Bool] = []
        for step in 0..<20_000 {
            if step == 10_000 { (plainHits, hits, before) = (0, 0, store.statistics) }
            if step % 50 == 0 { store.tick() }
            // The share varies with the segment that was cleaned last, so one moment says little.
            if step >= 10_000, step % 500 == 0 {
                forms += wereRead.compactMap { stored($0, in: store)?.value.isCompressed }
            }
            // About Zipf 1.0.
            let number = Int(pow(keys, Double.random(in: 0..<1, using: &random)))
            guard read(number, in: store) else {
                var refill = Request(.set, "k\(number)")
                refill.value = Catalogue.value(number, bytes: bytes)
                let hash = refill.key.withUnsafeBytes(Self.hash)
                _ = apply(refill, to: &store.shards[0], hash: hash, version: store.nextVersion(), now: store.now)
                wereRead.remove(number)
                continue
            }
            hits += 1
            wereRead.insert(number)
            if stored(number, in: store)?.value.isCompressed == false { plainHits += 1 }
        }
        let (after, chunks) = (store.statistics, store.pool.layout.chunkCount(valueBytes: bytes))
        let compressed = Int(after.compression.compressed - before.compression.compressed) / chunks
        #expect(plainHits * 10 > hits * 6 && store.faults() == [])
        #expect(forms.count { $0 } * 2 > forms.count, "\(forms.count { $0 }) of \(forms.count)")
        #expect(compressed * 2 < 10_000 - hits, "most refills leave unread, and are never compressed")
    }
}
