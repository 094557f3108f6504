import ClusterCore

/// Ends one random schedule in eight with a reset between two nodes, of which one or both have a slow replication thread.
enum SlowThreadDraw {
    /// - Parameter addOverlaps: may add other steps to those of the fault, and returns whether it did.
    static func apply(
        to scenario: inout Scenario,
        seed: UInt64,
        members: [Int],
        addOverlaps: (inout [Scenario.Step]) -> Bool
    ) {
        var random = Xoshiro256(seed: seed ^ 0x736c_6f77)
        guard Int.random(in: 0..<8, using: &random) == 0, members.count >= 2 else { return }
        // A simulated shard has too few slices to fill the usual number.
        scenario.load.resyncSlots = 32
        let pair = Array(members.shuffled(using: &random).prefix(2))
        let slow = Bool.random(using: &random) ? pair : [pair[0]]
        var fault: [Scenario.Step] = [
            .slowThread(UInt64.random(in: 150...1100, using: &random), slow),
            .run(UInt64.random(in: 0...1000, using: &random)), .reset(pair[0], pair[1]), .run(2500),
        ]
        if !addOverlaps(&fault) { fault.append(.awaitWrites(7500)) }
        scenario.steps += MachineFaults.calm + fault + [.run(UInt64.random(in: 0...3000, using: &random))]
        scenario.steps += MachineFaults.calm
    }
}
