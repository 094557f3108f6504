import ClusterCore

/// Limits the number of resyncs that a shard sends at a time.
///
/// The frames of a handoff queue behind those of resyncs, and writes wait meanwhile. After a planned stop, client latency
/// matters most, so the limit is lower. After a failure, the speed of the repair does.
struct ResyncSlots: ~Copyable {
    /// The limit of all shards together after a planned stop, and how long it applies.
    private static let plannedNodeMax = 128
    private static let plannedMilliseconds: UInt64 = 5000

    private let plannedMax: Int
    private var plannedUntil: Instant?
    private var counts: SliceColumn<UInt8>
    private var total = 0
    var totalMax: Int

    init(slices: Int, totalMax: Int) {
        counts = SliceColumn(repeating: 0, count: slices)
        self.totalMax = totalMax
        plannedMax = max(1, Self.plannedNodeMax * slices / Slice.count)
    }

    /// Whether the resync of a new replica may start. In-sync replicas do not wait for a slot, but they occupy one.
    var hasRoom: Bool { total < totalMax && (plannedUntil == nil || total < plannedMax) }

    /// Another member has announced that it stops or restarts.
    mutating func notePlannedStop(now: Instant) {
        plannedUntil = now.advanced(byMilliseconds: Self.plannedMilliseconds)
    }

    mutating func advance(to now: Instant) {
        if let until = plannedUntil, until <= now { plannedUntil = nil }
    }

    func isResyncing(_ local: Int) -> Bool { counts[local] > 0 }

    /// Sets the number of a slice's resyncs. Returns whether it has changed.
    mutating func update(_ local: Int, count: Int) -> Bool {
        let difference = count - Int(counts[local])
        total += difference
        counts[local] = UInt8(clamping: count)
        return difference != 0
    }
}
