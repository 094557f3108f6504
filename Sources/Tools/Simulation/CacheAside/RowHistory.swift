/// The applications' database, and the checker of the rows that they read from the cache.
///
/// A row is only its version. A cached value names the refill that stored it. A read is stale if a delete or flush that
/// followed a later commit was acknowledged before the read began. What is promised about a stale value depends on who
/// stored it, not on who reads it.
struct RowHistory {
    /// The fetches of one key by one host that overlap, directly or through others. A node can take the miss of one of
    /// them for that of another, so a promise holds for all of them or for none.
    final class Overlap {
        let began: UInt64
        /// Fetches that have joined, and those of them that have not ended.
        var count = 0
        var openCount = 0
        /// A refill has used another connection than its miss.
        var hasMoved = false
        var hasLateRefill = false

        init(began: UInt64) {
            self.began = began
        }
    }

    /// One attempt to store a row.
    struct Refill {
        var key: Int
        var version: Int
        /// When the read that missed was sent.
        var missedAt: UInt64
        var overlap: Overlap
        var isDedicated: Bool
        /// Whether a promise holds for it without a hold-off.
        var isGuarded = true
        /// When it was answered or first read.
        var storedBy = UInt64.max
    }

    /// The guarantees that remain under the faults and settings of a run.
    struct Promises {
        /// Earlier misses are not protected.
        var since: UInt64
        /// Later refills are not recognized.
        var windowNanoseconds: UInt64
        /// How long a stale value of a pool or a shared connection may be readable.
        var staleNanosecondsMax: UInt64
        /// Until then the cluster time has paused for a correction, and nothing has expired.
        var timeHeldUntil: UInt64 = 0
        var holdOffNanoseconds: UInt64 = 0
        /// Earlier updates start no hold-off.
        var holdOffSince = UInt64.max
    }

    /// An update that is under way or acknowledged.
    struct Ticket {
        fileprivate var key: Int?
        fileprivate var index: Int
    }

    private struct Invalidation {
        var version: Int
        var committed: UInt64
        var acknowledged = UInt64.max
        var startsHoldOff = false
    }

    private(set) var reads = 0
    private(set) var staleReads = 0
    private(set) var queries = 0
    private var commits = 0
    /// By key, and under nil for flushes. Each list is in the order of its commits. Looked up only.
    private var invalidations: [Int?: [Invalidation]] = [:]
    private var refills: [Refill] = []

    static func name(_ key: Int) -> String { AsideLoad.prefix + String(key) }

    /// Changes a row, or all rows if `key` is nil. The caller then invalidates it.
    mutating func commit(_ key: Int?, at time: UInt64) -> Ticket {
        commits += 1
        invalidations[key, default: []].append(Invalidation(version: commits, committed: time))
        return Ticket(key: key, index: invalidations[key, default: []].count - 1)
    }

    /// - Parameter startsHoldOff: false for a `set` that a node may have taken for a refill.
    mutating func acknowledge(_ ticket: Ticket, at time: UInt64, startsHoldOff: Bool = true) {
        invalidations[ticket.key]?[ticket.index].startsHoldOff = startsHoldOff
        invalidations[ticket.key]?[ticket.index].acknowledged = time
    }

    /// Returns the row's version.
    mutating func query(_ key: Int) -> Int {
        queries += 1
        return max(invalidations[key]?.last?.version ?? 0, invalidations[nil]?.last?.version ?? 0)
    }

    /// Returns the refill's number, which is the value to store.
    mutating func begin(_ refill: Refill) -> Int {
        refills.append(refill)
        return refills.count - 1
    }

    /// The same for an updater that stores the row which it has just committed.
    mutating func beginUpdate(_ key: Int, at time: UInt64) -> Int {
        let overlap = Overlap(began: time)
        return begin(
            Refill(key: key, version: commits, missedAt: time, overlap: overlap, isDedicated: false, isGuarded: false)
        )
    }

    /// Its client sends it again, so it may be stored anew.
    mutating func noteRepeated(_ number: Int) { refills[number].storedBy = .max }

    mutating func noteStored(_ number: Int, by time: UInt64) {
        refills[number].storedBy = min(refills[number].storedBy, time)
    }

    /// Returns the failure, if the read breaks a promise. `value` is nil for a miss.
    mutating func read(_ key: Int, _ value: String?, during span: ClosedRange<UInt64>, _ promises: Promises) -> String?
    {
        reads += 1
        guard let value else { return nil }
        guard let number = Int(value), refills.indices.contains(number), refills[number].key == key else {
            return "\(Self.name(key)) has a value that nobody wrote: \(value)"
        }
        noteStored(number, by: span.upperBound)
        let refill = refills[number]
        guard let invalidatedAt = invalidation(of: refill, before: span.lowerBound) else { return nil }
        staleReads += 1
        let expiredBy = max(refill.storedBy, promises.timeHeldUntil) + promises.staleNanosecondsMax
        if span.lowerBound > expiredBy + promises.holdOffNanoseconds, isHeld(refill, before: span.lowerBound, promises)
        {
            return
                "STALE ROW AFTER A HOLD-OFF: \(Self.name(key)) read at \(History.milliseconds(span.lowerBound)) ms is"
                + " value \(number), stored by \(History.milliseconds(refill.storedBy))"
        }
        let overlap = refill.overlap
        guard refill.isGuarded, overlap.began >= promises.since, !overlap.hasLateRefill,
            refill.storedBy - refill.missedAt <= promises.windowNanoseconds
        else { return nil }
        let isExact = refill.isDedicated && (overlap.count == 1 || !overlap.hasMoved)
        guard isExact || span.lowerBound > expiredBy else { return nil }
        let times = [span.lowerBound, refill.missedAt, invalidatedAt, refill.storedBy].map(History.milliseconds)
        return "\(isExact ? "STALE ROW" : "LASTING STALE ROW"): \(Self.name(key)) read at \(times[0]) ms is refill"
            + " \(number): missed at \(times[1]), invalidated by \(times[2]), stored by \(times[3])"
    }

    /// Whether the refill was stored before the hold-off of a later update was over, as the fastest clock measures it.
    private func isHeld(_ refill: Refill, before time: UInt64, _ promises: Promises) -> Bool {
        let reach = promises.holdOffNanoseconds / 10 * 9
        for update in invalidations[refill.key, default: []] + invalidations[nil, default: []] {
            guard update.version > refill.version, update.startsHoldOff, update.acknowledged < time else { continue }
            if update.committed >= promises.holdOffSince, refill.storedBy <= update.committed + reach { return true }
        }
        return false
    }

    /// When a later commit of the refill's row was acknowledged as invalidated, if that was before `time`.
    private func invalidation(of refill: Refill, before time: UInt64) -> UInt64? {
        for key in [refill.key, nil] {
            for invalidation in invalidations[key, default: []].reversed() {
                guard invalidation.version > refill.version else { break }
                if invalidation.acknowledged < time { return invalidation.acknowledged }
            }
        }
        return nil
    }
}
