package import CacheStore

/// What the process knows of its disk tier. `StoreStatistics` counts the items.
package struct DiskFacts: Sendable {
    package var configuration: DiskConfiguration
    package var log: DiskStatistics
    package var readBytes: UInt64 = 0
    package var pendingReads = 0
    /// Reads that missed because they had waited until their deadline, or because there was no room to wait.
    package var readTimeouts: UInt64 = 0
    package var readOverflows: UInt64 = 0

    package init(_ configuration: DiskConfiguration, _ log: DiskStatistics) {
        self.configuration = configuration
        self.log = log
    }

    /// Bytes of the regions in use that hold no live record.
    package var fragmentedBytes: Int { max(0, log.usedBytes - log.liveBytes) }

    /// The numbers that `stats` gains, with the names and order of memcached's extstore. Its pages are regions here.
    func statistics(_ store: StoreStatistics) -> [(name: StaticString, value: UInt64)] {
        let usedRegions = min(configuration.regionCount, log.usedBytes / configuration.regionBytes)
        return [
            ("get_extstore", store.diskHits),
            ("get_aborted_extstore", readTimeouts),
            ("get_oom_extstore", readOverflows),
            ("recache_from_extstore", store.promotions),
            ("miss_from_extstore", store.unreadableItems),
            ("badcrc_from_extstore", store.unreadableItems),
            ("extstore_compact_lost", 0),
            ("extstore_compact_rescues", 0),
            ("extstore_compact_skipped", 0),
            ("extstore_page_allocs", 0),
            ("extstore_page_evictions", 0),
            ("extstore_page_reclaims", log.cleanedRegions),
            ("extstore_pages_free", UInt64(configuration.regionCount - usedRegions)),
            ("extstore_pages_used", UInt64(usedRegions)),
            ("extstore_objects_evicted", store.diskEvictions),
            ("extstore_objects_read", store.diskHits),
            ("extstore_objects_written", store.demotions),
            ("extstore_objects_used", UInt64(clamping: store.diskItems)),
            ("extstore_bytes_evicted", 0),
            ("extstore_bytes_written", log.writtenBytes),
            ("extstore_bytes_read", readBytes),
            ("extstore_bytes_used", UInt64(clamping: log.liveBytes)),
            ("extstore_bytes_fragmented", UInt64(fragmentedBytes)),
            ("extstore_limit_maxbytes", UInt64(log.sizeBytes)),
            ("extstore_io_queue", UInt64(clamping: pendingReads)),
            ("disk_buffered_bytes", UInt64(clamping: log.bufferedBytes)),
        ]
    }
}
