import ClusterCore
import DequeModule

/// The refills of the last window, by their client's address, key and value.
///
/// A node cannot know that a reply has arrived. A client that has missed it sends the same value again on another
/// connection, after the first attempt has closed the miss. Without this list, that would pass for an update.
/// Times are milliseconds of the monotonic clock.
struct RecentRefills {
    struct Refill: Equatable {
        var connection: UInt32
        /// The oldest bound that the value may have.
        var bound: UInt64
    }

    enum Answer: Equatable {
        case none
        case found(Refill)
        /// The list was too short, and has dropped a refill that may have been this one.
        case unknown
    }

    /// A Bloom filter of the refills that were dropped within one window.
    private struct Filter {
        private static let bitCount = 1 << 18

        let beganAt: UInt64
        private var words = [UInt64](repeating: 0, count: Self.bitCount / 64)

        init(now: UInt64) { beganAt = now }

        private static func bits(_ id: UInt64) -> [2 of Int] { [Int(id % UInt64(bitCount)), Int(id >> 32) % bitCount] }

        mutating func insert(_ id: UInt64) {
            let bits = Self.bits(id)
            for index in bits.indices { words[bits[index] / 64] |= 1 << UInt64(bits[index] % 64) }
        }

        func mayContain(_ id: UInt64) -> Bool {
            let bits = Self.bits(id)
            return bits.indices.allSatisfy { words[bits[$0] / 64] >> UInt64(bits[$0] % 64) & 1 != 0 }
        }
    }

    private let capacity: Int
    /// Looked up only.
    private var refills: [UInt64: (refill: Refill, at: UInt64)] = [:]
    /// Oldest first. A refill that was noted again has several entries.
    private var order: Deque<(id: UInt64, group: UInt64, at: UInt64)> = []
    /// At most two, oldest first.
    private var filters: [Filter] = []
    /// When a refill was last dropped within its window; 0 if never.
    private(set) var droppedAt: UInt64 = 0

    init(capacity: Int) { self.capacity = capacity }

    static func id(group: UInt64, value: UnsafeRawBufferPointer) -> UInt64 { KeyHash.hash(value, seed: group) }

    var groups: some Sequence<UInt64> { order.lazy.map(\.group) }

    subscript(id: UInt64) -> Answer {
        if let known = refills[id] { return .found(known.refill) }
        return filters.contains { $0.mayContain(id) } ? .unknown : .none
    }

    @inline(__always)
    mutating func advance(to now: UInt64, windowMilliseconds: UInt64) {
        while let oldest = order.first, now &- oldest.at >= windowMilliseconds { removeOldest() }
        while let oldest = filters.first, now &- oldest.beganAt >= 2 * windowMilliseconds { filters.removeFirst() }
    }

    mutating func note(_ refill: Refill, id: UInt64, group: UInt64, now: UInt64, windowMilliseconds: UInt64) {
        if order.count == capacity, let dropped = removeOldest() {
            if filters.last.map({ now - $0.beganAt >= windowMilliseconds }) ?? true { filters.append(Filter(now: now)) }
            filters[filters.count - 1].insert(dropped)
            droppedAt = now
        }
        refills[id] = (refill, now)
        order.append((id, group, now))
    }

    /// Returns the refill's id, unless it has a later entry.
    @discardableResult
    private mutating func removeOldest() -> UInt64? {
        let oldest = order.removeFirst()
        guard let index = refills.index(forKey: oldest.id), refills.values[index].at == oldest.at else { return nil }
        return refills.remove(at: index).key
    }
}
