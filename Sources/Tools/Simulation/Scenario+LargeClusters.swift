// Scenarios with more members than `ClusterPace.smallMembersMax`.

extension Scenario {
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
