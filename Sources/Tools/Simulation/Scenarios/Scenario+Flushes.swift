// Scenarios of flushes by prefix.

extension Scenario {
    static let ofFlushes: [Scenario] = [
        scripted(
            "flushes by prefix in a calm cluster",
            "nodes=3 gateways=2 reads=nearest; beginStrict; run 300; flushPrefix r1 c !r12; run 300; flushPrefix !r2; "
                + "run 300; awaitSweep 1000; endStrict"
        ),
        scripted(
            "rules of flushes outlast a failover, a resync and restarts",
            "nodes=3 sweep=20 values=600 disk=32 diskAfter=100; saveOnStop; run 500; flushPrefix r1; crash n2; run 1500; "
                + "stopWrites; flushPrefix r2 r3; run 300; start n2; settle 60000; restart n1; awaitSuccessor n1 20000; "
                + "settle 60000; stop n3; awaitEnd n3 20000; flushPrefix r4; run 300; start n3; settle 60000; run 500"
        ),
        scripted(
            "a single node keeps the rules of its flushes across a hot restart",
            "nodes=1 replicas=0 sweep=1; run 500; stopWrites; flushPrefix r1; run 100; restart n1; "
                + "awaitSuccessor n1 20000; run 1000"
        ),
    ]
}
