/// How a node's threads derive the cluster time from their clock readings, and how they recognize a pause.
///
/// The control plane decides it and the shell passes it to the workers.
package struct ClockSetting: Hashable, Sendable {
    /// Another clock that gains more on the monotonic clock between two readings indicates a pause.
    package static var pauseMilliseconds: Int64 { 40 }

    /// The cluster time at instant zero, in milliseconds since 1970.
    package var origin: Int64
    /// The cluster time pauses at this value until a correction backwards has been absorbed.
    package var floorMilliseconds: UInt64 = 0
    /// A reading whose `Now.origin` is higher shows a pause that the control plane has not handled yet.
    package var wallOriginMax = Int64.max
    /// The host's reading that the control plane has accepted; nil if pauses are not looked for. A reading that differs
    /// from it by more than `pauseMilliseconds` shows one too.
    package var host: HostReading?
    /// A lease that ends no later than this was granted before a pause and is void.
    package var voidLeaseUntil = Instant(nanoseconds: 0)
    /// The total time for which the monotonic clock may have paused, judged by the wall clock, the host and the
    /// voters. It only grows.
    package var pausedMilliseconds: UInt64 = 0

    package init(origin: Int64) { self.origin = origin }

    /// The cluster time at an instant.
    package func now(at instant: Instant) -> Now {
        let time = UInt64(clamping: origin &+ Int64(instant.nanoseconds / 1_000_000))
        return Now(instant: instant, unixMilliseconds: max(time, floorMilliseconds))
    }
}

/// What a node tells others about its time. Both values are milliseconds since 1970; 0 means none.
package struct ClockStamp: Hashable, Sendable {
    /// The cluster time at the sender; 0 until the sender has had a lease.
    package var clusterMilliseconds: UInt64
    /// The sender's wall clock at its start plus its monotonic clock since.
    package var ownMilliseconds: UInt64

    package init(clusterMilliseconds: UInt64 = 0, ownMilliseconds: UInt64 = 0) {
        self.clusterMilliseconds = clusterMilliseconds
        self.ownMilliseconds = ownMilliseconds
    }
}
