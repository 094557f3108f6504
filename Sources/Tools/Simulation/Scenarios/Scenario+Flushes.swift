// Scenarios of flushes by prefix.

extension Scenario {
    static let ofFlushes: [Scenario] = [
        scripted(
            "flushes by prefix in a calm cluster",
            "nodes=3 gateways=2 reads=nearest; beginStrict; run 300; flushPrefix r1 c !r12; run 300; flushPrefix !r2; "
                + "run 300; awaitSweep 1000; endStrict"
        ),
        scripted(
            "clients' flushes by prefix spare sessions, other prefixes and other tenants",
            "nodes=3 gateways=2 reads=nearest tenants=true sessions=true; beginStrict; run 300; clientFlush r; run 300; "
                + "clientFlush r21 r22 r12 c; run 300; flushOther; clientFlush r3 l; run 300; awaitSweep 1000; endStrict"
        ),
        scripted(
            "clients' flushes by prefix meet a crash and a hot restart",
            "nodes=3 gateways=2; run 500; clientFlush r2 r3 r4; crash n1; run 1500; clientFlush r5; start n1; "
                + "settle 60000; clientFlush r6 r7; restart n2; awaitSuccessor n2 20000; run 500"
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
