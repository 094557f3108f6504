import ClusterCore

/// A shard's evictions by tenant, until they are taken.
struct TenantEvictions {
    private var counts: [UInt32: UInt64] = [:]
    /// Consecutive evictions mostly have one tenant, so they need no lookup.
    private var run: (tenant: UInt32, count: UInt64) = (0, 0)

    @inline(__always)
    mutating func count(_ record: Record) {
        let tenant = record.isStub ? Stub(record).tenant : StoredKey.tenant(of: record.key)
        if tenant != run.tenant { beginRun(of: tenant) }
        run.count &+= 1
    }

    @inline(never)
    private mutating func beginRun(of tenant: UInt32) {
        if run.tenant != 0 { counts[run.tenant, default: 0] &+= run.count }
        run = (tenant, 0)
    }

    mutating func take() -> [UInt32: UInt64] {
        beginRun(of: 0)
        return exchange(&counts, with: [:])
    }
}
