import ClusterCore
import TestSupport
import Testing

@testable import CacheStore

/// Two nodes, each the primary of half of the keys, which exchange writes, access hints and evictions. A miniature cache
/// receives the same requests. Each write takes a millisecond.
private final class Pair {
    /// About this many items of the usual size fit.
    static let capacity = 6800
    private static let configuration = StoreConfiguration(memoryBytes: 8 << 20)

    /// Values are a zero and spaces, so that they can be incremented.
    private static let zero = [UInt8(ascii: "0")]

    private var nodes = (0..<2).map { _ in TestStore(Pair.configuration, shards: 1) }
    private var miniature = MiniatureCache(capacityBytes: Pair.capacity * 1036, itemsMax: .max)
    private(set) var miniatureMisses = 0
    private var next = 1_000_000

    init() { failOver() }

    func failOver() {
        nodes.reverse()
        for node in nodes { (node.shards[0].recordsAccesses, node.shards[0].recordsEvictions) = (true, true) }
    }

    func restart() throws {
        nodes = try nodes.reversed().map { try $0.restarted(Self.configuration, shards: 1) }
        failOver()
    }

    private func roles(_ hash: UInt64) -> (primary: TestStore, replica: TestStore) {
        (nodes[Int(hash >> 7 & 1)], nodes[1 - Int(hash >> 7 & 1)])
    }

    func set(_ number: Int, bytes: Int = 1000) {
        let (hash, value) = (TestStore.hash(number, in: [1]), Self.zero + [UInt8](repeating: 32, count: bytes - 1))
        for node in nodes { node.time += 1 }
        miniature.set(hash, bytes: bytes + 36, expiry: 0, now: nodes[0].now)
        apply(.set, hash, value)
        exchangeReports()
    }

    /// Increments a counter, or appends to it. Returns whether the item was there.
    @discardableResult
    func change(_ number: Int, by kind: Operation.Kind) -> Bool {
        apply(kind, TestStore.hash(number, in: [1]), [UInt8(ascii: " ")])
    }

    @discardableResult
    private func apply(_ kind: Operation.Kind, _ hash: UInt64, _ value: [UInt8]) -> Bool {
        let (primary, replica) = roles(hash)
        let change = withUnsafeBytes(of: hash) { key in
            value.withUnsafeBytes { value in
                let operation = Operation(kind, hash: hash, key: key, value: value, delta: 1)
                return primary.shards[0].apply(operation, version: primary.nextVersion(), now: primary.now).change
            }
        }
        replica.version = primary.version
        if change == .stored { replicate(hash) }
        return change == .stored
    }

    private func replicate(_ hash: UInt64) {
        let (primary, replica) = roles(hash)
        withUnsafeBytes(of: hash) { key in
            guard var item = primary.shards[0].peek(hash: hash, key: key, now: primary.now) else { return }
            item.value.withBytes { value in
                item.value = ItemValue(value)
                _ = replica.shards[0].put(item, now: replica.now)
            }
        }
    }

    /// Whether both nodes have an item. It is no use of it.
    func has(_ number: Int) -> Bool { nodes.allSatisfy { $0.has(TestStore.hash(number, in: [1])) } }

    private func exchangeReports() {
        for (from, to) in zip(nodes, nodes.reversed()) {
            from.shards[0].takeAccesses { for hash in $0 { to.shards[0].noteAccess(hash: hash, now: to.now) } }
            for eviction in from.shards[0].takeEvictions() {
                let isProposal = roles(eviction.hash).primary === to
                let result = to.shards[0].evict(eviction, keepsRead: isProposal, isRecorded: false, now: to.now)
                if result == .kept { replicate(eviction.hash) }
            }
        }
    }

    @discardableResult
    func get(_ number: Int) -> Bool {
        let hash = TestStore.hash(number, in: [1])
        let primary = roles(hash).primary
        if !miniature.get(hash, now: primary.now) { miniatureMisses += 1 }
        return withUnsafeBytes(of: hash) { primary.shards[0].find(hash: hash, key: $0, now: primary.now) != nil }
    }

    /// Writes new keys, and immediately reads each `reads` times.
    @discardableResult
    func write(_ count: Int, bytes: Int = 1000, reads: Int = 0, looksFirst: Bool = false) -> Range<Int> {
        next += count
        for number in (next - count)..<next {
            if looksFirst { get(number) }
            set(number, bytes: bytes)
            for _ in 0..<reads { get(number) }
        }
        return (next - count)..<next
    }

