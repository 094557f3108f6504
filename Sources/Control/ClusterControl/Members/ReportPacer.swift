import ClusterCore
import PeerProtocol

/// Limits how often a node sends its changed report to all members.
struct ReportPacer: Sendable {
    /// A rebalance needs one report for its start and one for its end.
    private static let burstCount: UInt64 = 3
    /// Reports in which only counters have changed come this many times less often.
    private static let counterFactor: UInt64 = 4

    /// When the reports so far will have used up their intervals.
    private var paidUntil = Instant(nanoseconds: 0)
    /// The last report, without its counters.
    private var state: NodeReport?

    func admits(_ report: NodeReport, _ pace: ClusterPace, now: Instant) -> Bool {
        Self.state(of: report) == state
            ? now.milliseconds(since: paidUntil) >= (Self.counterFactor - 1) * pace.reportMilliseconds
            : paidUntil.milliseconds(since: now) <= (Self.burstCount - 1) * pace.reportMilliseconds
    }

    mutating func noteSent(_ report: NodeReport, _ pace: ClusterPace, now: Instant) {
        state = Self.state(of: report)
        paidUntil = max(paidUntil, now).advanced(byMilliseconds: pace.reportMilliseconds)
    }

    private static func state(of report: NodeReport) -> NodeReport {
        var state = report
        (state.items, state.bytes, state.storedSlices, state.syncMilliseconds, state.diskTier) = (0, 0, 0, 0, nil)
        if report.settled < report.primaries {
            (state.primaries, state.settled, state.moving) = (1, 0, 0)
            state.underReplicated = min(report.underReplicated, 1)
        }
        return state
    }
}
