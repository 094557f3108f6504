import ClusterCore

// Controls of the disk tier's rules.

extension ReplicationControl {
    private static let quietDisks = "clients=0 disk=32 diskAfter=100"
    private static let smallMemory = "clients=0 memory=2097152 disk=64 diskRegion=262144 diskBuffer=524288"

    static let diskTier: [ReplicationControl] = [
        ReplicationControl(
            "returnsDiskWrites",
            NodeRules(.without(\.returnsDiskWrites)),
            breaks: .nothingStale,
            in: "nodes=3 clients=0 disk=32 diskAfter=600; diskRace slowWrite"
        ),
        ReplicationControl(
            "reportsUnreadableItems",
            NodeRules(.without(\.reportsUnreadableItems)),
            breaks: .nothingReturns,
            in: "nodes=3 unrepaired=true \(quietDisks); diskRace unreadableGet"
        ),
        ReplicationControl(
            "repairsLostItems",
            NodeRules(.without(\.repairsLostItems)),
            breaks: .survival,
            in: "nodes=3 \(quietDisks); diskRace unreadableGet"
        ),
        ReplicationControl(
            "repairsInBackground",
            NodeRules(.without(\.repairsInBackground)),
            breaks: .survival,
            in: "nodes=3 \(smallMemory) diskAfter=100; diskRace failedWrites"
        ),
        ReplicationControl(
            "repairsAwaitAbsentReplicas",
            NodeRules(.without(\.repairsAwaitAbsentReplicas)),
            breaks: .noNeedlessEviction,
            in: "nodes=3 values=600 disk=32 diskAfter=100 seed=3; breakDisk corruptWrites 2500 n1; run 1000; "
                + "restart n2; run 1000; restart n3; run 500"
        ),
        // The primary crashes before it has reported the unreadable item.
        ReplicationControl(
            "replicatesUnreadableRefusals",
            NodeRules(.without(\.replicatesRefusals)),
            breaks: .nothingReturns,
            in: "nodes=3 unrepaired=true \(quietDisks); diskRace unreadableReplace"
        ),
        ReplicationControl(
            "stubsHaveUniqueHashes",
            NodeRules(.without(\.stubsHaveUniqueHashes)),
            breaks: .nothingStale,
            in: "nodes=1 replicas=0 clients=12 keys=48 collisions=24 disk=32 diskAfter=50; run 500"
        ),
        ReplicationControl(
            "countsStubsInSlices",
            NodeRules(.without(\.countsStubsInSlices)),
            breaks: .nothingStale,
            in: "nodes=5 \(quietDisks); diskRace emptyStartElsewhere"
        ),
        ReplicationControl(
            "checksRecordPositions",
            NodeRules(.without(\.checksRecordPositions)),
            breaks: .nothingStale,
            in: "nodes=1 replicas=0 \(quietDisks); diskRace lostWrite"
        ),
        ReplicationControl(
            "spoilsRecoveredWatermarks",
            NodeRules(.without(\.spoilsRecoveredWatermarks)),
            breaks: .nothingStale,
            in: "nodes=5 unrepaired=true \(quietDisks); diskRace emptyStartElsewhere"
        ),
        ReplicationControl(
            "emptiesRecoveredSlices",
            NodeRules(.without(\.emptiesRecoveredSlices)),
            breaks: .nothingStale,
            in: "nodes=5 \(quietDisks); diskRace emptyStartHere"
        ),
        ReplicationControl(
            "recoversOwnBranchOnly",
            NodeRules(.without(\.recoversOwnBranchOnly)),
            breaks: .nothingStale,
            in: "nodes=3 replicas=2 partition=available \(quietDisks); diskRace forkedVersions"
        ),
        // The comparison at the start of a stream would fetch the items a little later.
        ReplicationControl(
            "resyncsPartlySavedSlices",
            NodeRules(cluster: .without(\.resyncsPartlySavedSlices)),
            breaks: .nothingLost,
            in: "nodes=3 unrepaired=true \(smallMemory); saveOnStop; burst 400 8000; stop n2; awaitEnd n2 20000;"
                + " limitSavedStore n2 30; start n2; settle 60000; checkBursts"
        ),
        ReplicationControl(
            "throttlesForDisk",
            NodeRules(.without(\.throttlesForDisk)),
            breaks: .nothingLost,
            in: "nodes=1 replicas=0 \(smallMemory) diskBandwidth=2000000; burst 500 8000; checkBursts"
        ),
        // A repair would fetch the items again.
        ReplicationControl(
            "replicasWaitForDisk",
            NodeRules(.without(\.replicasWaitForDisk)),
            breaks: .survival,
            in: "nodes=2 unrepaired=true \(smallMemory) diskAfter=100; diskRace slowReplica"
        ),
        ReplicationControl(
            "timesOnlyTheDevice",
            NodeRules(.without(\.timesOnlyTheDevice)),
            breaks: .promptReads,
            like: "disk reads that queue for long"
        ),
    ]
}
