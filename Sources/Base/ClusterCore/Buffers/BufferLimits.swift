/// How one worker divides its share of the memory for requests and replies in transit. All values are bytes.
///
/// Each limit admits one more item while it is not reached, so an item of any size gets through.
package struct BufferLimits: Hashable, Sendable {
    /// A node's memory for buffers unless it is set.
    package static let nodeBytesDefault = 64 << 20

    /// A connection that uses no more than this never waits for memory, and a value up to this size needs no window.
    package let smallBytes: Int
    /// A value up to this size is never deferred, because the request would take as much memory.
    package let tinyBytes: Int
    /// Input, replies and pending requests of all client connections.
    package let clientBytes: Int
    /// Pending requests and early replies of one client connection.
    package let sessionBytes: Int
    /// Large values in flight to or from one primary. Other requests queue behind these, so more means more latency.
    package let windowBytes: Int
    /// Unsent bytes for one node, beyond which it gets the sizes of values instead of the values.
    package let responseBacklogBytes: Int
    /// Unsent bytes for one replica, beyond which writes to its slices wait.
    package let entryBacklogBytes: Int
    /// Unsent bytes for all nodes and gateways together; see `LinkBacklog.isFull`.
    package let totalBacklogBytes: Int
    /// Values in one shard's replies that wait for replicas.
    package let pendingValueBytes: Int
    /// Other processes' requests that wait for the disk. Further ones wait at their coordinators.
    package let pendingLookupBytes: Int
    /// Records that are being read from the disk; further reads queue.
    package let diskReadBytes: Int
    /// Idle buffers that are kept for reuse.
    package let idleBytes: Int

    package init(workerBytes: Int = Self.nodeBytesDefault) {
        precondition(workerBytes >= 4096, "\(workerBytes) bytes of buffers for a worker")
        smallBytes = min(16 << 10, workerBytes / 64)
        tinyBytes = smallBytes / 64
        clientBytes = workerBytes / 2
        sessionBytes = min(1 << 20, workerBytes / 16)
        windowBytes = workerBytes / 16
        responseBacklogBytes = workerBytes / 16
        entryBacklogBytes = workerBytes / 4
        totalBacklogBytes = workerBytes / 2
        pendingValueBytes = workerBytes / 16
        pendingLookupBytes = workerBytes / 16
        diskReadBytes = workerBytes / 8
        idleBytes = min(BufferPool.idleBytesMax, workerBytes / 8)
    }
}
