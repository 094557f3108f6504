import ClusterCore

@testable import CacheStore

/// Like a memfd, it keeps its content for the next store.
final class KeptMemory: MemorySource, ArenaReader, @unchecked Sendable {
    private var region = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    /// The size that is left after `trim`.
    private(set) var byteCount = 0

    deinit { HeapMemory().release(region) }

    func allocate(byteCount: Int) -> UnsafeMutableRawBufferPointer {
        if byteCount > region.count {
            let old = exchange(&region, with: HeapMemory().allocate(byteCount: byteCount))
            region.copyMemory(from: UnsafeRawBufferPointer(old))
            HeapMemory().release(old)
        }
        self.byteCount = max(self.byteCount, byteCount)
        return .init(rebasing: region[..<byteCount])
    }

    func release(_ region: UnsafeMutableRawBufferPointer) {}

    func trim(to byteCount: Int) -> Bool {
        discard(byteCount..<self.byteCount)
        self.byteCount = byteCount
        return true
    }

    func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) {
        bytes.copyMemory(from: .init(rebasing: region[offset..<(offset + bytes.count)]))
    }

    func discard(_ range: Range<Int>) {
        UnsafeMutableRawBufferPointer(rebasing: region[range]).initializeMemory(as: UInt8.self, repeating: 0xff)
    }
}

extension StoreImage {
    /// The image as the next process reads it.
    func encodedAndDecoded() throws -> StoreImage {
        var buffer = ByteBuffer()
        append(to: &buffer)
        return try ByteReader.read(buffer.array(), StoreImage.init)
    }
}

/// All shards of a node, with a clock.
final class TestStore {
    final class CountingLock: PoolLock, @unchecked Sendable {
        private(set) var count = 0
        func lock() { count += 1 }
        func unlock() {}
    }

    /// A key of eight bytes or more begins with its hash.
    static let literalHash: @Sendable (UnsafeRawBufferPointer) -> UInt64 = { $0.loadUnaligned(as: UInt64.self) }

    let pool: SegmentPool
    let memory: KeptMemory
    let lock = CountingLock()
    let shards: UnsafeMutablePointer<Shard>
    let hash: @Sendable (UnsafeRawBufferPointer) -> UInt64
    var time: UInt64 = 1_000_000_000
    var version: UInt64 = 0
    var count: Int { pool.layout.shardCount }
    var now: Now { at(time) }

    init(
        _ configuration: StoreConfiguration,
        shards count: Int,
        memory: KeptMemory = KeptMemory(),
        image: StoreImage? = nil,
        disk: DiskLog? = nil,
        hash: @escaping @Sendable (UnsafeRawBufferPointer) -> UInt64 = literalHash
    ) {
        (self.memory, self.hash) = (memory, hash)
        pool = SegmentPool(configuration, shardCount: count, memory: memory, image: image, lock: lock, disk: disk)
        shards = .allocate(capacity: count)
        for number in 0..<count {
            let slices = (number * Slice.count / count)..<((number + 1) * Slice.count / count)
            (shards + number).initialize(to: Shard(slices: slices, number: number, of: pool, image: image, hash: hash))
        }
    }

    deinit {
        shards.deinitialize(count: count)
        shards.deallocate()
    }

    func shard(of slice: Int) -> UnsafeMutablePointer<Shard> { shards + slice * count / Slice.count }

    var statistics: StoreStatistics {
        var sum = StoreStatistics()
        for number in 0..<count { sum.add(shards[number].statistics) }
        return sum
    }

    var image: StoreImage { StoreImage(of: pool, shards: (0..<count).map { shards[$0].image }) }

    /// The store of the next process. This one must not be used afterwards.
    func restarted(_ configuration: StoreConfiguration, shards count: Int) throws -> TestStore {
        var (image, memory) = (try image.encodedAndDecoded(), memory)
        if !image.layout.suits(configuration) {
            memory = KeptMemory()
            image = try image.copy(
                from: self.memory,
                to: memory,
                configuration,
                shardCount: count,
                now: now,
                hash: hash
            )
        }
        let next = TestStore(configuration, shards: image.layout.shardCount, memory: memory, image: image, hash: hash)
        (next.time, next.version) = (time, version)
        return next
    }

    func nextVersion() -> UInt64 {
        version = max(version + 1, time << 16)
        return version
    }

    /// Lets 10 ms pass, and does the background work. Returns whether the balancer has more to do.
    @discardableResult
    func tick() -> Bool {
        time += 10
        for number in 0..<count { shards[number].advance(now: now, budget: 256) }
        return MemoryBalancer(pool).balance(now: now) { number, body in body(&shards[number]) }
    }

    /// A hash in one of the slices.
    static func hash(_ number: Int, in slices: [Int]) -> UInt64 {
        UInt64(slices[number % slices.count]) << Slice.placeBits | KeyHash.mix(UInt64(number) + 1) >> Slice.bits
    }

    /// Stores a value under the key of a `literalHash`.
    @discardableResult
    func set(_ hash: UInt64, _ value: [UInt8]) -> Bool {
        let version = nextVersion()
        return withUnsafeBytes(of: hash) { key in
            value.withUnsafeBytes { value in
                let item = ItemView(key: key, value: value, version: version, unique: version, hash: hash)
                return shard(of: Slice.index(of: hash)).pointee.put(item, now: now)
            }
        }
    }

    func has(_ hash: UInt64) -> Bool { shard(of: Slice.index(of: hash)).pointee.hasItem(hash: hash, now: now) }

    func faults() -> [String] {
        var faults: [String] = []
        var blocks: [UInt32] = []
        for number in 0..<count {
            faults += shards[number].faults()
            let segments = shards[number].items.segments
            blocks += (0..<segments.rowCount).map { segments.rows[$0].block }.filter { $0 != SegmentTable.none }
        }
        if Set(blocks).count != blocks.count { faults.append("two segments share a block") }
        if let last = blocks.max(), pool.layout.offset(of: Int(last) + 1) > memory.byteCount {
            faults.append("block \(last) is beyond the arena")
        }
        return faults + diskFaults()
    }
}
