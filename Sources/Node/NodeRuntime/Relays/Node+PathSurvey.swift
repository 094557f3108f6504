import CacheNode
package import ClusterControl
import ClusterCore
import Dispatch
import Membership
import Reactor
import Synchronization

extension Node {
    /// Surveys run one at a time, and apart from the control thread, whose lease their handshakes would delay.
    private static let surveyQueue = DispatchQueue(label: "henge-doctor")

    /// Tests the paths between the members that have responded to a doctor check.
    package func surveyPaths(after check: DoctorCheck) async -> PathSurvey? {
        guard let topology = shared.relays.topology.withLock({ $0 }),
            let own = topology.peer(topology.own)
        else { return nil }
        let running = check.members.filter { $0.reply != nil || $0.isHeardByDatagram }
        let survey = PathSurvey(own: own, members: running.compactMap { topology.peer(withID: $0.record.id) })
        let (shared, end) = (shared, SystemClock.monotonic().advanced(byMilliseconds: PathSurvey.millisecondsMax))
        return await withCheckedContinuation { (continuation: CheckedContinuation<PathSurvey?, Never>) in
            Node.surveyQueue.async { continuation.resume(returning: Node.complete(survey, until: end, shared)) }
        }
    }

    private static func complete(_ survey: PathSurvey, until end: Instant, _ shared: SharedState) -> PathSurvey {
        guard let loop = try? EventLoop() else { return survey }
        let prober = PathProber(loop: loop, shared: shared)
        var survey = survey
        loop.run { now in
            for (probe, outcome) in prober.takeResults(now: now.instant) { survey.finish(probe, outcome) }
            while now.instant < end, prober.count < PathSurvey.concurrentProbesMax, let probe = survey.next() {
                prober.start(probe)
            }
            if prober.count == 0 { loop.stop() }
            return prober.nextDeadline
        }
        return survey
    }
}
