import ClusterCore
import MemcacheProtocol

/// A client's request to flush a slice.
struct SliceFlush {
    /// As the client has sent it; 0 for an immediate flush.
    let exptime: Int64
    /// Nil for all items.
    let tenant: UInt32?
    /// Set for a flush by prefix, which has no `tenant` of its own and no delay.
    let filter: FlushFilter?
    /// The Unix milliseconds at which a delayed flush takes effect. Nil for a tenant, or for a time in the past.
    let deadline: UInt64?
    /// Whether the filter has the prefixes of clients' `flush_prefix`.
    let isByClients: Bool

    init(exptime: Int64, tenant: UInt32?, _ now: Now) {
        (self.exptime, self.tenant, filter, isByClients) = (exptime, tenant, nil, false)
        let expiry = Exptime.absoluteSeconds(exptime, now: now.unixSeconds)
        deadline = if tenant == nil, case .at(let seconds) = expiry { UInt64(seconds) * 1000 } else { nil }
    }

    init(_ filter: FlushFilter, byClients: Bool = false) {
        (exptime, tenant, self.filter, deadline, isByClients) = (0, nil, filter, nil, byClients)
    }
}
