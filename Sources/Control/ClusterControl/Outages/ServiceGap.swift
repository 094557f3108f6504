import ClusterCore

/// For how long this node has not known the cluster to serve, and what that time has cost it.
struct ServiceGap: Sendable {
    /// On this process's clock, and so negative for a time long before its start. Nil if it is unknown.
    private var servedUntilMilliseconds: Int64?
    /// Whether this process has started without items, and has not served since.
    var hasLostMemory: Bool
    /// The failed writes of this process and its gateways: now, at the last time with a quorum, and before the last outage.
    private var refused: (now: UInt64, withQuorum: UInt64, beforeOutage: UInt64) = (0, 0, 0)

    init(hasLostMemory: Bool) { self.hasLostMemory = hasLostMemory }

    /// The writes that have failed since the last outage began.
    var refusedWrites: UInt64 { refused.now - min(refused.now, refused.beforeOutage) }

    /// Nil if this process has never known the cluster to serve.
    func milliseconds(now: Instant) -> UInt64? {
        servedUntilMilliseconds.map { UInt64(clamping: Self.milliseconds(now) - $0) }
    }

    func exceeds(_ limit: UInt64, now: Instant) -> Bool { milliseconds(now: now) ?? .max > limit }

    /// The cluster has served that long before an instant.
    mutating func noteService(millisecondsBefore age: UInt64 = 0, _ instant: Instant) {
        servedUntilMilliseconds = max(
            servedUntilMilliseconds ?? .min,
            Self.milliseconds(instant) - Int64(clamping: age)
        )
    }

    /// This node may serve.
    mutating func noteQuorum(until: Instant) {
        noteService(until)
        (hasLostMemory, refused.withQuorum) = (false, refused.now)
    }

    mutating func noteOutage() { refused.beforeOutage = refused.withQuorum }

    mutating func note(refusedWrites: UInt64) { refused.now = refusedWrites }

    private static func milliseconds(_ instant: Instant) -> Int64 { Int64(instant.nanoseconds / 1_000_000) }
}
