/// Keeps the write amplification of compactions at 2 in the long run.
///
/// A region that is at most half live frees as much as it costs, and is always compacted. A fuller one needs credit, which
/// new records earn, so that a passing shortage evicts nothing. Without credit the cleaner evicts instead.
struct CopyCredit {
    private let regionBytes: Int
    private let bytesMax: Int
    private var bytes: Int

    init(_ configuration: DiskConfiguration) {
        regionBytes = configuration.regionBytes
        bytesMax = configuration.regionCount * configuration.regionBytes / 8
        bytes = bytesMax
    }

    func allowsCompacting(liveBytes: Int) -> Bool { liveBytes <= max(regionBytes / 2, bytes) }

    /// A record earns less than its size, because summaries and padding are written too.
    mutating func earn(_ recordBytes: Int) { bytes = min(bytesMax, bytes + recordBytes / 4 * 3) }

    mutating func spend(_ copiedBytes: Int) { bytes = max(0, bytes - copiedBytes) }
}
