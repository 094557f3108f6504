import ClusterControl
import ClusterCore
import Testing

@testable import Simulation

@Suite struct ScheduleTests {
    @Test func `every scenario and many random schedules can be written down and read back`() throws {
        let drawn = (1...200).map { Scenario.random(seed: $0, links: true) }
        for scenario in Scenario.all + drawn {
            let text = Schedule(scenario, seed: 7).text
            #expect(try Schedule(text).text == text)
        }
    }

    @Test func `a schedule names what differs from any other scenario`() throws {
        let schedule = try Schedule(
            "nodes=4 replicas=2 workers=2 partition=available clients=3 racers=1 seed=9; partition n1 n2 | n3; run 20; heal"
        )
        #expect(schedule.seed == 9)
        #expect(schedule.scenario.nodes == 4)
        #expect(schedule.scenario.replicas == 2)
        #expect(schedule.scenario.workers == 2)
        #expect(schedule.scenario.partition == .available)
        #expect(schedule.scenario.clients == 3)
        #expect(schedule.scenario.racers == 1)
        guard case .partition([0, 1], [2]) = schedule.scenario.steps[0] else {
            Issue.record("\(schedule.scenario.steps[0])")
            return
        }
    }

    @Test(arguments: [
        ("nodes=3; crash n4", "'crash n4': there is no n4 by then"),
        ("nodes=3; crash 2", "'crash 2': '2' is not a node; the first is n1"),
        ("nodes=3; crash n1 n2", "'crash n1 n2': 'n2' is too much"),
        ("run", "'run' lacks a time"),
        ("nodes=3; clone n4", "'clone n4': there is no n4 by then"),
        ("slewClock n1 -84", "'slewClock n1 -84': '-84' is not a number of thousandths from -83 to 83"),
        ("setPartition open n1", "'setPartition open n1': 'open' is not auto, safe or available"),
        ("sleep 3", "there is no step 'sleep'"),
        ("nodes=0; run 3", "'nodes=0': nodes takes 1 to 256"),
        ("colour=3; run 3", "there is no option 'colour'"),
        ("aside=own; run 3", "'aside=own': aside is dedicated, pooled, shared or mixed"),
        ("nodes=3; race lateSet", "'race lateSet' needs the option aside"),
        ("nodes=3; restoreDisk n1", "'restoreDisk n1' needs the option disk"),
        ("diskRegion=20000; run 3", "'diskRegion=20000': diskRegion takes a multiple of 4096"),
        ("partition n1 n2", "'partition n1 n2' lacks a second group of nodes"),
    ])
    func `what is no schedule is refused, and the refusal says why`(_ text: String, _ reason: String) {
        #expect {
            _ = try Schedule(text)
        } throws: {
            "\($0)" == reason
        }
    }

    @Test func `a node that joins can be spoken of from then on`() throws {
        #expect(throws: ScheduleError.self) { try Schedule("nodes=3; crash n4; addNode") }
        let schedule = try Schedule("nodes=3; addNode; run 5; crash n4")
        #expect(schedule.keeping([0, 2]) != nil)
        #expect(schedule.keeping([1, 2]) == nil)
    }

    @Test func `random schedules draw every step and every option`() {
        let parts = (1...500).map { Schedule(.random(seed: $0, links: true), seed: $0).text.split(separator: "; ") }
        let verbs = Set(parts.flatMap { $0.dropFirst() }.map { String($0.prefix { $0 != " " }) })
        let options = Set(parts.flatMap { $0[0].split(separator: " ") }.map { String($0.prefix { $0 != "=" }) })
        #expect(Scenario.Step.Verb.allCases.filter { !verbs.contains($0.rawValue) } == [])
        // These options weaken the nodes, so only control runs use them.
        let undrawn = Schedule.Option.allCases.filter { !options.contains($0.rawValue) }
        #expect(undrawn == [.takesOvertaken, .evictsAlone, .unrepaired, .permit])
    }

    /// The faults of a schedule that are under way at a planned change, or begin within a second after it.
    private func meetings(in steps: [Scenario.Step]) -> [(fault: String, change: String)] {
        var (found, faults): ([(fault: String, change: String)], [Scenario.Step]) = ([], [])
        var lastChange: String?
        for step in steps {
            switch step {
            case .heal, .settle, .startAll: (faults, lastChange) = ([], nil)
            case .start(let node), .resume(let node): faults.removeAll { $0.nodes.first == node }
            case .run(let milliseconds): if milliseconds > 1000 { lastChange = nil }
            case .addNode, .drain, .stop, .restart:
                lastChange = kind(of: step)
                found += faults.map { (kind(of: $0), kind(of: step)) }
            case _ where step.isFault:
                if let lastChange { found.append((kind(of: step), lastChange)) }
                faults.append(step)
            default: break
            }
        }
        return found
    }

    private func kind(of step: Scenario.Step) -> String {
        if case .sicken(_, let sickness) = step { return sickness.rawValue }
        return String(step.text.prefix { $0 != " " })
    }

    @Test func `in random schedules every fault meets every planned change`() {
        // The openings are scripts, which need an undisturbed cluster.
        let drawn = (1...6000).filter { Scenario.opening(seed: $0) == nil }.map {
            Scenario.random(seed: $0, links: true).steps
        }
        let faults = Set(drawn.joined().filter(\.isFault).map(kind))
        #expect(faults.isSuperset(of: Sickness.allCases.map(\.rawValue) + ["addCluster", "breakDisk", "retire"]))
        let met = Set(drawn.flatMap(meetings).map { "\($0.fault) and \($0.change)" })
        let pairs = faults.sorted().flatMap { fault in
            ["addNode", "drain", "stop", "restart"].map { "\(fault) and \($0)" }
        }
        #expect(pairs.filter { !met.contains($0) } == [])
    }

    @Test func `every planned change also comes alone`() {
        var counts: [String: Int] = [:]
        for seed: UInt64 in 1...500 {
            let periods = Scenario.random(seed: seed).steps.split { if case .settle = $0 { true } else { false } }
            for period in periods {
                let steps = period.filter { $0.isFault || $0.effect == .plannedChange }
                if steps.count == 1 { counts[kind(of: steps[0]), default: 0] += 1 }
            }
        }
        for change in ["addNode", "drain", "stop", "restart"] { #expect(counts[change, default: 0] >= 10, "\(change)") }
    }

    @Test(arguments: [false, true])
    func `most random schedules have all features that are on by default`(hasDisks: Bool) {
        let drawn = (1...1000).map { Scenario.random(seed: $0) }.filter { ($0.load.disk != nil) == hasDisks }
        let world = World(WorldOptions(seed: 1))
        #expect(world.changeableSettings(of: world.nodes[0]).quarantines)
        let complete = drawn.filter { scenario in
            let size = scenario.steps.reduce(scenario.nodes) { if case .addNode = $1 { $0 + 1 } else { $0 } }
            // Quarantine, relays and failover reads need three nodes and a replica.
            return size >= 3 && scenario.replicas > 0 && !scenario.takesOvertakenWrites
        }
        #expect(2 * complete.count > drawn.count)
    }

    @Test func `random schedules draw what operators do and meet`() {
        let drawn = (1...500).map { Scenario.random(seed: $0) }
        func count(of verb: String, atLeast least: Int = 1) -> Int {
            drawn.count { $0.steps.count { kind(of: $0) == verb } >= least }
        }
        #expect(count(of: "retire", atLeast: 2) >= 20)
        for verb in ["flappingPort", "constantDelay", "fill", "deleteBatch"] {
            #expect(count(of: verb) >= 20, "\(verb)")
        }
        let pairs = drawn.count { scenario in
            zip(scenario.steps, scenario.steps.dropFirst()).contains {
                if case (.sicken, .sicken) = $0 { true } else { false }
            }
        }
        #expect(pairs >= 20)
        #expect(drawn.count { $0.load.pipelineCountMax != nil && $0.load.timeoutMilliseconds != nil } >= 20)
    }

    @Test func `about half of the random schedules have cache-aside, and keep its options as text`() throws {
        let drawn = (1...200).map { Scenario.random(seed: $0) }
        #expect((80...120).contains(drawn.count { $0.load.aside != nil }))
        for scenario in drawn {
            #expect(try Schedule(Schedule(scenario, seed: 1).text).scenario.load.aside == scenario.load.aside)
        }
    }

    @Test func `about two random schedules in five have the disk tier, and keep its options as text`() throws {
        let drawn = (1...500).map { Scenario.random(seed: $0) }.filter { $0.load.disk != nil }
        #expect((170...230).contains(drawn.count))
        let faults = drawn.map {
            $0.steps.compactMap { if case .breakDisk(let fault, _, _) = $0 { fault } else { nil } }
        }
        #expect((70...130).contains(faults.count { !$0.isEmpty }))
        #expect(Set(faults.joined()) == Set(DiskFault.allCases))
        for scenario in drawn {
            #expect(try Schedule(Schedule(scenario, seed: 1).text).scenario.load == scenario.load)
        }
    }

    @Test func `the seeds can be changed by a step`() throws {
        let text = "nodes=3 replicas=1 seeds=1 seed=1; setSeeds n2 n3"
        #expect(try Schedule(text).text == text)
    }

    @Test func `every rule is on unless a control switches it off`() {
        let rules = NodeRules()
        let sets: [any RuleSet] = [rules.replication, rules.slices, rules.cluster, rules.raft, rules.membership]
        let switches = sets.flatMap { Mirror(reflecting: $0).children }
        #expect(!switches.isEmpty)
        #expect(switches.filter { $0.value as? Bool != true }.map(\.label) == [])
    }

    @Test func `every rule of cluster identity has a control`() {
        let covered = ReplicationControl.all.flatMap { control in
            Mirror(reflecting: control.rules.cluster).children.filter { $0.value as? Bool == false }.map(\.label)
        }
        #expect(Set(covered) == Set(Mirror(reflecting: ClusterRules.all).children.map(\.label)))
    }

    @Test func `every rule that can be switched off has a scenario, and its scenario can be run`() throws {
        for control in ReplicationControl.all { _ = try Schedule(control.scheduleText) }
        #expect(Set(ReplicationControl.all.map(\.name)).count == ReplicationControl.all.count)
        // These are further controls of a rule: with an unreadable disk record, for what `status` shows, for a hot restart,
        // with nodes as holders, for keys that were fetched ahead, and with a seed of another cluster.
        let seconds = [
            "replicatesUnreadableRefusals", "relaysNameBrokenLinks", "restartsOutlastLeases", "writesRevokeNodesGrants",
            "writesRevokeFetchesAhead", "outdatedSeed",
        ]
        let firsts = ReplicationControl.all.filter { !seconds.contains($0.name) }
        #expect(Set(firsts.map(\.rules)).count == firsts.count)
    }
}
