import CacheNode
import CacheStore
import NodeRuntime

// The metrics of Prometheus' memcached exporter that only its dashboards use. Those about the LRU and the proxy have no
// meaning here, and those about extstore are with the disk tier's.

extension Metrics.Page {
    mutating func addExporterMetrics(_ facts: NodeStatistics, unixSeconds: UInt32) {
        let (process, commands) = (facts.process, facts.commands)
        gauge("memcached_time_seconds", "Wall-clock time of this node, in Unix seconds.", UInt64(unixSeconds))
        family("memcached_version", "gauge", "Always 1. The label gives the memcached version that clients see.")
        sample("memcached_version", [("version", "1.6.45")], 1)
        for (name, mode, microseconds) in [
            ("memcached_process_user_cpu_seconds_total", "user", process.userMicroseconds),
            ("memcached_process_system_cpu_seconds_total", "system", process.systemMicroseconds),
        ] {
            family(name, "counter", "CPU time of the process in \(mode) mode, in seconds.")
            sample(name, [], Double(microseconds) / 1e6)
        }
        gauge("memcached_max_connections", "Limit on client connections (--max-connections).", process.connectionsMax)
        gauge("memcached_accepting_connections", "Always 1, as accepting_conns of the stats command.", 1)
        counter(
            "memcached_connections_listener_disabled_total",
            "Alias of henge_accept_pauses_total.",
            process.acceptPauses
        )
        counter(
            "memcached_connections_yielded_total",
            "Times a connection with many pipelined requests had to let other connections go first.",
            commands.yields
        )
        counter("memcached_item_too_large_total", "Writes refused because the item was too large.", commands.tooLarge)
        counter("memcached_item_no_memory_total", "Writes refused for lack of memory.", commands.noMemory)
        gauge(
            "memcached_malloced_bytes",
            "Bytes of this node's store that are in use, including the index.",
            UInt64(facts.store.memoryUsedBytes)
        )
        addSlabClass(facts.store, commands)
    }

    /// All items are in class 1, as in `stats items`.
    private mutating func addSlabClass(_ store: StoreStatistics, _ commands: CommandCounters) {
        let slab = ("slab", "1")
        let chunks = UInt64(clamping: store.items - store.diskItems)
        let metrics: [(name: String, help: String, value: UInt64)] = [
            ("memcached_slab_current_items", "Items stored", UInt64(store.items)),
            ("memcached_slab_current_chunks", "Items in memory", chunks),
            ("memcached_slab_chunks_used", "Items in memory", chunks),
            (
                "memcached_slab_chunk_size_bytes", "Average size of an item in memory, in bytes,",
                UInt64(store.bytes) / max(chunks, 1)
            ),
            (
                "memcached_slab_current_pages", "MiB of the store that are in use",
                UInt64(store.memoryUsedBytes + (1 << 20) - 1) >> 20
            ),
            ("memcached_slab_mem_requested_bytes", "Bytes used by items", UInt64(store.bytes)),
            ("memcached_slab_items_evicted_total", "Items evicted", store.evictions),
            (
                "memcached_slab_items_evicted_unfetched_total", "Items evicted without having been read",
                store.evictedUnfetched
            ),
            (
                "memcached_slab_items_expired_unfetched_total", "Items that expired without having been read",
                store.expiredUnfetched
            ),
            ("memcached_slab_items_reclaimed_total", "Expired items whose memory was reclaimed", store.reclaimed),
            ("memcached_slab_items_outofmemory_total", "Writes refused for lack of memory", commands.noMemory),
        ]
        for (name, help, value) in metrics {
            family(name, name.hasSuffix("_total") ? "counter" : "gauge", "\(help) on this node. The slab is always 1.")
            sample(name, [slab], value)
        }
        let name = "memcached_slab_commands_total"
        family(name, "counter", "Commands from clients of this node that found their item. The slab is always 1.")
        for (command, status, count) in Metrics.counts(commands) where status != "miss" && command != "flush" {
            sample(name, [slab, ("command", command), ("status", status)], count)
        }
    }
}
