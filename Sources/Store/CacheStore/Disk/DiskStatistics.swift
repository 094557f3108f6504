/// What a `DiskLog` holds, and what has happened to it in this process. `StoreStatistics` counts its items.
public struct DiskStatistics: Hashable, Sendable {
    public enum State: Sendable {
        /// The tier accepts no items: the process has just begun, or is about to end.
        case waiting
        case working
        /// The tier has made no progress for a second. Writers are no longer throttled, and items are evicted.
        case stalled
        /// The same because the last write has failed.
        case failing
    }

    public enum Start: Sendable {
        case blank
        /// The tier started with the items of a checkpoint.
        case continued
        /// The tier started with the items that the file's summaries name.
        case recovered
        /// A checkpoint had items on a disk, and the file did not match it.
        case discarded
    }

    public var state = State.waiting
    public var start = Start.blank
    public var sizeBytes = 0
    /// The bytes of the regions in use, and of the records in them that have a stub.
    public var usedBytes = 0
    public var liveBytes = 0
    /// Bytes that wait to be written.
    public var bufferedBytes = 0
    /// All that has reached the file, with summaries and padding.
    public var writtenBytes: UInt64 = 0
    /// The time that the device has spent on writes and syncs.
    public var writeNanoseconds: UInt64 = 0
    /// Whether a write is in flight. Its time counts only when it ends.
    public var isWriting = false
    /// Records by why they were appended: for a write, for a resync, or to free their region.
    public var demotedBytes: UInt64 = 0
    public var resyncBytes: UInt64 = 0
    public var copiedBytes: UInt64 = 0
    public var writeErrors: UInt64 = 0
    /// Regions that the cleaner has emptied, and those whose items it gave up after an unreadable summary or a failed sync.
    public var cleanedRegions: UInt64 = 0
    public var lostRegions: UInt64 = 0
    /// Regions that the cleaner has passed over, because most of their items were read.
    public var skippedRegions: UInt64 = 0
    /// The memory that stubs and their slots take, what they may take, and the regions that were cleaned for that limit.
    public var indexBytes = 0
    public var indexBytesMax = 0
    public var fullIndexRegions: UInt64 = 0
    /// Items that were evicted because of the write budget, because the buffer or the file had no room, or for their size.
    public var budgetRefusals: UInt64 = 0
    public var fullRefusals: UInt64 = 0
    public var sizeRefusals: UInt64 = 0
    /// Nil without a write budget.
    public var budgetLeftBytes: Int?
    /// The age of the oldest region in use.
    public var oldestMilliseconds: UInt64 = 0

    public init() {}

    /// Whether the index has reached its limit, and is still near it.
    public var isIndexFull: Bool { fullIndexRegions > 0 && indexBytes >= indexBytesMax / 4 * 3 }
}
