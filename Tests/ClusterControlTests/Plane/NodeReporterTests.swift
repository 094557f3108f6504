import CacheNode
import ClusterCore
import PeerProtocol
import Testing

@testable import ClusterControl

@Suite struct NodeReporterTests {
    private func report(_ reporter: NodeReporter, at time: UInt64, drain: DrainTask? = nil) -> NodeReport {
        var cluster = ClusterState.sample()
        _ = cluster.clock.read(.at(time), leaseUntil: .at(0), rules: .all)
        return reporter.report(cluster, ShardSummary(), hold: ClusterMemory().hold, drain: drain, runningTime: .at(0))
    }

    @Test func `the timeouts of a gateway are reported for ten seconds`() {
        var settings = ChangeableSettings()
        settings.commonSettings = "replicas=1"
        var reporter = NodeReporter(settings)
        reporter.noteGatewayTimeouts(now: .at(1))
        #expect([10_000, 10_001].map { report(reporter, at: $0).diagnostics?.hasGatewayTimeouts } == [true, false])
    }

    @Test func `the report has the progress of this node's drain`() {
        let stamp = DrainStamp(number: 7, unixMilliseconds: 1, by: "an operator")
        let report = report(
            NodeReporter(ChangeableSettings()),
            at: 1,
            drain: DrainTask(node: "n1", stamp: stamp, total: 9, left: 4)
        )
        #expect(report.drain == stamp && report.drainTotal == 9 && report.drainLeft == 4)
    }
}
