/// The settings that all nodes of a cluster must follow, as the cluster log and node reports carry them.
package struct ClusterSettings: Hashable, Sendable {
    package var replicas: UInt8
    /// The partition policy: 0 is `auto`, 1 `safe`, 2 `available`.
    package var partitionCode: UInt8

    package init(replicas: UInt8, partitionCode: UInt8) {
        self.replicas = replicas
        self.partitionCode = partitionCode
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        replicas = try reader.integer()
        partitionCode = try reader.integer()
        // A slice has at most eight owners.
        guard replicas < 8, partitionCode < 3 else { throw MalformedBytes() }
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.append(replicas)
        buffer.append(partitionCode)
    }
}
