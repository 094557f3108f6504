import ArgumentParser
import ClusterCore
import Glibc
import Release
import Simulation

/// Runs simulated clusters. Exits with 0 if nothing failed, with 1 if something did.
@main
struct HengeSim: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "henge-sim",
        abstract: "Runs deterministic cluster simulations in virtual time, driven by random seeds.",
        subcommands: [
            Cluster.self, ReplicationControls.self, MembershipCampaign.self, MembershipControls.self,
            MembershipBenchmarks.self, GroupBootstraps.self, LogCampaign.self, Fuzz.self, Scale.self,
        ],
        defaultSubcommand: Cluster.self
    )
}

/// A range of seeds as `A...B`.
struct Seeds: ExpressibleByArgument {
    let range: ClosedRange<UInt64>

    init?(argument: String) {
        let parts = argument.split(separator: ".").compactMap { UInt64($0) }
        guard parts.count == 2, parts[0] <= parts[1] else { return nil }
        range = parts[0]...parts[1]
    }
}

/// Which seeds, and how they are run.
struct CourseOptions: ParsableArguments {
    @Option(help: "Run one random seed.")
    var seed: UInt64?

    @Option(help: "Run a range of random seeds, A...B.")
    var seeds: Seeds?

    @Flag(help: "Print the simulation's event log.")
    var log = false

    @Flag(help: "Run each seed twice and require identical traces.")
    var twice = false

    func validate() throws {
        if seed != nil, seeds != nil { throw ValidationError("--seed and --seeds cannot be combined") }
    }

    /// The seeds that were named, if any.
    var range: ClosedRange<UInt64>? { seed.map { $0...$0 } ?? seeds?.range }
}

