import ClusterCore

// The controls of the rules for reserved memory.

extension ReplicationControl {
    static let reservations: [ReplicationControl] = [
        ReplicationControl(
            "reservedMemory",
            NodeRules(cluster: .without(\.reservesMemory)),
            breaks: .nothingLost,
            in:
                "nodes=3 clients=0 memory=4194304; reserve prefix:b 30; run 1000; burst 500 1000; flood 150; checkBursts"
        ),
        ReplicationControl(
            "disksSuspendReservations",
            NodeRules(cluster: .without(\.disksSuspendReservations)),
            breaks: .equalReservations,
            in: "nodes=3 clients=0 disk=32 diskMixed=true; reserve prefix:b 30; run 1000; checkReservations"
        ),
    ]
}
