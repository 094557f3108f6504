public import ClusterCore

/// The shell's lock around a `SegmentPool`. It may be taken while a shard's lock is held, and is a leaf.
public protocol PoolLock: AnyObject, Sendable {
    func lock()
    func unlock()
}

/// The memory of a node's store. Shards borrow blocks of it for their segments, and return those that they do not need.
///
/// Sendable because its mutable state is used under `lock` only, or by one thread if there is none.
public final class SegmentPool: @unchecked Sendable {
    /// Why a shard asks for blocks.
    enum Need {
        /// The shard has few free segments, and could clean one instead.
        case convenient
        /// The shard would have to evict.
        case urgent
    }

    /// The last part in this many of the blocks is lent only to shards that would otherwise evict.
    static let scarceShare = 32

    public let layout: StoreLayout
    let configuration: StoreConfiguration
    /// The most blocks that all shards together may have, and what that is per shard at the start. Only the balancer's thread
    /// reads `capacity` without the lock.
    private(set) var capacity: Int
    let evenShare: Int
    /// It is less than `capacity` while the items of an image take the memory of the removal tables; see `settle`.
    private let settledCapacity: Int
    /// The capacity after `yieldMemory`, and the blocks that it has given up.
    private let yieldedCapacity: Int
    private(set) var yieldedCount = 0
    /// The number of blocks that are reserved for each shard, so that it can always store the largest value.
    let guaranteed: Int
    /// Each shard's part of the tables that count towards the memory limit.
    let tableBytes: Int
    /// The log to which the shards demote their items.
    let disk: DiskLog?
    /// The offset up to which the file has the image's records. The shards discard the stubs that point further.
    let keptDiskBytes: Int
    /// Whether there are such stubs.
    public let hasLostDisk: Bool

    private let source: any MemorySource
    private let arena: UnsafeMutableRawBufferPointer
    private let ghosts: UnsafeMutableRawBufferPointer
    private let removals: UnsafeMutableRawBufferPointer
    private let lock: (any PoolLock)?

    /// Blocks by shard.
    private var lent: [Int]
    /// `capacity`, less the blocks that are lent or guaranteed. Negative after the memory was reduced.
    private var spare: Int
    /// The number of spare blocks that are reserved for the shards in `isFavored`.
    private var setAside = 0
    private var isFavored: [Bool]
    /// Blocks that were returned. They are lent first, so that memory is touched only when it is needed.
    private var returned: [UInt32] = []
    /// Blocks that this process has never lent, the lowest last.
    private var unused: [Range<UInt32>] = []
    private var frontier = 0
    /// Lent blocks that lie beyond `capacity`, because the arena was larger.
    private var outsideCount = 0
    private var isTrimmed: Bool

