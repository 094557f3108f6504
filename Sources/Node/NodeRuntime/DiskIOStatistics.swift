package import CacheNode

/// How a node reads its disk tier, and what came of the reads. `DiskStatistics` has the writes.
package struct DiskIOStatistics: Sendable {
    /// Whether reads use Linux AIO. Otherwise all of them go to the thread pool.
    package var usesAIO = false
    /// Whether the file bypasses the page cache (`O_DIRECT`).
    package var isDirect = false
    /// Reads that have ended, the failed ones included.
    package var reads: UInt64 = 0
    /// In whole blocks, as the device delivered them.
    package var readBytes: UInt64 = 0
    /// I/O errors and short reads.
    package var readErrors: UInt64 = 0
    /// Those of `reads` that the thread pool carried out.
    package var threadReads: UInt64 = 0
    /// Reads that have not ended yet.
    package var pendingReads = 0
    /// From the submission of a read until its event loop had the result.
    package var readLatency = LatencyHistogram()

    package init() {}

    /// Adds the counts of another event loop.
    mutating func add(_ other: DiskIOStatistics) {
        reads += other.reads
        readBytes += other.readBytes
        readErrors += other.readErrors
        threadReads += other.threadReads
        pendingReads += other.pendingReads
        readLatency.add(other.readLatency)
    }
}
