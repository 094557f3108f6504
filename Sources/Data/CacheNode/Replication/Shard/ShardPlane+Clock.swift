import CacheStore
package import ClusterCore

// What a shard does after a pause, and when the cluster time is set back.

extension ShardPlane {
    /// Read permits that were requested until now may have run out during a pause.
    package mutating func voidReadPermits(now: Instant) { reading.voidPermits(now: now) }

    /// Keeps the remaining delay of every delayed flush.
    package mutating func moveFlushDeadlines(backByMilliseconds milliseconds: UInt64) {
        for slice in slices {
            let row = store.row(slice).pointee
            guard row.flushAt != 0 else { continue }
            let deadline = row.flushDeadline - min(row.flushDeadline, milliseconds)
            store.scheduleFlush(slice: slice, atUnixMilliseconds: row.flushAt, deadline: deadline)
        }
    }

    /// Removes the items of a slice whose expiry time is `seconds` (at least 1) or later.
    package mutating func discardItems(of slice: Int, expiringFrom seconds: UInt32) {
        store.discard(slice: slice, expiringFrom: seconds)
    }
}
