import ClusterCore

/// The rows of a shard's slices, with their flushes and the sweep that frees what those have killed.
struct SliceRows {
    let slices: Range<Int>
    private let rows: UnsafeMutablePointer<SliceRow>
    /// No delayed flush is due before this millisecond; later ones may have been cancelled.
    private var earliestFlush = UInt64.max
    /// The highest version that any slice was flushed to.
    private(set) var highestFlush: UInt64 = 0
    /// The same, or the highest version of the shard's `FlushRules`. Newer items need no other check.
    private var highestHidden: UInt64 = 0
    /// How many rows have `isSweepPending`.
    private(set) var sweepsPending = 0
    /// The position of the sweep: a slice by its index, and a cursor in it.
    private var sweepIndex = 0
    private(set) var sweepCursor: UInt64 = 0

    /// - Parameter image: the rows to begin with; nil for blank ones.
    init(_ slices: Range<Int>, image: [SliceRow]?) {
        self.slices = slices
        rows = .allocate(capacity: slices.count)
        rows.initialize(repeating: SliceRow(), count: slices.count)
        guard let image else { return }
        precondition(image.count == slices.count, "\(image.count) rows for the slices \(slices)")
        rows.update(from: image, count: image.count)
        for row in image {
            if row.flushAt != 0 { earliestFlush = min(earliestFlush, row.flushAt, row.flushDeadline) }
            highestFlush = max(highestFlush, row.flushVersion)
            if row.isSweepPending { sweepsPending += 1 }
        }
        highestHidden = highestFlush
    }

    func deallocate() { rows.deallocate() }

    var image: [SliceRow] { Array(UnsafeBufferPointer(start: rows, count: slices.count)) }

    @inline(__always)
    subscript(slice: Int) -> UnsafeMutablePointer<SliceRow> {
        precondition(slices.contains(slice), "slice \(slice) is not in \(slices)")
        return rows + (slice &- slices.lowerBound)
    }

    @inline(__always)
    subscript(hash hash: UInt64) -> UnsafeMutablePointer<SliceRow> { self[Slice.index(of: hash)] }

    // MARK: Flushes

    /// Whether a flush of any kind may have killed that version. It reads no row.
    @inline(__always)
    func mayBeFlushed(_ version: UInt64, _ now: Now) -> Bool {
        version <= highestHidden || now.unixMilliseconds >= earliestFlush
    }

    /// Call it whenever `FlushRules.highestVersion` has changed.
    mutating func noteRules(upTo version: UInt64) { highestHidden = max(highestFlush, version) }

    mutating func flush(_ row: UnsafeMutablePointer<SliceRow>, version: UInt64) {
        row.pointee.flushVersion = max(row.pointee.flushVersion, version)
        row.pointee.newest = max(row.pointee.newest, version)
        highestFlush = max(highestFlush, version)
        highestHidden = max(highestHidden, version)
        if row.pointee.count == 0, row.pointee.tombstones == 0 { return }
        // The sweep must revisit the part of this slice that it has passed.
        if row == rows + sweepIndex { sweepCursor = 0 }
        if !row.pointee.isSweepPending {
            row.pointee.isSweepPending = true
            sweepsPending &+= 1
        }
    }

    mutating func scheduleFlush(slice: Int, atUnixMilliseconds time: UInt64, deadline: UInt64) {
        // Versions end below 2^63, so no later time can become due.
        let time = min(time, 1 << 47 - 1)
        self[slice].pointee.flushAt = time
        self[slice].pointee.flushDeadline = min(time, deadline)
        if time != 0 { earliestFlush = min(earliestFlush, time, deadline) }
    }

    /// Puts a delayed flush into effect if it is due.
    @inline(__always)
    mutating func settle(_ row: UnsafeMutablePointer<SliceRow>, now: Now) {
        guard row.pointee.isFlushDue(now: now) else { return }
        flush(row, version: exchange(&row.pointee.flushAt, with: 0) << 16)
    }

    mutating func settleAll(now: Now) {
        guard now.unixMilliseconds >= earliestFlush else { return }
        earliestFlush = .max
        for row in rows..<(rows + slices.count) {
            settle(row, now: now)
            if row.pointee.flushAt != 0 { earliestFlush = min(earliestFlush, row.pointee.flushDeadline) }
        }
    }

    // MARK: The sweep

    /// The slice that is swept next, from `sweepCursor` on; nil if there is none.
    mutating func nextSweep() -> Int? {
        guard sweepsPending > 0 else { return nil }
        while !rows[sweepIndex].isSweepPending { (sweepIndex, sweepCursor) = ((sweepIndex + 1) % slices.count, 0) }
        return slices.lowerBound + sweepIndex
    }

    /// Records that the current slice is swept up to a cursor, or to its end if that is nil.
    mutating func noteSwept(to cursor: UInt64?) {
        sweepCursor = cursor ?? 0
        guard cursor == nil else { return }
        rows[sweepIndex].isSweepPending = false
        sweepsPending -= 1
        sweepIndex = (sweepIndex + 1) % slices.count
    }
}
