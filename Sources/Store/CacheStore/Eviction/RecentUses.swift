import ClusterCore

/// Remembers the millisecond of items' latest reads, of which a record has only the second. A memory that turns over in a few
/// seconds could otherwise not tell the items that are in use from those that no longer are.
///
/// An item's version selects its entry, because that stays when the item moves. A collision makes a read seem later, but
/// never later than its second.
struct RecentUses: ~Copyable {
    private static let countMax = 32_768
    private static let bytesPerEntry = 256
    /// Beyond this, the second of a read is exact enough.
    private static let secondsMax: UInt32 = 2

    /// The low bits of Unix milliseconds.
    private let times: UnsafeMutablePointer<UInt16>
    private let mask: Int

    init(shardBytes: Int) {
        let count = min(StoreLayout.powerOfTwo(notAbove: shardBytes / Self.bytesPerEntry), Self.countMax)
        (times, mask) = (.allocate(capacity: count), count - 1)
        times.initialize(repeating: 0, count: count)
    }

    deinit { times.deallocate() }

    @inline(__always)
    private func entry(of head: Record) -> UnsafeMutablePointer<UInt16> {
        times + (Int(truncatingIfNeeded: (head.version &* 0x9e37_79b9_7f4a_7c15) &>> 44) & mask)
    }

    @inline(__always)
    func note(_ head: Record, atUnixMilliseconds time: UInt64) {
        entry(of: head).pointee = UInt16(truncatingIfNeeded: time)
    }

    /// The least that a result of `idleMilliseconds` can stand for. An earlier use is assumed in the middle of its second.
    @inline(__always)
    static func least(_ idleMilliseconds: UInt64) -> UInt64 {
        idleMilliseconds < UInt64(secondsMax) * 1000 + 500 ? idleMilliseconds : idleMilliseconds &- 500
    }

    /// The time since an item's last use or write.
    @inline(__always)
    func idleMilliseconds(of head: Record, now: Now) -> UInt64 {
        let (written, seconds) = (head.ageMilliseconds(now), Record.idleSeconds(since: head.lastAccess, now: now))
        // The time since the beginning of the last use's second.
        let most = Int(seconds) &* 1000 &+ Int(now.unixMilliseconds % 1000)
        guard head.isFetched, seconds <= Self.secondsMax else {
            return most < written ? UInt64(max(0, most &- 500)) : written
        }
        let noted = Int(Int16(truncatingIfNeeded: now.unixMilliseconds &- UInt64(entry(of: head).pointee)))
        return min(written, UInt64(min(most, max(0, most &- 1000, noted))))
    }
}
