import CacheNode
import CacheStore
import NodeRuntime

extension Metrics.Page {
    /// Adds the metrics of a node's disk tier.
    mutating func add(
        _ disk: DiskFacts,
        _ io: DiskIOStatistics,
        _ store: StoreStatistics,
        _ shards: ShardCounters
    ) {
        addDiskState(disk.log, io)
        addDiskSpace(disk, store)
        addDiskItems(disk.log, store)
        addDiskWrites(disk.log, shards)
        addDiskReads(io)
        addExtstore(disk, store)
    }

    private mutating func addDiskState(_ log: DiskStatistics, _ io: DiskIOStatistics) {
        family("henge_disk_state", "gauge", "State of the disk tier: 1 for the current state, 0 for the others.")
        for state in [DiskStatistics.State.waiting, .working, .stalled, .failing] {
            sample("henge_disk_state", [("state", "\(state)")], state == log.state ? 1 : 0)
        }
        family(
            "henge_disk_start",
            "gauge",
            """
            1 for what this process did with the file: began 'blank', 'continued' after a restart, 'recovered' its \
            items after a crash, or 'discarded' a file that did not match the kept store.
            """
        )
        for start in [DiskStatistics.Start.blank, .continued, .recovered, .discarded] {
            sample("henge_disk_start", [("result", "\(start)")], start == log.start ? 1 : 0)
        }
        gauge(
            "henge_disk_direct_io",
            "1 if the file bypasses the page cache ('O_DIRECT'), otherwise 0.",
            io.isDirect ? 1 : 0
        )
        gauge("henge_disk_aio", "1 if reads use Linux AIO, 0 if most recent ones used threads.", io.usesAIO ? 1 : 0)
    }

    private mutating func addDiskSpace(_ disk: DiskFacts, _ store: StoreStatistics) {
        let log = disk.log
        let sizes: [(name: String, help: String, bytes: Int)] = [
            ("henge_disk_size_bytes", "Size of the disk tier (--disk-size), in whole regions.", log.sizeBytes),
            ("henge_disk_used_bytes", "Bytes of the regions that are in use, including dead records.", log.usedBytes),
            ("henge_disk_live_bytes", "Bytes of the items on disk, including replicas.", store.diskBytes),
            (
                "henge_disk_stub_bytes",
                "Memory that refers to the items on disk. Together with the index, it may take half of store.memory.",
                store.stubBytes
            ),
            ("henge_disk_index_bytes", "Memory that indexes the items on disk: stubs and their slots.", log.indexBytes),
            (
                "henge_disk_index_limit_bytes",
                "Limit of henge_disk_index_bytes. Beyond it, items are evicted even if the disk has room.",
                log.indexBytesMax
            ),
            ("henge_disk_buffered_bytes", "Bytes in the write buffer that wait for the disk.", log.bufferedBytes),
            (
                "henge_disk_buffer_limit_bytes", "Size of the write buffer. From half of it on, writes are throttled.",
                disk.configuration.bufferBytes
            ),
        ]
        for (name, help, bytes) in sizes { gauge(name, help, UInt64(clamping: bytes)) }
        family("henge_disk_oldest_region_seconds", "gauge", "Age of the oldest region that is in use, in seconds.")
        sample("henge_disk_oldest_region_seconds", [], Metrics.seconds(microseconds: log.oldestMilliseconds &* 1000))
        counter("henge_disk_cleaned_regions_total", "Regions that were compacted or evicted.", log.cleanedRegions)
        counter(
            "henge_disk_skipped_regions_total",
            "Regions that eviction passed over because most of their items were read.",
            log.skippedRegions
        )
        counter(
            "henge_disk_lost_regions_total",
            "Regions whose records were given up because their summary was unreadable or their sync failed.",
            log.lostRegions
        )
    }

    private mutating func addDiskItems(_ log: DiskStatistics, _ store: StoreStatistics) {
        gauge(
            "henge_disk_items",
            "Items on disk, including replicas. They are part of memcached_current_items.",
            UInt64(clamping: store.diskItems)
        )
        counter("henge_disk_hits_total", "Reads that were answered from the disk.", store.diskHits)
        counter("henge_disk_demotions_total", "Items that moved from memory to the disk.", store.demotions)
        counter("henge_disk_promotions_total", "Items that moved from the disk back to memory.", store.promotions)
        counter(
            "henge_disk_evictions_total",
            "Items that were evicted from the disk, including lost ones that no node supplied. They are part of memcached_items_evicted_total.",
            store.diskEvictions
        )
        counter(
            "henge_disk_unreadable_items_total",
            "Items whose record could not be read or failed verification.",
            store.unreadableItems
        )
        counter(
            "henge_disk_lost_items_total",
            "Items that the disk could not write or read, and that were left for another node to supply.",
            store.lostItems
        )
        counter("henge_disk_repaired_items_total", "Lost items that another node has supplied.", store.repairedItems)
        family(
            "henge_disk_refused_items_total",
            "counter",
            """
            Items that the disk did not take, by reason: the write 'budget' was used up, the buffer or file was \
            'full', or their 'size' was too large.
            """
        )
        for (reason, count) in [("budget", log.budgetRefusals), ("full", log.fullRefusals), ("size", log.sizeRefusals)]
        {
            sample("henge_disk_refused_items_total", [("reason", reason)], count)
        }
    }

