import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// When a disk counts as faulty.
@Suite struct DiskWatchTests {
    /// - Parameter change: what happens in each half second.
    private func evidence(intervals: Int = 8, _ change: (Int, inout DiskWatch.Sample) -> Void) -> DiskEvidence {
        var (watch, result) = (DiskWatch(), DiskEvidence())
        var sample = DiskWatch.Sample(time: Instant(nanoseconds: 0), log: DiskStatistics(), unreadableItems: 0)
        for interval in 0..<intervals {
            sample.time = sample.time.advanced(byMilliseconds: 500)
            change(interval, &sample)
            result = watch.note(sample)
        }
        return result
    }

    private func writing(mebibytes: UInt64, busyPercent: UInt64) -> DiskEvidence {
        evidence { _, sample in
            sample.log.writtenBytes += mebibytes << 20
            sample.log.writeNanoseconds += busyPercent * 5_000_000
        }
    }

    @Test(arguments: 2...8) func `a write that spans a pause of the process does not count`(intervals: Int) {
        let result = evidence(intervals: intervals) { interval, sample in
            if interval == 1 { sample.time = sample.time.advanced(byMilliseconds: 3000) }
            if interval == 2 { sample.log.writeNanoseconds += 3_000_000_000 }
        }
        #expect(result.busyPercent == 0)
    }

    @Test func `a pause of the process ends the evidence from before it`() {
        let result = evidence(intervals: 9) { interval, sample in
            sample.log.state = interval < 8 ? .stalled : .working
            if interval == 8 { sample.time = sample.time.advanced(byMilliseconds: 10_000) }
        }
        #expect(result == DiskEvidence())
    }

    @Test func `errors count only while they go on, and only at a minority`() {
        let (idle, failing) = (evidence { _, _ in }, evidence { $1.unreadableItems += 1 })
        #expect(idle == DiskEvidence())
        #expect(failing.verdict(among: [idle, idle]) == .failing)
        #expect(failing.verdict(among: [failing, idle]) == nil)
        #expect(evidence { $1.log.state = .failing } == failing)
        #expect(evidence { if $0 == 6 { $1.unreadableItems += 1000 } } == idle)
        #expect(evidence(intervals: 14) { if $0 < 8 { $1.unreadableItems += 1 } } == idle)
    }

    @Test func `a disk that hangs is not slow beside others that have begun to hang`() {
        func hanging(from start: Int, isStalled: Bool) -> DiskEvidence {
            evidence { interval, sample in
                sample.log.isWriting = true
                if interval >= start {
                    sample.log.state = isStalled ? .stalled : .working
                    return
                }
                sample.log.writtenBytes += 1 << 20
                sample.log.writeNanoseconds += 1_000_000
            }
        }
        let (first, later) = (hanging(from: 1, isStalled: true), hanging(from: 7, isStalled: false))
        let fast = hanging(from: 8, isStalled: false)
        #expect(first.verdict(among: [later, later]) == nil)
        #expect(first.verdict(among: [fast, fast]) == .slow)
        #expect(later.verdict(among: [fast, fast]) == nil)
    }

    @Test func `a saturated disk is slow only if the others write much faster`() {
        let (saturated, fast) = (writing(mebibytes: 50, busyPercent: 100), writing(mebibytes: 50, busyPercent: 10))
        #expect(saturated.verdict(among: [fast, fast]) == .slow)
        #expect(evidence { $1.log.state = .stalled }.verdict(among: [fast, fast]) == .slow)
        #expect(writing(mebibytes: 50, busyPercent: 60).verdict(among: [fast, fast]) == nil)
        for peer in [writing(mebibytes: 50, busyPercent: 60), writing(mebibytes: 5, busyPercent: 10), DiskEvidence()] {
            #expect(saturated.verdict(among: [peer, peer]) == nil)
        }
    }
}
