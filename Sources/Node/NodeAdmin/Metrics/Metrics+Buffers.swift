import CacheNode
import ClusterCore

extension Metrics.Page {
    /// Adds the use of `store.buffer-memory` and the effects of its limits.
    mutating func add(_ buffers: BufferStatistics, clientBytesMax: Int) {
        gauge(
            "henge_client_buffer_bytes",
            "Bytes that client connections use or have reserved for large requests and replies.",
            UInt64(buffers.clientBytes)
        )
        gauge(
            "henge_client_buffer_limit_bytes",
            "The part of store.buffer-memory for client connections. From half of it on, their pipelines are shortened.",
            UInt64(clientBytesMax)
        )
        gauge(
            "henge_link_backlog_bytes",
            "Bytes that this node's workers have queued for other nodes.",
            UInt64(buffers.linkBacklogBytes)
        )
        gauge(
            "henge_buffer_cache_bytes",
            "Freed large buffers that are kept for reuse; at most \(BufferMemory.cachedBytesMax >> 20) MiB.",
            UInt64(BufferMemory.cachedBytes)
        )
        counter(
            "henge_deferred_reads_total",
            "Reads whose value was fetched later, because the client's buffers or a link had no room for it.",
            buffers.deferredReads
        )
        counter(
            "henge_window_waits_total",
            "Large values that waited because too many bytes were in flight to or from their primary.",
            buffers.windowWaits
        )
        counter(
            "henge_client_buffer_waits_total",
            "Times a client connection waited for buffer memory.",
            buffers.memoryWaits
        )
        counter(
            "henge_stalled_clients_total",
            "Client connections that were closed because they held buffer memory without progress while others waited.",
            buffers.stalledClients
        )
        gauge(
            "henge_pending_lookup_bytes",
            "Bytes of the requests that wait for the disk or for a refill.",
            UInt64(buffers.pendingLookupBytes)
        )
        counter("henge_lookup_waits_total", "Times a read waited for its item.", buffers.lookupWaits)
        counter(
            "henge_lookup_timeouts_total",
            "Reads for which the disk took longer than disk.read-timeout.",
            buffers.lookupTimeouts
        )
        counter(
            "henge_lookup_overflows_total",
            "Times a forwarded request had to wait at its sender, because too many others waited for the disk.",
            buffers.lookupOverflows
        )
    }
}
