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
                + "; addCluster 1; run 3000; setGatewaySeeds n1 n4; restartGateways; run 1000; nearRace otherCluster"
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
