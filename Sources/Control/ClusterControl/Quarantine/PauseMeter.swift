import ClusterCore

/// Measures for how long the control thread did not run, while this node probes or is probed.
struct PauseMeter: Sendable {
    /// The thread wakes this often meanwhile. What a gap has beyond it is a pause.
    static let tickMilliseconds: UInt64 = 10
    /// The time for which measuring continues after a probe.
    static let lingerMilliseconds: UInt64 = 300

    /// Wraps around.
    private(set) var pausedMilliseconds: UInt32 = 0
    private var ranAt = Instant(nanoseconds: 0)
    private var activeUntil = Instant(nanoseconds: 0)

    var nextDeadline: Instant {
        ranAt < activeUntil ? ranAt.advanced(byMilliseconds: Self.tickMilliseconds) : .distantFuture
    }

    mutating func advance(to now: Instant) {
        pausedMilliseconds &+= UInt32(truncatingIfNeeded: now.milliseconds(since: nextDeadline))
        ranAt = now
    }

    mutating func noteProbe(now: Instant) {
        advance(to: now)
        activeUntil = now.advanced(byMilliseconds: Self.lingerMilliseconds)
    }
}
