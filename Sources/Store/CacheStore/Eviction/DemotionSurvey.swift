/// Estimates how much of a shard's memory holds items that are large enough for the disk. While enough does, those make
/// the room, and smaller items are not evicted.
struct DemotionSurvey {
    /// Large items must have one part in this many of the bytes. With less, moving the small ones would cost too much.
    private static let largeShare = 3
    private static let sampledSegments = 16
    private static let sampledRecords = 64
    /// An estimate serves for so many victims.
    private static let uses = 16

    private var usesLeft = 0
    private var hasEnough = false
    /// Varies the sample.
    private var round = 0

    mutating func hasLargeItems(_ segments: SegmentTable, bytesMin: Int) -> Bool {
        usesLeft -= 1
        return usesLeft < 0 ? findLargeItems(segments, bytesMin: bytesMin) != nil : hasEnough
    }

    /// Renews the estimate, and returns the sampled segment with the most large items. Nil if the shard has too few.
    mutating func findLargeItems(_ segments: SegmentTable, bytesMin: Int) -> UInt32? {
        let step = max(1, segments.rowCount / Self.sampledSegments)
        var (sampled, percents, best) = (0, 0, (percent: 0, segment: SegmentTable.none))
        round += 1
        for segment in stride(from: round % step, to: segments.rowCount, by: step) {
            guard segments.rows[segment].role == .small || segments.rows[segment].role == .main else { continue }
            var (bytes, largeBytes) = (0, 0)
            segments.visitFirst(Self.sampledRecords, of: UInt32(segment)) { record, _ in
                bytes += record.byteCount
                if record.kind == .chunk || record.valueBytes >= bytesMin { largeBytes += record.byteCount }
                return true
            }
            let percent = 100 * largeBytes / max(1, bytes)
            (sampled, percents) = (sampled + 1, percents + percent)
            if percent > best.percent { best = (percent, UInt32(segment)) }
        }
        (hasEnough, usesLeft) = (percents * Self.largeShare > 100 * sampled, Self.uses)
        return hasEnough ? best.segment : nil
    }
}
