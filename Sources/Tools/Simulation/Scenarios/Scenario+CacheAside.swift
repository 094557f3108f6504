import ClusterCore

// Scenarios with applications that rely on cache-aside.

extension Scenario {
    private static let settled = Step.settle(60_000)

    private static func withApplications(
        _ name: String,
        gateways: Int = 2,
        reads: ReadPlace = .primary,
        threads: Int = 6,
        holdsOff: Bool = false,
        _ steps: [Step]
    ) -> Scenario {
        var scenario = Scenario(name, nodes: 3, workers: 2, steps)
        (scenario.gateways, scenario.reads, scenario.clients) = (gateways, reads, threads == 0 ? 0 : 2)
        var aside = AsideLoad()
        (aside.threads, aside.windowMilliseconds, aside.flushes) = (threads, 3000, threads > 0)
        if holdsOff { (aside.holdOffMilliseconds, aside.hasAllPatterns) = (2000, true) }
        scenario.load.aside = aside
        return scenario
    }

    private static let races = AsideRace.allCases.filter { !$0.needsHoldOff }.map(Step.race)

    static let cacheAside: [Scenario] = [
        withApplications("cache-aside races at a node", gateways: 0, threads: 0, races),
        // The first pause outlasts the doubt of a gateway that has just started.
        withApplications("cache-aside races at a gateway", reads: .nearest, threads: 0, [.run(1500)] + races),
        withApplications(
            "cache-aside with a hold-off",
            threads: 3,
            holdsOff: true,
            [.run(3000), .crash(1), .run(2000), .start(1), settled, .run(4000)]
        ),
        withApplications(
            "cache-aside through failovers",
            [.crash(1), .run(2000), .start(1), settled, .pause(0), .run(1500), .resume(0), settled, .run(1000)]
        ),
        withApplications(
            "cache-aside through handoffs",
            reads: .nearest,
            [.beginStrict, .addNode, settled, .drain(1), .awaitEnd(1, 60_000), .run(1000), .endStrict]
        ),
        withApplications(
            "cache-aside through hot restarts",
            [.beginStrict]
                + (0..<3).flatMap { [Step.restart($0), .awaitSuccessor($0, 20_000), settled, .run(500)] }
                + [.endStrict]
        ),
        withApplications(
            "cache-aside through restarts of gateways",
            [.run(1500), .hotRestartGateways, settled, .run(3500), .restartGateways, .run(1000), .stopGateways]
        ),
        withApplications(
            "cache-aside switched off and on",
            [.beginStrict, .setCacheAside(false), .run(1500), .setCacheAside(true), .run(3000), .endStrict]
        ),
    ]
}
