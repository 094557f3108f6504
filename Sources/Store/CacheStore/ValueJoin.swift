package import ClusterCore

/// An append or a prepend as a replica gets it: the added bytes, and the version of the value that they extend.
package struct ValueJoin {
    /// The resulting item, with only the added bytes as its value.
    package let item: ItemView
    private let previousVersion: UInt64
    private let previousBytes: Int
    private let isPrepend: Bool

    package init(_ item: ItemView, previousVersion: UInt64, previousBytes: Int, isPrepend: Bool) {
        (self.item, self.previousVersion) = (item, previousVersion)
        (self.previousBytes, self.isPrepend) = (previousBytes, isPrepend)
    }

    private var valueBytes: Int { previousBytes + item.value.count }

    /// Whether the shard cannot build the result, but would store it if it got the whole value.
    package func needsWholeValue(in shard: inout Shard, now: Now) -> Bool {
        guard previousValue(in: shard, now: now) == nil else { return false }
        shard.settle(slice: Slice.index(of: item.hash), now: now)
        return !shard.items.isDead(item, now) && valueBytes <= shard.configuration.itemBytesMax
            && shard.mayHold(valueBytes: valueBytes)
    }

    /// Stores the result like `Shard.put`. If the previous value is not in memory, it removes the key.
    package func apply(to shard: inout Shard, now: Now) {
        var result = item
        guard let previous = previousValue(in: shard, now: now) else {
            result.value = ItemValue(elsewhere: valueBytes)
            _ = shard.put(result, now: now)
            return
        }
        // Making room may move the previous value.
        withUnsafeTemporaryAllocation(byteCount: max(1, valueBytes), alignment: 8) { bytes in
            guard let start = bytes.baseAddress else { preconditionFailure("no room for \(valueBytes) bytes") }
            previous.copy(to: start + (isPrepend ? item.value.count : 0))
            item.value.copy(to: start + (isPrepend ? 0 : previousBytes))
            result.value = ItemValue(UnsafeRawBufferPointer(start: start, count: valueBytes))
            _ = shard.put(result, now: now)
        }
    }

    private func previousValue(in shard: borrowing Shard, now: Now) -> ItemValue? {
        guard let old = shard.peek(hash: item.hash, key: item.key, now: now), !old.isTombstone, !old.isOnDisk,
            old.version == previousVersion, old.value.count == previousBytes
        else { return nil }
        return old.value
    }
}
