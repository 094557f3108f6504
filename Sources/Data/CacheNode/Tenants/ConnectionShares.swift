/// Divides a process's limit on client connections among its tenants. Clients without a tenant count as one.
///
/// Below the limit every connection is admitted, so no room lies idle. At the limit, a new one displaces a connection of the
/// tenant that has the most, unless its own tenant would then have more. Tenants that keep connecting thus end up with equal
/// shares (max-min fairness).
package struct ConnectionShares: Sendable {
    /// The connections of one tenant at one worker.
    package struct Group: Hashable, Sendable {
        package var tenant: UInt32
        package var worker: Int

        package init(tenant: UInt32, worker: Int) { (self.tenant, self.worker) = (tenant, worker) }
    }

    package enum Decision: Hashable, Sendable {
        case admit
        /// The worker has to close a connection of that tenant, which already no longer counts.
        case displace(Group)
        case refuse
    }

    /// How many connections a process with tenants accepts beyond its limit, because only a login shows whose they are.
    package static let spareCount = 128

    private var counts: [Group: Int] = [:]
    private var total = 0

    package init() {}

    /// Counts a new connection, unless it is refused.
    package mutating func admit(to group: Group, limit: Int) -> Decision {
        var decision = Decision.admit
        if total >= limit {
            var sums: [UInt32: Int] = [:]
            for (other, count) in counts { sums[other.tenant, default: 0] += count }
            func rank(_ one: Group) -> (Int, Int, UInt32, Int) {
                (sums[one.tenant, default: 0], counts[one, default: 0], one.tenant, one.worker)
            }
            guard let largest = counts.keys.max(by: { rank($0) < rank($1) }),
                sums[largest.tenant, default: 0] > sums[group.tenant, default: 0] + 1
            else { return .refuse }
            add(-1, to: largest)
            decision = .displace(largest)
        }
        add(1, to: group)
        return decision
    }

    /// Changes a count regardless of the limit.
    package mutating func add(_ change: Int, to group: Group) {
        let count = counts[group, default: 0] + change
        counts[group] = count == 0 ? nil : count
        total += change
    }
}
