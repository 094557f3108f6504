import CacheStore
import ClusterCore

/// A `MiniatureCache` for each reservation. They share one capacity as the reservations of a shard do.
struct ReservedMiniatures: Sendable {
    private let map: ReservationMap
    private let itemsMax: Int
    private var caches: [MiniatureCache]

    init(_ map: ReservationMap, itemsMax: Int) {
        (self.map, self.itemsMax) = (map, itemsMax)
        caches = Array(repeating: MiniatureCache(capacityBytes: 0, itemsMax: itemsMax), count: map.count)
    }

    /// Any of them may borrow all of it.
    var capacityBytes: Int {
        get { caches[0].capacityBytes }
        set { for number in caches.indices { caches[number].capacityBytes = newValue } }
    }

    var usedBytes: Int { caches.reduce(0) { $0 + $1.usedBytes } }
    var hasEvicted: Bool { caches.contains { $0.evictions > 0 } }

    /// The cache of an event's key. An event from before a change of the reservations may name one that has ended.
    subscript(event: KeyEvent) -> MiniatureCache {
        _read { yield caches[event.reservation < caches.count ? Int(event.reservation) : 0] }
        _modify { yield &caches[event.reservation < caches.count ? Int(event.reservation) : 0] }
    }

    /// Stores an event's item, and makes room in the reservations that have the most for their shares.
    mutating func store(_ event: KeyEvent, now: Now) {
        self[event].set(event.id, prefix: event.prefix, bytes: Int(event.bytes), expiry: event.expiry, now: now)
        while !map.isEmpty, usedBytes > capacityBytes || caches.reduce(0, { $0 + $1.itemCount }) > itemsMax,
            let fullest = map.fullest(bytes: { caches[$0].itemCount > 0 ? caches[$0].usedBytes : nil })
        {
            caches[fullest].evictOne(now: now)
        }
    }

    mutating func removeAll(where isRemoved: (UInt64) -> Bool) {
        for number in caches.indices { caches[number].removeAll(where: isRemoved) }
    }
}