    func misses(_ numbers: Range<Int>) -> Int { numbers.count { !get($0) } }

    /// Reads one of 131,072 keys with roughly Zipf popularity, and refills it on a miss. Returns whether it missed.
    @discardableResult
    func lookAside(_ random: inout Xoshiro256, bytes: (Int) -> Int = { _ in 1000 }) -> Bool {
        let low = 1 << Int.random(in: 0..<17, using: &random)
        let number = Int.random(in: low..<(2 * low), using: &random)
        let before = miniatureMisses
        if get(number) {
            // A client of the miniature would have refilled it.
            let hash = TestStore.hash(number, in: [1])
            if miniatureMisses > before { miniature.set(hash, bytes: bytes(number) + 36, expiry: 0, now: nodes[0].now) }
            return false
        }
        set(number, bytes: bytes(number))
        return true
    }
}

@Suite struct EvictionTests {
    private let full = Pair.capacity

    @Test(.slow, arguments: [30, 60], [false, true])
    func `new items live until their first read while the old ones are idle`(percent: Int, looksFirst: Bool) throws {
        let (pair, delay) = (Pair(), full * percent / 100)
        pair.write(2 * full, reads: 1)
        pair.write(delay, looksFirst: looksFirst)
        var lost = 0
        for step in 0..<(2 * full) {
            if step == full / 2 { pair.failOver() }
            if step == full { try pair.restart() }
            if !pair.get(pair.write(1, looksFirst: looksFirst).lowerBound - delay) { lost += 1 }
        }
        #expect(lost * 50 < 2 * full)
    }

    @Test(arguments: [1, 3])
    func `a batch of a third of the memory is there when it is complete`(oldReads: Int) {
        let pair = Pair()
        pair.write(full * 3 / 2, reads: oldReads)
        let lost = (0..<5).map { _ in pair.misses(pair.write(full / 3)) }
        #expect(lost.reduce(0, +) * 10 < 5 * full / 3, "\(lost)")
    }

    @Test(arguments: [0, 1])
    func `sessions outlive a whole memory of large pages`(pageReads: Int) {
        let pair = Pair()
        pair.write(full / 10, bytes: 20_000, reads: 1)
        let sessions = pair.write(100, bytes: 200, looksFirst: true)
        pair.write(full / 20, bytes: 20_000, reads: pageReads)
        #expect(pair.misses(sessions) == 0)
    }

    @Test(.slow) func `both nodes learn from lost tokens beside busy rows`() {
        var (random, lost) = (Xoshiro256(seed: 1), 0)
        let pair = Pair()
        for _ in 0..<(20 * full) { pair.lookAside(&random) }
        pair.write(600)
        for step in 0..<10_000 {
            if step == 8000 { pair.failOver() }
            for _ in 0..<10 { pair.lookAside(&random) }
            if !pair.get(pair.write(1).lowerBound - 600), step >= 6000 { lost += 1 }
        }
        #expect(lost < 200)
    }

    @Test(arguments: [20, 45])
    func `sessions beside busy rows live until their first read, from the first eviction on`(percent: Int) {
        var (random, written, lost, asked) = (Xoshiro256(seed: 3), 0, 0, 0)
        var waiting: ArraySlice<(written: Int, number: Int)> = []
        let pair = Pair()
        while written < 5 * full {
            written += 1 + (0..<40).count { _ in pair.lookAside(&random) }
            waiting.append((written, pair.write(1, looksFirst: true).lowerBound))
            while let first = waiting.first, written - first.written > full * percent / 100 {
                (asked, lost) = (asked + 1, lost + (pair.get(waiting.removeFirst().number) ? 0 : 1))
            }
        }
        #expect(lost * 20 < asked, "\(lost) of \(asked)")
    }

    @Test func `the items of earlier releases make room for a working set that fits`() {
        var random = Xoshiro256(seed: 4)
        let (pair, count) = (Pair(), full * 2 / 3)
        for _ in 0..<(5 * full) { pair.lookAside(&random) }
        for release in 2...4 {
            var (misses, seen) = (0, Set<Int>())
            for _ in 0..<(6 * count) {
                let number = (release << 24) + Int.random(in: 0..<count, using: &random)
                seen.insert(number)
                if pair.get(number) { continue }
                pair.set(number)
                misses += 1
            }
            let percent = misses * 100 / seen.count
            #expect(percent < (release == 2 ? 115 : 105), "release \(release)")
        }
    }

