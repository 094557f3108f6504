/// How many entries of a `MissTable` each tenant has, so that a full table costs only the tenants that fill it.
struct TenantShares {
    typealias Index = UInt16

    /// Further tenants share the first place with the clients that have none.
    private static let tenantsMax = 4096

    private var shares: [(entries: Int, droppedAt: UInt64?)] = [(0, nil)]
    /// Never iterated.
    private var indices: [UInt32: Index] = [:]
    /// The tenant whose entries are dropped.
    private(set) var victim: Index = 0

    mutating func index(of tenant: UInt32) -> Index {
        if tenant == 0 { return 0 }
        if let index = indices[tenant] { return index }
        guard shares.count < Self.tenantsMax else { return 0 }
        indices[tenant] = Index(shares.count)
        shares.append((0, nil))
        return Index(shares.count - 1)
    }

    mutating func add(_ entries: Int, to index: Index) { shares[Int(index)].entries += entries }

    func droppedAt(_ index: Index) -> UInt64? { shares[Int(index)].droppedAt }

    /// Chooses the tenant that loses an entry of a full table, and returns whether that is another than last time. It stays
    /// the same while it has at least the average, because each change costs a search.
    mutating func chooseVictim(capacity: Int, now: UInt64) -> Bool {
        let previous = victim
        if shares[Int(victim)].entries * shares.count < capacity {
            for index in shares.indices where shares[index].entries > shares[Int(victim)].entries {
                victim = Index(index)
            }
        }
        shares[Int(victim)].droppedAt = now
        return victim != previous
    }
}
