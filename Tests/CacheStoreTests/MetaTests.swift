import ClusterCore
import Testing

@testable import CacheStore

/// The rules that meta commands add to the classic ones, one at a time.
@Suite struct MetaTests {
    /// The item and the facts of an answer. A miss fails the test.
    private func metaHit(_ answer: Answer, _ label: Comment? = nil) -> (item: Entry, facts: ItemFacts) {
        if case .metaHit(let item, let facts) = answer { return (item, facts) }
        Issue.record(label ?? "a meta get was answered with \(answer)")
        return (Entry(key: [], version: 0), ItemFacts())
    }

    /// Stores an item with meta flags, as a replica would.
    private func put(_ key: String, _ metaFlags: MetaFlags, expiry: UInt32 = 0, in bench: inout Bench) -> Entry {
        bench.version += 1
        let entry = Entry(
            key: Array(key.utf8),
            value: Array("value".utf8),
            flags: 7,
            expiry: expiry,
            version: bench.version,
            unique: bench.version,
            metaFlags: metaFlags
        )
        let isStored = CacheStoreTests.put(
            entry,
            into: &bench.shard,
            hash: bench.hasher(entry.key),
            now: at(1_000_000)
        )
        #expect(isStored)
        return entry
    }

    // MARK: Meta get

    @Test func `a meta get reports the previous access, and records none if asked not to`() {
        var bench = Bench()
        _ = bench.run(Request(.set, "a", "value", expiry: 5000))
        var facts = ItemFacts()
        (facts.expiryBefore, facts.expiry, facts.valueBytes) = (5000, 5000, 5)
        let steps: [(at: UInt64, options: OperationParameters.Options, idle: UInt32, isFetched: Bool)] = [
            (1_004_000, .leavesNoTrace, 4, false), (1_005_000, [], 5, false), (1_007_000, [], 2, true),
            (1_010_000, .leavesNoTrace, 3, true), (1_011_000, [], 4, true), (1_010_000, [], 0, true),
        ]
        for step in steps {
            (facts.idleSeconds, facts.isFetched) = (step.idle, step.isFetched)
            let result = bench.run(Request(.metaGet, "a", parameters: step.options), at: step.at)
            #expect(metaHit(result.answer).facts == facts, "at \(step.at)")
            #expect(result.change == .none && metaHit(result.answer).item == bench.peeked("a"))
        }
        #expect(bench.answer(Request(.metaGet, "b")) == .miss)
    }

    @Test func `a look and a peek return the facts of a meta get, and a look counts as a read`() {
        var bench = Bench()
        _ = bench.run(Request(.set, "a", "value"))
        let key = Array("a".utf8)
        let hash = bench.hasher(key)
        key.withUnsafeBytes { key in
            func idle(_ item: ItemView?, _ time: UInt64) -> UInt32? { item?.facts(now: at(time)).idleSeconds }
            let peeked = bench.shard.peek(hash: hash, key: key, now: at(1_003_000))
            #expect(idle(peeked, 1_003_000) == 3 && peeked?.isFetched == false)
            let unseen = bench.shard.look(hash: hash, key: key, leavesNoTrace: true, now: at(1_004_000))
            #expect(idle(unseen, 1_004_000) == 4 && unseen?.isFetched == false)
            let first = bench.shard.look(hash: hash, key: key, now: at(1_005_000))
            #expect(idle(first, 1_005_000) == 5 && first?.isFetched == false && first?.frequency == 0)
            let second = bench.shard.look(hash: hash, key: key, now: at(1_006_000))
            #expect(idle(second, 1_006_000) == 1 && second?.isFetched == true && second?.frequency == 1)
            // A plain read also returns the state from before the access.
            let read = bench.shard.find(hash: hash, key: key, now: at(1_008_000))
            #expect(idle(read, 1_008_000) == 2 && read?.isFetched == true)
            // The last access is kept in 24 bits.
            let later: UInt64 = (1 << 24 + 1008 + 50) * 1000
            #expect(idle(bench.shard.peek(hash: hash, key: key, now: at(later)), later) == 50)
        }
        _ = put("b", .stale, in: &bench)
        Array("b".utf8).withUnsafeBytes { key in
            let hash = bench.hasher(Array(key))
            for _ in 0..<2 {
                let item = bench.shard.look(hash: hash, key: key, now: at(1_000_000))
                #expect(item?.awaitsWinner == true && item?.isFetched == false && item?.frequency == 0)
            }
        }
    }

