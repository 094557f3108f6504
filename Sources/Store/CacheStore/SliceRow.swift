import ClusterCore

/// What a shard knows of one slice as a whole: fencing and counts. The caller may read and write it, except `count`,
/// `tombstones`, `bytes` and `isSweepPending`, which the shard keeps. Images store its bytes.
public struct SliceRow: BitwiseCopyable, Sendable {
    /// The highest version ever seen here, flushes included.
    public var newest: UInt64 = 0
    /// Versions up to here may have been deleted without a trace: what returns from elsewhere must be above it.
    public var floor: UInt64 = 0
    /// Items of this version or below are dead.
    public var flushVersion: UInt64 = 0
    /// A delayed flush takes the versions up to this time, in Unix milliseconds; 0 is none.
    public var flushAt: UInt64 = 0
    /// When the delayed flush is due. It is earlier than `flushAt` if the slice's versions are ahead of the clock.
    public internal(set) var flushDeadline: UInt64 = 0
    /// Bytes that live items take in the segments or on disk.
    public internal(set) var bytes: UInt64 = 0
    /// Live items; expired and flushed ones count until they are swept.
    public internal(set) var count: UInt32 = 0
    /// Tombstones.
    public internal(set) var tombstones: UInt32 = 0
    /// While true, age alone does not drop the slice's tombstones, only the caps do.
    public var tombstonesHeld = false
    /// A flush has killed items that are not yet swept.
    var isSweepPending = false
    /// Padding would put arbitrary bytes into images. Those of releases have them here, so these two must stay unused.
    private var unused16: UInt16 = 0
    private var unused32: UInt32 = 0

    public init() {}

    /// Whether a delayed flush is due: its deadline has passed, or a later version shows that it was due at an earlier
    /// primary whose clock is ahead. Otherwise an old item that is modified from then on would survive the flush.
    @inline(__always)
    func isFlushDue(now: Now) -> Bool {
        flushAt != 0 && (now.unixMilliseconds >= flushDeadline || newest >> 16 >= flushAt)
    }

    /// `flushVersion`, with a delayed flush that is due counted in.
    @inline(__always)
    func flushVersion(now: Now) -> UInt64 {
        isFlushDue(now: now) ? max(flushVersion, flushAt << 16) : flushVersion
    }
}
