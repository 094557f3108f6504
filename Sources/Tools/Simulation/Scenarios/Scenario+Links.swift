// Scenarios of broken links.

extension Scenario {
    private static func broken(_ name: String, nodes: Int, _ races: [LinkRace], then checks: [Step] = []) -> Scenario {
        var scenario = Scenario(name, nodes: nodes, workers: 2, races.map(Step.linkRace) + checks)
        (scenario.gateways, scenario.clients) = (1, 2)
        return scenario
    }

    static let brokenLinks = [
        broken("a broken link to the leader", nodes: 3, [.leader], then: [.expectFenced([])]),
        broken("a link that is broken one way", nodes: 5, [.oneWay], then: [.expectFenced([])]),
        broken("a relay crashes", nodes: 5, [.relayCrashes]),
    ]
}
