import ClusterCore

// Scenarios of nodes that run badly, and of faults that must quarantine nobody.

extension Scenario {
    /// The options of a small cluster whose log n1 leads.
    static let sickCluster = "orderedIDs=true values=3000 pauses=60"

    /// Steps after which a sick node costs the others nothing.
    static func quarantine(_ node: String, _ sickness: Sickness) -> String {
        "sicken \(node) \(sickness); awaitQuarantine 10000 \(node); run 2500; expectLatency 1500 100"
    }

    private static func sick(_ name: String, nodes: Int, _ steps: String) -> Scenario {
        do throws(ScheduleError) {
            var scenario = try Schedule("nodes=\(nodes) \(sickCluster); \(steps)").scenario
            scenario.name = name
            return scenario
        } catch {
            preconditionFailure("'\(name)' is no schedule: \(error)")
        }
    }

    static let ofSickNodes = [
        sick("a node loses large packets", nodes: 3, quarantine("n3", .largePackets)),
        sick("a leader stutters", nodes: 5, quarantine("n1", .stutter)),
        sick(
            "a crash lifts a quarantine",
            nodes: 4,
            quarantine("n4", .packetLoss) + "; crash n2; awaitQuarantine 3000"
        ),
    ]
}
