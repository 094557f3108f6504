import ClusterCore

/// Limits the bytes that are written to the disk: a token bucket that holds one day's worth.
struct WriteBudget: Sendable {
    private static let dayMilliseconds = 86_400_000.0
    /// The budget is low when less than one part in this many is left.
    private static let lowShare = 4

    /// 0 is unlimited.
    var bytesPerDay: Int
    /// The bytes that are missing from a full bucket, as of `creditedAt`.
    private(set) var spentBytes = 0
    /// Unix milliseconds.
    private(set) var creditedAt: UInt64 = 0

    var leftBytes: Int? { bytesPerDay == 0 ? nil : max(0, bytesPerDay - spentBytes) }

    var isLow: Bool { leftBytes.map { $0 < bytesPerDay / Self.lowShare } ?? false }

    mutating func advance(to unixMilliseconds: UInt64) {
        creditedAt = min(creditedAt, unixMilliseconds)
        let credit = Double(bytesPerDay) * min(1, Double(unixMilliseconds - creditedAt) / Self.dayMilliseconds)
        // Fractions of a byte would be lost.
        guard credit >= Double(min(spentBytes, DiskConfiguration.blockBytes)) else { return }
        (spentBytes, creditedAt) = (max(0, spentBytes - Int(credit)), unixMilliseconds)
    }

    mutating func spend(_ bytes: Int) { if bytesPerDay > 0 { spentBytes += bytes } }

    /// While the budget is low, ever fewer unread items are admitted. All nodes of a slice refuse the same ones: they share
    /// their evictions, so independent choices would multiply.
    func admits(_ item: ItemView) -> Bool {
        guard isLow, let leftBytes else { return true }
        if item.isFetched || item.frequency > 0 { return leftBytes > 0 }
        return Int(KeyHash.mix(item.hash ^ item.version) % UInt64(bytesPerDay / Self.lowShare)) < leftBytes
    }
}
