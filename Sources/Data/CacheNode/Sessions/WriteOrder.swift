/// A session's writes that are on their way to other nodes, and its flushes.
///
/// What follows on the same slice waits, so that a client sees its own writes in order even when a slice moves in between.
/// A write also waits for earlier reads of its slice, because a read may be repeated and must not return a later write.
struct WriteOrder: ~Copyable {
    /// How many counters the order of a session's writes is kept in.
    static let bucketCount = 1024

    /// Writes and flushes under way.
    private(set) var count = 0
    /// A bit for each of those writes, by its slice, until all have ended: most requests need not look at `buckets`.
    private var bits: UInt64 = 0
    /// Flushes under way: what comes after one must not be flushed by it.
    private var flushCount = 0
    /// The writes, by slice.
    private var buckets: [UInt16] = []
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
        return buckets[slice & (Self.bucketCount - 1)] > 0
    }

    mutating func began(_ slice: Int) {
        if buckets.isEmpty { buckets = Array(repeating: 0, count: Self.bucketCount) }
        buckets[slice & (Self.bucketCount - 1)] += 1
        if count == 0 { bits = 0 }
        bits |= 1 &<< UInt64(slice)
        count += 1
    }

    mutating func ended(_ slice: Int) {
        buckets[slice & (Self.bucketCount - 1)] -= 1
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