    /// A configuration that `validate` refuses is a fault of the caller.
    ///
    /// - Parameters:
    ///   - sliceCount: of all shards together.
    ///   - image: describes the arena that `memory` returns; nil if that is blank.
    public init(
        _ configuration: StoreConfiguration,
        shardCount: Int,
        sliceCount: Int = Slice.count,
        memory: any MemorySource = HeapMemory(),
        image: StoreImage? = nil,
        lock: (any PoolLock)? = nil,
        disk: DiskLog? = nil
    ) {
        do throws(StoreConfigurationError) {
            try configuration.validate(sliceCount: sliceCount, shardCount: shardCount)
        } catch {
            preconditionFailure("a store needs a valid configuration: \(error.message)")
        }
        let layout = image?.layout ?? StoreLayout(memoryBytes: configuration.memoryBytes, shardCount: shardCount)
        precondition(layout.shardCount == shardCount, "an image of \(layout.shardCount) shards for \(shardCount)")
        let lent = image?.shards.map(\.segments.count) ?? Array(repeating: 0, count: shardCount)
        var capacity = max(
            configuration.blockCount(layout, sliceCount: sliceCount),
            shardCount * StoreLayout.segmentsMin
        )
        let guaranteed = min(
            capacity / shardCount,
            max(
                StoreLayout.segmentsMin,
                layout.segmentCount(valueBytes: configuration.itemBytesMax) + Cleaner.lowWater + 2
            )
        )
        let allowed = capacity
        if let image, image.memoryBytes == configuration.memoryBytes {
            // With the same memory all items stay, even if more of it is withheld now.
            let needed = lent.reduce(0) { $0 + max($1 + Cleaner.lowWater, guaranteed) }
            capacity = max(capacity, min(needed, image.capacity))
        }
        (self.layout, self.configuration, self.capacity, self.guaranteed) = (
            layout, configuration, capacity, guaranteed
        )
        let removalBytes = shardCount * configuration.removalBytes(shardCount: shardCount)
        settledCapacity = max(allowed, capacity - removalBytes / layout.segmentBytes - 1)
        yieldedCapacity = allowed - (configuration.yieldedBytes + layout.segmentBytes - 1) / layout.segmentBytes
        (self.lent, self.lock, source) = (lent, lock, memory)
        self.disk = disk
        let continued = disk?.begin(from: image?.disk) == true ? disk?.configuration : nil
        keptDiskBytes = continued?.fileBytes ?? 0
        hasLostDisk = image?.disk?.regions.dropFirst(continued?.regionCount ?? 0).contains { $0.liveBytes > 0 } == true
        evenShare = capacity / shardCount
        tableBytes = configuration.tableBytes(layout, sliceCount: sliceCount) / shardCount
        spare = capacity - lent.reduce(0) { $0 + max($1, guaranteed) }
        isFavored = Array(repeating: false, count: shardCount)
        isTrimmed = image == nil
        let blocks = image?.blocks ?? []
        arena = memory.allocate(byteCount: layout.offset(of: max(capacity, blocks.last.map { Int($0) + 1 } ?? 0)))
        ghosts = memory.privateMemory.allocate(byteCount: shardCount * configuration.ghostBytes(shardCount: shardCount))
        removals = memory.privateMemory.allocate(byteCount: removalBytes)
        var end = UInt32(capacity)
        for block in blocks.reversed() {
            guard block < end else {
                outsideCount += 1
                continue
            }
            if block + 1 < end { unused.append((block + 1)..<end) }
            end = block
        }
        if end > 0 { unused.append(0..<end) }
        // The previous process had yielded, and a full store would take that memory back with its first writes.
        if let image, configuration.yieldedBytes > 0, image.capacity <= yieldedCapacity {
            giveUpBlocks(keepingSpare: 0)
        }
    }

    deinit {
        source.release(arena)
        source.privateMemory.release(ghosts)
        source.privateMemory.release(removals)
    }

    var firstBlock: UnsafeMutableRawPointer {
        guard let start = arena.baseAddress else { preconditionFailure("the arena is empty") }
        return start + layout.firstOffset
    }

    func ghostTable(of shard: Int) -> GhostTable {
        guard let start = ghosts.baseAddress else { preconditionFailure("there is no memory for ghosts") }
        let bytes = ghosts.count / layout.shardCount
        return GhostTable(memory: start + shard * bytes, setCount: bytes / GhostTable.setBytes)
    }

    func removalMemory(of shard: Int) -> UnsafeMutableRawBufferPointer {
        let bytes = removals.count / layout.shardCount
        return UnsafeMutableRawBufferPointer(rebasing: removals[(shard * bytes)..<((shard + 1) * bytes)])
    }

    private func locked<Result>(_ body: () -> Result) -> Result {
        lock?.lock()
        defer { lock?.unlock() }
        return body()
    }

    /// How far into the arena new blocks have been taken, and how far they may be.
    public var progress: (touchedBytes: Int, limitBytes: Int) {
        locked { (layout.offset(of: frontier), layout.offset(of: capacity)) }
    }

    // MARK: Lending

