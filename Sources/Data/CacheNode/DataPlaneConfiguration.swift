package import Accounts
package import ClusterCore

/// A worker's limits and settings.
package struct DataPlaneConfiguration: Sendable {
    package var itemBytesMax = 1024 * 1024
    /// How long a request may wait for a primary before it times out.
    package var requestMilliseconds: UInt64 = 5000
    /// The same for a read that changes nothing, which then is a miss.
    package var readMilliseconds: UInt64 = 5000
    /// The same for any other request about a key whose client waits for the reply.
    package var writeMilliseconds: UInt64 = 5000
    /// The shorter timeout of a request that follows a timeout in the same session, so that a pipeline does not wait
    /// the full time for each of its requests.
    package var requestBehindMilliseconds: UInt64 = 500
    /// How long the disk may take for a record, after which its reads miss.
    package var lookupMilliseconds: UInt64 = 500
    /// How often parked requests are tried again.
    package var retryMilliseconds: UInt64 = 2
    /// Requests of one worker that wait for other nodes; beyond it sessions stop reading.
    package var requestsMax = 65_536
    package var buffers = BufferLimits()
    /// Whether the node has other workers, which wait while this one holds a shard's lock.
    package var sharesShards = false
    package var listings = ListingScope.cluster
    /// Where a gateway reads. Nil on a node, whose shards have that setting.
    package var gatewayReads: ReadPlace?
    var isGateway: Bool { gatewayReads != nil }
    /// Off on a node without local reads.
    package var near = NearCacheConfiguration()
    /// Whether clients may use `flush_all`. The admin port always may.
    package var allowsFlush = true
    /// Whether clients that may list keys may also use `watch`.
    package var allowsWatch = true
    /// Whether clients may connect by TLS.
    package var hasCertificates = false
    /// The tenants that have listeners, by number.
    package var listenerTenants: [UInt32: String] = [:]
    /// The users that may log in; nil if clients need no login.
    package var users: Users?
    /// Only simulations and tests switch a rule off.
    package var rules: ReplicationRules = .all

    package init() {}

    /// How long a request may wait for other nodes.
    @inline(__always)
    func timeoutMilliseconds(isRead: Bool) -> UInt64 {
        min(requestMilliseconds, isRead ? readMilliseconds : writeMilliseconds)
    }

    /// How often pending requests are checked for their deadlines, and for silent nodes.
    @inline(__always)
    var checkMilliseconds: UInt64 { min(20, min(readMilliseconds, writeMilliseconds) / 4) }
}