    @Test func `the first reader of a missing key wins the right to recompute it, and later ones see that`() {
        var bench = Bench()
        var request = Request(.metaGet, "a", parameters: .creates)
        request.creationExpiry = 1030
        let (answer, change) = bench.run(request)
        var facts = ItemFacts()
        (facts.expiry, facts.isWinner, facts.isCreated) = (1030, true, true)
        #expect(metaHit(answer).facts == facts && change == .stored)
        #expect(bench.peeked("a") == metaHit(answer).item && bench.value("a") == "")
        #expect(bench.peeked("a")?.unique == bench.version)
        let second = bench.run(request)
        #expect(second.change == .none && metaHit(second.answer).facts.metaFlags == .won)
        #expect(!metaHit(second.answer).facts.isWinner && !metaHit(second.answer).facts.isCreated)
        // The placeholder makes an add fail, and a set clears its won flag.
        #expect(bench.answer(Request(.add, "a", "early")) == .notStored)
        #expect(bench.answer(Request(.set, "a", "value")) == .stored(bench.version, bytes: 5))
        #expect(metaHit(bench.answer(request)).facts.metaFlags == [])
        #expect(bench.value("a", at: 1_030_000) == "value")
    }

    @Test func `an item that is created with a past expiry is returned once`() {
        var bench = Bench()
        var request = Request(.metaGet, "a", parameters: .creates)
        request.creationExpiry = 1
        let (answer, change) = bench.run(request)
        #expect(metaHit(answer).facts.isWinner && change == .removed)
        #expect(bench.value("a") == nil && bench.peeked("a")?.isTombstone == true)
    }

