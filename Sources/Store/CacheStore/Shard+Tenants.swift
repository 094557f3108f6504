public import ClusterCore

/// The usage of one tenant.
public struct TenantShare: Counts, Hashable {
    /// Live items, those that expired or were flushed but are not yet swept included.
    public var items = 0
    /// Bytes that these items take in the segments or on disk.
    public var bytes = 0

    public init() {}
}

// Operations on the items of one tenant; see `StoredKey`.
extension Shard {
    /// The usage of each tenant that has items in this shard.
    public var tenantShares: [UInt32: TenantShare] { items.shares }

    /// The evictions of each tenant since the last call.
    package mutating func takeTenantEvictions() -> [UInt32: UInt64] { cleaner.tenantEvictions.take() }

    /// Removes a tenant's items from a slice without tombstones. Tenant 0 stands for items without a tenant. `version`
    /// counts as a write's, so later writes get higher ones.
    ///
    /// Unlike a flush of the whole slice this looks at each item at once, unless the shard has none of the tenant.
    ///
    /// - Returns: how many items and tombstones the slice had.
    @discardableResult
    public mutating func flush(slice: Int, tenant: UInt32, version: UInt64) -> Int {
        releaseLimbo()
        let row = row(slice)
        row.pointee.newest = max(row.pointee.newest, version)
        items.compressor.noteFlush(of: tenant, version: version)
        let looked = Int(row.pointee.count) + Int(row.pointee.tombstones)
        if row.pointee.count == 0 || (tenant != 0 && items.shares[tenant] == nil) { return looked }
        let walk = items.walk(slice)
        var next: UInt64? = 0
        while let from = next {
            next = walk.page(from: from, isSorted: false) { entries in
                for (hash, slot) in entries where !Slot.isTombstone(slot.pointee) {
                    if items.view(slot.pointee, hash).tenant != tenant { continue }
                    items.counters.flushed &+= 1
                    items.noteFlush(of: items.record(slot.pointee), hash, version: version)
                    items.unlink(slot, hash)
                }
            }
        }
        return looked
    }
}
