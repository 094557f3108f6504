import ClusterCore
import Testing

@testable import Raft

@Suite struct ElectionTimerTests {
    @Test(arguments: [false, true])
    func `deadlines are spread over their range, and a slow disk adds one election timeout`(isDiskSlow: Bool) {
        let now = Instant(nanoseconds: 0)
        var timer = ElectionTimer(RaftConfiguration(), now: now, randomSeed: 1)
        var (usual, soon): (Set<UInt64>, Set<UInt64>) = ([], [])
        for _ in 0..<200 {
            timer.restart(isDiskSlow: isDiskSlow, now: now)
            usual.insert(timer.deadline.milliseconds(since: now))
            timer.expireSoon(isDiskSlow: isDiskSlow, now: now)
            soon.insert(timer.deadline.milliseconds(since: now))
        }
        #expect(usual.isSubset(of: Set(isDiskSlow ? 300...600 : 150...300)) && usual.count > 50)
        #expect(soon.isSubset(of: Set(isDiskSlow ? 150...350 : 0...50)) && soon.count > 25)
    }
}
