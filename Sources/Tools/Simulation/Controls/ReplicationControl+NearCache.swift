import ClusterCore

extension ReplicationControl {
    private static let quietGateways = "nodes=3 clients=0 gateways=2"

    static let nearCache: [ReplicationControl] = [
        ReplicationControl(
            "validatesVersions",
            NodeRules(.without(\.validatesVersions)),
            breaks: .nothingStale,
            in: "\(quietGateways); nearRace emptied"
        ),
        ReplicationControl(
            "validatesEpochs",
            NodeRules(.without(\.validatesEpochs)),
            breaks: .oneFetch,
            in: "\(quietGateways); nearRace newEpoch"
        ),
        ReplicationControl(
            "validatesPrimaries",
            NodeRules(.without(\.validatesPrimaries)),
            breaks: .nothingStale,
            in: quietGateways
                + "; addCluster 2; run 3000; pause n4; pause n5; setGatewaySeeds n1 n4 n5; restartGateways; run 4000;"
                + " resume n4; resume n5; run 4000; nearRace otherCluster"
        ),
        ReplicationControl(
            "validatesPlainReadsOnly",
            NodeRules(.without(\.validatesPlainReadsOnly)),
            breaks: .rightReplies,
            in: "\(quietGateways); nearRace comparison"
        ),
        ReplicationControl(
            "sharesFetches",
            NodeRules(.without(\.sharesFetches)),
            breaks: .oneFetch,
            in: "\(quietGateways); nearRace herd"
        ),
    ]
}
