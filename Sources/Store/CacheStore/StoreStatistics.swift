public import ClusterCore

/// What a shard holds now and what has happened in it since it was made. Shards add up.
public struct StoreStatistics: Counts, Hashable {
    /// Live items, those that expired or were flushed but are not yet swept included.
    public var items = 0
    /// Bytes that these items take in the segments, without stubs.
    public var bytes = 0
    /// The items that are on disk, the bytes of their records there, and of their stubs in the segments.
    public var diskItems = 0
    public var diskBytes = 0
    public var stubBytes = 0
    /// Bytes of everything that is in use: segments, index, rows, ghosts.
    public var memoryUsedBytes = 0
    /// Bytes of the index that pages have.
    public var indexBytes = 0
    /// Bytes of segments in use that hold neither items nor tombstones: what died and is not cleaned yet, and the ends
    /// of open segments.
    public var deadBytes = 0
    /// Tombstones held.
    public var tombstones = 0
    /// Bytes that these tombstones take in the segments.
    public var tombstoneBytes = 0
    /// Stores since the start, overwrites included.
    public var totalItems: UInt64 = 0
    /// Live items dropped for want of memory.
    public var evictions: UInt64 = 0
    /// Evicted items that were never read.
    public var evictedUnfetched: UInt64 = 0
    /// Evicted items by how long ago they had been written: up to each of `evictedAgeBounds`, those of lower ones included.
    public var evictedAges = SIMD8<UInt64>.zero
    /// The sum of the evicted items' ages.
    public var evictedMilliseconds: UInt64 = 0
    /// Expired items whose memory was taken back.
    public var reclaimed: UInt64 = 0
    /// Expired items that were never read.
    public var expiredUnfetched: UInt64 = 0
    /// Flushed items whose memory was taken back.
    public var flushed: UInt64 = 0
    /// Reads that found an expired or flushed item whose memory was not taken back yet.
    public var expiredReads: UInt64 = 0
    public var flushedReads: UInt64 = 0
    /// Tombstones that a cap dropped early, each raising the floor of its slice.
    public var floorRaises: UInt64 = 0

    /// Items that went to the disk, and that returned to memory.
    public var demotions: UInt64 = 0
    public var promotions: UInt64 = 0
    /// Reads that were answered from a disk record.
    public var diskHits: UInt64 = 0
    /// The part of `evictions` that was on disk.
    public var diskEvictions: UInt64 = 0
    /// Items whose record was damaged.
    public var unreadableItems: UInt64 = 0
    /// Items that kept their stub without a record, and those that another node has supplied again.
    public var lostItems: UInt64 = 0
    public var repairedItems: UInt64 = 0

    /// Bytes of items that cleaning has moved.
    public var movedBytes: UInt64 = 0
    /// Bytes of segments that were cleaned for other shards, or because the memory was reduced.
    public var surrenderedBytes: UInt64 = 0
    /// Access hints that were dropped because too many were waiting to be sent.
    public var accessesDropped: UInt64 = 0
    /// Evictions that were not recorded for other nodes, because too many were waiting.
    public var evictionsUnreported: UInt64 = 0
    /// Bytes of the segments in the small pool.
    public var smallPoolBytes = 0
    public var compression = CompressionStatistics()

    /// The upper bounds of the age buckets, in milliseconds. The last bucket is unbounded.
    public static var evictedAgeBounds: SIMD8<UInt64> {
        SIMD8(1000, 10_000, 60_000, 300_000, 1_800_000, 3_600_000, 86_400_000, .max)
    }

    public init() {}

    mutating func countEviction(of record: Record, now: Now) {
        evictions &+= 1
        if record.isStub { diskEvictions &+= 1 } else if !record.isFetched { evictedUnfetched &+= 1 }
        let age = record.ageMilliseconds(now)
        evictedAges.replace(with: evictedAges &+ 1, where: Self.evictedAgeBounds .>= age)
        evictedMilliseconds &+= age
    }
}

extension Record {
    /// How long ago it was written. A version begins with that time, by a clock that may be ahead of this one.
    func ageMilliseconds(_ now: Now) -> UInt64 { now.unixMilliseconds - min(now.unixMilliseconds, version >> 16) }
}