    private mutating func addDiskWrites(_ log: DiskStatistics, _ shards: ShardCounters) {
        counter(
            "henge_disk_written_bytes_total",
            "Bytes written to the file, including padding and summaries.",
            log.writtenBytes
        )
        family(
            "henge_disk_appended_bytes_total",
            "counter",
            """
            Bytes of records that were appended, by cause: a 'demotion' from memory, a 'resync' from another node, or a \
            'copy' by the cleaner.
            """
        )
        for (cause, bytes) in [("demotion", log.demotedBytes), ("resync", log.resyncBytes), ("copy", log.copiedBytes)] {
            sample("henge_disk_appended_bytes_total", [("cause", cause)], bytes)
        }
        counter("henge_disk_write_errors_total", "Writes and syncs of the file that failed.", log.writeErrors)
        family(
            "henge_disk_budget_left_bytes",
            "gauge",
            "Bytes that disk.write-budget allows to be written now; +Inf without a budget."
        )
        sample("henge_disk_budget_left_bytes", [], log.budgetLeftBytes.map { "\(max(0, $0))" } ?? "+Inf")
        counter(
            "henge_disk_throttled_requests_total",
            "Times this node, as primary, made a write wait because the write buffer was half full.",
            shards.diskThrottledRequests
        )
        counter(
            "henge_disk_held_entries_total",
            "Replicated writes that this node, as replica, held back because the write buffer was three quarters full.",
            shards.diskHeldEntries
        )
    }

    private mutating func addDiskReads(_ io: DiskIOStatistics) {
        counter("henge_disk_reads_total", "Reads of the file, for clients, resyncs and the cleaner.", io.reads)
        counter("henge_disk_thread_reads_total", "Reads of the file that used threads instead of AIO.", io.threadReads)
        counter("henge_disk_read_bytes_total", "Bytes read from the file, in whole blocks.", io.readBytes)
        counter("henge_disk_read_errors_total", "Reads of the file that failed or were short.", io.readErrors)
        gauge("henge_disk_pending_reads", "Reads of the file that are in flight.", UInt64(clamping: io.pendingReads))
        family("henge_disk_read_duration_seconds", "histogram", "Seconds from the submission of a read to its result.")
        histogram("henge_disk_read_duration_seconds", [], io.readLatency)
    }

    /// The names of Prometheus' memcached exporter, for existing dashboards.
    private mutating func addExtstore(_ disk: DiskFacts, _ store: StoreStatistics) {
        let metrics: [(name: String, help: String, value: UInt64)] = [
            ("memcached_extstore_objects_used", "Items on disk", UInt64(clamping: store.diskItems)),
            ("memcached_extstore_objects_read_total", "Reads that were answered from the disk", store.diskHits),
            ("memcached_extstore_objects_written_total", "Items that moved to the disk", store.demotions),
            ("memcached_extstore_objects_evicted_total", "Items that were evicted from the disk", store.diskEvictions),
            ("memcached_extstore_bytes_limit", "Size of the disk tier", UInt64(disk.log.sizeBytes)),
            ("memcached_extstore_bytes_used", "Bytes of live records on disk", UInt64(clamping: disk.log.liveBytes)),
            ("memcached_extstore_bytes_fragmented", "Other bytes of the regions in use", UInt64(disk.fragmentedBytes)),
            ("memcached_extstore_bytes_written_total", "Bytes written to the disk tier", disk.log.writtenBytes),
            ("memcached_extstore_bytes_read_total", "Bytes read from the disk tier", disk.readBytes),
            (
                "memcached_extstore_io_queue_depth", "Reads of the disk tier in flight",
                UInt64(clamping: disk.pendingReads)
            ),
        ]
        for (name, help, value) in metrics {
            family(name, name.hasSuffix("_total") ? "counter" : "gauge", "\(help) on this node.")
            sample(name, [], value)
        }
    }
}
