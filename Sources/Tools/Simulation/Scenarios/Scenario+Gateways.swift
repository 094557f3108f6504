import ClusterCore

// Scenarios of gateways: their own restarts, a second cluster, changed seeds and late topologies.

extension Scenario {
    private static let settled = Step.settle(60_000)

    /// Two more machines, n4 and n5, form a cluster of their own.
    private static let secondCluster: [Step] = [.addCluster(2), .run(3000)]

    private static func withTwoGateways(_ name: String, _ steps: [Step]) -> Scenario {
        var scenario = Scenario(name, nodes: 3, steps)
        scenario.gateways = 2
        return scenario
    }

    private static func near(_ name: String, _ race: NearRace, reads: ReadPlace = .primary) -> Scenario {
        var scenario = withTwoGateways(name, [.nearRace(race)])
        (scenario.clients, scenario.zones, scenario.reads) = (0, 3, reads)
        return scenario
    }

    private static func local(_ name: String, _ race: LocalRace) -> Scenario {
        var scenario = withTwoGateways(name, [.localRace(race)])
        (scenario.clients, scenario.load.hasLocalReads) = (0, true)
        return scenario
    }

    /// Few large values, which several clients of each gateway read at once.
    private static var hotValues: Scenario {
        var scenario = withTwoGateways(
            "large hot values",
            [.crash(1), .run(1000), .start(1), settled, .pause(2), .run(300), .resume(2)]
        )
        (scenario.clients, scenario.load.readers, scenario.load.isVaried) = (16, 12, true)
        (scenario.load.registerKeys, scenario.load.valueBytesMax) = (2, 40_000)
        scenario.load.linkBytesPerSecond = 20_000_000
        return scenario
    }

    private static var localReadsAtNodes: Scenario {
        var scenario = Scenario(
            "local reads at nodes",
            [
                .run(1000), .restart(1), .run(300), .startAll, settled, .partition([2], [0, 1, 3, 4]), .run(1500),
                .heal, settled,
            ]
        )
        (scenario.clients, scenario.load.readers, scenario.load.hasNodeLocalReads) = (12, 8, true)
        return scenario
    }

    private static func stoppedClocks(
        _ name: String,
        _ platform: SimulatedPlatform,
        also further: [(race: PauseRace, milliseconds: UInt64)] = []
    ) -> Scenario {
        let races = [PauseRace.replica, .thirdNode, .gateway].flatMap { race in
            [50, 500 as UInt64].map { (race: race, milliseconds: $0) }
        }
        return scripted(name, PauseRace.schedule(platform, races + further))
    }

    static let ofGateways: [Scenario] = [
        hotValues,
        localReadsAtNodes,
        stoppedClocks("stopped clocks that are not trusted", .untrusted),
        stoppedClocks("stopped clocks beside a clock of the host", .host, also: [(.primary, 3000)]),
        local("local reads across a quick reboot", .reboot),
        local("local reads across a hot restart", .restart),
        local("a lease for local reads that arrives late", .lateLease),
        local("local reads from a key's first read", .firstRead),
        near("near caches during a failover", .failover),
        near("a near cache takes an item's expiry from the node", .expiry),
        scripted(
            "a near cache evicts an entry while a node confirms it",
            "nodes=3 clients=0 gateways=2 buffers=100000000; nearRace evicted"
        ),
        scripted(
            "a write while a near cache fetches the old value",
            "nodes=3 clients=0 gateways=2 bandwidth=5000000; nearRace writeDuringFetch"
        ),
        scripted("near caches separate tenants", "nodes=3 clients=0 gateways=2 tenants=true; nearRace tenants"),
        near("near caches with reads from replicas", .repeated, reads: .nearest),
        withTwoGateways(
            "hot restarts and stops of gateways",
            [
                .beginStrict, .visit(20), .hotRestartGateways, .visit(300), settled, .checkVisits, .restart(1),
                .hotRestartGateways, .awaitSuccessor(1, 20_000), settled, .stopGateways, settled, .run(300), .endStrict,
            ]
        ),
        withTwoGateways(
            "gateways restart during a failover",
            [.powerLoss(2), .run(50), .hotRestartGateways, .run(2000), .start(2), settled, .pause(2), .stopGateways]
        ),
        withTwoGateways(
            "gateways with an outdated seed",
            secondCluster + [
                .setGatewaySeeds([3, 1, 2]), .restartGateways, .run(500), .restartGateways, .run(500), .crash(0),
                .crash(1), .crash(2), .run(3000), .startAll, settled,
            ]
        ),
        // The partition leaves g1 only a node without a lease, and the other cluster, which has started later.
        withTwoGateways(
            "gateways beside a second cluster",
            secondCluster + [
                .pause(3), .pause(4), .setGatewaySeeds([4, 3, 1]), .restartGateways, .run(2500), .resume(3), .resume(4),
                .run(1000),
                .partition([0], [1, 2]), .run(3000), .heal, settled, .hotRestartGateways, settled,
            ]
        ),
        withTwoGateways(
            "gateways get the seeds of another cluster",
            secondCluster + [
                .setGatewaySeeds([3, 4]), .restartGateways, .run(500), .setGatewaySeeds([0, 1]), .hotRestartGateways,
                settled, .run(500),
            ]
        ),
        withTwoGateways("late topologies", [.beginStrict, .delayFeeds(4000), .run(500), .endStrict]),
    ]
}
