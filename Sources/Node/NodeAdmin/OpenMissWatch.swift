import CacheNode
import ClusterCore
import Logging
import NodeRuntime
import Reactor

/// Notices when the table of open misses begins and ceases to overflow, so that workers need not report it.
struct OpenMissWatch {
    /// An empty table is checked less often, so that an idle process stays idle.
    private static let interval = (inUse: Duration.seconds(1), empty: Duration.seconds(3))
    /// Bursts of misses must not flood the log.
    private static let logMilliseconds: UInt64 = 60_000

    let shared: SharedState
    let logger: Logger

    /// Calls `changed` with each new state, until it is cancelled.
    func run(_ changed: (_ isOverflowing: Bool) -> Void) async {
        var (wasOverflowing, dropped) = (false, 0 as UInt64)
        var logAt = Instant(nanoseconds: 0)
        while !Task.isCancelled {
            let now = SystemClock.monotonic()
            let table = shared.openMisses.statistics(now: now)
            // With a short window, an overflow may be over by now.
            let isOverflowing = exchange(&dropped, with: table.dropped) != table.dropped || table.isOverflowing
            if exchange(&wasOverflowing, with: isOverflowing) != isOverflowing { changed(isOverflowing) }
            if isOverflowing, logAt <= now {
                logAt = now.advanced(byMilliseconds: Self.logMilliseconds)
                logger.warning(
                    "too many open cache-aside misses; some refills are not stored: raise cache-aside.max-open-misses",
                    metadata: ["limit": "\(table.countMax)", "dropped": "\(table.dropped)"]
                )
            }
            try? await Task.sleep(for: table.count > 0 || isOverflowing ? Self.interval.inUse : Self.interval.empty)
        }
    }
}
