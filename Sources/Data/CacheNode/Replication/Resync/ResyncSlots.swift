import ClusterCore

/// Limits the number of resyncs that a shard sends at a time.
///
/// The frames of a handoff queue behind those of resyncs, and writes wait meanwhile. After a planned stop, client latency
/// matters most, so the limit is lower. After a failure, the speed of the repair does.
struct ResyncSlots {
    /// The limit of all shards together after a planned stop, and how long it applies.
    private static let plannedNodeMax = 128
    private static let plannedMilliseconds: UInt64 = 5000

    private let plannedMax: Int
    private var plannedUntil: Instant?
    private let totalMax: Int

    init(slices: Int, totalMax: Int) {
        self.totalMax = totalMax
        plannedMax = max(1, Self.plannedNodeMax * slices / Slice.count)
    }

    /// Whether the resync of a new replica may start. In-sync replicas do not wait for a slot, but they occupy one.
    func hasRoom(running: Int) -> Bool { running < totalMax && (plannedUntil == nil || running < plannedMax) }

    /// Another member has announced that it stops or restarts.
    mutating func notePlannedStop(now: Instant) {
        plannedUntil = now.advanced(byMilliseconds: Self.plannedMilliseconds)
    }

    mutating func advance(to now: Instant) {
        if let until = plannedUntil, until <= now { plannedUntil = nil }
    }
}
