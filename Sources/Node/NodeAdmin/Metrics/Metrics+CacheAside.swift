import AdminServer
import CacheNode
import ClusterCore
import NodeRuntime

extension SharedState {
    /// One report for each configured prefix, in their order.
    var cacheAsideReports: [CacheAsideReport] {
        let counts = shards?.cacheAsideCounts() ?? [:]
        return CacheAsideSettings.sorted(Array(counts.keys)).compactMap { prefix in
            guard let counts = counts[prefix] else { return nil }
            var report = CacheAsideReport(prefix: prefix)
            (report.matches, report.heldSets) = (counts.matches, counts.heldSets)
            (report.refills, report.shortenedRefills) = (counts.refills, counts.shortenedRefills)
            (report.staleSets, report.unverifiedSets) = (counts.staleSets, counts.unverifiedSets)
            (report.queriesSaved, report.waitTimeouts) = (counts.queriesSaved, counts.waitTimeouts)
            return report
        }
    }
}

extension Metrics.Page {
    /// Adds what this node did as the primary of cache-aside keys; nothing while cache-aside is off.
    mutating func add(_ reports: [CacheAsideReport]) {
        guard !reports.isEmpty else { return }
        func add(_ name: String, _ help: String, _ count: (CacheAsideReport) -> UInt64) {
            family(name, "counter", help)
            for report in reports { sample(name, [("prefix", report.prefix)], count(report)) }
        }
        add("henge_cache_aside_refills_total", "Refills that this node stored as the primary.", \.refills)
        add(
            "henge_cache_aside_shortened_refills_total",
            "Stored refills that expire within a second, because they could have been swapped with a stale one.",
            \.shortenedRefills
        )
        add(
            "henge_cache_aside_stale_sets_total",
            "Refills that were not stored, because their key was deleted, flushed or written after the miss.",
            \.staleSets
        )
        add(
            "henge_cache_aside_unverified_sets_total",
            "Writes that were not stored, because a failover, timeout, restart or overflow hid whether they were stale.",
            \.unverifiedSets
        )
        add(
            "henge_cache_aside_queries_saved_total",
            "Reads that waited for another client's refill and then hit.",
            \.queriesSaved
        )
        add(
            "henge_cache_aside_wait_timeouts_total",
            "Reads that waited for another client's refill and missed, because it did not come in time.",
            \.waitTimeouts
        )
        add(
            "henge_cache_aside_held_sets_total",
            "Writes whose expiry time cache-aside.hold-off has shortened.",
            \.heldSets
        )
    }

    /// Adds the table of open misses of a node or a gateway.
    mutating func add(_ misses: OpenMisses.Statistics) {
        gauge(
            "henge_cache_aside_open_misses",
            "Misses of cache-aside keys by this process's clients that await their refills.",
            UInt64(misses.count)
        )
        gauge(
            "henge_cache_aside_open_misses_limit",
            "The most open misses that this process remembers (--max-open-misses).",
            UInt64(misses.countMax)
        )
        gauge(
            "henge_cache_aside_open_misses_overflowing",
            "1 if an open miss was dropped within the last cache-aside.window, otherwise 0.",
            misses.isOverflowing ? 1 : 0
        )
        counter(
            "henge_cache_aside_open_misses_dropped_total",
            "Open misses that were forgotten early, because the table was full.",
            misses.dropped
        )
        counter(
            "henge_cache_aside_open_misses_expired_total",
            "Open misses that were not refilled within cache-aside.window.",
            misses.expired
        )
        counter(
            "henge_cache_aside_skipped_waits_total",
            "Reads that did not wait for a refill, because waits under their prefix have mostly timed out.",
            misses.skippedWaits
        )
    }
}
