import CacheStore

/// Slices whose content nobody may see again and which are emptied step by step.
struct DropQueue {
    /// The most items that one step removes; it bounds how long the shard's lock is held.
    static let stepItemsMax = 512

    private var slices: [Int] = []

    var isEmpty: Bool { slices.isEmpty }

    func contains(_ slice: Int) -> Bool { slices.contains(slice) }

    mutating func add(_ slice: Int) { slices.append(slice) }

    /// Keeps what is left of the slice.
    mutating func cancel(_ slice: Int) { slices.removeAll { $0 == slice } }

    /// Removes some items of the slice that was added last.
    mutating func advance(_ store: inout Shard) {
        guard let slice = slices.last else { return }
        if store.drop(slice: slice, limit: Self.stepItemsMax) { slices.removeLast() }
    }
}
