package import CacheStore
package import ClusterCore

/// What a process leaves of its shards, apart from their arenas. docs/internals/restarts.md has the rules.
package struct StoreCheckpoint: Sendable {
    /// Where in the cluster's history the checkpoint was made.
    package struct Origin: Hashable, Sendable {
        package var nodeGeneration: NodeGeneration
        package var branch: UInt64
        package var appliedIndex: UInt64
        package var clusterMilliseconds: UInt64

        package init(nodeGeneration: NodeGeneration, branch: UInt64, appliedIndex: UInt64, clusterMilliseconds: UInt64)
        {
            self.nodeGeneration = nodeGeneration
            self.branch = branch
            self.appliedIndex = appliedIndex
            self.clusterMilliseconds = clusterMilliseconds
        }

        package init(_ reader: inout ByteReader) throws(MalformedBytes) {
            nodeGeneration = try reader.nodeGeneration()
            (branch, appliedIndex) = (try reader.integer(), try reader.integer())
            clusterMilliseconds = try reader.integer()
        }

        package func append(to buffer: inout ByteBuffer) {
            buffer.append(nodeGeneration)
            for number in [branch, appliedIndex, clusterMilliseconds] { buffer.appendInteger(number) }
        }
    }

    package struct Part: Sendable {
        /// See `Shard.touchedBytes`.
        package var touchedBytes: Int
        var state: [UInt8]
    }

    /// Raise it if `ShardPlane` can no longer read the parts of an earlier release.
    private static let partVersion: UInt64 = 1

    package var format: UInt64
    package var origin: Origin
    /// One for each shard.
    package var parts: [Part]

    /// Only a table of the same format can continue from a checkpoint.
    package static func format(shardCount: Int, _ store: StoreConfiguration) -> UInt64 {
        let (bytes, slices) = (store.memoryBytes / shardCount, Slice.count / shardCount)
        return KeyHash.mix(Shard.checkpointFormat(memoryBytes: bytes, sliceCount: slices) ^ partVersion)
    }

    init(format: UInt64, origin: Origin, parts: [Part]) {
        self.format = format
        self.origin = origin
        self.parts = parts
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        format = try reader.integer()
        origin = try Origin(&reader)
        parts = []
        for _ in 0..<(try reader.integer(UInt32.self)) {
            parts.append(Part(touchedBytes: try reader.integer(), state: Array(try reader.block())))
        }
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(format)
        origin.append(to: &buffer)
        buffer.appendInteger(UInt32(parts.count))
        for part in parts {
            buffer.appendInteger(part.touchedBytes)
            buffer.appendBlock { $0.append(part.state) }
        }
    }
}
