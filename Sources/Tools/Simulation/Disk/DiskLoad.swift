import CacheStore
import ClusterCore

/// The disk tier's settings in a run, and the speed of the disks.
package struct DiskLoad: Hashable, Sendable {
    /// These are kept free or are being written.
    private static let spareRegionCount = 6

    package var regionCount = 32
    package var regionBytes = 16 << 10
    package var bufferBytes = 64 << 10
    /// Items go to the disk so long after they were stored. Nil: only when the memory is full.
    package var demotesAfterMilliseconds: UInt64?
    /// One read in four takes up to so long, and the others up to a sixteenth of that.
    package var delayMillisecondsMax: UInt64 = 1
    package var bytesPerSecond = 200_000_000
    /// Only n1, n3 and so on have the tier.
    package var isMixed = false

    package init() {}

    var configuration: DiskConfiguration {
        var configuration = DiskConfiguration(
            regionCount: regionCount,
            regionBytes: regionBytes,
            bufferBytes: bufferBytes
        )
        configuration.itemBytesMin = 0
        configuration.demotesAfterMilliseconds = demotesAfterMilliseconds
        return configuration
    }

    /// Whether the cleaner may find no region that is less than three quarters live, so that it evicts.
    func isCrowded(_ statistics: DiskStatistics) -> Bool {
        // Summaries and the padding of short writes take much of a small region.
        let recordBytes = statistics.demotedBytes + statistics.resyncBytes + statistics.copiedBytes
        let fullBytes = UInt64((regionCount - Self.spareRegionCount) * regionBytes)
        let capacity = fullBytes * recordBytes / max(1, statistics.writtenBytes, recordBytes)
        return statistics.liveBytes * 2 > capacity
    }

    /// The schedule's options that differ from the defaults.
    var options: [String] {
        let usual = DiskLoad()
        var options = ["disk=\(regionCount)"]
        if regionBytes != usual.regionBytes { options.append("diskRegion=\(regionBytes)") }
        if bufferBytes != usual.bufferBytes { options.append("diskBuffer=\(bufferBytes)") }
        if let milliseconds = demotesAfterMilliseconds { options.append("diskAfter=\(milliseconds)") }
        if delayMillisecondsMax != usual.delayMillisecondsMax { options.append("diskDelay=\(delayMillisecondsMax)") }
        if bytesPerSecond != usual.bytesPerSecond { options.append("diskBandwidth=\(bytesPerSecond)") }
        if isMixed { options.append("diskMixed=true") }
        return options
    }
}
