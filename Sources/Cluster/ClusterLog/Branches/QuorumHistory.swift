import ClusterCore

/// When this process has had a quorum, and for how long the nodes of its log have been serving.
///
/// When two logs meet, this decides which one continues, and whether the other may have accepted writes.
struct QuorumHistory: Sendable {
    /// Until when a quorum has granted this process a lease, in any generation; instant zero if none has.
    private(set) var until = Instant(nanoseconds: 0)
    /// For how long this log's nodes had been serving at some instant; nil if they are not known to have served.
    private var serving: (milliseconds: UInt64, at: Instant)?

    /// Whether no quorum has answered this process yet.
    var isStarting: Bool { until.nanoseconds == 0 }

    func hasQuorum(at now: Instant) -> Bool { until > now }

    func servingMilliseconds(at now: Instant) -> UInt64 {
        serving.map { $0.milliseconds + now.milliseconds(since: $0.at) } ?? 0
    }

    /// - Parameter isRegistered: whether the table has this node's generation, so that the lease lets it serve.
    mutating func noteLease(until granted: Instant, isRegistered: Bool, now: Instant) {
        until = max(until, granted)
        if serving == nil, isRegistered { serving = (0, now) }
    }

    /// Adopts the serving time of a node with the same log, if that time is longer.
    mutating func adoptServingTime(of stamp: LogStamp, now: Instant) {
        if stamp.servingMilliseconds > servingMilliseconds(at: now) { serving = (stamp.servingMilliseconds, now) }
    }

    /// Whether this side of a forked log must end. The side with a quorum continues. If both have one, because the voters
    /// have changed since the backup, the side that has served for longer does.
    func losesFork(to other: LogStamp, now: Instant) -> Bool {
        guard other.hasQuorum else { return false }
        guard hasQuorum(at: now) else { return true }
        // A lease from before the restore, or one that rests on this node alone, may overlap the other side's start.
        return other.servingMilliseconds > servingMilliseconds(at: now)
    }

    /// Whether this node may have acknowledged a write after the other side stored its oldest item.
    func mayHaveServed(beside other: LogStamp?, now: Instant) -> Bool {
        guard let other else { return true }
        return !isStarting && now.milliseconds(since: until) <= other.servingMilliseconds
    }
}
