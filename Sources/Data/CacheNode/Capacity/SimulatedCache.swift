import CacheStore
import ClusterCore

/// A miniature of the store at another capacity, together with what clients would have done differently there.
struct SimulatedCache: Sendable {
    /// A write that follows a miss within this time counts as its refill.
    private static let refillSeconds: UInt32 = 10
    private static let sparedRefillsMax = 1024
    /// Further reads in a row do not change an item's frequency.
    private static let effectiveReadsMax: UInt32 = 3

    private(set) var miniatures: ReservedMiniatures
    /// When keys hit here that missed in the real store. Their refills would not have happened, nor renewed the expiry.
    private var sparedRefills: [UInt64: UInt32] = [:]

    init(_ map: ReservationMap, itemsMax: Int) { miniatures = ReservedMiniatures(map, itemsMax: itemsMax) }

    mutating func resize(bytes: Double) { miniatures.capacityBytes = Int(bytes) }

    mutating func removeAll(where isRemoved: (UInt64) -> Bool) { miniatures.removeAll(where: isRemoved) }

    /// Returns how many of the event's reads miss.
    mutating func apply(_ event: KeyEvent, now: Now) -> Int {
        switch event.kind {
        case .hit, .miss: break
        case .stored:
            let missedAt = sparedRefills.removeValue(forKey: event.id)
            if missedAt.map({ now.unixSeconds &- $0 > Self.refillSeconds }) ?? true {
                miniatures.store(event, now: now)
            }
        case .touched: miniatures[event].touch(event.id, expiry: event.expiry)
        case .removed:
            sparedRefills[event.id] = nil
            miniatures[event].delete(event.id, now: now)
        }
        guard event.reads > 0 else { return 0 }
        let isHit = miniatures[event].get(event.id, now: now)
        if event.kind == .miss {
            guard isHit else { return Int(event.reads) }
            if sparedRefills.count == Self.sparedRefillsMax { sparedRefills.removeAll(keepingCapacity: true) }
            sparedRefills[event.id] = now.unixSeconds
        } else if !isHit {
            // The client would have refilled it.
            miniatures.store(event, now: now)
        }
        for _ in 0..<min(event.reads - 1, Self.effectiveReadsMax) {
            _ = miniatures[event].get(event.id, now: now)
        }
        return isHit ? 0 : 1
    }
}
