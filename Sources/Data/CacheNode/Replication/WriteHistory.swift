import ClusterCore
import SliceTable

/// Under which entry of the cluster log each slice was last written at this node. When a split heals, the side that ends
/// must name the slices that it wrote after the logs parted.
///
/// Writes do not update it. The slices' newest versions are sampled whenever the table is about to change.
struct WriteHistory: Sendable {
    private var versions = [UInt64](repeating: 0, count: Slice.count)
    private var indices = [UInt64](repeating: 0, count: Slice.count)
    /// The applied index that the shards have had since the last sample.
    private var index: UInt64 = 0

    /// Samples a slice. A pending write is acknowledged under a later entry, so it counts again next time.
    mutating func note(_ slice: Int, newest version: UInt64, isPending: Bool) {
        guard version != versions[slice] else { return }
        indices[slice] = index
        if !isPending { versions[slice] = version }
    }

    /// Call it after sampling, before the shards see the new table.
    mutating func advance(to appliedIndex: UInt64) { index = appliedIndex }

    /// The node joins a log whose indices are unrelated. Call it after sampling.
    mutating func reset() {
        indices = [UInt64](repeating: 0, count: Slice.count)
        index = 0
    }

    func slices(writtenAfter shared: UInt64) -> [Range<Int>] {
        var result: [Range<Int>] = []
        for slice in indices.indices where indices[slice] > shared { result.add(slice) }
        return result
    }
}
