import CacheNode
import CacheStore

extension Metrics {
    /// Flushes by prefix. `rules` is the most that a slice has.
    static func flushes(rules: Int, _ counters: ShardCounters, _ page: inout Page) {
        page.gauge(
            "henge_flush_rules",
            "Flushes by prefix that this node is still sweeping. At \(FlushRules.admittedMax), a further one waits.",
            UInt64(rules)
        )
        page.counter(
            "henge_flush_rule_refusals_total",
            "Attempts to flush a slice by prefix that had to wait for the sweep of earlier flushes.",
            counters.flushRuleRefusals
        )
        page.counter(
            "henge_flush_sweep_reads_total",
            "Items that this node read from its disk to compare their keys with flushes by prefix.",
            counters.flushSweepReads
        )
    }
}
