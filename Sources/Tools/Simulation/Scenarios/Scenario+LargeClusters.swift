// Scenarios with more members than `ClusterPace.smallMembersMax`.

extension Scenario {
    package static let nodesMax = 256

    /// The loss of a zone, and then random faults.
    package static func random(nodes: Int, seed: UInt64, links: Bool) -> Scenario {
        var scenario = random(seed: seed, links: links, isPlain: true, size: nodes)
        scenario.zones = 3
        scenario.steps =
            [.loseZone(Int(seed % 3)), .awaitService(15_000), .run(1000), .startAll, .settle(90_000)] + scenario.steps
        return scenario
    }

    static let ofLargeClusters: [Scenario] = [
        Scenario(
            "several nodes are late together",
            nodes: 12,
            [
                .pause(9), .pause(10), .pause(11), .run(1100), .resume(9), .resume(10), .resume(11), .run(1000),
                .expectFenced([]),
            ]
        ),
        Scenario(
            "one of twelve fails",
            nodes: 12,
            [.beginTimes, .powerLoss(7), .run(2000), .endTimes(1100)]
        ),
        Scenario(
            "twelve join three",
            nodes: 3,
            [.beginStrict] + Array(repeating: .addNode, count: 12) + [.settle(30_000), .endStrict]
        ),
    ]
}