/// Whole nodes with clients, faults and a checker.
struct Cluster: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Simulates complete nodes with clients and injected faults.",
        discussion: "Scenarios: " + Scenario.all.map(\.name).joined(separator: ", ") + "."
    )

    @OptionGroup var course: CourseOptions

    @Option(help: "Run the named scenario instead of a random fault schedule.")
    var scenario: String?

    @Flag(help: "Run all scenarios.")
    var scenarios = false

    @Flag(help: "Add loss and delay on connections to the random fault schedules.")
    var links = false

    @Option(
        help: "Run a schedule printed by --print-schedule; --seed and --seeds vary the workload.",
        transform: { try Schedule($0) }
    )
    var schedule: Schedule?

    @Option(help: "Run each schedule so many times: shifted by milliseconds, and with other workloads.")
    var variants = 1

    @Flag(help: "Reduce a failing schedule to the steps and options that its first finding needs in some variant.")
    var shrink = false

    @Flag(help: "Print the fault schedules without running them.")
    var printSchedule = false

    @Option(help: "Disable this replication rule on all nodes; 'replication-controls' lists the rules.")
    var without: ControlName?

    @Option(help: "Read mode of the nodes: primary or nearest.")
    var reads: ReadPlace?

    @Option(
        help: "Number of nodes in the random fault schedules, which then begin with the loss of one of three zones."
    )
    var nodes: Int?

    @Option(help: "Number of zones that the nodes are spread over.")
    var zones: Int?

    @Option(help: "Number of gateways, which half of the clients use.")
    var gateways: Int?

    @Option(help: "Milliseconds after which a client closes its connection and carries on at any node.")
    var clientTimeout: UInt64?

    @Flag(help: "Randomize only the faults; use the default clients, nodes and partition policy.")
    var plain = false

    func validate() throws {
        if let scenario, !Scenario.all.contains(where: { $0.name == scenario }) {
            throw ValidationError("unknown scenario '\(scenario)'; --help lists the scenarios")
        }
        if let nodes, !(6...Scenario.nodesMax).contains(nodes) || scenario != nil || scenarios || schedule != nil {
            throw ValidationError(
                "--nodes must be from 6 to \(Scenario.nodesMax), and applies only to random schedules"
            )
        }
        if !(1...1000).contains(variants) { throw ValidationError("--variants must be from 1 to 1000") }
        if let zones, zones < 0 { throw ValidationError("--zones must not be negative") }
        if let gateways, gateways < 0 { throw ValidationError("--gateways must not be negative") }
        if let clientTimeout, !Load.timeoutMillisecondsRange.contains(clientTimeout) {
            throw ValidationError("--client-timeout must be in \(Load.timeoutMillisecondsRange)")
        }
        if plain, scenario != nil || scenarios {
            throw ValidationError("--plain cannot be combined with --scenario or --scenarios")
        }
        if links, scenario != nil || scenarios {
            throw ValidationError("--links cannot be combined with --scenario or --scenarios")
        }
        if schedule != nil, links || scenarios || scenario != nil {
            throw ValidationError("--schedule cannot be combined with --links, --scenario or --scenarios")
        }
    }

    func run() throws {
        var passed = 0
        var failed = 0
        var excuses = ExcuseCounts()
        for seed in course.range ?? schedule.map({ $0.seed...$0.seed }) ?? 1...20 {
            var chosen: [Scenario]
            if let schedule {
                chosen = [schedule.scenario]
            } else if scenarios {
                chosen = Scenario.all
            } else if let scenario {
                chosen = Scenario.all.filter { $0.name == scenario }
            } else if let nodes {
                chosen = [Scenario.random(nodes: nodes, seed: seed, links: links)]
            } else {
                chosen = [Scenario.random(seed: seed, links: links, isPlain: plain)]
            }
            if let reads { for index in chosen.indices { chosen[index].reads = reads } }
            if let zones { for index in chosen.indices { chosen[index].zones = zones } }
            if let gateways { for index in chosen.indices { chosen[index].gateways = gateways } }
            if let clientTimeout {
                for index in chosen.indices { chosen[index].load.timeoutMilliseconds = clientTimeout }
            }
            if printSchedule {
                for scenario in chosen { print(Schedule(scenario, seed: seed).text) }
                continue
            }
            for scenario in chosen {
                for variant in (0..<variants).map(Schedule(scenario, seed: seed).variant) {
                    if run(variant, &excuses) { passed += 1 } else { failed += 1 }
                    if shrink, failed > 0 { throw ExitCode.failure }
                }
            }
        }
        if printSchedule { return }
        if passed + failed > 1 || course.log { print((["excuses used:"] + excuses.table).joined(separator: "\n")) }
        print("\(passed) passed, \(failed) failed")
        if failed > 0 { throw ExitCode.failure }
    }

    private func run(_ schedule: Schedule, _ excuses: inout ExcuseCounts) -> Bool {
        let (scenario, seed) = (schedule.scenario, schedule.seed)
        if course.log { print(schedule.text) }
        let rules = without?.control.rules ?? NodeRules()
        let clock = ContinuousClock()
        let began = clock.now
        var outcome = scenario.run(seed: seed, rules: rules, isLogging: course.log, onLine: { print($0) })
        if course.twice, scenario.run(seed: seed, rules: rules).trace != outcome.trace {
            outcome.findings.append(Finding(text: "the second run had another trace"))
        }
        let took = began.duration(to: clock.now)
        excuses.add(outcome.excuses)
        let isGood = outcome.findings.isEmpty
        let rows = outcome.rows.map { " \($0.reads) cache-aside reads, \($0.staleReads) stale, \($0.queries) queries," }
        let disk = outcome.disk.map { " \($0.reads) disk reads, \($0.writtenBytes >> 10) KiB written," }
        print(
            "\(isGood ? "ok  " : "FAIL") seed \(seed) \(scenario.name): \(outcome.virtualMilliseconds) ms virtual,"
                + " \(outcome.events) events, \(outcome.answers) answers, \(outcome.errors) errors,"
                + " \(outcome.misses) misses,\(rows ?? "")\(disk ?? "")"
                + " trace \(String(outcome.trace, radix: 16)), took \(took)"
        )
        if scenario.isDrawn {
            let judged = QualityCheck.allCases.filter(outcome.judged.contains).map(\.rawValue)
            print("     judged: \(judged.joined(separator: " "))")
        }
        for finding in outcome.findings { print("     \(finding)") }
        if let first = outcome.findings.first(where: \.isFatal) ?? outcome.findings.first {
            print("     commit \(Release.commit); --schedule '\(schedule.text)'")
            if shrink {
                let shrinker = ScheduleShrinker(rules: rules, variantCount: variants) { $0.check == first.check }
                print("     shrunk: --schedule '\(shrinker.shrink(schedule).text)'")
            }
        }
        // Flush, so that each result appears at once even in a pipe.
        fflush(nil)
        return isGood
    }
}

extension ReadPlace: ExpressibleByArgument {}
