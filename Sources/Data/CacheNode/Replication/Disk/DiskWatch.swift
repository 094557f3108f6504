import CacheStore
package import ClusterCore
package import PeerProtocol

/// Derives a node's `DiskEvidence` from the counters of its disk tier over the last three seconds.
package struct DiskWatch: Sendable {
    struct Sample {
        var time: Instant
        var log: DiskStatistics
        var unreadableItems: UInt64
    }

    private static let intervalMilliseconds: UInt64 = 500
    private static let intervalCount = 6
    /// A fault counts once it shows in so many of the intervals, and until it shows in none.
    private static let faultyIntervalsMin = 4
    /// A longer interval is a pause of the process, for which the disk is not to blame. The evidence from before
    /// it is outdated.
    private static let pauseMilliseconds: UInt64 = 2000

    private var samples: [Sample] = []
    /// Whether the last interval was a pause. A write that spanned it ends in the next one, which is left out too.
    private var endsWithPause = false
    private var evidence = DiskEvidence()

    package init() {}

    /// Call it at least once a second. It takes the shards' locks once in an interval.
    package mutating func sample(_ shards: ShardTable, now: Instant) -> DiskEvidence {
        guard let disk = shards.disk,
            samples.last.map({ now.milliseconds(since: $0.time) >= Self.intervalMilliseconds }) ?? true
        else { return evidence }
        let unreadable = shards.storeStatistics().unreadableItems
        return note(Sample(time: now, log: disk.statistics(now: now), unreadableItems: unreadable))
    }

    mutating func note(_ last: Sample) -> DiskEvidence {
        let isPause = samples.last.map { last.time.milliseconds(since: $0.time) > Self.pauseMilliseconds } == true
        if exchange(&endsWithPause, with: isPause) || isPause { (samples, evidence) = ([], DiskEvidence()) }
        samples = samples.suffix(Self.intervalCount) + [last]
        guard samples.count > Self.faultyIntervalsMin, let first = samples.first else { return evidence }
        let failedCount = zip(samples, samples.dropFirst()).count { old, new in
            new.log.state == .failing || new.log.writeErrors > old.log.writeErrors
                || new.unreadableItems > old.unreadableItems
        }
        evidence.isFailing = failedCount >= (evidence.isFailing ? 1 : Self.faultyIntervalsMin)
        // A write that hangs is not counted yet.
        let isStalled = samples.suffix(Self.faultyIntervalsMin).allSatisfy { $0.log.state == .stalled }
        let elapsed = max(1, last.time.nanoseconds(since: first.time))
        let busy = isStalled ? elapsed : min(elapsed, last.log.writeNanoseconds - first.log.writeNanoseconds)
        let bytes = max(1, last.log.writtenBytes - first.log.writtenBytes)
        evidence.busyPercent = UInt8(busy * 100 / elapsed)
        // Disks that hang together must look alike, whatever each has written before or since.
        let hasHung = zip(samples, samples.dropFirst()).contains { old, new in
            new.log.state == .stalled
                || (old.log.isWriting && new.log.isWriting && new.log.writeNanoseconds == old.log.writeNanoseconds)
        }
        evidence.microsecondsPerMiB = hasHung ? .max : UInt32(clamping: busy / 1000 * (1 << 20) / bytes)
        return evidence
    }
}
