package import ClusterCore

/// A worker's view of the cluster time and the lease.
///
/// After a pause during which the monotonic clock stopped, a worker may run before the control thread has voided the
/// lease. So it compares the clocks itself, after it has read requests and before it executes them.
package struct WorkerClock: Sendable {
    private var setting: ClockSetting
    /// Whether the last reading showed a pause that the control plane has not handled yet.
    package private(set) var suspectsPause = false
    /// Whether the last two readings were a stall apart. It goes by the wall clock, which counts every kind of pause.
    package private(set) var hasStalled = false
    /// Whether the monotonic clock has missed a part of that stall.
    package private(set) var wasFrozen = false
    private var lastUnixMilliseconds = UInt64.max
    private var readAt = Instant(nanoseconds: 0)
    /// See `HostReading`.
    private var hostOffsetMilliseconds: UInt64 = 0
    private var hasHostFailed = false

    package init(_ setting: ClockSetting) { self.setting = setting }

    /// Takes the control plane's current setting and a reading of the monotonic clock and the wall clock.
    package mutating func check(_ reading: Now, _ setting: ClockSetting) {
        self.setting = setting
        suspectsPause = reading.origin > setting.wallOriginMax
        let gap = reading.unixMilliseconds - min(reading.unixMilliseconds, lastUnixMilliseconds)
        hasStalled = gap >= AbandonmentWatch.stallMilliseconds
        wasFrozen =
            hasStalled && gap > reading.instant.milliseconds(since: readAt) + 2 * ClockRates.tickMilliseconds
        lastUnixMilliseconds = reading.unixMilliseconds
        readAt = reading.instant
    }

    /// Takes the host's latest reading, after each `check`.
    package mutating func check(host: HostReading) {
        (hostOffsetMilliseconds, hasHostFailed) = (host.offsetMilliseconds, host.hasFailed)
        if let accepted = setting.host, host.differs(from: accepted, by: ClockSetting.pauseMilliseconds) {
            suspectsPause = true
        }
    }

    /// The context for calls of the data plane. It has no lease after a pause, so requests wait for the next one.
    package func context(at instant: Instant, leaseUntil: Instant) -> Context {
        let isVoid = suspectsPause || leaseUntil <= setting.voidLeaseUntil
        var context = Context(now: setting.now(at: instant), leaseUntil: isVoid ? Instant(nanoseconds: 0) : leaseUntil)
        // The permits are voided before the next lease begins.
        context.mayUsePermits = !isVoid && !hasHostFailed
        context.hasHostClockFailed = hasHostFailed
        context.readAt = readAt
        context.wallMilliseconds = lastUnixMilliseconds &+ hostOffsetMilliseconds
        context.pausedMilliseconds = setting.pausedMilliseconds
        return context
    }
}
