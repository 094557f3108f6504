import ClusterCore

/// The time at which a node campaigns. It is drawn at random, so that two voters rarely campaign at once.
///
/// A node with a slow disk waits one more election timeout, so that a faster node wins if there is one.
struct ElectionTimer: Sendable {
    private let configuration: RaftConfiguration
    private var random: Xoshiro256
    private(set) var deadline: Instant

    /// Creates a timer that is due at once.
    init(_ configuration: RaftConfiguration, now: Instant, randomSeed: UInt64) {
        self.configuration = configuration
        random = Xoshiro256(seed: randomSeed)
        deadline = now
    }

    /// Sets the deadline to one election timeout from now.
    mutating func restart(isDiskSlow: Bool, now: Instant) {
        set(now.advanced(byMilliseconds: drawTimeout()), isDiskSlow: isDiskSlow)
    }

    /// Sets the deadline to a moment within one heartbeat interval.
    mutating func expireSoon(isDiskSlow: Bool, now: Instant) {
        let wait = UInt64.random(in: 0...configuration.heartbeatMilliseconds * 1_000_000, using: &random)
        set(now.advanced(byNanoseconds: wait + 1), isDiskSlow: isDiskSlow)
    }

    private mutating func set(_ instant: Instant, isDiskSlow: Bool) {
        deadline = instant.advanced(byMilliseconds: isDiskSlow ? drawTimeout() : 0)
    }

    private mutating func drawTimeout() -> UInt64 {
        let range = configuration.electionTimeoutLeastMilliseconds...configuration.electionTimeoutMostMilliseconds
        return UInt64.random(in: range, using: &random)
    }
}
