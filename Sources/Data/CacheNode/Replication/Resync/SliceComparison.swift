import CacheStore
import ClusterCore
import PeerProtocol

/// How far a replica has compared a slice with its primary's. It sends digests until one differs, and then inventories.
struct SliceComparison {
    /// What a digest counts in the resync window, for each item and as a whole. That limits the work of one step.
    private static let itemBytes = 64
    private static let requestBytes = 4096

    private var cursor: UInt64 = 0
    private let partBytes: UInt32
    private(set) var hasDifference = false

    init(partBytes: Int) { self.partBytes = UInt32(clamping: partBytes) }

    var isDone: Bool { cursor == PullRequest.end }

    func request(of slice: Int, in store: borrowing Shard, inventoryMax: Int, now: Now) -> PullRequest {
        var request = PullRequest(bytesMax: partBytes, cursors: cursor..<PullRequest.end, comparison: .inventory)
        request.takeInventory(of: slice, in: store, countMax: inventoryMax, now: now)
        if !hasDifference {
            request.bytesMax = UInt32(clamping: Self.requestBytes + request.inventory.count * Self.itemBytes)
            request.comparison = .digest(request.digest)
            request.inventory = []
        }
        return request
    }

    mutating func advance(_ method: ResyncPart.Method, to next: UInt64) {
        if method == .unavailable { hasDifference = true } else { cursor = max(cursor, next) }
    }
}

extension PullRequest {
    /// Lists the items in the range of cursors, and shortens the range if it has `countMax` or more.
    mutating func takeInventory(of slice: Int, in store: borrowing Shard, countMax: Int, now: Now) {
        guard store.row(slice).pointee.count > 0 else { return }
        let range = cursors
        let end = store.scan(slice: slice, from: range.lowerBound, now: now) { item in
            guard Self.cursor(of: item.hash) < range.upperBound else { return false }
            if !item.isTombstone { inventory.append(InventoryEntry(hash: item.hash, version: item.version)) }
            return inventory.count < countMax
        }
        cursors = range.lowerBound..<min(end ?? Self.end, range.upperBound)
    }

    /// A checksum of the inventory's hashes and versions.
    var digest: UInt64 {
        inventory.reduce(0) { $0 &+ KeyHash.mix(EntryFrame.digest(hash: $1.hash, version: $1.version)) }
    }
}
