import CacheStore
package import ClusterCore

/// How many items of the cluster a flush by prefix would remove, from a sample of the slices that one node serves.
package struct FlushEstimate: Hashable, Sendable {
    /// The items that are examined in all, and in one slice under one hold of its shard's lock.
    private static let sampleMax = 200_000
    private static let sliceSampleMax = 1024

    /// Items in memory, and those of them that match. Other tenants' items do not count.
    package private(set) var inMemory = 0.0
    package private(set) var matching = 0.0
    /// Items whose keys are unknown.
    package private(set) var onDisk = 0.0

    /// The matching items, if those on disk have the same share of them. Nil if no key is in memory to tell.
    package var total: Double? { onDisk == 0 ? matching : inMemory == 0 ? nil : matching * (1 + onDisk / inMemory) }

    /// Nil if the node serves no slice.
    package init?(_ filter: FlushFilter, in shards: ShardTable, now: Now) {
        var (sampled, sliceCount) = (0, 0)
        for size in shards.servedSliceSizes() where sampled < Self.sampleMax {
            let limit = min(size.items, Self.sliceSampleMax)
            (sampled, sliceCount) = (sampled + limit, sliceCount + 1)
            guard limit > 0 else { continue }
            let weight = Double(size.items) / Double(limit)
            shards.sampleItems(of: size.slice, limit: limit, now: now) { item, _, _ in
                guard filter.covers(tenant: item.tenant) else { return }
                if item.isOnDisk { onDisk += weight } else { inMemory += weight }
                if !item.isOnDisk, filter.matches(item.key) { matching += weight }
            }
        }
        guard sliceCount > 0 else { return nil }
        let scale = Double(Slice.count) / Double(sliceCount)
        (inMemory, matching, onDisk) = (inMemory * scale, matching * scale, onDisk * scale)
    }
}
