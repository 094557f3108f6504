/// The settings that all nodes of a cluster must follow, as the cluster log and node reports carry them.
package struct ClusterSettings: Hashable, Sendable {
    package static let defaultFenceDelayMilliseconds: UInt64 = 600
    /// A shorter delay would not speed up a failover, which also waits for the node's lease to expire.
    package static let fenceDelayMillisecondsRange: ClosedRange<UInt64> = 600...10_000

    package var replicas: UInt8
    /// The partition policy: 0 is `auto`, 1 `safe`, 2 `available`.
    package var partitionCode: UInt8
    /// For how long a quorum of voters must fail to reach a node before it is fenced.
    package let fenceDelayMilliseconds: UInt64
    /// See `ItemRules`. It shares a byte with `partitionCode`.
    package var hasShortUniques: Bool

    private static let shortUniquesBit: UInt8 = 0x80

    package init(replicas: UInt8, partitionCode: UInt8, fenceDelayMilliseconds: UInt64, hasShortUniques: Bool = false) {
        precondition(
            Self.fenceDelayMillisecondsRange.contains(fenceDelayMilliseconds),
            "a fence delay of \(fenceDelayMilliseconds) ms"
        )
        self.replicas = replicas
        self.partitionCode = partitionCode
        self.fenceDelayMilliseconds = fenceDelayMilliseconds
        self.hasShortUniques = hasShortUniques
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        replicas = try reader.integer()
        let bits: UInt8 = try reader.integer()
        (partitionCode, hasShortUniques) = (bits & ~Self.shortUniquesBit, bits & Self.shortUniquesBit != 0)
        fenceDelayMilliseconds = UInt64(try reader.integer(UInt16.self))
        guard Self.fenceDelayMillisecondsRange.contains(fenceDelayMilliseconds) else { throw MalformedBytes() }
        // A slice has at most eight owners.
        guard replicas < 8, partitionCode < 3 else { throw MalformedBytes() }
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.append(replicas)
        buffer.append(partitionCode | (hasShortUniques ? Self.shortUniquesBit : 0))
        buffer.appendInteger(UInt16(fenceDelayMilliseconds))
    }
}
