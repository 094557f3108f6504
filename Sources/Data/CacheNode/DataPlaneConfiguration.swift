package import Accounts
package import ClusterCore

/// Bounds of a worker.
package struct DataPlaneConfiguration: Sendable {
    package var itemBytesMax = 1024 * 1024
    /// How long a request may wait for a primary before it is given up.
    package var requestMilliseconds: UInt64 = 5000
    /// The same for a read that changes nothing, which then is a miss.
    package var readMilliseconds: UInt64 = 5000
    /// The same for any other request about a key whose client waits for the reply.
    package var writeMilliseconds: UInt64 = 5000
    /// The same for one that has waited behind another of its session which was given up: a client that sends many at once
    /// does not wait so long for each.
    package var requestBehindMilliseconds: UInt64 = 500
    /// How long the disk may take for a record, after which its reads miss.
    package var lookupMilliseconds: UInt64 = 500
    /// How often parked requests are tried again.
    package var retryMilliseconds: UInt64 = 2
    /// Requests of one worker that wait for other nodes; beyond it sessions stop reading.
    package var requestsMax = 65_536
    package var buffers = BufferLimits()
    package var listings = ListingScope.cluster
    /// Where a gateway reads. Nil on a node, whose shards have that setting.
    package var gatewayReads: ReadPlace?
    /// Off on a node.
    package var near = NearCacheConfiguration()
    /// Whether clients may use `flush_all`. The admin port always may.
    package var allowsFlush = true
    /// Whether clients that may list keys may also use `watch`.
    package var allowsWatch = true
    /// Whether clients may connect by TLS.
    package var hasCertificates = false
    /// Who may use the cache; nil: everybody.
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
