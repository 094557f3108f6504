import CacheStore
import ClusterCore
import SliceTable

/// Finds the slices of a shard that another flush would not change, so that a repeated `flush_all` sends nothing for them.
///
/// That holds if this primary has flushed the slice, all replicas have that flush, and no write has followed it. After a tenant's
/// flush, only that tenant's writes count. An empty slice is not enough, because a replica may keep what its primary has
/// evicted. Nor is an earlier primary's flush, which may have reached only some replicas, or a delayed one, which may not be due
/// at a replica yet.
struct LastFlushes: ~Copyable {
    /// Not private, because Swift 6.3.1 then crashes in a debug build of `ShardPlane`.
    enum Scope {
        case nothing
        /// It holds while this is the slice's newest version.
        case all(version: UInt64)
        /// It holds until `noteWrite` ends it.
        case tenant(UInt32)
    }

    /// Not private, for the same reason.
    struct Flush {
        var scope = Scope.nothing
        /// The slice's `serviceRevision` at the flush. A flush of an earlier service does not count.
        var service: UInt32 = 0
        /// The stream position that the replicas must acknowledge; nil once they have. That saves reading the slice's state again,
        /// which is most of the cost.
        var awaitedPosition: UInt64?
    }

    private var flushes: SliceColumn<Flush>
    /// The slices whose scope is a tenant. Without any, writes do not read the column.
    private var tenantCount = 0

    init(slices: Int) { flushes = SliceColumn(repeating: Flush(), count: slices) }

    /// Records an immediate flush, after it was sent to the replicas.
    mutating func note(_ slice: ShardSlice, tenant: UInt32?, version: UInt64, _ core: borrowing ShardCore) {
        if case .tenant = flushes[slice.local].scope { tenantCount -= 1 }
        if tenant != nil { tenantCount += 1 }
        flushes[slice.local] = Flush(
            scope: tenant.map(Scope.tenant) ?? .all(version: version),
            service: core.states.serviceRevision(slice.local),
            awaitedPosition: slice.watermark.position
        )
    }

    /// Records a request that may have stored an item.
    @inline(__always)
    mutating func noteWrite(of key: UnsafeRawBufferPointer, _ local: LocalSlice, _ core: borrowing ShardCore) {
        guard tenantCount > 0, case .tenant(let tenant) = flushes[local].scope, tenant == StoredKey.tenant(of: key),
            core.configuration.rules.writesEndTenantFlushes
        else { return }
        flushes[local] = Flush()
        tenantCount -= 1
    }

    /// - Parameter tenant: nil if the new flush may concern any.
    mutating func isFlushedEverywhere(_ slice: ShardSlice, tenant: UInt32?, _ core: borrowing ShardCore) -> Bool {
        let (last, row) = (flushes[slice.local], core.store.row(slice.number))
        let isCovered =
            switch last.scope {
            case .nothing: false
            case .all(let version): version == row.pointee.newest && row.pointee.flushAt == 0
            case .tenant(let flushed): flushed == tenant
            }
        guard isCovered, last.service == core.states.serviceRevision(slice.local) else { return false }
        guard let position = last.awaitedPosition else { return true }
        guard slice.acknowledgedPosition >= position, !slice.state.awaitsReaders else { return false }
        flushes[slice.local].awaitedPosition = nil
        return true
    }
}
