// Scenarios in which votes move, and machines are replaced.

extension Scenario {
    /// With the re-replication delay of a disk tier, which no run outlasts. The first machines are the voters.
    private static func patient(_ name: String, nodes: Int, replicas: Int = 1, _ steps: [Step]) -> Scenario {
        var scenario = Scenario(name, nodes: nodes, replicas: replicas, steps)
        (scenario.rereplicationDelayMilliseconds, scenario.hasOrderedIDs, scenario.clients) = (900_000, true, 2)
        scenario.load.pauseMillisecondsMax = 200
        return scenario
    }

    /// Every machine is switched off as soon as its replacement is ready.
    private static func replacing(_ name: String, nodes: Int) -> Scenario {
        let steps = (0..<nodes).flatMap { old -> [Step] in
            [.addNode, .awaitReady(nodes + old, 20_000), .retire(old), .setSeeds([nodes + old])]
        }
        let voters = Step.awaitVoters(nodes, 10_000, without: Array(0..<nodes))
        return patient(name, nodes: nodes, steps + [.addNode, voters, .awaitRing(nodes + 1, 10_000)])
    }

    private static func losingVoter(of nodes: Int) -> Scenario {
        let voters = Step.awaitVoters(nodes < 6 ? 3 : 5, 5000, without: [0])
        return patient("a vote moves among \(nodes) nodes", nodes: nodes, [.powerLoss(0), voters])
    }

    private static let flap: [Step] = [.pause(4), .awaitVoters(3, 5000, without: [4]), .resume(4)]

    static let ofVotes: [Scenario] = [
        losingVoter(of: 4), losingVoter(of: 8),
        replacing("three machines are replaced", nodes: 3), replacing("five machines are replaced", nodes: 5),
        patient(
            "a quarantined node loses its vote",
            nodes: 4,
            [.sicken(0, .packetLoss), .awaitQuarantine(20_000, [0]), .awaitVoters(3, 1500, without: [0])]
        ),
        patient(
            "two of three return from an outage",
            nodes: 3,
            [.crash(0), .crash(1), .crash(2), .start(0), .start(1), .awaitService(10_000), .keepVoters(4000)]
        ),
        patient(
            "the first spare cannot store the log",
            nodes: 5,
            // Among nodes that start together, a spare may be up before a voter and take its place.
            [.awaitVoters(5, 10_000, without: []), .addNode, .addNode, .settle(60_000)]
                + [.slowDisk(20_000, [5]), .powerLoss(0), .awaitVoters(5, 6000, without: [0, 5])]
        ),
        patient(
            "a voter keeps failing",
            nodes: 5,
            flap + [.awaitVoters(5, 5000, without: [])] + flap + [
                .keepVoters(8000), .awaitVoters(5, 8000, without: []),
            ]
        ),
        patient(
            "a newcomer replaces one crashed node",
            nodes: 6,
            replicas: 2,
            [.crash(0), .crash(1), .run(5000), .addNode, .run(3000), .awaitRing(6, 0)]
        ),
        patient(
            "a newcomer replaces no stopped node",
            nodes: 3,
            [.stop(0), .awaitEnd(0, 20_000), .addNode, .run(1500), .awaitRing(4, 0)]
        ),
        patient(
            "a newcomer replaces nobody in a rebalance pause",
            nodes: 5,
            replicas: 2,
            [.crash(3), .crash(4), .run(5000), .addNode, .run(32_000), .awaitRing(6, 0)]
        ),
    ]
}
