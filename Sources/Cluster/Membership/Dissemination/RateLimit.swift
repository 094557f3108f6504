package import ClusterCore

/// A token bucket with a rate per second and a burst. It counts in thousandths of a token.
package struct RateLimit: Sendable {
    private let perSecond: UInt64
    private let burst: UInt64
    private var thousandths: UInt64
    private var filled: Instant

    package init(perSecond: UInt64, burst: UInt64, now: Instant) {
        self.perSecond = perSecond
        self.burst = burst
        self.thousandths = burst * 1000
        self.filled = now
    }

    /// Takes a token if one is available.
    package mutating func take(_ now: Instant) -> Bool {
        guard refill(now) > 0 else { return false }
        take(1)
        return true
    }

    /// Takes `count` tokens, which must be available.
    package mutating func take(_ count: UInt64) {
        precondition(thousandths >= count * 1000, "more than there is")
        thousandths -= count * 1000
    }

    /// Adds the tokens earned since the last call, and returns how many are available.
    package mutating func refill(_ now: Instant) -> UInt64 {
        let milliseconds = min(now.milliseconds(since: filled), 1_000_000)
        if milliseconds > 0 {
            thousandths = min(burst * 1000, thousandths + milliseconds * perSecond)
            filled = now
        }
        return thousandths / 1000
    }
}
