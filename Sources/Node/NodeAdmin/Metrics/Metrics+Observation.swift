import AdminServer
import CacheNode
import ClusterCore
import NodeRuntime

extension ObservationReport {
    init(prefix: String, _ counts: ObservedCounts) {
        self.init(prefix: prefix)
        (misses, unrefilledMisses, droppedMisses) = (counts.misses, counts.unrefilledMisses, counts.droppedMisses)
        (refillCounts, duplicateQueries) = (counts.refillTimes.buckets, counts.duplicateQueries)
        (staleSets, busyRefills) = (counts.staleSets, counts.busyRefills)
        earlyRefreshes = counts.earlyRefreshes
        (updates, adds, increments, deletes) = (counts.updates, counts.adds, counts.increments, counts.deletes)
        summarize(bounds: LatencyHistogram.bounds)
    }
}

extension SharedState {
    /// One for each observed prefix, in their order.
    var observedCounts: [(prefix: String, counts: ObservedCounts)] {
        let counts = shards?.observedCounts() ?? [:]
        return CacheAsideSettings.sorted(Array(counts.keys)).map { ($0, counts[$0, default: ObservedCounts()]) }
    }

    var observationReports: [ObservationReport] { observedCounts.map { ObservationReport(prefix: $0, $1) } }
}

extension Metrics.Page {
    /// Adds what this node saw as the primary of observed keys; nothing without an observed prefix.
    mutating func add(observed: [(prefix: String, counts: ObservedCounts)]) {
        guard !observed.isEmpty else { return }
        func add(_ name: String, _ help: String, _ count: (ObservedCounts) -> UInt64) {
            family(name, "counter", help)
            for (prefix, counts) in observed { sample(name, [("prefix", prefix)], count(counts)) }
        }
        add("henge_cache_aside_observed_misses_total", "Misses of observed keys.", \.misses)
        add(
            "henge_cache_aside_observed_unrefilled_misses_total",
            "Observed misses that were not refilled within cache-aside.window.",
            \.unrefilledMisses
        )
        add(
            "henge_cache_aside_observed_dropped_misses_total",
            "Observed misses that were forgotten without a refill before the window ended, because the table was full.",
            \.droppedMisses
        )
        add(
            "henge_cache_aside_observed_stale_sets_total",
            "Observed refills that were stored although their key was deleted, flushed or written after the miss.",
            \.staleSets
        )
        add(
            "henge_cache_aside_observed_busy_refills_total",
            "Observed refills whose key was deleted or written more than once after the miss.",
            \.busyRefills
        )
        add(
            "henge_cache_aside_observed_duplicate_queries_total",
            "Observed refills whose key another client had refilled since the miss.",
            \.duplicateQueries
        )
        add(
            "henge_cache_aside_observed_early_refreshes_total",
            "Observed values that a connection extended and then replaced, without a miss.",
            \.earlyRefreshes
        )
        let times = "henge_cache_aside_observed_refill_seconds"
        family(times, "histogram", "Time from an observed miss to its refill.")
        for (prefix, counts) in observed { histogram(times, [("prefix", prefix)], counts.refillTimes) }
        let writes = "henge_cache_aside_observed_writes_total"
        family(writes, "counter", "Writes of observed keys that were not refills.")
        for (prefix, counts) in observed {
            let numbers = [counts.updates, counts.adds, counts.increments, counts.deletes]
            for (kind, count) in zip(["update", "add", "increment", "delete"], numbers) {
                sample(writes, [("prefix", prefix), ("kind", kind)], count)
            }
        }
        let flags = "henge_cache_aside_observed_flag"
        family(
            flags,
            "gauge",
            "1 if this node's keys look like sessions, locks or counters, change faster than their query, or are refreshed early; otherwise 0."
        )
        for (prefix, counts) in observed {
            let raised = ObservationReport(prefix: prefix, counts).flags
            for flag in ObservationReport.Flag.allCases.map(\.rawValue) {
                sample(flags, [("prefix", prefix), ("flag", flag)], raised.contains(flag) ? 1 : 0)
            }
        }
    }
}
