import ClusterCore

/// What only a gateway knows of its clients' requests, since its previous report: how long they took, and which failed.
package struct GatewayReport: Hashable, Sendable {
    /// The requests of one operation.
    package struct Requests: Hashable, Sendable {
        /// By latency bucket; `bucketCount` of them.
        package var counts = [UInt32](repeating: 0, count: bucketCount)
        /// The sum of their durations.
        package var nanoseconds: UInt64 = 0
        package var errors: UInt32 = 0

        package init() {}
    }

    package static let bucketCount = 16
    static let encodedBytes = 2 * (4 * bucketCount + 8 + 4) + 1 + 1 + 4

    package var reads = Requests()
    package var writes = Requests()
    /// Whether a request got no response in time.
    package var hasTimeouts = false
    /// Whether a read has missed although its item may exist.
    package var hasFalseMisses = false
    /// Whether a limit has cost a client its connection.
    package var hasRefusedClients = false
    /// How long ago the gateway last dropped a failed delete, if that was recently. Every report repeats it.
    package var droppedDeleteAgeMilliseconds: UInt32?

    package init() {}

    func appendFields(to buffer: inout ByteBuffer) {
        for requests in [reads, writes] {
            for count in requests.counts { buffer.appendInteger(count) }
            buffer.appendInteger(requests.nanoseconds)
            buffer.appendInteger(requests.errors)
        }
        buffer.append(hasTimeouts ? 1 : 0)
        buffer.append(UInt8(hasFalseMisses ? 1 : 0) | (hasRefusedClients ? 2 : 0))
        buffer.appendInteger(droppedDeleteAgeMilliseconds ?? .max)
    }

    init(_ fields: inout ByteReader) throws(MalformedBytes) {
        func requests() throws(MalformedBytes) -> Requests {
            var requests = Requests()
            for bucket in requests.counts.indices { requests.counts[bucket] = try fields.integer() }
            requests.nanoseconds = try fields.integer()
            requests.errors = try fields.integer()
            return requests
        }
        reads = try requests()
        writes = try requests()
        hasTimeouts = try fields.integer(UInt8.self) != 0
        let flags = try fields.integer(UInt8.self)
        (hasFalseMisses, hasRefusedClients) = (flags & 1 != 0, flags & 2 != 0)
        let age = try fields.integer(UInt32.self)
        droppedDeleteAgeMilliseconds = age == .max ? nil : age
    }
}
