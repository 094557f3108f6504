package import ClusterCore

/// A client's `flush_all` or `flush_prefix` that has ended, and its repeats.
package struct ClientFlush: FieldCoded, Hashable, Sendable {
    /// Whose items it removes.
    package enum Reach: UInt8, Sendable {
        case ownTenant
        /// Those of all tenants if it comes through a gateway whose key has `*`.
        case allThatKeyAllows
        case allTenants
    }

    /// 0 if the client has no tenant.
    package var tenant: UInt32
    /// Empty without a login.
    package var user: String
    /// The client's IP address; empty for a Unix socket.
    package var address: String
    /// False if some slices did not confirm it.
    package var isComplete = true
    /// When a delayed flush takes effect, in seconds since 1970; 0 for one without a delay.
    package var dueUnixSeconds: UInt32 = 0
    /// The start of the first flush and the end of the last, in milliseconds of cluster time.
    package var began: UInt64
    package var ended: UInt64
    package var count: UInt32 = 1
    /// It travels in the fields of `GatewayNews`, where release 0.7 skips it.
    package var reach = Reach.ownTenant
    /// Empty for `flush_all`. `GatewayNews` sends it as a field of its frame.
    package var prefix: [UInt8] = []

    package init(tenant: UInt32, user: String, address: String, began: UInt64) {
        (self.tenant, self.user, self.address, self.began, ended) = (tenant, user, address, began, began)
    }

    /// Counts `other` as a repeat, if it is one.
    package mutating func absorb(_ other: ClientFlush) -> Bool {
        guard (tenant, user, address, isComplete) == (other.tenant, other.user, other.address, other.isComplete),
            (dueUnixSeconds == 0) == (other.dueUnixSeconds == 0), reach == other.reach, prefix == other.prefix
        else { return false }
        (began, ended, dueUnixSeconds) = (min(began, other.began), max(ended, other.ended), other.dueUnixSeconds)
        count = UInt32(clamping: UInt64(count) + UInt64(other.count))
        return true
    }

    package init() { self.init(tenant: 0, user: "", address: "", began: 0) }

    package mutating func code(_ field: inout FieldCoder) {
        field(&tenant)
        field(&dueUnixSeconds)
        field(&count)
        field(&began)
        field(&ended)
        field(&isComplete)
        field(&user)
        field(&address)
        field.require(max(began, ended) < 1 << 63)
    }
}
