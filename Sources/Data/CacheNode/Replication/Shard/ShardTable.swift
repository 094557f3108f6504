package import CacheStore
package import ClusterCore
import SliceTable

/// The interface to the shell's locks, one for each shard. Only the `PoolLock` and those of `OpenMisses`, `KeptDeletes` and
/// `HolderBook` are taken under them. A node on one thread has none.
package protocol ShardLocks: AnyObject, Sendable {
    func lock(_ shard: Int)
    func unlock(_ shard: Int)
    /// Yields to the threads that wait for this lock, which the caller does not hold.
    func admitWaiters(_ shard: Int)
}

/// All shards of a node, at stable addresses.
///
/// Sendable although its shards are mutable: whoever touches shard `i` holds lock `i` (`withShard` and `lock` are the
/// only ways to one), or is alone in the process because `locks` is nil.
package final class ShardTable: @unchecked Sendable {
    package let count: Int
    let reads: ReadPlace
    /// Nil without a disk tier.
    package let disk: DiskLog?
    package let holders: HolderBook
    /// A slice's number shifted by this is its shard's.
    private let sliceShift: Int
    private let memory: UnsafeMutableRawPointer
    private let locks: (any ShardLocks)?

    private let store: StoreConfiguration
    private let configuration: ReplicationConfiguration
    private let poolLock: (any PoolLock)?
    /// From `fill` until `checkpoint`. Only the thread that calls those uses it.
    private var pool: SegmentPool?
    /// The applied index of the checkpoint that the shards continue from; 0 if they started empty. Only `fill` sets it.
    private(set) var restoredIndex: UInt64 = 0

    /// `count` is a power of two.
    ///
    /// - Parameter kept: a checkpoint of `count` shards, whose arena `source` returns; and the present time.
    package convenience init(
        count: Int,
        store: StoreConfiguration,
        memory source: any MemorySource = HeapMemory(),
        kept: (checkpoint: StoreCheckpoint, now: Instant)? = nil,
        disk: DiskLog? = nil,
        configuration: ReplicationConfiguration,
        locks: (any ShardLocks)?
    ) {
        self.init(unfilled: count, store: store, configuration: configuration, locks: locks, disk: disk)
        fill(from: source) { kept }
    }

    /// A table without shards. `fill` must follow.
    package init(
        unfilled count: Int,
        store: StoreConfiguration,
        configuration: ReplicationConfiguration,
        locks: (any ShardLocks)?,
        poolLock: (any PoolLock)? = nil,
        holderLock: (any HolderLock)? = nil,
        disk: DiskLog? = nil
    ) {
        precondition(count > 0 && count & (count - 1) == 0 && count <= Slice.count, "\(count) shards")
        self.count = count
        self.store = store
        self.configuration = configuration
        reads = configuration.reads
        sliceShift = (Slice.count / count).trailingZeroBitCount
        self.locks = locks
        self.poolLock = poolLock
        self.disk = disk
        holders = HolderBook(configuration, lock: holderLock)
        memory = .allocate(byteCount: count * Self.strideBytes, alignment: Self.lineBytes)
    }

    /// Creates the shards. This is the only call that holds several of their locks.
    ///
    /// - Parameter whenLocked: returns the checkpoint to continue from, if there is one. From its call on, other threads may
    ///   use the table, and wait until the shards exist.
    package func fill(
        from source: any MemorySource,
        whenLocked: () -> (checkpoint: StoreCheckpoint, now: Instant)?
    ) {
        for index in 0..<count { locks?.lock(index) }
        defer { for index in 0..<count { locks?.unlock(index) } }
        let kept = whenLocked()
        restoredIndex = kept?.checkpoint.origin.appliedIndex ?? 0
        let (size, image) = (Slice.count / count, kept?.checkpoint.image)
        let pool = SegmentPool(store, shardCount: count, memory: source, image: image, lock: poolLock, disk: disk)
        self.pool = pool
        for index in 0..<count {
            let store = Shard(slices: (index * size)..<((index + 1) * size), number: index, of: pool, image: image)
            (memory + index * Self.strideBytes).bindMemory(to: ShardPlane.self, capacity: 1)
                .initialize(to: ShardPlane(store: store, configuration: configuration, holders: holders))
        }
        guard let (checkpoint, now) = kept else { return }
        let origin = checkpoint.origin
        if !origin.isRecovered { restore(checkpoint.parts, now: now) }
        for (index, table) in checkpoint.removals.enumerated() {
            // A table that cannot be read only costs the reasons of misses.
            try? ByteReader.read(table) { reader throws(MalformedBytes) in
                try shard(index).pointee.store.removals.restore(&reader)
            }
        }
        for index in 0..<count where origin.isRecovered { shard(index).pointee.store.markUnconfirmed() }
        for (slice, count) in checkpoint.unsavedCounts.enumerated() where count > 0 {
            shard(index(of: slice)).pointee.store.noteUnsaved(count, of: slice)
        }
        for slice in 0..<Slice.count {
            if origin.isRecovered {
                shard(index(of: slice)).pointee.core.inherit(slice) { $0.markRecovered(configuration.rules) }
            } else if pool.hasLostDisk, disk != nil {
                // With an equal watermark, no resync would bring the lost items back. Without a disk they would not fit.
                shard(index(of: slice)).pointee.core.inherit(slice) {
                    $0.keeper.stopCounting(as: origin.nodeGeneration)
                }
            }
        }
    }

    /// There are more or fewer parts than shards if the items were copied into a new store.
    private func restore(_ parts: [[UInt8]], now: Instant) {
        let size = Slice.count / parts.count
        for (number, part) in parts.enumerated() {
            let slices = (number * size)..<((number + 1) * size)
            for index in index(of: slices.lowerBound)...index(of: slices.upperBound - 1) {
                do throws(MalformedBytes) {
                    try ByteReader.read(part) { reader throws(MalformedBytes) in
                        try shard(index).pointee.restore(slices, from: &reader, now: now)
                    }
                } catch {
                    preconditionFailure("part \(number) of the checkpoint has a valid checksum and cannot be read")
                }
            }
        }
    }

    /// Makes a checkpoint and returns the arena to its source. The shards are empty and serve nothing afterwards.
    func checkpoint(_ origin: StoreCheckpoint.Origin, _ turn: inout Turn) -> StoreCheckpoint {
        guard let pool = pool.take() else { preconditionFailure("the shards have made their checkpoint already") }
        let size = Slice.count / count
        let small = StoreConfiguration(memoryBytes: size * MemoryLayout<CacheStore.SliceRow>.stride + 128 << 10)
        var removals: [[UInt8]] = []
        let shards = (0..<count).map { index in
            var spare = Shard(slices: (index * size)..<((index + 1) * size), configuration: small)
            let made = step(index) { $0.checkpoint(exchanging: &spare, &turn) }
            removals.append(spare.removals.image(bytesMax: Self.keptRemovalBytesMax / count))
            return made
        }
        return StoreCheckpoint(
            origin: origin,
            image: StoreImage(of: pool, shards: shards.map(\.image)),
            parts: shards.map(\.part),
            removals: removals
        )
    }

    /// Runs a round of the `MemoryBalancer` and the `Recompressor`, and returns whether the next one should follow soon.
    func balanceMemory(now: Now) -> Bool {
        guard let pool else { return false }
        let hasRecompressed = Recompressor(pool).step(now: now) { index, body in step(index) { body(&$0.store) } }
        let isBalancing = MemoryBalancer(pool).balance(now: now) { index, body in step(index) { body(&$0.store) } }
        return isBalancing || hasRecompressed
    }

    /// Nil without a disk. Only for the thread that has called `fill`.
    func makeDiskWork() -> DiskWork? {
        guard let disk, let pool, let cleaner = DiskCleaner(pool) else { return nil }
        return DiskWork(disk, cleaner: cleaner)
    }

    /// See `SegmentPool.yieldMemory`. Only for the thread that has called `fill`.
    package func yieldMemory() -> Bool { pool?.yieldMemory() ?? false }

    /// See `SegmentPool.progress`; nil after the checkpoint. Only for the thread that has called `fill`.
    package var arenaProgress: (touchedBytes: Int, limitBytes: Int)? { pool?.progress }

    deinit {
        for index in 0..<count { shard(index).deinitialize(count: 1) }
        memory.deallocate()
    }

    /// A checkpoint is copied several times, beside the store's memory.
    private static let keptRemovalBytesMax = 16 << 20
    /// Two cache lines, because the CPU fetches them in pairs.
    private static let lineBytes = 128
    /// Each shard starts on its own cache lines, which prevents false sharing between neighbouring shards.
    private static var strideBytes: Int {
        (MemoryLayout<ShardPlane>.stride + lineBytes - 1) / lineBytes * lineBytes
    }

    @inline(__always)
    private func shard(_ index: Int) -> UnsafeMutablePointer<ShardPlane> {
        (memory + index &* Self.strideBytes).assumingMemoryBound(to: ShardPlane.self)
    }

    /// The shard that a slice is in.
    package func index(of slice: Int) -> Int { slice &>> sliceShift }

    /// Locks a shard; `unlock` must follow in the same call.
    package func lock(_ index: Int) -> UnsafeMutablePointer<ShardPlane> {
        locks?.lock(index)
        return shard(index)
    }

    package func unlock(_ index: Int) {
        locks?.unlock(index)
    }

    func unlock(_ index: Int, admitsWaiters: Bool) {
        unlock(index)
        if admitsWaiters { locks?.admitWaiters(index) }
    }

    /// Runs `body` on a shard under its lock.
    package func withShard<Result>(_ index: Int, _ body: (inout ShardPlane) -> Result) -> Result {
        let shard = lock(index)
        defer { unlock(index) }
        return body(&shard.pointee)
    }

    /// Runs `body` on every shard, one lock at a time.
    package func withEach(_ body: (inout ShardPlane) -> Void) {
        for index in 0..<count { withShard(index, body) }
    }

    /// `withShard` for one of many steps of background work. Workers that wait for the shard get it afterwards.
    func step<Result>(_ index: Int, _ body: (inout ShardPlane) -> Result) -> Result {
        let shard = lock(index)
        defer { unlock(index, admitsWaiters: true) }
        return body(&shard.pointee)
    }

    /// The items and bytes that a tenant has in all shards.
    package func share(of tenant: UInt32) -> TenantShare {
        var share = TenantShare()
        withEach { share.add($0.store.tenantShares[tenant] ?? TenantShare()) }
        return share
    }

    /// How many tenants can have a dictionary. All shards have the same limit.
    var dictionariesMax: Int { withShard(0) { $0.store.statistics.compression.dictionariesMax } }

    package func storeStatistics() -> StoreStatistics {
        var statistics = StoreStatistics()
        withEach { statistics.add($0.store.statistics) }
        return statistics
    }
}
