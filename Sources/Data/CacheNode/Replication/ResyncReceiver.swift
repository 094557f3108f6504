import CacheStore
import ClusterCore
import PeerProtocol

/// The replica's side of one resync. The replica keeps its old items as a base. At cluster version 1 it removes at the end
/// those that the primary has not confirmed.
struct ResyncReceiver {
    /// Nil at cluster version 1, where the primary pushes the content.
    var progress: PullProgress?
    /// Hashes of keys that the primary has, by what has come so far.
    private var confirmed: Set<UInt64> = []

    init(progress: PullProgress? = nil) { self.progress = progress }

    /// What there is of the slice; nothing where that is too long to be told.
    static func inventory(of slice: Int, in store: borrowing Shard, countMax: Int, now: Now) -> [InventoryEntry] {
        var inventory: [InventoryEntry] = []
        var cursor: UInt64? = 0
        while let position = cursor {
            cursor = store.scan(slice: slice, from: position, now: now) { item in
                if !item.isTombstone { inventory.append(InventoryEntry(hash: item.hash, version: item.version)) }
                return inventory.count <= countMax
            }
            if inventory.count > countMax { return [] }
        }
        return inventory
    }

    /// Records that the primary has sent or confirmed a key.
    mutating func confirm(_ hash: UInt64) { if progress == nil { confirmed.insert(hash) } }

    /// Drops what the primary does not have.
    func removeSurplus(of slice: Int, from store: inout Shard, now: Now) {
        guard progress == nil else { return }
        var surplus: [(hash: UInt64, key: [UInt8])] = []
        var cursor: UInt64? = 0
        while let position = cursor {
            cursor = store.scan(slice: slice, from: position, now: now) { item in
                if !confirmed.contains(item.hash) { surplus.append((item.hash, Array(item.key))) }
                return true
            }
        }
        for item in surplus {
            item.key.withUnsafeBytes { store.remove(hash: item.hash, key: $0) }
        }
    }
}
