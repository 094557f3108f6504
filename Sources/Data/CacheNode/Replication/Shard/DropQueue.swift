import CacheStore

/// Slices whose items must never be served again, and are removed incrementally.
struct DropQueue {
    /// The most items that one step removes; it bounds how long the shard's lock is held.
    static let stepItemsMax = 2048

    /// The slices in the order of their arrival. It may still list slices that were cancelled.
    private var order: [Int] = []
    private var slices: Set<Int> = []

    var isEmpty: Bool { slices.isEmpty }

    mutating func add(_ slice: Int) { if slices.insert(slice).inserted { order.append(slice) } }

    /// Keeps what is left of the slice.
    mutating func cancel(_ slice: Int) { if !isEmpty { slices.remove(slice) } }

    /// Removes some items of the slices that were added last.
    mutating func advance(_ store: inout Shard) {
        var left = Self.stepItemsMax
        while left > 0, let slice = order.last {
            if slices.contains(slice) {
                let count = Int(store.row(slice).pointee.count) + Int(store.row(slice).pointee.tombstones)
                guard store.drop(slice: slice, limit: left) else { return }
                left -= count + 1
                slices.remove(slice)
            }
            order.removeLast()
        }
    }
}
