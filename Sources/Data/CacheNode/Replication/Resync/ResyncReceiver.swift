import CacheStore
import ClusterCore
import PeerProtocol

/// The replica's side of one resync. The replica keeps its old items as a base. At cluster version 1 it removes at the end
/// those that the primary has not confirmed.
struct ResyncReceiver {
    /// Keys can share a hash, but no two writes of a slice share a version.
    private struct Write: Hashable {
        let hash: UInt64
        let version: UInt64
    }

    /// Nil at cluster version 1, where the primary pushes the content.
    var progress: PullProgress?
    /// The entries of the inventory that the primary has too, by hash.
    private var confirmed: Set<UInt64> = []
    private var received: Set<Write> = []

    init(progress: PullProgress? = nil) { self.progress = progress }

    /// The hashes and versions of the slice's items; empty if there are more than `countMax`. Keys that share a hash
    /// are left out, because a confirmation could mean either.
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
        let shared = Set(zip(inventory, inventory.dropFirst()).filter { $0.hash == $1.hash }.map(\.0.hash))
        return inventory.filter { !shared.contains($0.hash) }
    }

    /// Records that the primary has confirmed an entry of the inventory.
    mutating func confirm(_ hash: UInt64) { if progress == nil { confirmed.insert(hash) } }

    /// Records that the primary has sent an item or a tombstone.
    mutating func noteReceived(hash: UInt64, version: UInt64) {
        if progress == nil { received.insert(Write(hash: hash, version: version)) }
    }

    /// Drops what the primary does not have.
    func removeSurplus(of slice: Int, from store: inout Shard, now: Now) {
        guard progress == nil else { return }
        var surplus: [(hash: UInt64, key: [UInt8])] = []
        var cursor: UInt64? = 0
        while let position = cursor {
            cursor = store.scan(slice: slice, from: position, now: now) { item in
                if !confirmed.contains(item.hash), !received.contains(Write(hash: item.hash, version: item.version)) {
                    surplus.append((item.hash, Array(item.key)))
                }
                return true
            }
        }
        for item in surplus {
            item.key.withUnsafeBytes { store.remove(hash: item.hash, key: $0) }
        }
    }
}
