import ClusterCore

/// A sample of the recently evicted keys. It tells which of them clients miss, how much more memory would have kept those,
/// and whether they are refilled.
///
/// The table is direct-mapped, has an entry for each KiB of items, and takes at most 32 KiB.
struct EvictionSample: Sendable {
    /// A request for an evicted key.
    struct Miss {
        var isMain: Bool
        /// What the pool has evicted in between, as a share of all items' bytes. With so much more, it would have had the item.
        var distance: Double
    }

    private struct Entry {
        /// 0 if the entry is empty.
        var fingerprint: UInt32 = 0
        /// The pool's clock at the eviction; after a miss, the distance.
        var ticks: UInt16 = 0
        var isMain = false
        var state = State.evicted
    }

    private enum State: UInt8 {
        case evicted
        /// Written again without a miss. At a replica, the refill arrives before the hint of its miss.
        case rewritten
        case missed
        /// Still not refilled when the sweep came by.
        case overdue
    }

    private static let entriesMax = 4096
    private static let itemBytesPerEntry = 1024
    /// A clock has so many ticks while its pool evicts as many bytes as all items have.
    private static let ticksPerTurnover = 1024.0
    /// The sweep goes round so often in that time. A refill must come within one to two rounds of its miss.
    private static let sweepsPerTurnover = 32.0
    private static let rankCount = 1 << 16

    private var entries: [Entry] = []
    /// Keys of a lower rank are sampled.
    private var rankLimit = 0
    private var clocks = (small: 0.0, main: 0.0)
    private var hand = 0
    private var sweepCredit = 0.0
    /// The share of all items that one sampled key stands for.
    private(set) var keyShare = 0.0

    /// Samples about as many of the items as there are entries. The table only grows, and forgets its keys then.
    mutating func fit(itemCount: Int, itemBytes: Int) {
        let count = min(Self.entriesMax, StoreLayout.powerOfTwo(notAbove: itemBytes / Self.itemBytesPerEntry))
        if count > entries.count { entries = Array(repeating: Entry(), count: count) }
        rankLimit = max(1, Self.rankCount * entries.count / max(entries.count, itemCount))
        keyShare = 1 / Double(max(1, min(entries.count, itemCount)))
    }

    /// Nodes with about as many items sample about the same keys.
    @inline(__always)
    func isSampled(_ hash: UInt64) -> Bool {
        let bits = UInt16(truncatingIfNeeded: hash)
        return Int(bits &<< 13 | bits &>> 3) < rankLimit
    }

    /// Turns a hash into the access hint that reports its miss, and back. The hint has the same slice and names no item.
    static func missHint(_ hash: UInt64) -> UInt64 { hash ^ (1 << UInt64(Slice.placeBits) - 8) }

    /// - Parameter share: the item's part of all items' bytes.
    @inline(__always)
    mutating func noteEviction(_ hash: UInt64, isMain: Bool, share: Double) {
        if isMain { clocks.main += share } else { clocks.small += share }
        sweepCredit += min(1, share * Self.sweepsPerTurnover) * Double(entries.count)
        guard isSampled(hash) else { return }
        let (index, fingerprint) = locate(hash)
        entries[index] = Entry(fingerprint: fingerprint, ticks: clock(isMain: isMain), isMain: isMain)
    }

    /// Returns the first miss of a sampled key since its eviction.
    ///
    /// - Parameter awaitsRefill: whether `nextLoss` returns it too, unless the key is written soon.
    mutating func noteMiss(_ hash: UInt64, awaitsRefill: Bool) -> Miss? {
        guard let index = find(hash), entries[index].state == .evicted || entries[index].state == .rewritten else {
            return nil
        }
        var entry = entries[index]
        entry.ticks = clock(isMain: entry.isMain) &- entry.ticks
        let awaits = awaitsRefill && entry.state == .evicted
        entry.state = .missed
        entries[index] = awaits ? entry : Entry()
        return miss(entry)
    }

    @inline(__always)
    mutating func noteWrite(_ hash: UInt64) {
        guard let index = find(hash), entries[index].state != .rewritten else { return }
        if entries[index].state == .evicted { entries[index].state = .rewritten } else { entries[index] = Entry() }
    }

    /// Continues the sweep as far as the evictions allow. Returns a miss that was not refilled in time.
    mutating func nextLoss() -> Miss? {
        while sweepCredit >= 1 {
            (sweepCredit, hand) = (sweepCredit - 1, (hand + 1) & (entries.count - 1))
            switch entries[hand].state {
            case .missed: entries[hand].state = .overdue
            case .overdue: return miss(exchange(&entries[hand], with: Entry()))
            case .evicted, .rewritten:
                // The entry must go before its clock wraps around.
                let entry = entries[hand]
                if entry.fingerprint != 0, clock(isMain: entry.isMain) &- entry.ticks > UInt16(Self.ticksPerTurnover) {
                    entries[hand] = Entry()
                }
            }
        }
        return nil
    }

    private func miss(_ entry: Entry) -> Miss {
        Miss(isMain: entry.isMain, distance: Double(entry.ticks) / Self.ticksPerTurnover)
    }

    private func clock(isMain: Bool) -> UInt16 {
        UInt16(truncatingIfNeeded: Int((isMain ? clocks.main : clocks.small) * Self.ticksPerTurnover))
    }

    private func locate(_ hash: UInt64) -> (index: Int, fingerprint: UInt32) {
        let mixed = KeyHash.mix(hash)
        return (Int(mixed >> 32) & (entries.count - 1), UInt32(truncatingIfNeeded: mixed) | 1)
    }

    @inline(__always)
    private func find(_ hash: UInt64) -> Int? {
        guard isSampled(hash) else { return nil }
        let (index, fingerprint) = locate(hash)
        return entries[index].fingerprint == fingerprint ? index : nil
    }
}
