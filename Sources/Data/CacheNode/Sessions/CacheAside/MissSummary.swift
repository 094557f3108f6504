package import ClusterCore

/// What a node's hot restart passes on about its open misses, so that the next process doubts only the writes of these keys.
package struct MissSummary: Hashable, Sendable {
    /// The high halves of their groups in `MissTable`.
    var keys: [UInt32] = []
    /// Misses of any key from before this millisecond of the monotonic clock may be missing; 0 if none are.
    var lostAt: UInt64 = 0

    init() {}

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        lostAt = try reader.integer()
        for _ in 0..<(try reader.integer(UInt32.self)) { keys.append(try reader.integer(UInt32.self)) }
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(lostAt)
        buffer.appendInteger(UInt32(keys.count))
        for key in keys { buffer.appendInteger(key) }
    }
}
