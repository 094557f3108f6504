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
    static let encodedBytes = 2 * (4 * bucketCount + 8 + 4) + 1

    package var reads = Requests()
    package var writes = Requests()
    /// Whether a request got no response in time.
    package var hasTimeouts = false

    package init() {}

    func appendFields(to buffer: inout ByteBuffer) {
        for requests in [reads, writes] {
            for count in requests.counts { buffer.appendInteger(count) }
            buffer.appendInteger(requests.nanoseconds)
            buffer.appendInteger(requests.errors)
        }
        buffer.append(hasTimeouts ? 1 : 0)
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
    }
}
