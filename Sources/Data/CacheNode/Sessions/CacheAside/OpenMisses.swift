package import ClusterCore

/// The misses of cache-aside keys that a process has answered and whose refills have not come yet.
///
/// All workers share it, because the connections of a client's pool are spread over them. Sendable although its stripes are
/// mutable: `withTable` is the only way to one and holds its lock, or the caller is alone because `locks` is nil.
package final class OpenMisses: @unchecked Sendable {
    package struct Statistics: Hashable, Sendable {
        package var count = 0
        package var countMax = 0
        /// Misses that were dropped within the window, because the table was full.
        package var dropped: UInt64 = 0
        /// Misses that were not refilled within the window.
        package var expired: UInt64 = 0
        /// Whether a miss was dropped within the last window.
        package var isOverflowing = false
        /// Reads that missed at once, because the `WaitBudget` of their prefix was used up.
        package var skippedWaits: UInt64 = 0

        package init() {}
    }

    package static let countMaxDefault = 131_072
    /// The number of stripes, each of which needs a lock.
    package static let stripeCount = 1 << stripeBits
    private static let stripeBits = 4
    /// Each stripe has cache lines of its own.
    private static let strideBytes = (MemoryLayout<MissTable>.stride + 127) / 128 * 128

    private let memory: UnsafeMutableRawPointer
    private let locks: (any ShardLocks)?
    let hasPredecessor: Bool

    /// - Parameter mayHaveLostMissesAt: the present time if an earlier process may have answered the same clients.
    package init(countMax: Int, mayHaveLostMissesAt start: Instant?, locks: (any ShardLocks)?) {
        self.locks = locks
        hasPredecessor = start != nil
        memory = .allocate(byteCount: Self.stripeCount * Self.strideBytes, alignment: 128)
        for stripe in 0..<Self.stripeCount {
            (memory + stripe * Self.strideBytes).bindMemory(to: MissTable.self, capacity: 1)
                .initialize(to: MissTable(capacity: max(1, countMax / Self.stripeCount)))
        }
        if let start { noteStart(now: start) }
    }

    deinit {
        for stripe in 0..<Self.stripeCount { table(stripe).deinitialize(count: 1) }
        memory.deallocate()
    }

    package func statistics(now: Instant) -> Statistics {
        var sums = Statistics()
        for stripe in 0..<Self.stripeCount {
            withTable(stripe, windowMilliseconds: nil, now: now) { table in
                (sums.count, sums.countMax) = (sums.count + table.count, sums.countMax + table.capacity)
                (sums.dropped, sums.expired) = (sums.dropped + table.droppedCount, sums.expired + table.expiredCount)
                sums.isOverflowing = sums.isOverflowing || table.isOverflowing
                sums.skippedWaits += table.skippedWaitCount
            }
        }
        return sums
    }

    /// Summarizes the open misses for the next process. The clients must be paused.
    package var summary: MissSummary {
        var summary = MissSummary()
        for stripe in 0..<Self.stripeCount { withTable(stripe) { $0.summarize(into: &summary) } }
        return summary
    }

    /// Takes the summary of the previous process, before any client is served.
    package func inherit(_ summary: MissSummary) {
        guard hasPredecessor else { return }
        var keys = [[UInt32]](repeating: [], count: Self.stripeCount)
        for key in summary.keys { keys[Self.stripe(of: UInt64(key) << 32)].append(key) }
        for stripe in 0..<Self.stripeCount { withTable(stripe) { $0.inherit(keys[stripe], lostAt: summary.lostAt) } }
    }

    static func stripe(of group: UInt64) -> Int { Int(group &>> UInt64(64 - stripeBits)) }

    /// - Parameter stripes: a bit for each in which the connection has had a miss.
    func noteClosed(_ connection: UInt32, stripes: UInt16) {
        for stripe in 0..<Self.stripeCount where (stripes >> stripe) & 1 != 0 {
            withTable(stripe) { $0.noteClosed(connection) }
        }
    }

    /// The process is still starting, and has recorded none of the misses that it has answered.
    func noteStart(now: Instant) {
        for stripe in 0..<Self.stripeCount { withTable(stripe, windowMilliseconds: nil, now: now) { $0.noteLoss() } }
    }

    /// Runs `body` on the table of a group under its lock.
    @inline(__always)
    func withTable<Result>(
        of group: UInt64,
        windowMilliseconds: UInt64,
        now: Instant,
        _ body: (inout MissTable) -> Result
    ) -> Result {
        withTable(Self.stripe(of: group), windowMilliseconds: windowMilliseconds, now: now, body)
    }

    @inline(__always)
    private func withTable<Result>(
        _ stripe: Int,
        windowMilliseconds: UInt64?,
        now: Instant,
        _ body: (inout MissTable) -> Result
    ) -> Result {
        locks?.lock(stripe)
        defer { locks?.unlock(stripe) }
        let table = table(stripe)
        table.pointee.advance(to: now.nanoseconds / 1_000_000, windowMilliseconds: windowMilliseconds)
        return body(&table.pointee)
    }

    /// The table's time stays as it is.
    private func withTable(_ stripe: Int, _ body: (inout MissTable) -> Void) {
        withTable(stripe, windowMilliseconds: nil, now: Instant(nanoseconds: 0), body)
    }

    private func table(_ stripe: Int) -> UnsafeMutablePointer<MissTable> {
        (memory + stripe &* Self.strideBytes).assumingMemoryBound(to: MissTable.self)
    }
}
