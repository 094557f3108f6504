// Scenarios of outages that last longer than any failover.

extension Scenario {
    /// Each race has a cluster of its own. In a series, n1 would be quarantined as flapping.
    static let outages = OutageRace.allCases.flatMap { race in
        [(0, "node"), (1, "gateway")].map { gateways, place in
            var scenario = Scenario("outage at a \(place): \(race)", nodes: 3, workers: 2, [.outageRace(race)])
            (scenario.gateways, scenario.clients) = (gateways, 0)
            scenario.load.hasSessions = true
            return scenario
        }
    }
}
