import CacheStore
import SliceTable

/// Finds the slices of a shard that another flush would not change, so that a repeated `flush_all` sends nothing for them.
///
/// That holds if the slice's last write was an immediate flush by this primary, and all replicas have it. An empty slice is
/// not enough, because a replica may keep what its primary has evicted. Nor is an earlier primary's flush, which may have
/// reached only some replicas, or a delayed one, which may not be due at a replica yet.
struct LastFlushes: ~Copyable {
    /// Not private, because Swift 6.3.1 then crashes in a debug build of `ShardPlane`.
    struct Flush {
        /// No write has this version.
        var version = UInt64.max
        /// The slice's `serviceRevision` at the flush. A flush of an earlier service does not count.
        var service: UInt32 = 0
        /// Saves reading the slice's state again, which is most of the cost.
        var isReplicated = false
    }

    private var flushes: SliceColumn<Flush>

    init(slices: Int) { flushes = SliceColumn(repeating: Flush(), count: slices) }

    mutating func note(_ local: LocalSlice, version: UInt64, _ core: borrowing ShardCore) {
        flushes[local] = Flush(version: version, service: core.states.serviceRevision(local))
    }

    mutating func isFlushedEverywhere(_ slice: ShardSlice, _ core: borrowing ShardCore) -> Bool {
        let (local, row) = (slice.local, core.store.row(slice.number))
        guard flushes[local].version == row.pointee.newest, row.pointee.flushAt == 0,
            flushes[local].service == core.states.serviceRevision(local)
        else { return false }
        if !flushes[local].isReplicated {
            let isAcknowledged = slice.acknowledgedPosition == slice.watermark.position
            flushes[local].isReplicated = isAcknowledged && !slice.state.awaitsReaders
        }
        return flushes[local].isReplicated
    }
}
