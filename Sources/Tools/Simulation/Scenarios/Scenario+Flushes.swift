// Scenarios of flushes by prefix.

extension Scenario {
    private static func flushing(_ name: String, _ schedule: String) -> Scenario {
        do throws(ScheduleError) {
            var scenario = try Schedule(schedule).scenario
            scenario.name = name
            return scenario
        } catch {
            preconditionFailure("the scenario '\(name)' is no schedule: \(error)")
        }
    }

    static let ofFlushes: [Scenario] = [
        flushing(
            "flushes by prefix in a calm cluster",
            "nodes=3 gateways=2 reads=nearest; beginStrict; run 300; flushPrefix r1 c !r12; run 300; flushPrefix !r2; "
                + "run 300; awaitSweep 1000; endStrict"
        ),
        flushing(
            "rules of flushes outlast a failover, a resync and restarts",
            "nodes=3 sweep=20 values=600 disk=32 diskAfter=100; saveOnStop; run 500; flushPrefix r1; crash n2; run 1500; "
                + "stopWrites; flushPrefix r2 r3; run 300; start n2; settle 60000; restart n1; awaitSuccessor n1 20000; "
                + "settle 60000; stop n3; awaitEnd n3 20000; flushPrefix r4; run 300; start n3; settle 60000; run 500"
        ),
    ]
}
