/// A cache of hashes without values that evicts as the store does. Fed with a sample of the keys, it predicts the hit ratio
/// at another size (Waldspurger and others, "Cache modeling and optimization using miniature simulations", ATC 2017).
public struct MiniatureCache: Sendable {
    private struct Item {
        var bytes: UInt32
        var expiry: UInt32
        /// The serial of its entry in its pool's queue.
        var serial: UInt32 = 0
        var frequency: UInt8 = 0
        var isMain: Bool

        func isExpired(_ unixSeconds: UInt32) -> Bool { expiry != 0 && expiry <= unixSeconds }
    }

    /// An entry is outdated if the item or ghost of its hash has another serial.
    private struct Entry {
        var hash: UInt64
        var serial: UInt32
        var queuedAt: UInt32
    }

    /// Between two sweeps for expired items and outdated entries, one part in this many of the items is written.
    private static let sweepShare = 16

    /// The next `set` evicts what exceeds it.
    public var capacityBytes: Int
    public private(set) var usedBytes = 0
    public private(set) var evictions: UInt64 = 0
    private let itemsMax: Int
    private var policy = EvictionPolicy()
    private var items: [UInt64: Item] = [:]
    /// The serial of each ghost.
    private var ghosts: [UInt64: UInt32] = [:]
    private var small: ArraySlice<Entry> = []
    private var main: ArraySlice<Entry> = []
    private var evicted: ArraySlice<Entry> = []
    private var mainBytes = 0
    private var serial: UInt32 = 0
    /// Counts the new items, and serves as the time of the queues.
    private var clock: UInt32 = 0
    private var swept: (clock: UInt32, unixSeconds: UInt32) = (0, 0)

    /// The cache evicts at either limit, so `itemsMax` bounds its own memory.
    public init(capacityBytes: Int, itemsMax: Int) { (self.capacityBytes, self.itemsMax) = (capacityBytes, itemsMax) }

    public var itemCount: Int { items.count }

    /// Returns whether it is a hit. A miss stores nothing.
    public mutating func get(_ hash: UInt64, unixSeconds: UInt32) -> Bool {
        guard let index = items.index(forKey: hash) else {
            _ = policy.noteMiss(hash)
            return false
        }
        let item = items.values[index]
        if item.isExpired(unixSeconds) { return false }
        items.values[index].frequency = min(item.frequency + 1, Slot.frequencyMax)
        return true
    }

    /// - Parameters:
    ///   - bytes: what the item takes in the store.
    ///   - expiry: in Unix seconds; 0 is never.
    public mutating func set(_ hash: UInt64, bytes: Int, expiry: UInt32, unixSeconds: UInt32) {
        var item = Item(bytes: UInt32(clamping: max(1, bytes)), expiry: expiry, isMain: false)
        if let old = remove(hash), !old.isExpired(unixSeconds) {
            (item.isMain, item.frequency, item.serial) = (old.isMain, max(1, old.frequency), old.serial)
            // The store overwrites it in place.
            if item.bytes <= old.bytes, usedBytes + bytes <= capacityBytes { return insert(item, hash) }
        } else {
            policy.noteWrite(hash)
            item.isMain = ghosts.removeValue(forKey: hash) != nil && policy.admits(bytes: bytes, draw: draw(hash))
        }
        guard bytes <= capacityBytes else { return }
        clock &+= 1
        sweepIfDue(unixSeconds)
        while !items.isEmpty, usedBytes + bytes > capacityBytes || items.count >= itemsMax { cleanOne(unixSeconds) }
        enqueue(item, hash)
    }

    /// Makes room for another cache that shares the memory.
    public mutating func evictOne(unixSeconds: UInt32) {
        let count = items.count
        while count > 0, items.count == count { cleanOne(unixSeconds) }
    }

    public mutating func touch(_ hash: UInt64, expiry: UInt32) { items[hash]?.expiry = expiry }

    public mutating func delete(_ hash: UInt64) { _ = remove(hash) }

    public mutating func flush() { removeAll { _ in true } }

    public mutating func removeAll(where isRemoved: (UInt64) -> Bool) {
        for hash in items.keys.filter(isRemoved) { delete(hash) }
        dropOutdatedEntries()
    }

    private func draw(_ hash: UInt64) -> UInt64 { EvictionPolicy.draw(hash: hash, version: UInt64(serial)) }

    private mutating func cleanOne(_ unixSeconds: UInt32) {
        func age(_ entry: Entry?) -> UInt64 { UInt64(clock &- (entry?.queuedAt ?? clock)) }
        policy.observe(itemCount: items.count, itemBytes: usedBytes, small: usedBytes - mainBytes, main: mainBytes)
        let isMain = !policy.smallHasSurplus || policy.growsSmall(smallAge: age(small.first), mainAge: age(main.first))
        let entry = isMain ? main.removeFirst() : small.removeFirst()
        guard isCurrent(entry), var item = remove(entry.hash), !item.isExpired(unixSeconds) else { return }
        let bytes = Int(item.bytes)
        if policy.keeps(frequency: item.frequency, isMain: isMain, bytes: bytes) {
            let draw = draw(entry.hash)
            item.frequency = policy.keep(frequency: item.frequency, isMain: isMain, bytes: bytes, draw: draw)
            item.isMain = true
            return enqueue(item, entry.hash)
        }
        evictions += 1
        policy.noteEviction(entry.hash, isMain: isMain, bytes: bytes)
        if isMain { return }
        ghosts[entry.hash] = entry.serial
        evicted.append(entry)
        while evicted.count > items.count, let oldest = evicted.popFirst() {
            if ghosts[oldest.hash] == oldest.serial { ghosts[oldest.hash] = nil }
        }
    }

    private mutating func sweepIfDue(_ unixSeconds: UInt32) {
        guard Int(clock &- swept.clock) > items.count / Self.sweepShare else { return }
        if unixSeconds != swept.unixSeconds {
            for hash in items.compactMap({ $1.isExpired(unixSeconds) ? $0 : nil }) { delete(hash) }
        }
        if small.count + main.count > 2 * items.count { dropOutdatedEntries() }
        swept = (clock, unixSeconds)
    }

    private func isCurrent(_ entry: Entry) -> Bool { items[entry.hash]?.serial == entry.serial }

    private mutating func dropOutdatedEntries() { (small, main) = (small.filter(isCurrent), main.filter(isCurrent)) }

    private mutating func enqueue(_ item: Item, _ hash: UInt64) {
        var item = item
        serial &+= 1
        item.serial = serial
        insert(item, hash)
        let entry = Entry(hash: hash, serial: serial, queuedAt: clock)
        if item.isMain { main.append(entry) } else { small.append(entry) }
    }

    private mutating func insert(_ item: Item, _ hash: UInt64) {
        items[hash] = item
        usedBytes += Int(item.bytes)
        if item.isMain { mainBytes += Int(item.bytes) }
    }

    private mutating func remove(_ hash: UInt64) -> Item? {
        guard let item = items.removeValue(forKey: hash) else { return nil }
        usedBytes -= Int(item.bytes)
        if item.isMain { mainBytes -= Int(item.bytes) }
        return item
    }
}
