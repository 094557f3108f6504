public import ClusterCore

/// A cache of hashes without values that evicts as the store does. Fed with a sample of the keys, it predicts the hit ratio
/// at another size (Waldspurger and others, "Cache modeling and optimization using miniature simulations", ATC 2017).
public struct MiniatureCache: Sendable {
    private struct Item {
        var hash: UInt64
        var version: UInt64
        var usedAt: UInt64
        var bytes: UInt32
        var expiry: UInt32
        var prefix: UInt16
        var frequency: UInt8
        var isFetched = false

        func isExpired(_ now: Now) -> Bool { expiry != 0 && expiry <= now.unixSeconds }

        func traits(_ now: Now) -> ItemTraits {
            ItemTraits(
                prefix: UInt32(prefix),
                version: version,
                expiry: expiry,
                frequency: frequency,
                isFetched: isFetched,
                bytes: Int(bytes),
                idleMilliseconds: max(now.unixMilliseconds, usedAt) - usedAt
            )
        }
    }

    /// The least worthy of so many random items is evicted, which is about as selective as the store's price.
    private static let candidateCount = 16
    /// The store is at least this many times as large. A miniature that followed fewer keys would learn less, and miss more.
    private static let scale = 8

    /// The next `set` evicts what exceeds it.
    public var capacityBytes: Int
    public private(set) var usedBytes = 0
    public private(set) var evictions: UInt64 = 0
    private let itemsMax: Int
    private var policy = EvictionPolicy()
    private var items: [Item] = []
    private var indices: [UInt64: Int] = [:]
    /// The frequencies of removed items, in two generations.
    private var ghosts: (new: [UInt64: UInt8], old: [UInt64: UInt8]) = ([:], [:])
    private var misses = RecentMisses(count: 512)
    private var version: UInt64 = 0
    private var random = Xoshiro256(seed: 1)

    /// The cache evicts at either limit, so `itemsMax` bounds its own memory.
    public init(capacityBytes: Int, itemsMax: Int) { (self.capacityBytes, self.itemsMax) = (capacityBytes, itemsMax) }

    /// See `set`.
    public static func prefix(of key: UnsafeRawBufferPointer) -> UInt16 { UInt16(KeyFamilies.prefix(of: key) % 65_521) }

    public var itemCount: Int { items.count }

    /// Returns whether it is a hit. A miss stores nothing.
    public mutating func get(_ hash: UInt64, now: Now) -> Bool {
        guard let index = indices[hash], !items[index].isExpired(now) else {
            misses.insert(hash)
            note(.miss, hash, now)
            return false
        }
        items[index].frequency = min(items[index].frequency + 1, Slot.frequencyMax)
        (items[index].usedAt, items[index].isFetched) = (now.unixMilliseconds, true)
        note(.hit, hash, leaving: items[index], now)
        return true
    }

    /// - Parameters:
    ///   - prefix: the key's `prefix`.
    ///   - bytes: what the item takes in the store.
    ///   - expiry: in Unix seconds; 0 is never.
    public mutating func set(_ hash: UInt64, prefix: UInt16 = 0, bytes: Int, expiry: UInt32, now: Now) {
        if version == 0 { fit() }
        version = max(version + 1, now.unixMilliseconds << 16)
        let old = remove(hash).flatMap { $0.isExpired(now) ? nil : $0 }
        let ghost = ghosts.new.removeValue(forKey: hash) ?? ghosts.old.removeValue(forKey: hash) ?? 0
        let item = Item(
            hash: hash,
            version: version,
            usedAt: now.unixMilliseconds,
            bytes: UInt32(clamping: max(1, bytes)),
            expiry: expiry,
            prefix: prefix,
            frequency: old?.frequency ?? (misses.remove(hash) ? min(ghost + 1, Slot.frequencyMax) : 0)
        )
        guard bytes <= capacityBytes else { return }
        // The store overwrites an item in place if the new one is not longer.
        let isDue = item.bytes > old?.bytes ?? 0 && policy.noteAppend(bytes: bytes, version: version)
        if isDue || policy.isOverdue(now), policy.advance(now: now) {
            for expired in items.filter({ $0.isExpired(now) }) { _ = remove(expired.hash) }
            fit()
        }
        while !items.isEmpty, usedBytes + bytes > capacityBytes || items.count >= itemsMax { evictOne(now: now) }
        (indices[hash], usedBytes) = (items.count, usedBytes + Int(item.bytes))
        items.append(item)
        note(.write, hash, leaving: item, now)
    }

    /// Also makes room for another cache that shares the memory.
    public mutating func evictOne(now: Now) {
        var least: (item: Item, worth: Float)?
        for _ in 0..<Self.candidateCount {
            guard let item = items.randomElement(using: &random) else { return }
            let worth = item.isExpired(now) ? -.infinity : policy.worth(of: item.traits(now), now: now)
            if worth < least?.worth ?? .infinity { least = (item, worth) }
        }
        guard let item = least?.item else { return }
        if !item.isExpired(now) { evictions += 1 }
        _ = remove(item.hash)
    }

    public mutating func touch(_ hash: UInt64, expiry: UInt32) {
        if let index = indices[hash] { items[index].expiry = expiry }
    }

    public mutating func delete(_ hash: UInt64, now: Now) {
        _ = remove(hash)
        note(.delete, hash, now)
    }

    public mutating func removeAll(where isRemoved: (UInt64) -> Bool) {
        for hash in items.map(\.hash) where isRemoved(hash) { _ = remove(hash) }
    }

    /// A cache that shares its memory evicts before it has reached its capacity.
    private mutating func fit() {
        let bytes = evictions > 0 ? usedBytes : min(capacityBytes, max(2 * usedBytes, 1 << 16))
        policy.fit(capacityBytes: bytes, itemCount: items.count, itemBytes: usedBytes, scale: Self.scale)
    }

    private mutating func note(_ event: WaitSample.Event, _ hash: UInt64, leaving item: Item? = nil, _ now: Now) {
        if policy.isSampled(hash) { policy.note(event, hash, leaving: item?.traits(now), now: now) }
    }

    private mutating func remove(_ hash: UInt64) -> Item? {
        guard let index = indices.removeValue(forKey: hash) else { return nil }
        items.swapAt(index, items.count - 1)
        let item = items.removeLast()
        if index < items.count { indices[items[index].hash] = index }
        usedBytes -= Int(item.bytes)
        if ghosts.new.count > items.count { ghosts = ([:], ghosts.new) }
        if item.frequency > 0 { ghosts.new[hash] = item.frequency }
        return item
    }
}
