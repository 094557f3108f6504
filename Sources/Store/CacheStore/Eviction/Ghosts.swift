import ClusterCore

/// A shard's ghosts: about as many as it has items. More would admit cold keys to the main pool.
struct Ghosts {
    /// Misses are looked up for one key in this many, because each lookup is a cache miss. A power of two.
    static let sampleWeight = 8

    private let all: GhostTable
    private(set) var table: GhostTable
    private var sizedFor = 0

    init(_ memory: GhostTable) { (all, table) = (memory, memory) }

    @inline(__always)
    static func isSampled(_ hash: UInt64) -> Bool { hash & UInt64(sampleWeight - 1) == 0 }

    /// Turns a hash into the access hint that reports its miss, and back. The hint has the same slice and names no item.
    static func missHint(_ hash: UInt64) -> UInt64 { hash ^ (1 << UInt64(Slice.placeBits) - UInt64(sampleWeight)) }

    /// Another size forgets all ghosts, so it follows only changes of more than a third.
    mutating func resize(itemCount: Int) {
        guard 3 * max(itemCount, sizedFor) > 4 * min(itemCount, sizedFor) else { return }
        (table, sizedFor) = (all.limited(to: itemCount), itemCount)
    }

    func noteEviction(_ hash: UInt64, isMain: Bool) {
        if !isMain || Self.isSampled(hash) { table.insert(hash, isMain ? .fromMain : []) }
    }

    /// Returns whether an item on disk was read shortly before: within as many disk hits as a quarter of the items in memory.
    func noteDiskHit(_ hash: UInt64, itemsInMemory: Int) -> Bool {
        let sets = StoreLayout.powerOfTwo(notAbove: itemsInMemory / 4 / GhostTable.setGhosts)
        let recent = all.limited(to: sets * GhostTable.setGhosts)
        if recent.remove(~hash) != nil { return true }
        recent.insert(~hash)
        return false
    }
}
