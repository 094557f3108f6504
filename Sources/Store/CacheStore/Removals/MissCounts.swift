import ClusterCore

/// Misses by tenant and reason.
package struct MissCounts: Sendable {
    /// The misses of further tenants are not counted.
    static let tenantsMax = 1024

    /// Sorted. `counts` has a row for each, indexed by the raw value of the reason's kind.
    private var tenants: [UInt32] = []
    private var counts: [SIMD8<UInt64>] = []

    package init() {}

    package subscript(tenant: UInt32, reason: RemovalReason) -> UInt64 {
        tenants.firstIndex(of: tenant).map { counts[$0][Int(reason.kind.rawValue)] } ?? 0
    }

    mutating func add(_ count: Int, tenant: UInt32, reason: RemovalReason) {
        if let row = row(of: tenant) { counts[row][Int(reason.kind.rawValue)] &+= UInt64(count) }
    }

    package mutating func add(_ other: MissCounts) {
        for (tenant, added) in zip(other.tenants, other.counts) {
            if let row = row(of: tenant) { counts[row] &+= added }
        }
    }

    private mutating func row(of tenant: UInt32) -> Int? {
        let row = tenants.partitionPoint { $0 < tenant }
        if row < tenants.count, tenants[row] == tenant { return row }
        guard tenants.count < Self.tenantsMax else { return nil }
        tenants.insert(tenant, at: row)
        counts.insert(.zero, at: row)
        return row
    }
}
