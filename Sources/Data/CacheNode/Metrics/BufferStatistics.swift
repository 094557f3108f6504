import ClusterCore

/// How much of its buffer memory a worker uses, and how often it has reached each of the `BufferLimits`.
package struct BufferStatistics: Counts, Hashable {
    /// Used or reserved by the client connections that need more than `smallBytes`.
    package var clientBytes = 0
    package var linkBacklogBytes = 0
    /// Reads whose value was fetched later, because the connection, the node or a link had no room for it.
    package var deferredReads: UInt64 = 0
    /// Large values that waited for the window to their primary.
    package var windowWaits: UInt64 = 0
    /// Times that a connection waited for `clientBytes`.
    package var memoryWaits: UInt64 = 0
    /// Connections that were closed because they held memory without progress while others waited for it.
    package var stalledClients: UInt64 = 0
    /// The memory of requests that wait for a disk record or a refill, and the number of such waits.
    package var pendingLookupBytes = 0
    package var lookupWaits: UInt64 = 0
    /// Reads for which the disk was late, and requests that were sent back to wait at their coordinator.
    package var lookupTimeouts: UInt64 = 0
    package var lookupOverflows: UInt64 = 0
    package var falseMisses = FalseMisses()
    /// The entries of a gateway's near cache.
    package var nearBytes = 0

    package init() {}
}
