import ClusterCore

/// How long a follower takes to store a new entry, as its leader sees it: an upper bound of the follower's sync time.
/// One entry is timed at a time.
struct StoreLatency: Sendable {
    private var timed: (index: UInt64, appended: Instant)?
    private var lastMilliseconds: UInt64?

    mutating func noteAppended(_ index: UInt64, now: Instant) {
        if timed == nil { timed = (index, now) }
    }

    mutating func noteStored(through index: UInt64, now: Instant) {
        guard let timed, index >= timed.index else { return }
        lastMilliseconds = now.milliseconds(since: timed.appended)
        self.timed = nil
    }

    /// The last measurement, or the age of the entry being timed if that is longer. Nil before the first measurement.
    func milliseconds(now: Instant) -> UInt64? {
        lastMilliseconds.map { max($0, timed.map { now.milliseconds(since: $0.appended) } ?? 0) }
    }
}
