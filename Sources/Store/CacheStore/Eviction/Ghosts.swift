/// The keys that the small pool has evicted: about as many as it has items. More would admit cold keys to the main pool.
struct Ghosts {
    private let all: GhostTable
    private(set) var table: GhostTable
    private var sizedFor = 0

    init(_ memory: GhostTable) { (all, table) = (memory, memory) }

    /// Another size forgets all ghosts, so it follows only changes of more than a third.
    mutating func resize(itemCount: Int) {
        guard 3 * max(itemCount, sizedFor) > 4 * min(itemCount, sizedFor) else { return }
        (table, sizedFor) = (all.limited(to: itemCount), itemCount)
    }

    /// Returns whether an item on disk was read shortly before: within as many disk hits as a quarter of the items in memory.
    func noteDiskHit(_ hash: UInt64, itemsInMemory: Int) -> Bool {
        let sets = StoreLayout.powerOfTwo(notAbove: itemsInMemory / 4 / GhostTable.setGhosts)
        let recent = all.limited(to: sets * GhostTable.setGhosts)
        if recent.remove(~hash) { return true }
        recent.insert(~hash)
        return false
    }
}
