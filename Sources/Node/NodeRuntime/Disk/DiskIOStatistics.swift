package import CacheNode

/// How a node reads its disk tier, and what came of the reads. `DiskStatistics` has the writes.
package struct DiskIOStatistics: Sendable {
    /// `recentReads` is halved at the upper bound, and says nothing below the lower one.
    private static let recentCounts = 16...1024

    /// Whether reads use Linux AIO. Otherwise all or most of them go to the thread pool.
    package var usesAIO = false
    /// Whether the file bypasses the page cache (`O_DIRECT`).
    package var isDirect = false
    /// Reads that have ended, the failed ones included.
    package var reads: UInt64 = 0
    /// The bytes read, in whole blocks, as the device delivered them.
    package var readBytes: UInt64 = 0
    /// I/O errors and short reads.
    package var readErrors: UInt64 = 0
    /// The part of `reads` that the thread pool carried out.
    package var threadReads: UInt64 = 0
    /// Reads that have not ended yet.
    package var pendingReads = 0
    /// The time from the submission of a read until its event loop had the result.
    package var readLatency = LatencyHistogram()
    /// Successful reads that were meant for AIO, and those of them that the kernel refused.
    private var recentReads = 0
    private var recentRefusals = 0

    package init() {}

    /// Some file systems accept AIO and then refuse each read, as btrfs does for a file with checksums.
    var isAIORefused: Bool { recentReads >= Self.recentCounts.lowerBound && 2 * recentRefusals > recentReads }

    mutating func noteAIORead(isRefused: Bool) {
        recentReads += 1
        if isRefused { recentRefusals += 1 }
        if recentReads == Self.recentCounts.upperBound {
            (recentReads, recentRefusals) = (recentReads / 2, recentRefusals / 2)
        }
    }

    /// Adds the counts of another event loop.
    mutating func add(_ other: DiskIOStatistics) {
        reads += other.reads
        readBytes += other.readBytes
        readErrors += other.readErrors
        threadReads += other.threadReads
        recentReads += other.recentReads
        recentRefusals += other.recentRefusals
        pendingReads += other.pendingReads
        readLatency.add(other.readLatency)
    }
}
