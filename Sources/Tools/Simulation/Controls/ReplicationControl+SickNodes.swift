import ClusterCore

// Controls of the rules for sick nodes.

extension ReplicationControl {
    private static func sick(
        _ name: String,
        _ rule: WritableKeyPath<ClusterRules, Bool>,
        breaks invariant: Invariant,
        in text: String
    ) -> ReplicationControl {
        ReplicationControl(
            name,
            NodeRules(cluster: .without(rule)),
            breaks: invariant,
            in: "\(Scenario.sickCluster) \(text)"
        )
    }

    static let sickNodes: [ReplicationControl] = [
        sick(
            "quarantinesSickNodes",
            \.quarantinesSickNodes,
            breaks: .promptWrites,
            in: "nodes=3; sicken n3 stutter; run 8000; expectLatency 1500 100"
        ),
        sick("comparesSickNodes", \.comparesSickNodes, breaks: .rightQuarantine, in: "nodes=3; lossOfAll 20; run 8000"),
        sick(
            "quarantineNeedsTolerance",
            \.quarantineNeedsTolerance,
            breaks: .rightQuarantine,
            in: "nodes=3 replicas=0; sicken n3 stutter; run 6000"
        ),
        sick(
            "fencesQuarantinedNodes",
            \.fencesQuarantinedNodes,
            breaks: .promptWrites,
            in: "nodes=3 keys=2000; \(Scenario.quarantine("n3", .stutter))"
        ),
        sick(
            "quarantinedNodesDoNotLead",
            \.quarantinedNodesDoNotLead,
            breaks: .rightQuarantine,
            in: "nodes=3 seed=6; sicken n1 packetLoss; awaitQuarantine 10000 n1"
        ),
        sick(
            "quarantinedNodesReturn",
            \.quarantinedNodesReturn,
            breaks: .rightQuarantine,
            in: "nodes=3; sicken n3 stutter; awaitQuarantine 10000 n3; heal; awaitQuarantine 17000"
        ),
        sick(
            "abandonsStuckLastCopies",
            \.abandonsStuckLastCopies,
            breaks: .promptWrites,
            in:
                "nodes=5; crash n2; run 1500; sicken n3 largePackets; start n2; awaitQuarantine 15000 n3; run 12000; expectLatency 500 100"
        ),
        sick(
            "sickPrimariesKeepReplicas",
            \.sickPrimariesKeepReplicas,
            breaks: .promptWrites,
            in: "nodes=3 clients=24 seed=5; \(Scenario.quarantine("n3", .largePackets))"
        ),
    ]
}