    @Test(arguments: [false, true])
    func `a rewritten item lives as long as a new one`(hasLateReads: Bool) {
        let (pair, delay) = (Pair(), full * 7 / 10)
        func writePages(_ count: Int) {
            for _ in 0..<count {
                let number = pair.write(1).lowerBound
                if hasLateReads { pair.get(number - delay) }
            }
        }
        writePages(2 * full)
        for round in 0..<6 {
            for number in 0..<100 { pair.set(number) }
            let new = pair.write(100)
            writePages(full / 2)
            let left = [new, 0..<100].map { $0.count(where: pair.has) }
            #expect(left == [100, 100], "round \(round)")
        }
    }

    @Test(arguments: [Operation.Kind.increment, .decrement, .append])
    func `an item that is changed as often as another is read lives as long`(kind: Operation.Kind) {
        var random = Xoshiro256(seed: 5)
        let pair = Pair()
        for _ in 0..<(5 * full) { pair.lookAside(&random) }
        let numbers = pair.write(200)
        let (read, changed) = (numbers.filter { $0 % 2 == 0 }, numbers.filter { $0 % 2 == 1 })
        for _ in 0..<10 {
            for (first, second) in zip(changed, read) { #expect(pair.change(first, by: kind) == pair.get(second)) }
            for _ in 0..<(full / 10) { pair.lookAside(&random) }
        }
        pair.failOver()
        #expect(changed.count(where: pair.has) == 100)
        // An append also moves its item, which then ages at other moments.
        while kind != .append, read.contains(where: pair.has) {
            pair.write(full / 10, reads: 1)
            #expect(changed.count(where: pair.has) + 2 >= read.count(where: pair.has))
        }
    }

    @Test(.slow, arguments: [30, 70], [false, true])
    func `hot items survive a scan of writes, also after items that were read once`(percent: Int, hasReadOnce: Bool) {
        let pair = Pair()
        if hasReadOnce { pair.write(2 * full, reads: 1) }
        let hot = pair.write(full * percent / 100, reads: 3)
        pair.write(4 * full)
        #expect(pair.misses(hot) * 100 < hot.count)
    }

    @Test func `a miniature misses as often as the store`() {
        var random = Xoshiro256(seed: 2)
        let pair = Pair()
        let misses = (0..<100_000).count { _ in pair.lookAside(&random) { 100 << Int(KeyHash.mix(UInt64($0)) % 6) } }
        #expect(abs(misses - pair.miniatureMisses) < 2000, "\(misses) and \(pair.miniatureMisses)")
    }

    @Test func `a miniature forgets what expires or is deleted, and keeps its limits`() {
        var cache = MiniatureCache(capacityBytes: 100_000, itemsMax: 500)
        for hash in 0..<400 as Range<UInt64> { cache.set(hash, bytes: 200, expiry: 10, now: at(1000)) }
        cache.touch(0, expiry: 0)
        cache.touch(1, expiry: 0)
        cache.delete(1, now: at(1000))
        for hash in 400..<800 as Range<UInt64> { cache.set(hash, bytes: 200, expiry: 0, now: at(10_000)) }
        let hits = (0..<400 as Range<UInt64>).filter { cache.get($0, now: at(10_000)) }
        #expect(hits == [0] && cache.evictions == 0)
        for hash in 800..<2000 as Range<UInt64> { cache.set(hash, bytes: 100, expiry: 0, now: at(10_000)) }
        #expect(cache.itemCount == 500)
        cache.removeAll { _ in true }
        #expect(cache.usedBytes == 0)
    }

    @Test(arguments: [500, 10_000])
    func `items that are too small for the disk stay while large ones can move`(count: Int) {
        let disk = DiskConfiguration(regionCount: 128, regionBytes: 128 << 10, bufferBytes: 256 << 10)
        let tier = TieredStore(disk, segments: 512)
        tier.fill(0..<count, bytes: 40)
        tier.fill(count..<(count + 1500), bytes: 5000)
        #expect(tier.store.statistics.evictions == 0 && tier.store.statistics.demotions > 1000)
        tier.fill(20_000..<60_000, bytes: 40)
        #expect(tier.store.statistics.evictions > 0 && tier.store.has(TieredStore.hash(59_999)))
        #expect(tier.store.faults() == [])
    }
}
