import ClusterCore

/// A tenant's requests and their outcomes, as its clients saw them.
package struct TenantCounts: Counts, Hashable {
    /// The most that one report adds to a count. Gateways are not trusted, and no sum may overflow.
    private static let reportedMax: UInt64 = 1 << 24

    /// Requests by latency, in the buckets of `GatewayReport`.
    package var buckets = SIMD16<UInt64>()
    /// The sum of their durations.
    package var nanoseconds: UInt64 = 0
    package var hits: UInt64 = 0
    package var misses: UInt64 = 0
    package var writes: UInt64 = 0
    /// Requests that the cluster could not complete.
    package var failures: UInt64 = 0
    /// Writes whose value exceeded the item size limit.
    package var tooLarge: UInt64 = 0
    /// How often a client was seen with a password that has a successor. Of this count and the next two, a gateway sends
    /// only whether it is above 0.
    package var oldPasswords: UInt64 = 0
    /// Wrong passwords, and requests without a login.
    package var refusedLogins: UInt64 = 0
    /// Connections that were refused or closed at the limit; see `ConnectionShares`.
    package var refusedConnections: UInt64 = 0
    /// Nodes count these two themselves, so a gateway does not send them.
    package var flushes: UInt64 = 0
    package var evictions: UInt64 = 0

    package init() {}

    package var isEmpty: Bool { self == TenantCounts() }

    func append(to buffer: inout ByteBuffer) {
        if isEmpty { return buffer.append(0) }
        var flags: UInt8 = 1
        if oldPasswords > 0 { flags |= 2 }
        if refusedLogins > 0 { flags |= 4 }
        if refusedConnections > 0 { flags |= 8 }
        buffer.append(flags)
        buffer.appendInteger(nanoseconds)
        for count in [hits, misses, writes, failures, tooLarge] + buckets.indices.map({ buckets[$0] }) {
            buffer.appendInteger(UInt32(clamping: count))
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        func count() throws(MalformedBytes) -> UInt64 { min(UInt64(try reader.integer(UInt32.self)), Self.reportedMax) }
        guard case let flags = try reader.integer(UInt8.self), flags != 0 else { return }
        if flags & 2 != 0 { oldPasswords = 1 }
        if flags & 4 != 0 { refusedLogins = 1 }
        if flags & 8 != 0 { refusedConnections = 1 }
        nanoseconds = try reader.integer()
        (hits, misses, writes) = (try count(), try count(), try count())
        (failures, tooLarge) = (try count(), try count())
        for bucket in buckets.indices { buckets[bucket] = try count() }
    }
}
