import CacheStore
import ClusterCore
import PeerProtocol

// The operations on a store that a primary and its replicas must carry out alike.

extension Shard {
    func versions(of slice: Int) -> SliceVersions {
        let row = row(slice).pointee
        return SliceVersions(newest: row.newest, floor: row.floor, flushVersion: row.flushVersion, flushAt: row.flushAt)
    }

    /// Raises a slice's versions to those of its primary.
    mutating func adopt(_ versions: SliceVersions, of slice: Int) {
        let row = row(slice)
        row.pointee.newest = max(row.pointee.newest, versions.newest)
        row.pointee.floor = max(row.pointee.floor, versions.floor)
        if versions.flushVersion > row.pointee.flushVersion { flush(slice: slice, version: versions.flushVersion) }
        // The same flush keeps the deadline that came with it.
        if versions.flushAt != row.pointee.flushAt { scheduleFlush(slice: slice, atUnixMilliseconds: versions.flushAt) }
    }

    /// Stores an item from the primary, unless it belongs to another slice. Returns the key's hash.
    mutating func put(_ item: WireItem, slice: Int, now: Now) -> UInt64 {
        let hash = KeyHash.hash(item.key)
        guard Slice.index(of: hash) == slice else { return hash }
        if item.isTombstone {
            addTombstone(hash: hash, key: item.key, version: item.version, now: now)
        } else {
            // Without room the old value is gone, which is a miss and therefore safe.
            _ = put(item.view(hash: hash), now: now)
        }
        return hash
    }

    /// Flushes a slice immediately. This cancels a pending delayed flush, because the newest flush wins.
    mutating func flushNow(_ slice: Int, version: UInt64) {
        scheduleFlush(slice: slice, atUnixMilliseconds: 0)
        flush(slice: slice, version: version)
    }

    /// Removes a tenant's items. They leave no tombstones, so the floor stands for their removal.
    mutating func flushNow(_ slice: Int, tenant: UInt32, version: UInt64) {
        flush(slice: slice, tenant: tenant, version: version)
        row(slice).pointee.floor = max(row(slice).pointee.floor, version)
    }

    /// Flushes by prefix, as a write of the slice.
    mutating func flushNow(_ slice: Int, by rule: FlushRule) {
        flush(slice: slice, by: rule)
        row(slice).pointee.newest = max(row(slice).pointee.newest, rule.version)
    }

    /// Keeps the remaining delay of every delayed flush when the cluster time is set back.
    mutating func moveFlushDeadlines(backByMilliseconds milliseconds: UInt64) {
        for slice in slices {
            let row = row(slice).pointee
            guard row.flushAt != 0 else { continue }
            let deadline = row.flushDeadline - min(row.flushDeadline, milliseconds)
            scheduleFlush(slice: slice, atUnixMilliseconds: row.flushAt, deadline: deadline)
        }
    }

    /// The same as `peek`, without tombstones.
    @inline(never)
    func peekItem(hash: UInt64, key: UnsafeRawBufferPointer, now: Now) -> ItemView? {
        peek(hash: hash, key: key, now: now).flatMap { $0.isTombstone ? nil : $0 }
    }
}
