/// A session's writes that are on their way to other nodes, and its flushes.
///
/// What follows on the same slice waits, so that a client sees its own writes in order even when a slice moves in between.
/// A write also waits for earlier reads of its slice, because a read may be repeated and must not return a later write.
struct WriteOrder: ~Copyable {
    private struct Bucket {
        var slice: UInt16 = 0
        var count: UInt16 = 0
    }

    private static let bucketCount = 1024

    /// Writes and flushes under way.
    private(set) var count = 0
    /// A bit for each of those writes, by its slice, until all have ended: most requests need not look at `buckets`.
    private var bits: UInt64 = 0
    /// Flushes under way: what comes after one must not be flushed by it.
    private var flushCount = 0
    /// The writes, by the low bits of their slice. Those whose bucket was in use for another slice are in `overflow`.
    private var buckets: [Bucket] = []
    private var overflow: [Int: Int] = [:]
    /// Pending reads, and a bit for each by its slice until all have ended.
    private(set) var readCount = 0
    private var readBits = SIMD4<UInt64>()
    /// Whether one of those reads may have gone to a replica. A read that goes straight to the primary could overtake it.
    private(set) var hasCopyReads = false

    /// Whether a read of the slice may be pending.
    @inline(__always)
    func isReading(_ slice: Int) -> Bool { readCount > 0 && readBits[slice &>> 6 & 3] &>> UInt64(slice) & 1 != 0 }

    @inline(__always)
    mutating func beganRead(_ slice: Int, mayReadCopy: Bool) {
        if readCount == 0 { (readBits, hasCopyReads) = (SIMD4(), false) }
        if mayReadCopy { hasCopyReads = true }
        readBits[slice &>> 6 & 3] |= 1 &<< UInt64(truncatingIfNeeded: slice)
        readCount &+= 1
    }

    @inline(__always)
    mutating func endedRead() { readCount &-= 1 }

    /// Whether a write to the slice is still on its way to another node, or a flush is.
    @inline(__always)
    func mustWait(for slice: Int) -> Bool {
        if count == 0 { return false }
        if flushCount > 0 { return true }
        guard bits &>> UInt64(slice) & 1 != 0 else { return false }
        return isInBucket(slice) || (!overflow.isEmpty && overflow[slice] != nil)
    }

    /// Whether a write that `mustWait` can do so in the router, because the end of an earlier write will wake it.
    var mayQueue: Bool { flushCount == 0 && count < UInt16.max }

    private func isInBucket(_ slice: Int) -> Bool {
        let bucket = buckets[slice & (Self.bucketCount - 1)]
        return bucket.count > 0 && bucket.slice == slice
    }

    mutating func began(_ slice: Int) {
        if buckets.isEmpty { buckets = Array(repeating: Bucket(), count: Self.bucketCount) }
        let index = slice & (Self.bucketCount - 1)
        if buckets[index].count == 0 || buckets[index].slice == slice {
            buckets[index] = Bucket(slice: UInt16(slice), count: buckets[index].count + 1)
        } else {
            overflow[slice, default: 0] += 1
        }
        if count == 0 { bits = 0 }
        bits |= 1 &<< UInt64(slice)
        count += 1
    }

    mutating func ended(_ slice: Int) {
        if isInBucket(slice) {
            buckets[slice & (Self.bucketCount - 1)].count -= 1
        } else if let others = overflow.removeValue(forKey: slice), others > 1 {
            overflow[slice] = others - 1
        }
        count -= 1
    }

    mutating func beganFlush() {
        flushCount += 1
        count += 1
    }

    mutating func endedFlush() {
        flushCount -= 1
        count -= 1
    }
}
