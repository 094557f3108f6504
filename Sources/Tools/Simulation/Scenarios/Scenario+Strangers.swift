import ClusterCore

// Scenarios in which a second cluster reuses addresses. Of the seeds only n2 moves, because the others are IP addresses.

extension Scenario {
    private static let strangersOneIn = 6

    static let ofStrangers: [Scenario] = [
        besideSecondCluster("two clusters swap addresses", [.run(3000), .start(1), .settle(60_000)]),
        besideSecondCluster(
            "a blank node at an address of another cluster",
            [.run(6000), .wipe(1), .start(1), .settle(60_000)]
        ),
        besideSecondCluster(
            "gateways find another cluster at a node's address",
            gateways: 2,
            [.run(5000), .crash(0), .crash(2), .run(1500), .hotRestartGateways, .run(1500)]
        ),
    ]

    /// The steps begin when n2 is down, and n6 of the second cluster has started at its address.
    private static func besideSecondCluster(_ name: String, gateways: Int = 0, _ steps: [Step]) -> Scenario {
        var scenario = Scenario(name, nodes: 3, [.addCluster(3), .run(2500), .swapAddresses(1, 5), .start(5)] + steps)
        (scenario.gateways, scenario.clients) = (gateways, 2)
        return scenario
    }

    /// Ends some random schedules with a second cluster, blank or established, that swaps an address with a member.
    mutating func drawStrangers(seed: UInt64, members: [Int]) {
        var random = Xoshiro256(seed: seed ^ 0x7374_7261_6e67_6572)
        guard Int.random(in: 0..<Self.strangersOneIn, using: &random) == 0 else { return }
        func flip() -> Bool { Bool.random(using: &random) }
        func run(_ range: ClosedRange<UInt64>) -> Step { .run(UInt64.random(in: range, using: &random)) }
        var seeds = Set(0..<seedCount)
        for case .setSeeds(let indices) in steps { seeds.formUnion(indices) }
        guard let member = members.filter({ $0 == 1 || !seeds.contains($0) }).randomElement(using: &random) else {
            return
        }
        let count = Int.random(in: 1...3, using: &random)
        let stranger = steps.reduce(nodes) { $0 + $1.addedNodeCount } + Int.random(in: 0..<count, using: &random)
        steps += MachineFaults.calm + [.addCluster(count)] + (flip() ? [] : [run(2000...3000)])
        steps += [.swapAddresses(member, stranger), .start(stranger), run(10...5000)]
        if gateways > 0, flip() { steps.append(.hotRestartGateways) }
        steps += [.start(member), MachineFaults.settle, .removeClones]
    }
}
