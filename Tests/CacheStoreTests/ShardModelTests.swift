import ClusterCore
import TestSupport
import Testing

@testable import CacheStore

/// Random streams of operations, on a shard and on the model.
@Suite struct ShardModelTests {
    static let slices = 100..<108

    /// Draws operations on a few hundred keys, some of which share a hash.
    struct Stream {
        var random: Xoshiro256
        let keys: [[UInt8]]
        let hasher: Hasher
        let valueBytesMax: Int

        init(seed: UInt64, keyCount: Int, valueBytesMax: Int) {
            random = Xoshiro256(seed: seed)
            var keys: [[UInt8]] = [[]]
            for index in 1..<keyCount {
                let length = Int.random(in: 0...(index % 40 == 0 ? 240 : 20), using: &random)
                keys.append(Array("k\(index)".utf8) + [UInt8](repeating: 120, count: length))
            }
            self.keys = keys
            hasher = Hasher(slices: ShardModelTests.slices, colliding: Set(keys.prefix(5)))
            self.valueBytesMax = valueBytesMax
        }

        init(seed: UInt64, keys: [[UInt8]], hasher: Hasher, valueBytesMax: Int) {
            random = Xoshiro256(seed: seed)
            (self.keys, self.hasher, self.valueBytesMax) = (keys, hasher, valueBytesMax)
        }

        mutating func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }

