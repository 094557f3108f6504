import CacheNode
import CacheStore
import NodeRuntime

extension Metrics.Page {
    /// Adds the pace of resyncs, the use of changed keys, comparisons, and shared evictions.
    mutating func addResyncs(_ facts: NodeStatistics, _ counters: ShardCounters) {
        gauge(
            "henge_resync_window_bytes",
            "Bytes of slice data that this node may have requested at a time.",
            UInt64(facts.resyncWindowBytes)
        )
        counter(
            "henge_resync_backoffs_total",
            "Times this node slowed its resyncs down because client latency had risen, here or on a primary.",
            facts.resyncBackoffs
        )
        counter(
            "henge_slices_repaired_total",
            "Resynced slices of which this node fetched only the keys that had changed during its absence.",
            counters.repaired
        )
        counter(
            "henge_repair_fallbacks_total",
            "Resyncs that needed an inventory, because the primary did not know all keys that had changed.",
            counters.repairsUnavailable
        )
        family(
            "henge_slice_comparisons_total",
            "counter",
            "Slices whose items this node compared with the primary's, by result. A difference causes an inventory."
        )
        sample("henge_slice_comparisons_total", [("result", "equal")], counters.comparedEqual)
        sample("henge_slice_comparisons_total", [("result", "different")], counters.comparedUnequal)
        family(
            "henge_shared_evictions_total",
            "counter",
            "Eviction reports, by result. The nodes of a slice exchange them so that they keep the same items."
        )
        let results = [
            ("sent", counters.evictionsSent), ("followed", counters.evictionsFollowed),
            ("overruled", counters.evictionsOverruled),
            ("dropped", counters.evictionsDropped + facts.store.evictionsUnreported),
        ]
        for (result, count) in results { sample("henge_shared_evictions_total", [("result", result)], count) }
    }
}
