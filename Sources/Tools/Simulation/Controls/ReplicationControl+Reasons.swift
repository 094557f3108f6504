import ClusterCore

// The controls of the rules for the reasons of misses.

extension ReplicationControl {
    static let reasons: [ReplicationControl] = [
        ReplicationControl(
            "absentDeletesAreNoRemovals",
            NodeRules(.without(\.absentDeletesAreNoRemovals)),
            breaks: .trueReasons,
            in: "nodes=1 replicas=0 keys=400 skew=100; run 1500"
        ),
        // The returning node remembers the delete of a key that was stored and deleted again while it was away.
        ReplicationControl(
            "resyncsForgetRemovals",
            NodeRules(.without(\.resyncsForgetRemovals)),
            breaks: .trueReasons,
            in: "nodes=3 keys=100 snapshots=64 skew=100; run 1000; pause n1; run 3000; stopWrites; resume n1; "
                + "settle 60000; run 2000"
        ),
    ]
}