    /// Lends up to `count` blocks, or up to `batch` while there are plenty.
    ///
    /// - Returns: whether the remaining blocks are scarce.
    func lend(_ count: Int, batch: Int, to shard: Int, _ need: Need, _ take: (UInt32) -> Void) -> Bool {
        locked {
            let plenty = capacity / Self.scarceShare
            let kept = need == .convenient ? plenty : isFavored[shard] ? 0 : setAside
            for taken in 0..<max(count, batch) {
                let isGuaranteed = lent[shard] < guaranteed
                guard taken < count ? isGuaranteed || spare > kept : spare > plenty, let block = takeBlock() else {
                    break
                }
                if !isGuaranteed { spare -= 1 }
                lent[shard] += 1
                take(block)
            }
            return spare <= plenty
        }
    }

    /// Takes blocks back until `next` returns nil.
    func takeBack(from shard: Int, _ next: () -> UInt32?) {
        locked {
            while let block = next() {
                if lent[shard] > guaranteed { spare += 1 }
                lent[shard] -= 1
                if block < capacity { returned.append(block) } else { outsideCount -= 1 }
            }
        }
    }

    private func takeBlock() -> UInt32? {
        if let block = returned.popLast() { return block }
        guard let range = unused.popLast() else { return nil }
        if range.count > 1 { unused.append(range.dropFirst()) }
        frontier = Int(range.lowerBound) + 1
        return range.lowerBound
    }

    /// Keeps spare blocks for some shards.
    ///
    /// - Returns: the number of spare blocks, those included.
    func setAside(_ count: Int, for shards: [Bool]) -> Int {
        locked {
            (setAside, isFavored) = (count, shards)
            return spare
        }
    }

    // MARK: Leaving the end of a larger arena

    /// Makes room for the removal tables. A full store of release 0.6 has items in their place, and opens whole. So this waits
    /// until the store displaces items anyway.
    func settle() {
        guard capacity > settledCapacity else { return }
        locked { shrink(to: settledCapacity) }
    }

    /// Gives up `StoreConfiguration.yieldedBytes` for good, unless a shard would have to evict for that. Only for the
    /// balancer's thread.
    ///
    /// - Returns: whether the store now does without that memory.
    public func yieldMemory() -> Bool {
        // Shards evict for each other once the blocks are scarce.
        let kept = capacity / Self.scarceShare + layout.shardCount * Cleaner.lowWater
        if capacity > yieldedCapacity { locked { giveUpBlocks(keepingSpare: kept) } }
        return capacity <= yieldedCapacity
    }

    private func giveUpBlocks(keepingSpare kept: Int) {
        guard spare - (capacity - yieldedCapacity) >= kept else { return }
        yieldedCount = capacity - yieldedCapacity
        shrink(to: yieldedCapacity)
    }

    private func shrink(to smaller: Int) {
        let end = UInt32(smaller)
        let freeCount = returned.count { $0 >= end } + unused.reduce(0) { $0 + $1.clamped(to: end..<UInt32.max).count }
        returned.removeAll { $0 >= end }
        unused = unused.map { $0.clamped(to: 0..<end) }.filter { !$0.isEmpty }
        outsideCount += capacity - smaller - freeCount
        spare -= capacity - smaller
        (capacity, isTrimmed) = (smaller, false)
    }

    /// Whether more blocks are lent than the capacity allows.
    var isOverdrawn: Bool { locked { spare < 0 } }

    /// Whether lent blocks lie beyond the capacity, and there is room for them within it.
    var wantsRelocation: Bool { locked { outsideCount > 0 && spare >= 0 } }

    /// A block in exchange for one beyond the capacity.
    func exchangeBlock() -> UInt32? {
        locked {
            guard let block = takeBlock() else { return nil }
            outsideCount -= 1
            return block
        }
    }

    /// Returns a part of the arena beyond the capacity to the system. One thread calls it, and holds no lock.
    ///
    /// - Returns: whether all of that memory is returned.
    func trim() -> Bool {
        if !isTrimmed, locked({ outsideCount == 0 }) { isTrimmed = source.trim(to: layout.offset(of: capacity)) }
        return isTrimmed
    }
}
