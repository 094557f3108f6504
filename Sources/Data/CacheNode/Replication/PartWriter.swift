import CacheStore
import ClusterCore
import PeerProtocol

/// Answers a `PullRequest` on the primary. Both methods append items, and return what `ResyncPart.append` needs.
enum PartWriter {
    typealias Result = (removals: [UInt64], next: UInt64)

    /// Compares the requested range with the replica's inventory, and sends only the differences.
    static func compare(
        _ request: PullRequest,
        of slice: Int,
        in store: borrowing Shard,
        now: Now,
        to buffer: inout ByteBuffer
    ) -> Result {
        let (bytesEnd, limit) = (buffer.count + Int(request.bytesMax), request.cursors.upperBound)
        var known = request.inventory[...]
        var removals: [UInt64] = []
        let stop = store.scan(slice: slice, from: request.cursors.lowerBound, now: now) { item in
            guard PullRequest.cursor(of: item.hash) < limit else { return false }
            while let entry = known.first, entry.hash < item.hash { removals.append(known.removeFirst().hash) }
            // Keys with one hash cannot be told apart, so they are all replaced.
            let same = known.prefix { $0.hash == item.hash }
            known = known.dropFirst(same.count)
            if same.count == 1, same.first?.version == item.version, !item.isTombstone { return true }
            if !same.isEmpty { removals.append(item.hash) }
            item.append(to: &buffer)
            return buffer.count < bytesEnd
        }
        let next = min(stop ?? limit, limit)
        removals += known.prefix { PullRequest.cursor(of: $0.hash) < next }.map(\.hash)
        return (removals, next)
    }

    /// Replaces the keys with these hashes, which are sorted, by what the primary has now.
    static func replace(
        _ hashes: [UInt64],
        _ request: PullRequest,
        in store: borrowing Shard,
        now: Now,
        to buffer: inout ByteBuffer
    ) -> Result {
        let bytesEnd = buffer.count + Int(request.bytesMax)
        var removals: [UInt64] = []
        for hash in hashes where request.cursors.contains(PullRequest.cursor(of: hash)) {
            if buffer.count + 8 * removals.count >= bytesEnd { return (removals, PullRequest.cursor(of: hash)) }
            removals.append(hash)
            store.visit(hash: hash, now: now) { $0.append(to: &buffer) }
        }
        return (removals, request.cursors.upperBound)
    }
}
