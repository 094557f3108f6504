import ArgumentParser
import Glibc
import MembershipSimulation

extension GossipBenchmarks.Benchmark: ExpressibleByArgument {}
extension GossipRules: ExpressibleByArgument {}

/// Measures the time and traffic that membership needs to converge, in virtual time.
struct MembershipBenchmarks: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "membership-figures",
        abstract: "Measures how long membership takes to converge after a change."
    )

    @Option(help: "Number of members. Can be repeated; defaults to 3, 16 and 128.")
    var nodes: [Int] = []

    @Option(help: "Statistic to measure. Can be repeated; defaults to all.")
    var figure: [GossipBenchmarks.Benchmark] = []

    @Option(help: "Gossip rule set to simulate. Can be repeated; defaults to henge.")
    var rules: [GossipRules] = []

    @Option(help: "Packet loss, in percent.")
    var loss = 0

    @Option(help: "Number of samples per measurement.")
    var samples: UInt64 = 100

    @Option(help: "Random seed.")
    var seed: UInt64 = 1

    func validate() throws {
        guard nodes.allSatisfy({ (2...1000).contains($0) }) else {
            throw ValidationError("--nodes must be from 2 to 1000")
        }
        guard (0...80).contains(loss) else { throw ValidationError("--loss must be from 0 to 80") }
        guard samples > 0 else { throw ValidationError("--samples must be at least 1") }
    }

    func run() throws {
        print("seed \(seed), loss \(loss) %, \(samples) samples each: median, 99th percentile, greatest")
        var isComplete = true
        for count in nodes.isEmpty ? [3, 16, 128] : nodes {
            for rules in rules.isEmpty ? [.henge] : rules {
                let clock = ContinuousClock()
                var began = clock.now
                let measure = GossipBenchmarks(count: count, rules: rules, lossPercent: loss, seed: seed)
                guard let measure else {
                    print("\(count) \(rules.rawValue): no cluster in two minutes")
                    isComplete = false
                    continue
                }
                print(
                    "\(count) \(rules.rawValue) formed: \(Int(measure.formationMilliseconds)) ms;"
                        + " took \(began.duration(to: clock.now))"
                )
                for benchmark in figure.isEmpty ? GossipBenchmarks.Benchmark.allCases : figure {
                    began = clock.now
                    let all = (0..<samples).map { measure.sample(benchmark, number: $0) }
                    let found = all.compactMap { $0 }.sorted()
                    if found.count < all.count { isComplete = false }
                    func at(_ percent: Int) -> String {
                        guard !found.isEmpty else { return "-" }
                        let value = found[min(found.count - 1, found.count * percent / 100)]
                        return String(Double(Int(value * 10)) / 10)
                    }
                    print(
                        "\(count) \(rules.rawValue) \(benchmark.rawValue): \(at(50)) / \(at(99)) / \(at(100))"
                            + " \(benchmark.unit)\(found.count < all.count ? ", \(all.count - found.count) never" : "");"
                            + " took \(began.duration(to: clock.now))"
                    )
                    fflush(nil)
                }
            }
        }
        if !isComplete { throw ExitCode.failure }
    }
}
