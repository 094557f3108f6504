import ClusterCore

@testable import CacheStore

/// A store with a disk tier, and the background work of a node, which the test runs step by step.
final class TieredStore {
    static let owner = NodeID(high: 1, low: 2)
    static let label = DiskLabel(branch: 7, appliedIndex: 9)

    let disk: TestDisk
    private(set) var store: TestStore
    private(set) var log: DiskLog
    var reads = DiskBatchQueue()
    /// The cleaner's reads that have not been finished.
    var flights: [DiskRead] = []
    private var cleaner: DiskCleaner?
    private let rules: ReplicationRules
    private var seed: UInt64

    var now: Now { store.now }
    var configuration: StoreConfiguration { store.pool.configuration }
    var diskStatistics: DiskStatistics { log.statistics(now: now.instant) }

    init(
        _ settings: DiskConfiguration,
        segments: Int,
        shards: Int = 1,
        seed: UInt64 = 1,
        rules: ReplicationRules = .all,
        hash: @escaping @Sendable (UnsafeRawBufferPointer) -> UInt64 = TestStore.literalHash
    ) {
        (self.seed, self.rules) = (seed << 32, rules)
        disk = TestDisk(byteCount: settings.fileBytes)
        log = DiskLog(settings, owner: Self.owner, seed: self.seed, host: disk, rules: rules)
        store = TestStore(Self.configuration(settings, segments: segments), shards: shards, disk: log, hash: hash)
        enable()
    }

    /// Settings that leave room for about `segments` segments of 4 KiB besides the tables.
    static func configuration(_ disk: DiskConfiguration, segments: Int) -> StoreConfiguration {
        var configuration = StoreConfiguration(memoryBytes: 1 << 18, itemBytesMax: 6000, tombstoneBytesMax: 8192)
        configuration.disk = disk
        let layout = StoreLayout(memoryBytes: configuration.memoryBytes, shardCount: 1)
        while configuration.blockCount(layout, sliceCount: Slice.count) < segments {
            configuration.memoryBytes += layout.segmentBytes
        }
        return configuration
    }

    private func enable() {
        (cleaner, reads, flights) = (DiskCleaner(store.pool), DiskBatchQueue(), [])
        log.setLabel(Self.label)
        for shard in 0..<store.count { store.shards[shard].recordsEvictions = true }
    }

    func shard(_ hash: UInt64) -> UnsafeMutablePointer<Shard> { store.shard(of: Slice.index(of: hash)) }

    // MARK: Background work

    /// One step of the cleaner. Its reads are added to `flights`.
    @discardableResult
    func clean() -> DiskCleaner.Urgency {
        reads.advance(to: now.instant)
        let urgency = cleaner?.advance(&reads, now: now) { [store] number, body in body(&store.shards[number]) }
        while let read = reads.takeRead() { flights.append(read) }
        return urgency ?? .idle
    }

    func finishRead(at index: Int, isFailed: Bool = false) {
        let read = flights.remove(at: index)
        guard !isFailed, let bytes = disk.read(read.offset..<(read.offset + read.byteCount)) else {
            return reads.finishRead(read.id, nil)
        }
        bytes.withUnsafeBytes { reads.finishRead(read.id, $0) }
    }

    func writeAll() { while disk.advanceWriter(of: log, now: now) {} }

    /// Runs the writer and the cleaner until they have nothing to do.
    func settle() {
        for _ in 0..<10_000 {
            writeAll()
            while !flights.isEmpty { finishRead(at: 0) }
            if clean() == .idle { return writeAll() }
        }
        preconditionFailure("the cleaner never ends: \(diskStatistics)")
    }

    func takeEvictions() -> [Eviction] { (0..<store.count).flatMap { store.shards[$0].takeEvictions() } }

    // MARK: Records

    func diskItem(_ hash: UInt64) -> DiskItem? { shard(hash).pointee.diskItem(hash: hash, now: now) }

    func bytes(of item: DiskItem) -> [UInt8]? { log.copyBuffered(item) ?? disk.read(item.range) }

    /// Ends a read as a worker does: an unreadable item is discarded.
    func finishRead<Result>(of item: DiskItem, _ bytes: [UInt8]?, _ body: (DiskRecord) -> Result?) -> Result? {
        (bytes ?? []).withUnsafeBytes { bytes in
            if let record = DiskRecord(item, verifying: bytes) { return body(record) }
            shard(item.hash).pointee.discard(unreadable: item, isMissing: false, now: now)
            return nil
        }
    }

    /// Reads the record of a hash at once. Nil if it is not on disk, or unreadable.
    @discardableResult
    func withRecord<Result>(_ hash: UInt64, _ body: (DiskRecord) -> Result?) -> Result? {
        diskItem(hash).flatMap { finishRead(of: $0, bytes(of: $0), body) }
    }

    /// A key's item in either tier. It does not count as a read.
    func entry(_ key: [UInt8]) -> Entry? {
        let hash = key.withUnsafeBytes(store.hash)
        guard shard(hash).pointee.isOnDisk(hash: hash, now: now) else {
            return peek(key, in: shard(hash).pointee, hash: hash, now: now).flatMap { $0.isTombstone ? nil : $0 }
        }
        let entry = withRecord(hash) { shard(hash).pointee.item(in: $0, now: now).map { Entry($0) } }
        return entry?.key == key ? entry : nil
    }

    // MARK: Restarts

    /// Continues from an image in a new process.
    ///
    /// - Parameters:
    ///   - shards: copies the items into a store of so many shards.
    ///   - bytesMax: limits that copy, of which only so much is kept.
    ///   - between: runs while no process has the file.
    func restart(
        _ next: StoreConfiguration? = nil,
        copyingTo shards: Int? = nil,
        bytesMax: Int? = nil,
        between: () -> Void = {}
    ) throws {
        var (image, memory, next) = (try store.image.encodedAndDecoded(), store.memory, next ?? configuration)
        disk.stopWriter()
        between()
        if let shards {
            memory = KeptMemory()
            image = try image.copy(
                from: store.memory,
                to: memory,
                next,
                shardCount: shards,
                bytesMax: bytesMax,
                now: now,
                hash: store.hash
            )
            if let bytesMax { memory.discard(min(bytesMax, memory.byteCount)..<memory.byteCount) }
        }
        log = nextLog(next.disk ?? log.configuration)
        start(next, shards: image.layout.shardCount, memory, image)
    }

    /// Starts a new process from the file alone. Returns the label that was found.
    @discardableResult
    func crash(as owner: NodeID = TieredStore.owner) -> DiskLabel? {
        disk.stopWriter()
        log = nextLog(log.configuration, owner: owner)
        let memory = KeptMemory()
        let found = StoreImage.recover(from: log, to: memory, configuration, shardCount: store.count, hash: store.hash)
        start(configuration, shards: store.count, memory, found?.image)
        return found?.label
    }

    private func nextLog(_ settings: DiskConfiguration, owner: NodeID = TieredStore.owner) -> DiskLog {
        seed += 1
        return DiskLog(settings, owner: owner, seed: seed, host: disk, rules: rules)
    }

    private func start(_ configuration: StoreConfiguration, shards: Int, _ memory: KeptMemory, _ image: StoreImage?) {
        let (old, log) = (store, configuration.disk == nil ? nil : log)
        store = TestStore(configuration, shards: shards, memory: memory, image: image, disk: log, hash: old.hash)
        (store.time, store.version) = (old.time, old.version)
        enable()
    }
}
