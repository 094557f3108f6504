import ClusterCore

// Scenarios of nodes that run badly, and of faults that must quarantine nobody.

extension Scenario {
    /// The options of a small cluster whose log n1 leads.
    static let sickCluster = "orderedIDs=true values=3000 pauses=60"

    /// Steps after which a sick node costs the others nothing.
    static func quarantine(_ node: String, _ sickness: Sickness) -> String {
        "sicken \(node) \(sickness); awaitQuarantine 10000 \(node); run 2500; expectLatency 1500 100"
    }

    /// Steps that make two nodes of five sick, and expect both quarantines.
    static let twoStutter = "sicken n4 stutter; run 100; sicken n5 stutter; awaitQuarantine 6500 n4 n5"

    /// Writes resume within ten seconds, and all replicas return while the threads are still slow.
    static let slowThreadsAndReset =
        "nodes=3 resyncSlots=32; slowThread 1100 n2 n3; reset n2 n3; run 2500; awaitWrites 7500; settle 90000; heal"

    private static func sick(_ name: String, nodes: Int, options: String = "", _ steps: String) -> Scenario {
        do throws(ScheduleError) {
            var scenario = try Schedule("nodes=\(nodes) \(sickCluster) \(options); \(steps)").scenario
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
        sick(
            "a flapping node is quarantined and returns",
            nodes: 3,
            "sicken n3 flappingPort; awaitQuarantine 12000 n3; run 2000; expectLatency 4000 100; heal; awaitQuarantine 20000"
        ),
        sick("two nodes stutter", nodes: 5, options: "replicas=2", twoStutter + "; run 1500; expectLatency 1500 100"),
        sick("a quarantined node is drained", nodes: 4, "sicken n4 stutter; awaitQuarantine 10000 n4; drainSick n4 n1"),
        scripted("a reset between slow replication threads", slowThreadsAndReset),
    ]
}
