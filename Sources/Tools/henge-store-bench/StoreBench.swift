import ArgumentParser
import CacheStore
import ClusterCore
import LoadGenerator

// Benchmarks the store without sockets or protocol. An operation's cost here is what remains to optimize beyond the
// kernel's share. The items that a replica shares with its primary are those it serves right after a failover.

@main
struct StoreBench: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "henge-store-bench",
        abstract: "Benchmarks the store in-process.",
        subcommands: [Times.self, Promoted.self],
        defaultSubcommand: Times.self
    )
}

/// Memory that holds so many items of 20-byte keys and 100-byte values without eviction, in any layout.
func roomBytes(items: UInt64) -> Int {
    Int(items) * 320 + (64 << 20)
}

/// Times the operations of a shard, and sets by two workers over one.
struct Times: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Measures the CPU time of store operations, in nanoseconds per operation."
    )

    @Option(
        name: .customLong("items"),
        help: "Number of items. Can be repeated; defaults to 100000, 1000000 and 10000000."
    )
    var counts: [UInt64] = []

    @Option(help: "Number of timed rounds per operation; the median is reported.")
    var rounds = 5

    @Option(help: "Operations per round, for benchmarks that do not run once per item.")
    var operations = 2_000_000

    @Option(help: "Random seed.")
    var seed: UInt64 = 1

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func validate() throws {
        guard rounds >= 1, operations >= 16, counts.allSatisfy({ (100...50_000_000).contains($0) }) else {
            throw ValidationError(
                "--rounds must be at least 1, --operations at least 16, and --items from 100 to 50000000"
            )
        }
    }

    func run() throws {
        var rows: [JSONObject] = []
        for items in counts.isEmpty ? [100_000, 1_000_000, 10_000_000] : counts {
            for (operation, samples) in time(items: items) {
                var row = Self.summary(samples, suffix: "_ns")
                row.put("items", items)
                row.put("operation", operation)
                rows.append(row)
                if !json { print(Self.line("\(items) \(operation)", samples)) }
            }
        }
        let ratios = try scaling()
        let controls = try Control.Kind.allCases.map { kind in try (kind, control(kind)) }
        if json {
            var object = JSONObject()
            object.put("rows", rows)
            object.put("sets_two_workers_over_one", Self.summary(ratios, suffix: ""))
            for (kind, ratios) in controls {
                object.put("\(kind.rawValue)_two_threads_over_one", Self.summary(ratios, suffix: ""))
            }
            print(object.text)
        } else {
            print(Self.line("sets, two workers over one", ratios))
            for (kind, ratios) in controls {
                print(Self.line("\(kind.rawValue), two over one", ratios))
            }
        }
    }

    /// The samples of each operation, in the order of first use.
    private func time(items: UInt64) -> [(String, [Double])] {
        var samples: [(String, [Double])] = []
        func note(_ operation: String, _ value: Double) {
            if let index = samples.firstIndex(where: { $0.0 == operation }) {
                samples[index].1.append(value)
            } else {
                samples.append((operation, [value]))
            }
        }
        var usedBytes = 0
        for round in 0..<rounds {
            var store = OneShard(memoryBytes: roomBytes(items: items), seed: seed &+ UInt64(round))
            note("set", store.insert(0..<items))
            note("get", store.get(items: items, operations: operations))
            note("get-batch-16", store.getBatched(items: items, operations: operations))
            note("scan", store.scan(items: items))
            usedBytes = store.statistics.memoryUsedBytes
            note("overwrite", store.overwrite(items: items, operations: operations, isResized: false))
            note("overwrite-resized", store.overwrite(items: items, operations: operations, isResized: true))
        }
        let tight = max(usedBytes * 9 / 10, 8 << 20)
        for round in 0..<rounds {
            var store = OneShard(memoryBytes: tight, seed: seed &+ UInt64(round))
            // More than fits, until every further set evicts.
            var next: UInt64 = 0
            while store.statistics.evictions < max(1000, items / 10), next < 4 * items + 1_000_000 {
                _ = store.insert(next..<next + 10_000)
                next += 10_000
            }
            if store.statistics.evictions > 0 {
                note("set-evicting", store.insert(next..<next + UInt64(operations)))
                let seen = 0..<next
                note("longest-set", store.longestSet(of: seen, operations: operations / 4, bytesMax: 200))
                let few = min(operations / 4, 20_000)
                let large = OneShard.valueBytesMax
                note("longest-set-to-64k", store.longestSet(of: seen, operations: few, bytesMax: large))
            }
        }
        for round in 0..<rounds {
            var store = OneShard(memoryBytes: roomBytes(items: items), seed: seed &+ UInt64(round))
            _ = store.insert(0..<items, lifeSeconds: 60)
            note("expire", store.expire(items: items, lifeSeconds: 60))
        }
        return samples
    }

    /// The ratio of two workers' set rate to one worker's, measured alternately. Each store has four shards per worker.
    private func scaling() throws -> [Double] {
        let items = min(counts.max() ?? 1_000_000, 1_000_000)
        let one = ManyShards(threads: 1, items: items)
        let two = ManyShards(threads: 2, items: items)
        var ratios: [Double] = []
        for round in 0..<rounds {
            let seed = seed &+ UInt64(round) &* 16
            let single = try one.setsPerSecond(threads: 1, operations: operations, seed: seed)
            let double = try two.setsPerSecond(threads: 2, operations: operations, seed: seed)
            ratios.append(double / single)
        }
        return ratios
    }

    /// The speedup of two threads that share nothing, which is the upper bound on this machine.
    private func control(_ kind: Control.Kind) throws -> [Double] {
        let control = Control(bytes: 256 << 20)
        var ratios: [Double] = []
        for _ in 0..<rounds {
            let single = try control.perSecond(kind, threads: 1, operations: operations)
            let double = try control.perSecond(kind, threads: 2, operations: operations)
            ratios.append(double / single)
        }
        return ratios
    }

    private static func sorted(_ samples: [Double]) -> (median: Double, least: Double, greatest: Double) {
        let ordered = samples.sorted()
        let middle = ordered.count / 2
        let median = ordered.count % 2 == 1 ? ordered[middle] : (ordered[middle - 1] + ordered[middle]) / 2
        return (median, ordered[0], ordered[ordered.count - 1])
    }

    private static func summary(_ samples: [Double], suffix: String) -> JSONObject {
        let (median, least, greatest) = sorted(samples)
        var object = JSONObject()
        object.put("median\(suffix)", median)
        object.put("least\(suffix)", least)
        object.put("greatest\(suffix)", greatest)
        return object
    }

    private static func line(_ name: String, _ samples: [Double]) -> String {
        let (median, least, greatest) = sorted(samples)
        let padding = String(repeating: " ", count: max(1, 32 - name.count))
        return name + padding + LoadResult.short(median)
            + "  (\(LoadResult.short(least))..\(LoadResult.short(greatest)))"
    }
}
