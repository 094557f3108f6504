import CacheNode
import ClusterCore
import Logging
import NodeRuntime
import PeerProtocol
import Reactor
import Startup

/// Derives a process's `RequestProblems` from its counters, so that workers need not report them.
struct ProblemWatch {
    /// The counters are checked less often while nothing is going on, so that an idle process stays idle.
    private static let intervalMilliseconds = (inUse: 1000, idle: 3000)
    /// Bursts must not flood the log.
    private static let logMilliseconds: UInt64 = 60_000
    /// For how long a false miss counts as recent.
    private static let falseMissMilliseconds: UInt64 = 10_000
    static let refusalMilliseconds: UInt64 = 60_000
    /// A gateway repeats its report of unsaved deletes more often than this.
    private static let gatewayReportMilliseconds: UInt64 = 3000

    let shared: SharedState
    let logger: Logger

    /// Calls `changed` with each new state, until it is cancelled.
    func run(_ changed: (RequestProblems) -> Void) async {
        var reported: RequestProblems = []
        var (droppedMisses, falseMisses, loggedDrops): (UInt64, UInt64, UInt64) = (0, 0, 0)
        let start = Instant(nanoseconds: 0)
        var (missLogAt, dropLogAt, falseMissesUntil) = (start, start, start)
        var (refusalLog, refusals, refusalsUntil) = (RefusalLog(), 0 as UInt64, start)
        while !Task.isCancelled {
            let now = SystemClock.monotonic()
            var problems: RequestProblems = []
            let table = shared.openMisses.statistics(now: now)
            // With a short window, an overflow may be over by now.
            if exchange(&droppedMisses, with: table.dropped) != table.dropped || table.isOverflowing {
                problems.insert(.openMissOverflow)
                warn(
                    "too many open cache-aside misses; some refills are not stored: raise cache-aside.max-open-misses",
                    ["limit": "\(table.countMax)", "dropped": "\(table.dropped)"],
                    notBefore: &missLogAt
                )
            }
            let (deletes, gateways) = (shared.keptDeletes.statistics, shared.gateways.problems)
            let count = shared.falseMissCount + gateways.falseMissReports
            if exchange(&falseMisses, with: count) != count {
                falseMissesUntil = now.advanced(byMilliseconds: Self.falseMissMilliseconds)
            }
            if now < falseMissesUntil { problems.insert(.falseMisses) }
            if [deletes.droppedAt, gateways.deleteDroppedAt].contains(where: { needsFlush(droppedAt: $0, now) }) {
                problems.insert(.droppedDeletes)
            }
            let gatewaysUnsavedUntil = gateways.deletesUnsavedAt?.advanced(
                byMilliseconds: Self.gatewayReportMilliseconds
            )
            if deletes.isDiskBehind(at: now) || now < gatewaysUnsavedUntil ?? start { problems.insert(.unsavedDeletes) }
            if exchange(&loggedDrops, with: deletes.dropped) != deletes.dropped {
                warn(
                    "failed deletes were dropped, so old values may be served: run 'henge flush' after the outage",
                    ["dropped": "\(deletes.dropped)", "kept": "\(deletes.count)"],
                    notBefore: &dropLogAt
                )
            }
            refusalLog.advance(to: now, shared, logger)
            let refused = shared.refusedConnectionCount
            if exchange(&refusals, with: refused) != refused {
                refusalsUntil = now.advanced(byMilliseconds: Self.refusalMilliseconds)
            }
            if now < refusalsUntil { problems.insert(.refusedClients) }
            if exchange(&reported, with: problems) != problems { changed(problems) }
            let (inUse, idle) = Self.intervalMilliseconds
            let isInUse = table.count > 0 || deletes.count > 0 || !problems.isEmpty
            await SharedTimer.wait(everyMilliseconds: isInUse ? inUse : idle)
        }
    }

    private func needsFlush(droppedAt: Instant?, _ now: Instant) -> Bool {
        guard let droppedAt, now.milliseconds(since: droppedAt) < KeptDeletes.adviceMilliseconds else { return false }
        var isFlushed = false
        shared.shards?.withEach { isFlushed = isFlushed || $0.flushRequestedAt > droppedAt }
        return !isFlushed
    }

    private func warn(_ message: Logger.Message, _ metadata: Logger.Metadata, notBefore logAt: inout Instant) {
        let now = SystemClock.monotonic()
        guard logAt <= now else { return }
        logAt = now.advanced(byMilliseconds: Self.logMilliseconds)
        logger.warning(message, metadata: metadata)
    }
}
