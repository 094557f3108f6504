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
        /// Saves reading the slice's state again, which is most of the cost.
        var isReplicated = false
    }

    private var flushes: SliceColumn<Flush>

    init(slices: Int) { flushes = SliceColumn(repeating: Flush(), count: slices) }

    /// This node begins or ceases to serve the slice, or serves it in another way.
    mutating func reset(_ local: Int) { flushes[local] = Flush() }

    mutating func note(_ local: Int, version: UInt64) { flushes[local] = Flush(version: version) }

    mutating func isFlushedEverywhere(
        _ local: Int,
        _ row: UnsafeMutablePointer<CacheStore.SliceRow>,
        _ state: UnsafeMutablePointer<SliceState>
    ) -> Bool {
        guard flushes[local].version == row.pointee.newest, row.pointee.flushAt == 0 else { return false }
        if !flushes[local].isReplicated {
            let isAcknowledged = state.pointee.acknowledgedPosition == state.pointee.keeper.watermark.position
            flushes[local] = Flush(
                version: row.pointee.newest,
                isReplicated: isAcknowledged && !state.pointee.awaitsReaders
            )
        }
        return flushes[local].isReplicated
    }
}
