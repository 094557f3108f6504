import MembershipSimulation
import Simulation

/// Reduces a failing schedule: it removes steps, and then options, while the same check fails in some variant.
struct ScheduleShrinker {
    let rules: NodeRules
    let variantCount: Int
    let isSought: (Finding) -> Bool

    /// Returns a schedule that fails as it is.
    func shrink(_ schedule: Schedule) -> Schedule {
        var shortest = schedule
        var shrinker = GossipShrinker()
        _ = shrinker.shrink(schedule.scenario.steps.count) { steps in
            guard let failing = schedule.keeping(steps).flatMap(failingVariant) else { return false }
            shortest = failing
            return true
        }
        // Those that have been tried in vain come first in each list.
        var neededCount = 0
        while let candidate = shortest.withFewerOptions.dropFirst(neededCount).first {
            if let failing = failingVariant(of: candidate) { shortest = failing } else { neededCount += 1 }
        }
        return shortest
    }

    private func failingVariant(of schedule: Schedule) -> Schedule? {
        (0..<variantCount).map(schedule.variant).first {
            $0.scenario.run(seed: $0.seed, rules: rules, endsAt: isSought).findings.contains(where: isSought)
        }
    }
}
