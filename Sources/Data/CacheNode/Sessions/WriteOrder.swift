/// Counts a session's pending writes, reads and flushes. While there are none, a request need not ask the `KeyOrder`.
struct WriteOrder {
    /// Writes that have not been executed here, and flushes.
    private(set) var count = 0
    /// What comes after a flush must not be flushed by it.
    private var flushCount = 0
    private(set) var readCount = 0
    /// Whether one of the pending reads may have gone to a replica. A read that goes straight to the primary could overtake it.
    private(set) var hasCopyReads = false

    @inline(__always)
    var isEmpty: Bool { count | readCount == 0 }
    var isFlushing: Bool { flushCount > 0 }

    @inline(__always)
    mutating func beganRead(mayReadCopy: Bool) {
        (hasCopyReads, readCount) = (mayReadCopy || (hasCopyReads && readCount > 0), readCount &+ 1)
    }

    @inline(__always)
    mutating func endedRead() { readCount &-= 1 }

    mutating func beganWrite() { count += 1 }
    mutating func endedWrite() { count -= 1 }
    mutating func beganFlush() { (flushCount, count) = (flushCount + 1, count + 1) }
    mutating func endedFlush() { (flushCount, count) = (flushCount - 1, count - 1) }
}
