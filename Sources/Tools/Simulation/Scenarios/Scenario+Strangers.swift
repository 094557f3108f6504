import ClusterCore

// Scenarios in which a second cluster reuses addresses. The seed n2 is a host name, which moves with its machine.
// The others are IP addresses, and become outdated.

extension Scenario {
    static let ofStrangers: [Scenario] = [
        besideSecondCluster("two clusters swap addresses", [.run(3000), .start(1), .settle(60_000)]),
        Scenario(
            "an outdated seed leads to another cluster",
            nodes: 3,
            [.addCluster(3), .run(2500), .swapAddresses(2, 5), .start(5), .run(3000), .wipe(5), .start(5), .run(3000)]
        ),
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
}
