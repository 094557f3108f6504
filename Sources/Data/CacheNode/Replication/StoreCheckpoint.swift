package import CacheStore
package import ClusterCore

/// What a process leaves of its shards, apart from the arena. docs/internals/restarts.md has the rules.
package struct StoreCheckpoint: Sendable {
    /// Where in the cluster's history the checkpoint was made.
    package struct Origin: Hashable, Sendable {
        package var nodeGeneration: NodeGeneration
        package var branch: UInt64
        package var appliedIndex: UInt64
        package var clusterMilliseconds: UInt64
        /// It was made from the disk after a crash, so its items may be stale. Such a checkpoint is never stored.
        package fileprivate(set) var isRecovered = false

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

    /// Raise it if `ShardPlane` can no longer read the parts of an earlier release.
    private static let partVersion: UInt64 = 1

    /// Equal for programs that read each other's checkpoints, whatever their settings.
    package static var format: UInt64 { KeyHash.mix(StoreImage.format ^ partVersion) }

    package let origin: Origin
    package let image: StoreImage
    /// The state of replication, in parts of equally many slices. There was one for each shard. None if `isRecovered`.
    let parts: [[UInt8]]

    init(origin: Origin, image: StoreImage, parts: [[UInt8]]) {
        self.origin = origin
        self.image = image
        self.parts = parts
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        origin = try Origin(&reader)
        image = try StoreImage(&reader)
        var parts: [[UInt8]] = []
        for _ in 0..<(try reader.integer(UInt32.self)) { parts.append(Array(try reader.block())) }
        self.parts = parts
    }

    package func append(to buffer: inout ByteBuffer) {
        origin.append(to: &buffer)
        image.append(to: &buffer)
        buffer.appendInteger(UInt32(parts.count))
        for part in parts { buffer.appendBlock { $0.append(part) } }
    }

    /// See `StoreImage.recover`.
    package static func recover(
        from log: DiskLog,
        to memory: any MemorySource,
        _ configuration: StoreConfiguration,
        shardCount: Int,
        progress: () -> Void = {}
    ) -> StoreCheckpoint? {
        let found = StoreImage.recover(from: log, to: memory, configuration, shardCount: shardCount, progress: progress)
        guard let (image, owner, label) = found else { return nil }
        var origin = Origin(
            nodeGeneration: NodeGeneration(node: owner, generation: 0),
            branch: label.branch,
            appliedIndex: label.appliedIndex,
            clusterMilliseconds: 0
        )
        origin.isRecovered = true
        return StoreCheckpoint(origin: origin, image: image, parts: [])
    }

    /// Copies the items into a new arena, and returns the checkpoint of that; see `StoreImage.copy`.
    package func copy(
        from arena: some ArenaReader,
        to memory: any MemorySource,
        _ configuration: StoreConfiguration,
        shardCount: Int,
        now: Instant,
        progress: () -> Void = {}
    ) throws(MalformedBytes) -> StoreCheckpoint {
        // The present cluster time is not known yet.
        let now = Now(instant: now, unixMilliseconds: origin.clusterMilliseconds)
        let image = try image.copy(
            from: arena,
            to: memory,
            configuration,
            shardCount: shardCount,
            now: now,
            progress: progress
        )
        return StoreCheckpoint(origin: origin, image: image, parts: parts)
    }
}
