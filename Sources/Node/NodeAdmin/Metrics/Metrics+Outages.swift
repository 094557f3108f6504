import CacheNode
import ClusterControl

extension Metrics.Page {
    mutating func add(_ impairments: [Impairment]) {
        let name = "henge_member_impaired"
        family(
            name,
            "gauge",
            """
            1 for each member whose state is 'sick', 'quarantined' or 'relayed', with the cause. If there is none, one \
            sample with empty labels is 0.
            """
        )
        for found in impairments {
            sample(name, [("member", found.member), ("state", found.state.rawValue), ("cause", found.cause)], 1)
        }
        if impairments.isEmpty { sample(name, [("member", ""), ("state", ""), ("cause", "")], 0) }
    }

    mutating func add(_ misses: FalseMisses) {
        let name = "henge_false_misses_total"
        family(name, "counter", "Reads that missed although their item may exist, by reason.")
        let reasons = [
            ("timeout", misses.timeout), ("outage", misses.outage), ("disk_timeout", misses.diskTimeout),
            ("disk_error", misses.diskError), ("denied", misses.denied),
        ]
        for (reason, count) in reasons { sample(name, [("reason", reason)], count) }
    }

    mutating func add(_ deletes: KeptDeletes.Statistics) {
        gauge(
            "henge_pending_deletes",
            "Failed deletes that wait until their keys are served again.",
            UInt64(deletes.count)
        )
        gauge("henge_kept_delete_bytes", "Memory that the kept deletes take, in bytes.", UInt64(deletes.bytes))
        gauge(
            "henge_kept_delete_limit_bytes",
            "The memory for kept deletes: a quarter of store.buffer-memory.",
            UInt64(deletes.bytesMax)
        )
        counter("henge_kept_deletes_total", "Failed deletes that were kept, to be carried out later.", deletes.kept)
        let summarized = "henge_summarized_deletes_total"
        family(
            summarized,
            "counter",
            "Kept deletes that found their memory full, by form: a 'hash', or a 'filter' that can remove other items too."
        )
        sample(summarized, [("form", "hash")], deletes.hashed)
        sample(summarized, [("form", "filter")], deletes.filtered)
        counter(
            "henge_dropped_deletes_total",
            "Failed deletes that were lost, for example to a full list below cluster version 6.",
            deletes.dropped
        )
    }
}