        mutating func bytes() -> [UInt8] {
            if chance(30) {
                let numbers = ["0", "9", "10", "99", " 7 ", "18446744073709551615", "x", "", "1000", "1 2", "-1"]
                return Array(numbers[Int.random(in: 0..<numbers.count, using: &random)].utf8)
            }
            let bound = chance(10) ? valueBytesMax : min(60, valueBytesMax)
            let count = Int.random(in: 0...bound, using: &random)
            return (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ count) }
        }

        /// The parameters that apply to a kind of operation.
        static func options(for kind: Operation.Kind) -> [OperationParameters.Options] {
            switch kind {
            case .get, .touch, .getAndTouch: []
            case .set, .add, .replace: [.setsUnique, .encodesKey]
            case .compareAndSet: [.setsUnique, .encodesKey, .invalidates]
            case .append, .prepend: [.setsUnique, .encodesKey, .compares, .creates]
            case .increment, .decrement: [.setsUnique, .compares, .creates, .touches]
            case .delete: [.setsUnique, .compares, .invalidates, .empties, .touches]
            case .metaGet: [.setsUnique, .creates, .touches, .recaches, .recachesLast, .leavesNoTrace]
            }
        }

        /// An expiry within half a minute, or none.
        mutating func expiry(now: Now) -> UInt32 {
            chance(30) ? now.unixSeconds + UInt32.random(in: 0...30, using: &random) : 0
        }

        /// `unique` returns a key's current CAS unique.
        mutating func request(now: Now, unique: ([UInt8]) -> UInt64?) -> Request {
            let kinds: [Operation.Kind] = [
                .get, .get, .getAndTouch, .set, .set, .set, .add, .replace, .append, .prepend, .compareAndSet,
                .compareAndSet, .increment, .decrement, .touch, .delete, .delete, .metaGet, .metaGet, .metaGet,
                .metaGet,
            ]
            let key = keys[Int.random(in: 0..<keys.count, using: &random)]
            var request = Request(kinds[Int.random(in: 0..<kinds.count, using: &random)], key)
            request.value = bytes()
            request.flags = UInt32.random(in: .min ... .max, using: &random)
            request.expiry = expiry(now: now)
            request.isExpired = chance(4)
            request.delta = chance(20) ? UInt64.max - 3 : UInt64.random(in: 0...12, using: &random)
            if chance(50) {
                for option in Self.options(for: request.kind) where chance(40) {
                    request.parameters.options.insert(option)
                }
            }
            let uniques = [0, 1, UInt64.max, UInt64.random(in: 1 ... .max, using: &random)]
            request.parameters.newUnique = uniques[Int.random(in: 0..<uniques.count, using: &random)]
            request.parameters.initial = UInt64.random(in: 0...200, using: &random)
            request.creationExpiry = chance(5) ? 1 : expiry(now: now)
            request.recacheExpiry = now.unixSeconds + UInt32.random(in: 0...30, using: &random)
            if chance(90), let unique = unique(key) {
                // Usually the correct CAS unique, otherwise off by one.
                request.unique = chance(60) ? unique : chance(50) ? unique &- 1 : unique &+ 1
            }
            return request
        }
    }

    /// Runs a stream on the shard and the model. With little memory, the model detects evictions by peeking, and the
    /// shard's counter must account for each.
    func run(
        seed: UInt64,
        configuration: StoreConfiguration,
        keyCount: Int,
        valueBytesMax: Int,
        steps: Int,
        compression: CompressionMode = .off,
        reservations: [ReservationMap] = [ReservationMap()]
    ) throws {
        var stream = Stream(seed: seed, keyCount: keyCount, valueBytesMax: valueBytesMax)
        let hasher = stream.hasher
        let memory = KeptMemory()
        var shard = Shard(slices: hasher.slices, configuration: configuration, memory: memory) { hasher(Array($0)) }
        var model = StoreModel(hasher: hasher, itemBytesMax: configuration.itemBytesMax)
        var time: UInt64 = 1_000_000_000
        var lost: UInt64 = 0
        let isAmple = configuration.memoryBytes > 1 << 24
        for step in 0..<steps {
            shard.compression = compression
            shard.reservations = reservations[step / 450 % reservations.count]
            if stream.chance(20) { time += UInt64.random(in: 0...2000, using: &stream.random) }
            let now = at(time)
            model.settle(now)
            let label = Comment(rawValue: "seed \(seed), step \(step)")

            // Compares a key, and counts it as lost if the shard has evicted it.
            func notice(_ key: [UInt8]) {
                let here = peek(key, in: shard, hash: hasher(key), now: now)
                if let wanted = model.items[key] {
                    if let here, !here.isTombstone {
                        #expect(here == wanted, label)
                    } else {
                        #expect(here == nil, label)
                        lost += 1
                        model.items[key] = nil
                    }
                } else {
                    #expect(here?.isTombstone ?? true, label)
                }
            }

            let key = stream.keys[Int.random(in: 0..<stream.keys.count, using: &stream.random)]
            let slice = Slice.index(of: hasher(key))
            shard.settle(slice: slice, now: now)
            let row = shard.row(slice).pointee
            let version = max(time << 16, row.newest + 1, row.floor + 1)
            switch Int.random(in: 0..<1000, using: &stream.random) {
            case 0:
                shard.flush(slice: slice, version: row.newest)
                model.flush(slice: slice, version: row.newest)
            case 1:
                let due = stream.chance(20) ? 0 : time + UInt64.random(in: 1...5000, using: &stream.random)
                shard.scheduleFlush(slice: slice, atUnixMilliseconds: due)
                model.rows[slice, default: .init()].flushAt = due
            case 2..<20:
                shard.advance(now: now, budget: Int.random(in: 1...500, using: &stream.random))
            case 20..<60:
                notice(key)
                let entry = Entry(
                    key: key,
                    value: stream.bytes(),
                    flags: 7,
                    expiry: stream.chance(30) ? now.unixSeconds + 5 : 0,
                    version: version,
                    unique: version - 1,
                    metaFlags: MetaFlags(rawValue: UInt8.random(in: 0...7, using: &stream.random))
                )
                let isOversize = entry.value.count > configuration.itemBytesMax
                let isStored = put(entry, into: &shard, hash: hasher(key), now: now)
                if isOversize { #expect(!isStored, label) }
                model.set(key, isStored ? entry : nil, now: now)
                model.saw(version, key)
            case 60..<80:
                addTombstone(key, in: &shard, hash: hasher(key), version: version, now: now)
                model.items[key] = nil
                model.saw(version, key)
            case 80..<90:
                key.withUnsafeBytes { shard.remove(hash: hasher(key), key: $0) }
                model.items[key] = nil
            default:
                let request = stream.request(now: now) { model.items[$0]?.unique }
                notice(request.key)
                let requestSlice = Slice.index(of: hasher(request.key))
                shard.settle(slice: requestSlice, now: now)
                let requestRow = shard.row(requestSlice).pointee
                let stamp = max(time << 16, requestRow.newest + 1, requestRow.floor + 1)
                let evictions = shard.statistics.evictions
                let result = apply(request, to: &shard, hash: hasher(request.key), version: stamp, now: now)
                if result.answer == .outOfMemory {
                    #expect(request.value.count > configuration.memoryBytes / 4, label)
                    if request.kind == .set { model.items[request.key] = nil }
                    #expect(result.change == (request.kind == .set ? .removed : .none), label)
                } else if !isAmple, result.answer == .miss, let item = model.items[request.key] {
                    // An item that must move for a change is evicted if there is no room.
                    let here = peek(request.key, in: shard, hash: hasher(request.key), now: now)
                    #expect((here == nil || here == item) && result.change == .none, label)
                    notice(request.key)
                    model.accesses[request.key] = .init(isFetched: true, last: now.unixSeconds)
                } else {
                    let expected = model.apply(request, version: stamp, now: now)
                    #expect(result.answer == expected.answer, label)
                    if request.kind == .delete, result.change == .removed, shard.statistics.evictions > evictions {
                        // A delete that should keep the item may have evicted it while making room for the change.
                        model.items[request.key] = nil
                    } else {
                        #expect(result.change == expected.change, label)
                    }
                }
                if result.change != .none, result.change != .removed {
                    // This is what replicas receive. The item may already be expired.
                    let here = peek(request.key, in: shard, hash: hasher(request.key), now: now)
                    model.settle(now)
                    #expect(here == model.items[request.key], label)
                }
            }
            let statistics = shard.statistics
            #expect(statistics.memoryUsedBytes <= configuration.memoryBytes, label)
            #expect(lost <= statistics.evictions, label)
            if step % 1000 == 999 || step == steps - 1 {
                for key in stream.keys { notice(key) }
                var scanned = 0
                for slice in Self.slices {
                    let entries = scanAll(shard, slice: slice, now: now).filter { !$0.isTombstone }
                    for entry in entries { #expect(model.items[entry.key] == entry, label) }
                    scanned += entries.count
                    let newest = shard.row(slice).pointee.newest
                    let wanted = model.rows[slice, default: .init()].newest
                    if isAmple { #expect(newest == wanted, label) }
                }
                #expect(scanned == model.items.count, label)
                #expect(lost <= shard.statistics.evictions, label)
                // Expired items count until their segment is freed, and its touched items may then find no room.
                let before = shard.statistics.evictions
                for _ in 0..<3 { shard.advance(now: now, budget: 1_000_000) }
                let evictions = Int(shard.statistics.evictions - before)
                #expect(shard.statistics.items + evictions >= model.items.count, label)
                for fault in shard.faults() { Issue.record("seed \(seed), step \(step): \(fault)") }
            }
            // With odd seeds the shard continues from an image again and again.
            if seed % 2 == 1, step % 701 == 700 {
                let image = try StoreImage(of: shard.cleaner.account.pool, shards: [shard.image]).encodedAndDecoded()
                let counters = shard.items.counters
                shard = Shard(slices: hasher.slices, configuration: configuration, memory: memory, image: image) {
                    hasher(Array($0))
                }
                shard.items.counters = counters
            }
        }
        let evictions = shard.statistics.evictions
        if isAmple {
            #expect(lost == 0 && evictions == 0, "seed \(seed)")
        } else {
            #expect(lost > 0 && evictions > 0, "seed \(seed): the memory was too ample to test anything")
        }
        for slice in Self.slices {
            while !shard.drop(slice: slice, limit: 50) {}
        }
        let end = shard.statistics
        let fixed = configuration.fixedBytes(sliceCount: Self.slices.count)
        #expect(end.items == 0 && end.bytes == 0 && end.tombstones == 0, "seed \(seed)")
        // The sweep frees the tables that were still growing.
        for _ in 0..<2000 { shard.advance(now: at(time), budget: 1000) }
        let used = shard.statistics.memoryUsedBytes
        #expect(used == fixed, "seed \(seed): all memory comes back")
    }

    @Test(.slow, arguments: [1, 2, 3, 4] as [UInt64])
    func `with ample memory a shard does exactly what the model does`(seed: UInt64) throws {
        try run(
            seed: seed,
            configuration: StoreConfiguration(memoryBytes: 64 << 20, itemBytesMax: 3000),
            keyCount: 300,
            valueBytesMax: 3100,
            steps: 8000
        )
    }

    @Test(.slow, arguments: [(11, 64), (12, 64), (13, 100), (14, 256), (15, 1024)] as [(UInt64, Int)])
    func `with little memory a hit is right and a miss is a counted eviction`(seed: UInt64, kibibytes: Int) throws {
        try run(
            seed: seed,
            configuration: StoreConfiguration(memoryBytes: kibibytes << 10, itemBytesMax: 90_000),
            keyCount: kibibytes * 10,
            valueBytesMax: max(40_000, kibibytes * 80),
            steps: 5000
        )
    }

    @Test(
        .slow,
        arguments: [(31, 32_768, .always), (33, 48, .always), (35, 64, .whenFull)] as [(UInt64, Int, CompressionMode)]
    )
    func `compression changes no result`(seed: UInt64, kibibytes: Int, mode: CompressionMode) throws {
        let configuration = StoreConfiguration(memoryBytes: kibibytes << 10, itemBytesMax: 30_000)
        try run(
            seed: seed,
            configuration: configuration,
            keyCount: 300,
            valueBytesMax: 40_000,
            steps: 4000,
            compression: mode
        )
    }

    @Test(arguments: [(41, 64), (43, 512)] as [(UInt64, Int)])
    func `reservations that come and go change no result`(seed: UInt64, kibibytes: Int) throws {
        try run(
            seed: seed,
            configuration: StoreConfiguration(memoryBytes: kibibytes << 10, itemBytesMax: 90_000),
            keyCount: kibibytes * 10,
            valueBytesMax: max(40_000, kibibytes * 80),
            steps: 4000,
            compression: .whenFull,
            reservations: [
                try ReservationMap(prefixes: ["k1": 30, "k2": 3, "k11": 10]), ReservationMap(),
                try ReservationMap(prefixes: ["k": 50]), try ReservationMap(prefixes: ["k": 5, "k2": 90]),
            ]
        )
    }

    @Test(arguments: [21, 22] as [UInt64])
    func `a replica that applies every change equals the primary`(seed: UInt64) {
        var stream = Stream(seed: seed, keyCount: 200, valueBytesMax: 500)
        let hasher = stream.hasher
        let configuration = StoreConfiguration(memoryBytes: 32 << 20, itemBytesMax: 400)
        var primary = makeShard(hasher, configuration)
        var replica = makeShard(hasher, configuration)
        var time: UInt64 = 5_000_000
        var alterations = 0
        for _ in 0..<6000 {
            time += UInt64.random(in: 0...100, using: &stream.random)
            let request = stream.request(now: at(time)) {
                peek($0, in: primary, hash: hasher($0), now: at(time))?.unique
            }
            let hash = hasher(request.key)
            let version = max(time << 16, primary.row(Slice.index(of: hash)).pointee.newest + 1)
            let (_, change) = apply(request, to: &primary, hash: hash, version: version, now: at(time))
            switch change {
            case .none: break
            case .stored, .altered:
                // The item expires in this very second, so it is already gone.
                guard let entry = peek(request.key, in: primary, hash: hash, now: at(time)) else {
                    request.key.withUnsafeBytes { replica.remove(hash: hash, key: $0) }
                    break
                }
                if case .altered(let before) = change {
                    alter(entry, from: before, in: &replica, hash: hash, now: at(time))
                    alterations += 1
                } else {
                    let isStored = put(entry, into: &replica, hash: hash, now: at(time))
                    #expect(isStored)
                }
            case .removed: addTombstone(request.key, in: &replica, hash: hash, version: version, now: at(time))
            }
        }
        for slice in Self.slices {
            let left = scanAll(primary, slice: slice, now: at(time))
            let right = scanAll(replica, slice: slice, now: at(time))
            // The order of items with the same hash is unspecified.
            #expect(Set(left) == Set(right) && left.count == right.count, "seed \(seed), slice \(slice)")
            #expect(left.count > 3)
        }
        #expect(alterations > 300, "seed \(seed)")
    }
}

extension ReservationMap {
    /// Reserves so many percent for each prefix.
    init(prefixes: KeyValuePairs<String, Int>) throws {
        self.init(try Reservations(prefixes.map { Reservation(.prefix($0), permille: 10 * $1) }))
    }
}
