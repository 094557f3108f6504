import ClusterCore

// Controls of the rules for flushes by prefix and by tenant. The clients only read after the flush, so that no write hides an old item.

extension ReplicationControl {
    private static let onDisk = "values=600 disk=32 diskAfter=100"

    static let flushes: [ReplicationControl] = [
        ReplicationControl(
            "replicatesFlushRules",
            NodeRules(.without(\.replicatesFlushRules)),
            breaks: .nothingStale,
            in: "nodes=3; run 500; stopWrites; flushPrefix r1; run 100; crash n1; run 1500"
        ),
        ReplicationControl(
            "resyncsCarryFlushRules",
            NodeRules(.without(\.resyncsCarryFlushRules)),
            breaks: .nothingStale,
            in:
                "nodes=3 keys=1000 sweep=1 \(onDisk); run 1500; stopWrites; pause n3; run 1500; flushPrefix r; run 300; "
                + "resume n3; settle 20000; run 1000"
        ),
        ReplicationControl(
            "forgetsForeignFlushes",
            NodeRules(.without(\.forgetsForeignFlushes)),
            breaks: .survival,
            in: "nodes=2 partition=available keys=400 sweep=20 pauses=60; saveOnStop; flushPrefix r; stop n2; stop n1; "
                + "awaitEnd n1 30000; awaitEnd n2 30000; setClock n1 -8000; setClock n2 -8000; loseSavedStore n2; "
                + "startAll; settle 90000; run 2500; crash n2; run 5000"
        ),
        ReplicationControl(
            "filtersDiskRecords",
            NodeRules(.without(\.filtersDiskRecords)),
            breaks: .nothingStale,
            in: "nodes=1 replicas=0 sweep=1 \(onDisk); run 500; stopWrites; run 300; flushPrefix r1; run 500"
        ),
        ReplicationControl(
            "sweepsDiskRecords",
            NodeRules(.without(\.sweepsDiskRecords)),
            breaks: .nothingStale,
            in: "nodes=1 replicas=0 \(onDisk); run 500; stopWrites; run 300; flushPrefix r1; run 1000"
        ),
        ReplicationControl(
            "prefixFlushesOutdateRefills",
            NodeRules(.without(\.prefixFlushesOutdateRefills)),
            breaks: .freshRows,
            in: "nodes=3 replicas=1 clients=0 aside=mixed asideThreads=0; race prefixFlush"
        ),
        ReplicationControl(
            "prefixFlushesSupersedeWrites",
            NodeRules(.without(\.prefixFlushesSupersedeWrites)),
            breaks: .nothingStale,
            in:
                "nodes=3 clients=40 keys=200 timeout=100; pause n1; run 20; stopWrites; run 200; flushPrefix r; run 50; "
                + "resume n1; run 700"
        ),
        ReplicationControl(
            "writesEndTenantFlushes",
            NodeRules(.without(\.writesEndTenantFlushes)),
            breaks: .nothingStale,
            in: "nodes=3 tenants=true; run 200; flushAll; run 500; stopWrites; run 100; flushAll; run 500"
        ),
    ]
}
