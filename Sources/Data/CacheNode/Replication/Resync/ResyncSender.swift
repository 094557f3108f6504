import CacheStore
import ClusterCore
import PeerProtocol

/// The primary's side of one resync at cluster version 1: it walks through a slice, one batch for each acknowledgement.
struct ResyncSender {
    private var cursor: UInt64 = 0
    /// The versions that the replica has, by hash.
    private let inventory: [UInt64: UInt64]
    /// The sequence number of the last batch; 0 before the first.
    private var awaiting: UInt64 = 0

    init(inventory: [InventoryEntry]) {
        var known: [UInt64: UInt64] = [:]
        for entry in inventory { known[entry.hash] = entry.version }
        self.inventory = known
    }

    /// Whether a replica that has applied its stream up to `sequence` has the last batch.
    func isReady(acknowledged sequence: UInt64) -> Bool { sequence >= awaiting }

    mutating func noteSent(sequence: UInt64) { awaiting = sequence }

    /// Encodes the next items, until the batch has `bytesMax` or more. For an item that the replica has, it sends the hash.
    /// Nothing is demoted at this version; items that are on disk from an earlier cluster are left out.
    mutating func nextBatch(
        of slice: Int,
        in store: borrowing Shard,
        bytesMax: Int,
        now: Now
    ) -> (bytes: [UInt8], isLast: Bool) {
        var batch = ByteBuffer(capacity: 1024)
        let next = store.scan(slice: slice, from: cursor, now: now) { item in
            if inventory[item.hash] == item.version, !item.isTombstone {
                batch.append(1)
                batch.appendInteger(item.hash)
            } else if !item.isOnDisk {
                batch.append(0)
                item.append(to: &batch)
            }
            return batch.count < bytesMax
        }
        precondition(batch.count > 0 || next == nil, "a scan of slice \(slice) stopped without an item")
        if let next { cursor = next }
        return (batch.array(), next == nil)
    }
}