    /// A case of winner selection: an item's meta flags and expiry, a request at second 1000, and whether it wins.
    struct Chance: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var metaFlags: MetaFlags = []
        var expiry: UInt32 = 0
        var options: OperationParameters.Options = .recaches
        var newExpiry: UInt32 = 0
        var wins: Bool
    }

    @Test(
        arguments: [
            Chance(testDescription: "what is stale needs a winner", metaFlags: .stale, options: [], wins: true),
            Chance(testDescription: "one is enough", metaFlags: [.stale, .won], options: [], wins: false),
            Chance(testDescription: "what is fresh needs none", options: [], wins: false),
            Chance(testDescription: "what dies soon needs one", expiry: 1029, wins: true),
            Chance(testDescription: "what dies soon needs but one", metaFlags: .won, expiry: 1029, wins: false),
            Chance(testDescription: "what lives long enough needs none", expiry: 1030, wins: false),
            Chance(testDescription: "what never dies needs none", wins: false),
            Chance(
                testDescription: "a touch comes too late for the question before it",
                expiry: 1010,
                options: [.recaches, .touches],
                newExpiry: 2000,
                wins: true
            ),
            Chance(
                testDescription: "a question behind the touch sees what it did",
                expiry: 1010,
                options: [.recaches, .recachesLast, .touches],
                newExpiry: 2000,
                wins: false
            ),
            Chance(
                testDescription: "and if it was shortened",
                expiry: 2000,
                options: [.recaches, .recachesLast, .touches],
                newExpiry: 1010,
                wins: true
            ),
        ]
    )
    func `one reader wins the right to recompute a stale or expiring item`(chance: Chance) {
        var bench = Bench()
        let before = put("a", chance.metaFlags, expiry: chance.expiry, in: &bench)
        var request = Request(.metaGet, "a", expiry: chance.newExpiry, parameters: chance.options)
        request.recacheExpiry = 1030
        let (answer, change) = bench.run(request)
        let facts = metaHit(answer).facts
        #expect(facts.isWinner == chance.wins)
        #expect(facts.metaFlags == chance.metaFlags && facts.expiryBefore == chance.expiry)
        let after = bench.peeked("a")
        if chance.wins || chance.options.contains(.touches) {
            #expect(change == .altered(from: before.version) && after?.version == bench.version)
        } else {
            #expect(change == .none && after == before)
        }
        #expect(after?.metaFlags == (chance.wins ? chance.metaFlags.union(.won) : chance.metaFlags))
        #expect(after?.unique == before.unique && after?.value == before.value && after?.flags == 7)
        // A second reader never wins as well.
        #expect(!metaHit(bench.answer(request)).facts.isWinner || !chance.wins)
    }

    @Test func `a meta get sets the expiry, and one that has passed gives the value once more`() {
        var bench = Bench()
        let before = put("a", .encodedKey, expiry: 1500, in: &bench)
        let touched = bench.run(Request(.metaGet, "a", expiry: 2000, parameters: .touches))
        #expect(touched.change == .altered(from: before.version))
        #expect(metaHit(touched.answer).facts.expiryBefore == 1500 && metaHit(touched.answer).facts.expiry == 2000)
        #expect(metaHit(touched.answer).item == bench.peeked("a"))
        #expect(bench.peeked("a")?.expiry == 2000 && bench.peeked("a")?.metaFlags == .encodedKey)
        let last = bench.run(Request(.metaGet, "a", isExpired: true, parameters: .touches))
        #expect(last.change == .removed && metaHit(last.answer).item.value == before.value)
        #expect(bench.value("a") == nil)
    }

    // MARK: Stores

    @Test(
        arguments: [
            (-1, true, true), (-1, false, false), (1, true, false), (1, false, false), (0, true, true),
            (0, false, true),
        ] as [(Int, Bool, Bool)]
    )
    func `a write with an older CAS unique is stored as stale on request`(
        difference: Int,
        invalidates: Bool,
        isStored: Bool
    ) {
        var bench = Bench()
        let old = put("a", [.won, .encodedKey], expiry: 1500, in: &bench)
        var request = Request(.compareAndSet, "a", "late", expiry: 3000, parameters: invalidates ? .invalidates : [])
        request.unique = UInt64(Int(old.unique) + difference)
        request.isExpired = difference < 0
        let (answer, change) = bench.run(request)
        #expect(answer == (isStored ? .stored(bench.version, bytes: 4) : .exists))
        #expect(change == (isStored ? .stored : .none))
        guard isStored else {
            #expect(bench.peeked("a") == old)
            return
        }
        // A stale write keeps the old expiry and the won flag, because the winner is still recomputing.
        #expect(bench.peeked("a")?.expiry == (difference < 0 ? 1500 : 3000))
        #expect(bench.peeked("a")?.metaFlags == (difference < 0 ? [.stale, .won] : []))
        #expect(bench.value("a") == "late" && bench.peeked("a")?.unique == bench.version)
        request.unique = 0
        #expect(bench.answer(request) == .exists)
    }

    @Test(arguments: [Operation.Kind.set, .replace, .compareAndSet, .append, .prepend])
    func `replacing a value clears its meta flags, and a store sets its own`(kind: Operation.Kind) {
        var bench = Bench()
        let isJoining = kind == .append || kind == .prepend
        for options in [.encodesKey, []] as [OperationParameters.Options] {
            let old = put("a", .all, in: &bench)
            #expect(bench.run(Request(kind, "a", "new", unique: old.unique, parameters: options)).change == .stored)
            #expect(bench.peeked("a")?.metaFlags == (options.isEmpty || isJoining ? [] : .encodedKey))
        }
    }

    @Test(arguments: [Operation.Kind.append, .prepend])
    func `an append or prepend creates a missing item on request`(kind: Operation.Kind) {
        var bench = Bench()
        var request = Request(kind, "a", "one", expiry: 1, parameters: [.creates, .encodesKey])
        request.flags = 9
        request.creationExpiry = 1060
        #expect(bench.run(request) == (.stored(bench.version, bytes: 3), .stored))
        let made = bench.peeked("a")
        #expect(made?.flags == 9 && made?.expiry == 1060 && made?.metaFlags == .encodedKey)
        request.value = Array("two".utf8)
        request.creationExpiry = 2000
        #expect(bench.run(request) == (.stored(bench.version, bytes: 6), .stored))
        #expect(bench.value("a") == (kind == .append ? "onetwo" : "twoone") && bench.peeked("a")?.expiry == 1060)
        #expect(bench.run(Request(kind, "b", "one")) == (.notStored, .none))
        request.key = [98]
        request.creationExpiry = 1
        #expect(bench.run(request) == (.stored(bench.version, bytes: 3), .removed))
        #expect(bench.value("b") == nil)
    }

    @Test(arguments: [Operation.Kind.append, .prepend, .increment, .decrement, .delete])
    func `a wrong CAS unique leaves the item unchanged`(kind: Operation.Kind) {
        var bench = Bench()
        _ = bench.run(Request(.set, "a", "5"))
        let old = bench.peeked("a")
        let unique = bench.version
        for wrong in [unique - 1, unique + 1, 0] {
            let request = Request(kind, "a", "1", unique: wrong, delta: 1, parameters: .compares)
            #expect(bench.run(request) == (.exists, .none))
            #expect(bench.peeked("a") == old)
        }
        #expect(bench.run(Request(kind, "a", "1", unique: unique, delta: 1, parameters: .compares)).change != .none)
        #expect(bench.peeked("a")?.version == bench.version)
    }

    // MARK: Counters

    @Test func `a missing counter starts at the requested value`() {
        var bench = Bench()
        var request = Request(.increment, "n", delta: 5, parameters: .creates)
        request.parameters.initial = 40
        request.creationExpiry = 1060
        var facts = ItemFacts()
        (facts.expiry, facts.isCreated) = (1060, true)
        #expect(bench.run(request) == (.number(40, bench.version, facts), .stored))
        #expect(bench.value("n") == "40")
        (facts.expiryBefore, facts.isCreated) = (1060, false)
        #expect(bench.run(request) == (.number(45, bench.version, facts), .stored))
        #expect(bench.answer(Request(.decrement, "m", delta: 5)) == .notFound)
    }

    @Test func `a counter may be touched, and keeps its meta flags as long as it has room`() {
        var bench = Bench()
        for (value, metaFlags) in [("8", MetaFlags.all), ("9", [])] {
            var old = put("n", .all, in: &bench)
            old.value = Array(value.utf8)
            bench.version += 1
            old.version = bench.version
            _ = CacheStoreTests.put(old, into: &bench.shard, hash: bench.hasher(old.key), now: at(1_000_000))
            _ = bench.value("n")
            let result = bench.run(Request(.increment, "n", expiry: 1090, delta: 1, parameters: .touches))
            var facts = ItemFacts()
            facts.expiry = 1090
            #expect(result == (.number(value == "8" ? 9 : 10, bench.version, facts), .stored))
            #expect(bench.peeked("n")?.expiry == 1090 && bench.peeked("n")?.metaFlags == metaFlags)
            let isFetched = metaHit(bench.answer(Request(.metaGet, "n", parameters: .leavesNoTrace))).facts.isFetched
            #expect(isFetched == !metaFlags.isEmpty)
        }
        #expect(bench.run(Request(.decrement, "n", isExpired: true, delta: 1, parameters: .touches)).change == .removed)
        #expect(bench.value("n") == nil)
    }

    @Test func `a counter's CAS unique is checked after an empty value is refused, and before text is`() {
        var bench = Bench()
        _ = bench.run(Request(.set, "n", ""))
        #expect(bench.answer(Request(.increment, "n", unique: 1, parameters: .compares)) == .nonNumeric)
        _ = bench.run(Request(.set, "n", "x"))
        #expect(bench.answer(Request(.increment, "n", unique: 1, parameters: .compares)) == .exists)
        #expect(bench.answer(Request(.increment, "n", unique: bench.version - 1, parameters: .compares)) == .nonNumeric)
    }

    // MARK: Deletes

    @Test func `an invalidated item keeps its value, is stale, and waits for a new winner`() {
        var bench = Bench()
        let old = put("a", [.won, .encodedKey], expiry: 1500, in: &bench)
        #expect(
            bench.run(Request(.delete, "a", expiry: 7, parameters: .invalidates)) == (
                .deleted, .altered(from: old.version)
            )
        )
        var wanted = old
        (wanted.version, wanted.unique, wanted.metaFlags) = (bench.version, bench.version, [.stale, .encodedKey])
        #expect(bench.peeked("a") == wanted)
        // The expiry changes only on request, and the client may supply the CAS unique.
        var request = Request(.delete, "a", expiry: 1600, parameters: [.invalidates, .touches, .setsUnique])
        request.parameters.newUnique = 3
        #expect(bench.run(request) == (.deleted, .altered(from: wanted.version)))
        (wanted.version, wanted.unique, wanted.expiry) = (bench.version, 3, 1600)
        #expect(bench.peeked("a") == wanted)
        #expect(bench.run(Request(.delete, "a", parameters: .invalidates)).change == .altered(from: wanted.version))
        #expect(bench.peeked("a")?.unique == bench.version)
        #expect(metaHit(bench.answer(Request(.metaGet, "a"))).facts.isWinner)
        // Invalidating with an expiry in the past deletes the item.
        #expect(
            bench.run(Request(.delete, "a", isExpired: true, parameters: [.invalidates, .touches])) == (
                .deleted, .removed
            )
        )
        #expect(bench.run(Request(.delete, "a", parameters: .invalidates)) == (.notFound, .removed))
    }

    @Test(
        arguments: [
            (.empties, 0, [], nil), ([.empties, .setsUnique], 12, [], 12), ([.empties, .setsUnique], 0, [], nil),
            ([.empties, .invalidates], 0, .stale, 0), ([.empties, .invalidates, .setsUnique], 12, .stale, 12),
        ] as [(OperationParameters.Options, UInt64, MetaFlags, UInt64?)]
    )
    func `an emptied item keeps its CAS unique, unless it is invalidated or given one`(
        options: OperationParameters.Options,
        newUnique: UInt64,
        metaFlags: MetaFlags,
        unique: UInt64?
    ) {
        var bench = Bench()
        let old = put("a", .all, expiry: 1500, in: &bench)
        var request = Request(.delete, "a", parameters: options)
        request.flags = 70_000
        request.parameters.newUnique = newUnique
        #expect(bench.run(request) == (.deleted, .stored))
        let wanted = Entry(
            key: old.key,
            flags: 70_000,
            version: bench.version,
            unique: unique.map { $0 == 0 ? bench.version : $0 } ?? old.unique,
            metaFlags: metaFlags
        )
        #expect(bench.peeked("a") == wanted)
    }

    // MARK: Item metadata

    @Test func `a client may give any CAS unique, and the next change takes the version again`() {
        var bench = Bench()
        for unique in [.max, 1 << 63, 5, 5, 4] as [UInt64] {
            var request = Request(.set, "a", "1", parameters: .setsUnique)
            request.parameters.newUnique = unique
            #expect(bench.run(request) == (.stored(unique, bytes: 1), .stored))
            _ = bench.run(Request(.touch, "a", expiry: 5000))
            #expect(bench.peeked("a")?.unique == unique && bench.peeked("a")?.version == bench.version)
            #expect(bench.answer(Request(.compareAndSet, "a", "2", unique: unique)) == .stored(bench.version, bytes: 1))
            #expect(bench.peeked("a")?.unique == bench.version)
        }
        // A CAS unique of 0 would match nothing, so it counts as not given.
        #expect(bench.answer(Request(.set, "a", "1", parameters: .setsUnique)) == .stored(bench.version, bytes: 1))
    }

    @Test func `meta flags cost no byte, and stay through touches and moves`() {
        var bench = Bench(configuration: StoreConfiguration(memoryBytes: 1 << 20))
        var bytes: [Int] = []
        for metaFlags in [[], .all] as [MetaFlags] {
            _ = put("a", metaFlags, in: &bench)
            bytes.append(bench.shard.statistics.bytes)
        }
        #expect(bytes[0] == bytes[1])
        var marked: [String: MetaFlags] = [:]
        for index in 0..<400 {
            let metaFlags = MetaFlags(rawValue: UInt8(index % 8))
            marked["k\(index)"] = metaFlags
            _ = put("k\(index)", metaFlags, in: &bench)
            if index % 3 == 0 { _ = bench.run(Request(.touch, "k\(index)", expiry: index % 2 == 0 ? 9000 : 0)) }
            _ = bench.value("k\(index)")
        }
        let moved = bench.shard.statistics.movedBytes
        for index in 0..<20_000 {
            _ = bench.run(
                Request(.set, "other \(index)", String(repeating: "v", count: 60)),
                at: 1_001_000 + UInt64(index)
            )
        }
        #expect(bench.shard.statistics.movedBytes > moved + 10_000)
        for (key, metaFlags) in marked { #expect(bench.peeked(key)?.metaFlags == metaFlags, "\(key)") }
        #expect(bench.shard.faults().isEmpty)
    }

    @Test func `a large item is invalidated and won in place`() {
        var bench = Bench(configuration: StoreConfiguration(memoryBytes: 8 << 20))
        var request = Request(.set, "large", parameters: .encodesKey)
        request.value = (0..<900_000).map { UInt8(truncatingIfNeeded: $0 &* 131) }
        _ = bench.run(request)
        let bytes = bench.shard.statistics.bytes
        var before = bench.version
        #expect(bench.run(Request(.delete, "large", parameters: .invalidates)) == (.deleted, .altered(from: before)))
        #expect(bench.shard.statistics.bytes == bytes)
        before = bench.version
        let (answer, change) = bench.run(Request(.metaGet, "large"))
        #expect(metaHit(answer).facts.isWinner && metaHit(answer).facts.valueBytes == 900_000)
        #expect(metaHit(answer).item.value == request.value && change == .altered(from: before))
        // The CAS unique now takes 8 bytes of its own.
        #expect(bench.shard.statistics.bytes == bytes + 8 && bench.shard.statistics.movedBytes == 0)
        #expect(bench.peeked("large")?.metaFlags == .all && bench.peeked("large")?.unique == before)
        #expect(bench.shard.faults().isEmpty)
    }

    // MARK: The replica's side

    /// What a replica holds for a key when it receives a state change for the primary's item of version 100.
    enum Held: CaseIterable {
        case same, older, newer, tombstone, nothing, flushed, expired
    }

    @Test(arguments: Held.allCases, [5, 700_000])
    func `a replica applies a state change only to the same version, and otherwise drops the item`(
        held: Held,
        valueBytes: Int
    ) {
        var bench = Bench(configuration: StoreConfiguration(memoryBytes: 8 << 20))
        let now = at(1_000_000)
        let hash = bench.hasher([97])
        var old = Entry(key: [97], value: [UInt8](repeating: 7, count: valueBytes), flags: 9, version: 100, unique: 100)
        switch held {
        case .same, .flushed, .expired: break
        case .older: old.version = 99
        case .newer: old.version = 101
        case .tombstone: addTombstone([97], in: &bench.shard, hash: hash, version: 100, now: now)
        case .nothing: break
        }
        if held != .tombstone, held != .nothing {
            let isStored = CacheStoreTests.put(old, into: &bench.shard, hash: hash, now: now)
            #expect(isStored)
        }
        if held == .flushed { bench.shard.flush(slice: 5, version: 200) }
        var new = old
        (new.version, new.unique, new.metaFlags) = (200, 150, [.stale, .won])
        new.expiry = held == .expired ? 1000 : 1500
        alter(new, from: 100, in: &bench.shard, hash: hash, now: now)
        #expect(bench.peeked("a") == (held == .same ? new : nil))
        #expect(bench.row.newest == 200)
        let statistics = bench.shard.statistics
        #expect(statistics.items == (held == .same ? 1 : 0) && statistics.tombstones == 0)
        #expect(bench.shard.faults().isEmpty)
    }
}
