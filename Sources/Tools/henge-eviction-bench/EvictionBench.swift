import ArgumentParser
import EvictionLoads

@main
struct EvictionBench: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "henge-eviction-bench",
        abstract: "Runs generated loads on the store and on LRU with memcached's item overhead, and prints the worst.",
        discussion: "Seeds below 1001 are for tuning and for the tests. Report results from the others."
    )

    @Option(help: "The first seed.")
    var seed: UInt64 = 1001

    @Option(help: "Number of loads.")
    var count = 200

    @Option(help: "Number of loads to print for each measure.")
    var worst = 3

    @Option(help: "Multiplies the memory, which holds about 8,000 items, and the number of requests.")
    var scale = 1

    @Flag(help: "Give the store a replica, with which it shares its evictions.")
    var replica = false

    @Flag(help: "Print the first load's requests, to replay them elsewhere: tick, kind, verb, key, bytes, TTL, refill.")
    var requests = false

    func validate() throws {
        guard seed < 1 << 62, (1...100_000).contains(count), worst >= 0, (1...64).contains(scale) else {
            throw ValidationError(
                "--seed must be below 2^62, --count from 1 to 100000, --worst at least 0, and --scale from 1 to 64"
            )
        }
    }

    func run() {
        if requests { return printRequests(of: Load(seed: seed, scale: scale)) }
        let results = (seed..<(seed + UInt64(count))).map { Comparison(seed: $0, scale: scale, hasReplica: replica) }
        print("Most misses beside LRU:")
        for result in results.sorted(by: { $0.ratio > $1.ratio }).prefix(worst) { print(result) }
        print("\nMost items lost beyond LRU:")
        for result in results.sorted(by: { $0.excessLoss > $1.excessLoss }).prefix(worst) { print(result) }
        print("\n\(ComparisonSummary(results))")
    }

    private func printRequests(of load: Load) {
        print("# \(load.memoryBytes) bytes of memory; a tick is \(Load.tickMilliseconds) ms")
        for (tick, requests) in load.ticks.enumerated() {
            for item in requests {
                print(tick, item.kind, item.verb, item.key, item.bytes, item.ttl, item.refills ? 1 : 0)
            }
        }
    }
}
