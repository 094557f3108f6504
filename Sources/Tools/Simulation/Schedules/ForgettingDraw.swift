import ClusterCore

/// Gives one random schedule in six a short `cluster.forget-after`, and ends it with a partition that outlasts that time.
enum ForgettingDraw {
    static func apply(to scenario: inout Scenario, seed: UInt64, members: [Int]) {
        var random = Xoshiro256(seed: seed ^ 0x666f_7267_6574)
        // An operator cannot forget a member that is already forgotten.
        let hasOperator = scenario.steps.contains { if case .forget = $0 { true } else { false } }
        guard Int.random(in: 0..<6, using: &random) == 0, members.count >= 3, !hasOperator else { return }
        scenario.forgetAfterMilliseconds = UInt64.random(in: 500...4000, using: &random)
        let shuffled = members.shuffled(using: &random)
        let count = Int.random(in: 1...(members.count - 1) / 2, using: &random)
        let partition = Scenario.Step.partition(Array(shuffled.prefix(count)), Array(shuffled.dropFirst(count)))
        let length = UInt64.random(in: 8000...18_000, using: &random)
        scenario.steps += MachineFaults.calm + [partition, .run(length), .heal, MachineFaults.settle]
    }
}
