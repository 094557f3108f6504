import ClusterCore
import SliceTable

/// The primary's side of replica reads: it delays replies until a removed replica can no longer serve reads.
///
/// Every write waits for the in-sync replicas, so those never return a stale value. A replica that the log has removed
/// may not know that yet, and keeps serving reads until its permit expires.
struct ReaderWatch: Sendable {
    /// A replica that the log has removed from a slice.
    private struct Loss {
        var replica: NodeSlot
        /// The index of the log entry that removed it.
        var index: UInt64
        var at: Instant
        /// Until when it may answer; nil while this node does not serve the slice.
        var until: Instant?
    }

    /// How long after a replica was removed its primary may still have permitted it reads: no longer than its lease.
    private let memoryMilliseconds: UInt64
    /// The longest that a permit lasts by this node's clock.
    private let permitMilliseconds: UInt64
    /// When the read permit expires that this node has granted to each slot.
    private var permits: [NodeSlot: Instant] = [:]
    /// The removed replicas by slice, without empty lists. A fenced node can leave thousands at once.
    private var losses: [Int: [Loss]] = [:]
    /// How far each replica has applied the log. Its report may overtake this node's own copy of the entry.
    private var appliedIndexes: [NodeSlot: UInt64] = [:]
    private var changedIndex: UInt64 = 0
    /// Nodes that have reported that they serve no replica reads.
    private var others: Set<NodeSlot> = []

    init(_ configuration: ReplicationConfiguration) {
        permitMilliseconds = Self.counted(configuration.readMilliseconds)
        memoryMilliseconds = ClockRates.atMost(configuration.leaseMilliseconds) + permitMilliseconds
    }

    var isEmpty: Bool { losses.isEmpty }

    /// The replica's reading of its clock may be a kernel tick old.
    private static func counted(_ asked: UInt64) -> UInt64 { ClockRates.atMost(asked + ClockRates.tickMilliseconds) }

    /// Records whether a node may serve replica reads.
    mutating func note(_ replica: NodeSlot, isReader: Bool) {
        if isReader { others.remove(replica) } else { others.insert(replica) }
    }

    func isReader(_ replica: NodeSlot) -> Bool { !others.contains(replica) }

    /// The log has changed a slice that this node served until then.
    mutating func noteChange(at index: UInt64) { changedIndex = max(changedIndex, index) }

    /// Grants a replica a read permit for the slices that this node serves.
    ///
    /// - Parameters:
    ///   - appliedIndex: how far the replica has applied the log.
    ///   - milliseconds: see `ReadRequest`.
    /// - Returns: false if the replica may have missed its own removal or a change of primary.
    mutating func permit(_ replica: NodeSlot, appliedIndex: UInt64, milliseconds: UInt16, now: Instant) -> Bool {
        guard appliedIndex >= changedIndex else { return false }
        let counted = Self.counted(UInt64(milliseconds))
        permits[replica] = max(permits[replica] ?? now, now.advanced(byMilliseconds: min(counted, permitMilliseconds)))
        return true
    }

    /// The log has removed a replica from a slice.
    ///
    /// - Parameter since: when this node began to serve the slice; nil if it does not. The previous primary may have
    ///   granted a permit up to that time.
    mutating func lose(_ replica: NodeSlot, of slice: Int, index: UInt64, servingSince since: Instant?, now: Instant) {
        if others.contains(replica) || appliedIndexes[replica] ?? 0 >= index { return }
        var loss = Loss(replica: replica, index: index, at: now)
        if let since {
            let until = max(permits[replica] ?? since, since.advanced(byMilliseconds: permitMilliseconds))
            guard until > now else { return }
            loss.until = until
        }
        losses[slice, default: []].append(loss)
    }

    /// This node begins to serve the slice. Recently removed replicas may have a permit for one more full period.
    mutating func serve(_ slice: Int, now: Instant) {
        for index in losses[slice]?.indices ?? 0..<0 {
            losses[slice]?[index].until = now.advanced(byMilliseconds: permitMilliseconds)
        }
    }

    /// A replica has applied the log up to an index, so it knows of its removals until then. That also counts for
    /// removals that this node has yet to apply.
    ///
    /// - Returns: slices that may have waited for it.
    mutating func note(_ replica: NodeSlot, appliedIndex: UInt64) -> [Int] {
        appliedIndexes[replica] = max(appliedIndexes[replica] ?? 0, appliedIndex)
        return remove { $0.replica == replica && $0.index <= appliedIndex }.sorted()
    }

    /// Returns the slices of the removed losses, in no particular order.
    private mutating func remove(where isOver: (Loss) -> Bool) -> [Int] {
        let slices = losses.compactMap { $0.value.contains(where: isOver) ? $0.key : nil }
        for slice in slices {
            losses[slice]?.removeAll(where: isOver)
            if losses[slice]?.isEmpty == true { losses[slice] = nil }
        }
        return slices
    }

    /// Until when the slice's replies must wait for removed replicas; nil if there are none.
    func end(of slice: Int) -> Instant? {
        losses[slice]?.lazy.compactMap(\.until).max()
    }

    /// Discards expired records.
    mutating func advance(to now: Instant) {
        let memory = memoryMilliseconds
        _ = remove { loss in loss.until.map { $0 <= now } ?? (now.milliseconds(since: loss.at) >= memory) }
    }
}
