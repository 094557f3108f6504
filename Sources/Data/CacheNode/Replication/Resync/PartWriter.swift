import CacheStore
import ClusterCore
import PeerProtocol

/// Answers a `PullRequest` on the primary.
struct PartWriter {
    /// What `ResyncPart.append` needs.
    typealias Result = (removals: [UInt64], next: UInt64)

    /// What an item on disk counts for at least, since each takes a read.
    private static let recordBytesMin = 256

    let request: PullRequest
    let slice: Int
    /// The sorted hashes of the keys that have changed; nil to compare the replica's inventory.
    let changed: [UInt64]?
    let now: Now

    /// The items on disk that the part will have, and the hashes of the lost ones.
    func diskItems(in store: borrowing Shard) -> (items: [DiskItem], lost: [UInt64]) {
        var (items, lost) = ([DiskItem](), [UInt64]())
        var reads: [UInt64] = []
        _ = walk(store, &reads) { item in
            if item.isOnDisk, let found = store.diskItem(hash: item.hash, now: now) {
                items.append(found)
            } else if item.isOnDisk {
                lost.append(item.hash)
            }
            return max(item.value.count, item.isOnDisk ? Self.recordBytesMin : 0) + item.key.count
        }
        return (items, lost)
    }

    /// Appends the part's items. It ends before the first one on disk whose record is lacking.
    ///
    /// - Parameter reads: gets the access hints for the items that the replica has already, one for each step of their frequency.
    func append(
        from store: borrowing Shard,
        records: DiskBatch?,
        to buffer: inout ByteBuffer,
        reads: inout [UInt64]
    ) -> Result {
        walk(store, &reads) { item in
            let start = buffer.count
            if !item.isOnDisk {
                item.append(to: &buffer)
            } else if let found = records?[item.hash].flatMap({ store.item(in: $0, now: now) }) {
                found.append(to: &buffer)
            } else {
                return nil
            }
            return buffer.count - start
        }
    }

    /// - Parameter send: takes an item that the replica lacks, and returns its bytes; nil to end the part before it.
    private func walk(_ store: borrowing Shard, _ reads: inout [UInt64], _ send: (ItemView) -> Int?) -> Result {
        if let changed { replace(changed, store, send) } else { compare(store, &reads, send) }
    }

    /// Compares the requested range with the replica's inventory, and sends only the differences.
    private func compare(_ store: borrowing Shard, _ reads: inout [UInt64], _ send: (ItemView) -> Int?) -> Result {
        var (bytesLeft, limit) = (Int(request.bytesMax), request.cursors.upperBound)
        var known = request.inventory[...]
        var removals: [UInt64] = []
        let stop = store.scan(slice: slice, from: request.cursors.lowerBound, now: now) { item in
            guard PullRequest.cursor(of: item.hash) < limit else { return false }
            while let entry = known.first, entry.hash < item.hash { removals.append(known.removeFirst().hash) }
            // Keys with one hash cannot be told apart, so they are all replaced.
            let same = known.prefix { $0.hash == item.hash }
            known = known.dropFirst(same.count)
            if same.count == 1, same.first?.version == item.version, !item.isTombstone {
                // A frequency of 1 may stand for the miss before a refill, and a hint would mark the item as read.
                if item.isFetched || item.isOnDisk || item.frequency > 1 {
                    reads += repeatElement(item.hash, count: Int(item.frequency))
                }
                return true
            }
            guard let bytes = send(item) else {
                limit = PullRequest.cursor(of: item.hash)
                return false
            }
            if !same.isEmpty { removals.append(item.hash) }
            bytesLeft -= bytes
            return bytesLeft > 0
        }
        let next = min(stop ?? limit, limit)
        removals += known.prefix { PullRequest.cursor(of: $0.hash) < next }.map(\.hash)
        return (removals, next)
    }

    /// Replaces the keys with these hashes by what the primary has now.
    private func replace(_ hashes: [UInt64], _ store: borrowing Shard, _ send: (ItemView) -> Int?) -> Result {
        var bytesLeft = Int(request.bytesMax)
        var removals: [UInt64] = []
        for hash in hashes where request.cursors.contains(PullRequest.cursor(of: hash)) {
            var isSent = bytesLeft > 0
            store.visit(hash: hash, now: now) { item in
                if isSent, let bytes = send(item) { bytesLeft -= bytes } else { isSent = false }
            }
            guard isSent else { return (removals, PullRequest.cursor(of: hash)) }
            removals.append(hash)
            bytesLeft -= MemoryLayout<UInt64>.size
        }
        return (removals, request.cursors.upperBound)
    }
}
