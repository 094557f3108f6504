import Bridge
import ClusterCore
import Foundation
import TestSupport
import Testing

@Suite struct BridgeSimulationTests {
    /// A rule, and what the checker finds without it.
    struct Control: CustomTestStringConvertible {
        let rules: BridgeRules
        let finds: Violation
        /// The first seed to try. It only saves time.
        let seed: UInt64
        let testDescription: String

        init(_ rule: WritableKeyPath<BridgeRules, Bool>, _ finds: Violation, from seed: UInt64 = 1) {
            rules = .without(rule)
            (self.finds, self.seed) = (finds, seed)
            testDescription = Mirror(reflecting: rules).children.first { $0.value as? Bool == false }?.label ?? ""
        }
    }

    static let controls = [
        Control(\.deletesAtSource, .stale),
        Control(\.movesOneAtATime, .stale, from: 20),
        Control(\.distrustsMisses, .stale, from: 19),
        Control(\.confirmsWithoutDeleting, .lost),
        Control(\.failsUnmovedWrites, .stale),
        Control(\.limitsWaiting, .longWait),
        Control(\.dropsAbandonedRequests, .lateWrite),
        Control(\.convertsExpiry, .lost),
        Control(\.skipsMarkedItems, .stale),
        Control(\.flushesSource, .stale),
        Control(\.flushWaitsForMoves, .stale, from: 31),
        Control(\.drainsBeforeChange, .stale, from: 13),
        Control(\.awaitsAbandonedConnections, .stale),
        Control(\.savesPhase, .stale, from: 10),
        Control(\.refusesDirectClients, .stale),
        Control(\.countsShortConnections, .stale, from: 38),
        Control(\.emptiesOldServer, .stale, from: 32),
        Control(\.requiresEmptyHenge, .stale, from: 33),
        Control(\.flushesAfterCrash, .stale, from: 11),
        Control(\.requiresSavedPhase, .stale, from: 14),
    ]

    @Test(.slow) func `races, kills and outages cause no violation in either direction`() {
        let lastSeed = ProcessInfo.processInfo.environment["BRIDGE_SEEDS"].flatMap { UInt64($0) } ?? 25
        var changes: Set<[Phase]> = []
        for seed in 1...lastSeed {
            let world = World(seed: seed).run()
            #expect(world.checker.violations == [:], "seed \(seed), at \(world.time) ms in \(world.phases)")
            #expect(world.checker.hits > 0, "seed \(seed)")
            changes.formUnion(zip(world.phases, world.phases.dropFirst()).map { [$0, $1] })
        }
        #expect(changes.count == 6)
    }

    @Test func `a seed repeats its run`() {
        let (first, second) = (World(seed: 7).run(), World(seed: 7).run())
        #expect(first.checker.hits == second.checker.hits)
        #expect(first.draw(0...Int.max) == second.draw(0...Int.max))
    }

    @Test(.slow, arguments: controls)
    func `the checker notices a missing rule`(_ control: Control) throws {
        let found = (control.seed...control.seed + 200).first {
            World(seed: $0, rules: control.rules).run(until: control.finds).checker.violations[control.finds] != nil
        }
        let seed = try #require(found)
        print("without \(control.testDescription): \(control.finds) with seed \(seed)")
        #expect(World(seed: seed).run().checker.violations == [:], "seed \(seed)")
    }

    @Test func `every rule has a control`() {
        #expect(Set(Self.controls.map(\.rules)).count == Mirror(reflecting: BridgeRules.all).children.count)
    }
}
