/// A range of hashes, and where its slots are. Images store its bytes.
struct Page: BitwiseCopyable, Sendable {
    /// A bit for each bucket that has spilled into the next one.
    var spilledLow: UInt64 = 0
    var spilledHigh: UInt64 = 0
    /// The page's number among all of its depth.
    var prefix: UInt32
    /// Slots in use.
    var count: UInt16 = 0
    /// How many top bits of the hash all its items share.
    var depth: UInt8
    var extentCount: UInt8 = 0
    /// Slots that were emptied since the spill bits were last rebuilt.
    var stale: UInt16 = 0
    private var unused: UInt16 = 0
    /// The numbers of the extents, in KiB through the shard's segments.
    var extents: (UInt32, UInt32, UInt32, UInt32, UInt32, UInt32, UInt32) = (0, 0, 0, 0, 0, 0, 0)

    init(prefix: UInt32, depth: UInt8) {
        self.prefix = prefix
        self.depth = depth
    }

    static let extentsMax = 7
    static let extentsOffset = 28

    var bucketCount: Int { Int(extentCount) &* HashIndex.extentBuckets }
    var slotCount: Int { bucketCount &* HashIndex.bucketSlots }
    /// The count at which the page grows: seven eighths of its slots.
    var growsAt: Int { slotCount &- slotCount / 8 }
    var hasSpilled: Bool { spilledLow | spilledHigh != 0 }

    /// The position at which the page begins, and that of the next page; the latter is 0 after the last one.
    var range: (start: UInt64, end: UInt64) {
        let shift = UInt64(64 &- Int(depth))
        return (UInt64(prefix) &<< shift, (UInt64(prefix) &+ 1) &<< shift)
    }
}

typealias PagePointer = UnsafeMutablePointer<Page>

extension UnsafeMutablePointer where Pointee == Page {
    @inline(__always)
    func extent(_ index: Int) -> UInt32 {
        UnsafeRawPointer(self).load(fromByteOffset: Page.extentsOffset &+ index &* 4, as: UInt32.self)
    }

    @inline(__always)
    func setExtent(_ index: Int, _ extent: UInt32) {
        UnsafeMutableRawPointer(self).storeBytes(
            of: extent,
            toByteOffset: Page.extentsOffset &+ index &* 4,
            as: UInt32.self
        )
    }

    @inline(__always)
    func isSpilled(_ bucket: Int) -> Bool {
        // The two words are adjacent at the page's start. Indexing them avoids an unpredictable branch.
        let word = UnsafeRawPointer(self).load(fromByteOffset: (bucket &>> 6) &* 8, as: UInt64.self)
        return word &>> UInt64(bucket & 63) & 1 != 0
    }

    @inline(__always)
    func markSpilled(_ bucket: Int) {
        if bucket < 64 {
            pointee.spilledLow |= 1 &<< UInt64(bucket)
        } else {
            pointee.spilledHigh |= 1 &<< UInt64(bucket &- 64)
        }
    }
}
