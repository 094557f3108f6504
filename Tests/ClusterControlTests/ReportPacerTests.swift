import ClusterCore
import PeerProtocol
import Testing

@testable import ClusterControl

@Suite struct ReportPacerTests {
    /// The times at which a node among fifty sends a report that changes every 200 ms.
    private func times(_ change: (inout NodeReport) -> Void) -> [UInt64] {
        var (pacer, report) = (ReportPacer(), NodeReport())
        let pace = ClusterPace(members: 50)
        report.primaries = 1
        return stride(from: 0 as UInt64, through: 4000, by: 200).filter { time in
            change(&report)
            guard pacer.admits(report, pace, now: .at(time)) else { return false }
            pacer.noteSent(report, pace, now: .at(time))
            return true
        }
    }

    @Test func `counters are reported rarely`() { #expect(times { $0.items += 1 } == [0, 4000]) }

    @Test func `the start and the end of a rebalance are reported at once, unless they keep coming`() {
        #expect(times { $0.settled ^= 1 }.prefix(5) == [0, 200, 400, 1000, 2000])
    }
}
