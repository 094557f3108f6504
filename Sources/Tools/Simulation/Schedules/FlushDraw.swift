import CacheStore
import ClusterCore

/// Adds flushes by prefix to half of the random schedules: right before, during and right after their other steps.
enum FlushDraw {
    static func apply(to scenario: inout Scenario, seed: UInt64) {
        var random = Xoshiro256(seed: seed ^ 0x666c_7573_68)
        guard Bool.random(using: &random) else { return }
        // With a slow sweep, the rules are still there during later faults.
        scenario.load.sweepItemsPerSecond = [nil, 20, 500].randomElement(using: &random) ?? nil
        for _ in 0..<Int.random(in: 2...5, using: &random) {
            let places = scenario.steps.indices.filter { mayPrecede(scenario.steps[$0]) }
            guard let place = places.randomElement(using: &random) else { return }
            // A series has more flushes than a slice takes rules.
            let count = Int.random(in: 0..<12, using: &random) == 0 ? FlushRules.admittedMax + 2 : 1
            var steps = (0..<count).map { _ in Scenario.Step.flushPrefix(draw(using: &random)) }
            guard case .run(let whole) = scenario.steps[place] else {
                scenario.steps.insert(contentsOf: steps, at: place)
                continue
            }
            let part = UInt64.random(in: 0...min(whole, Bool.random(using: &random) ? 5 : whole), using: &random)
            let before = Bool.random(using: &random) ? part : whole - part
            steps = [.run(before)] + steps + [.run(whole - before)]
            scenario.steps.replaceSubrange(place...place, with: steps)
        }
        if scenario.load.sweepItemsPerSecond == nil { scenario.steps += MachineFaults.calm + [.awaitSweep(20_000)] }
    }

    /// Puts clients' flushes before half of the operators'. Call it last, so that the other draws find the same steps.
    static func addClients(to scenario: inout Scenario, seed: UInt64) {
        var random = Xoshiro256(seed: seed ^ 0x7072_6566_6978)
        for place in scenario.steps.indices.reversed() {
            guard case .flushPrefix = scenario.steps[place], Bool.random(using: &random) else { continue }
            // With `hasSessions`, the first contains sessions, and the next two lie within them.
            let choices = ["r", "r1", "r12", "r\(Int.random(in: 2...9, using: &random))", "c", "l", AsideLoad.prefix]
            let count = Int.random(in: 1...4, using: &random)
            scenario.steps.insert(.clientFlush(Array(choices.shuffled(using: &random).prefix(count))), at: place)
        }
    }

    private static func mayPrecede(_ step: Scenario.Step) -> Bool {
        if case .run = step { true } else { step.isFault || step.effect == .plannedChange }
    }

    /// It spares the keys of bursts, batches and visits, whose checks know no flushes.
    private static func draw(using random: inout Xoshiro256) -> PrefixFlush {
        let (some, others) = ("r\(Int.random(in: 1...9, using: &random))", "r\(Int.random(in: 1...19, using: &random))")
        let choices = [
            PrefixFlush(some), PrefixFlush(some, others, "c"), PrefixFlush("r", "l", "!" + some),
            PrefixFlush("r1", "w", "!" + others), PrefixFlush(some, AsideLoad.prefix),
            PrefixFlush("!b", "!d", "!v", "!" + some),
        ]
        return choices[Int.random(in: choices.indices, using: &random)]
    }
}
