import ClusterCore

/// Decides whether large values are compressed before their first read.
///
/// They are while that prevents their eviction. Once a compressed one is evicted unread, the work was in vain, and they stay
/// plain. Whether they would fit again can only be found by trying, which is done after a pause and at long intervals.
struct UnreadValues {
    /// A smaller value is compressed in any case.
    static let valueBytesMin = 24 << 10
    /// The next try begins when this multiple of the shard's memory has been evicted, or nothing for so long.
    private static let intervalShards = 16
    private static let pauseMilliseconds: UInt64 = 60_000

    private let intervalBytes: Int
    private var bytesUntilTry = 0
    private var evictedAt = Instant(nanoseconds: 0)

    init(shardBytes: Int) { intervalBytes = Self.intervalShards * shardBytes }

    var stayPlain: Bool { bytesUntilTry > 0 }

    /// Counts the eviction of a large value that was never read.
    mutating func noteEviction(valueBytes: Int, isCompressed: Bool, now: Instant) {
        if stayPlain { bytesUntilTry -= valueBytes } else if isCompressed { bytesUntilTry = intervalBytes }
        evictedAt = now
    }

    mutating func advance(now: Instant) {
        if now.milliseconds(since: min(evictedAt, now)) >= Self.pauseMilliseconds { bytesUntilTry = 0 }
    }
}
