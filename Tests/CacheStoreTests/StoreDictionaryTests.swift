import ClusterCore
import TestSupport
import Testing

@testable import CacheStore

/// Compares a whole store with a dictionary while slices are added and dropped, memory moves between shards, and
/// restarts change the store's size.
@Suite struct StoreDictionaryTests {
    private static let slices = [0, 1, 2, 3, 4, 5, 2048, 4096, 4097, 4098, 9000, 9001, 16_382, 16_383]
    private static let itemBytesMax = 40_000

    /// About 1,000 for each slice.
    private static let keys: [Int: [[UInt8]]] = {
        var keys = Dictionary(uniqueKeysWithValues: slices.map { ($0, [[UInt8]]()) })
        let isWanted = (0..<Slice.count).map(slices.contains)
        var key = [UInt8](repeating: 65, count: 8)
        for number in 0..<UInt32(1000 * Slice.count) {
            key.withUnsafeMutableBytes { $0.storeBytes(of: number, toByteOffset: 4, as: UInt32.self) }
            let slice = Slice.index(of: KeyHash.hash(key))
            if isWanted[slice] { keys[slice]?.append(key) }
        }
        return keys
    }()

    private struct Run {
        var random: Xoshiro256
        var store: TestStore
        let sizes: [Int]
        var compression = CompressionMode.off
        var model: [Int: [[UInt8]: Entry]] = [0: [:], 4096: [:]]
        /// Items that the store has lost, and the most that it may have lost before its last restart.
        var (lost, excused) = (0, 0)
        var (surrenderedBytes, copies) = (0 as UInt64, 0)

        init(seed: UInt64, sizes: [Int]) {
            (random, self.sizes) = (Xoshiro256(seed: seed), sizes)
            store = TestStore(Self.configuration(sizes[0]), shards: 4) { KeyHash.hash($0) }
        }

        static func configuration(_ kibibytes: Int) -> StoreConfiguration {
            // The rows of the slices take a megabyte.
            StoreConfiguration(memoryBytes: (1024 + kibibytes) << 10, itemBytesMax: itemBytesMax)
        }

        mutating func draw(_ range: Range<Int>) -> Int { Int.random(in: range, using: &random) }

        /// Checks that the store has either the dictionary's item for a key, or none.
        mutating func compare(_ key: [UInt8], _ slice: Int, _ label: Comment) {
            if let expiry = model[slice]?[key]?.expiry, expiry != 0, expiry <= store.now.unixSeconds {
                model[slice]?[key] = nil
            }
            let found = peek(key, in: store.shard(of: slice).pointee, hash: KeyHash.hash(key), now: store.now)
            if let found, !found.isTombstone {
                #expect(found == model[slice]?[key], label)
            } else if model[slice]?.removeValue(forKey: key) != nil {
                lost += 1
            }
        }

        mutating func compareAll(_ label: Comment) {
            for (slice, items) in model {
                for key in items.keys { compare(key, slice, label) }
                let listed = scanAll(store.shard(of: slice).pointee, slice: slice, now: store.now, page: 100)
                #expect(Set(listed.filter { !$0.isTombstone }) == Set((model[slice] ?? [:]).values), label)
            }
            #expect(lost <= excused + Int(store.statistics.evictions), label)
            #expect(store.faults() == [], label)
        }

        mutating func restart(_ label: Comment) throws {
            let (old, before) = (store, store.statistics)
            store = try old.restarted(Self.configuration(sizes[draw(0..<sizes.count)]), shards: 1 << draw(0..<4))
            excused += Int(before.evictions)
            surrenderedBytes += before.surrenderedBytes
            if store.memory !== old.memory {
                copies += 1
                if store.pool.configuration.memoryBytes < 2 * before.memoryUsedBytes {
                    excused += before.items - store.statistics.items
                }
            }
            for slice in slices {
                let (row, oldRow) = (
                    store.shard(of: slice).pointee.row(slice).pointee, old.shard(of: slice).pointee.row(slice).pointee
                )
                #expect(
                    row.newest == oldRow.newest && row.floor >= oldRow.floor && row.flushVersion == oldRow.flushVersion,
                    label
                )
            }
            compareAll(label)
        }

