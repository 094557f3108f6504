// Scenarios of outages that last longer than any failover.

extension Scenario {
    private static func scripted(_ name: String, gateways: Int) -> Scenario {
        var scenario = Scenario(name, nodes: 3, workers: 2, OutageRace.allCases.map(Step.outageRace))
        (scenario.gateways, scenario.clients) = (gateways, 0)
        scenario.load.hasSessions = true
        return scenario
    }

    static let outages = [scripted("outages at a node", gateways: 0), scripted("outages at a gateway", gateways: 1)]
}
