import ClusterCore

/// The key hashes of items that a shard has evicted from slices whose resync is not complete.
///
/// A resync of the changed keys does not bring them back. Nor does an access hint, because an item at the highest
/// frequency causes none. Without this list, the most popular items could stay without a replica.
struct MissingItems {
    static let countMax = 8192

    private var hashes: [Int: [UInt64]] = [:]
    private var count = 0

    var isEmpty: Bool { count == 0 }

    /// Returns false if the list is full.
    mutating func add(_ hash: UInt64) -> Bool {
        guard count < Self.countMax else { return false }
        hashes[Slice.index(of: hash), default: []].append(hash)
        count += 1
        return true
    }

    /// Removes and returns the hashes of a slice, oldest first.
    mutating func take(_ slice: Int) -> [UInt64] {
        guard !isEmpty, let taken = hashes.removeValue(forKey: slice) else { return [] }
        count -= taken.count
        return taken
    }

    mutating func keepSlices(where isKept: (Int) -> Bool) {
        for slice in hashes.keys where !isKept(slice) { _ = take(slice) }
    }
}