        mutating func step(_ label: Comment) throws {
            let slice = model.keys.sorted()[draw(0..<model.count)]
            let (shard, keys) = (store.shard(of: slice), keys[slice] ?? [])
            let key = keys[draw(0..<keys.count)]
            let hash = KeyHash.hash(key)
            shard.pointee.compression = compression
            switch draw(0..<10_000) {
            case 0..<2: try restart(label)
            case 2..<10:
                let other = slices[draw(0..<slices.count)]
                if model[other] == nil { model[other] = [:] }
            case 10..<14 where model.count > 1:
                while !shard.pointee.drop(slice: slice, limit: 100) {}
                model[slice] = nil
            case 14:
                shard.pointee.flush(slice: slice, version: store.nextVersion())
                model[slice] = [:]
            case 15..<300: store.tick()
            case 300..<1000:
                addTombstone(key, in: &shard.pointee, hash: hash, version: store.nextVersion(), now: store.now)
                model[slice]?[key] = nil
            case 1000..<3000:
                compare(key, slice, label)
                #expect(find(key, in: &shard.pointee, hash: hash, now: store.now) == model[slice]?[key], label)
            default:
                let version = store.nextVersion()
                let entry = Entry(
                    key: key,
                    value: Catalogue.value(Int(version), bytes: draw(0..<(draw(0..<100) == 0 ? itemBytesMax : 900))),
                    flags: UInt32(draw(0..<300)),
                    expiry: draw(0..<4) == 0 ? store.now.unixSeconds + UInt32(draw(1..<20)) : 0,
                    version: version,
                    unique: version - UInt64(draw(0..<2)),
                    metaFlags: MetaFlags(rawValue: UInt8(draw(0..<8)))
                )
                let isStored = put(entry, into: &shard.pointee, hash: hash, now: store.now)
                #expect(isStored || store.memory.byteCount > store.pool.configuration.memoryBytes, label)
                model[slice]?[key] = isStored ? entry : nil
            }
        }
    }

    private func run(seed: UInt64, sizes: [Int], compression: CompressionMode = .off) throws -> Run {
        var run = Run(seed: seed, sizes: sizes)
        run.compression = compression
        let label = Comment(rawValue: "seed \(seed)")
        for step in 1...50_000 {
            try run.step(label)
            if step % 10_000 == 0 { run.compareAll(label) }
        }
        return run
    }

    @Test(.slow, arguments: [1, 2] as [UInt64])
    func `with enough memory the store has exactly what the dictionary has`(seed: UInt64) throws {
        let run = try run(seed: seed, sizes: [16_000, 20_000, 40_000, 300_000])
        #expect(run.lost == 0 && run.copies > 0, "seed \(seed)")
    }

    @Test(.slow) func `with every item compressed the store has exactly what the dictionary has`() throws {
        let run = try run(seed: 1, sizes: [16_000, 20_000, 40_000, 300_000], compression: .always)
        let statistics = run.store.statistics
        #expect(run.lost == 0 && run.copies > 0 && statistics.compression.items * 10 > statistics.items * 9)
    }

    @Test(.slow, arguments: [CompressionMode.always, .whenFull])
    func `with little memory and compression a hit is right`(mode: CompressionMode) throws {
        let run = try run(seed: 15, sizes: [1000, 1200, 1500], compression: mode)
        #expect(run.lost > 0 && run.store.statistics.compression.items > 0)
    }

    @Test(arguments: [11, 12, 13, 14] as [UInt64])
    func `with little memory a hit is right and a miss is a counted eviction`(seed: UInt64) throws {
        let run = try run(seed: seed, sizes: [2000, 1500, 2500, 3000, 4000, 100_000])
        #expect(run.lost > 0 && run.surrenderedBytes + run.store.statistics.surrenderedBytes > 0, "seed \(seed)")
    }
}
