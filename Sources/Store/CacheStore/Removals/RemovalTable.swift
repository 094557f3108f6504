package import ClusterCore

// Why a key missed.
//
// Problem. An operator wants to know what became of a key, but a removed item must free its memory, and a hit must not pay.
//
// Idea. Each removal leaves an entry of eight bytes in a set of one cache line, newest first:
//
//     bits 63–40 fingerprint │ 39–33 tag of the tenant │ 32–30 reason │ 29–0 Unix seconds
//
// For the reasons from 7 on, the reason's bits are all set, and bits 29–28 have the excess. A shortened item gets its entry
// when it is stored, with its expiry time.
//
// A new item erases its key's entry, so an entry is always about the key's last item. A node that may have missed writes
// of a slice changes the slice's salt, after which the fingerprints of its entries no longer match.
//
// Every use of a set is a cache miss. So it is prefetched, and the step waits in a short queue until the line has arrived.

/// Remembers the recent removals of a shard, and counts its misses by their reasons.
package struct RemovalTable: ~Copyable {
    static let setBytes = 64
    /// For this long after an empty start, misses without an entry count as `lost`.
    static let lostSeconds: UInt32 = 3600
    /// Entries up to this age are kept in preference to older ones.
    private static let recentSeconds: Int64 = 600
    private static let ways = 8
    private static let queueCount = 4
    private static let tagCount = 128
    private static let tagShift: UInt64 = 33
    private static let reasonShift: UInt64 = 30
    private static let excessShift: UInt64 = 28
    private static let timeMask: UInt64 = 0x3fff_ffff

    private struct SliceNote {
        var salt: UInt32 = 0
        /// In Unix seconds; 0 if this node has not seen the slice restart empty.
        var emptiedAt: UInt32 = 0
        /// The end of the last resync by inventory, in Unix milliseconds.
        var resyncedAt: UInt64 = 0
    }

    /// A queued use of a set. With `missCount` 0 it stores `entry`, or erases it if that has no reason. Otherwise it
    /// counts misses, under the reason of `entry` unless the set has one.
    private struct Step {
        var set: UnsafeMutablePointer<UInt64>
        var entry: UInt64
        var tenant: UInt32 = 0
        var missCount = 0
    }

    private let words: UnsafeMutablePointer<UInt64>
    private let setCount: Int
    private let slices: Range<Int>
    private let notes: UnsafeMutablePointer<SliceNote>
    /// The number of entries with each tag.
    private let tagCounts = UnsafeMutablePointer<Int>.allocate(capacity: Self.tagCount)
    /// A ring. The steps from `doneCount` up to `queuedCount` have not run.
    private let queue = UnsafeMutablePointer<Step>.allocate(capacity: Self.queueCount)
    private var doneCount = 0
    private var queuedCount = 0
    /// Until the first removal, the sets are not touched, so their memory is not resident.
    private var isUsed = false
    private var misses = MissCounts()

    /// - Parameter memory: whole sets, zeroed. It must outlast the table.
    init(memory: UnsafeMutableRawBufferPointer, slices: Range<Int>) {
        guard let start = memory.bindMemory(to: UInt64.self).baseAddress else { preconditionFailure("no sets") }
        (words, setCount, self.slices) = (start, memory.count / Self.setBytes, slices)
        notes = .allocate(capacity: slices.count)
        notes.initialize(repeating: SliceNote(), count: slices.count)
        tagCounts.initialize(repeating: 0, count: Self.tagCount)
    }

    deinit {
        notes.deallocate()
        tagCounts.deallocate()
        queue.deallocate()
    }

    // MARK: Changes

    /// Remembers the removal of a key's item.
    package mutating func record(_ removal: Removal, hash: UInt64, tenant: UInt32) {
        var step = step(hash, removal.reason)
        step.entry |= (UInt64(tenant) % UInt64(Self.tagCount)) << Self.tagShift
        step.entry |= UInt64(removal.unixSeconds) & (removal.reason.rawValue < 7 ? Self.timeMask : Self.timeMask >> 2)
        isUsed = true
        enqueue(step)
    }

    /// Forgets a key's removal, because the key was written since.
    @inline(__always)
    mutating func forget(_ hash: UInt64) { if isUsed { enqueue(step(hash, .unknown)) } }

    /// Forgets the removals of a slice, of whose writes this node may have missed some.
    package mutating func forget(slice: Int) { notes[slice - slices.lowerBound].salt &+= 1 }

    /// The same after a resync by inventory. That leaves the items which were dead already, although they may be outdated.
    package mutating func forget(slice: Int, resyncedAt now: Now) {
        forget(slice: slice)
        notes[slice - slices.lowerBound].resyncedAt = now.unixMilliseconds
    }

    package mutating func noteEmptyStart(of slice: Int, now: Now) {
        notes[slice - slices.lowerBound].emptiedAt = now.unixSeconds
    }

    /// - Parameter reason: nil to look it up.
    mutating func countMisses(_ count: Int, hash: UInt64, tenant: UInt32, reason: RemovalReason?, now: Now) {
        let emptiedAt = note(hash).emptiedAt
        let isLost = emptiedAt != 0 && now.unixSeconds - min(now.unixSeconds, emptiedAt) < Self.lostSeconds
        let known = reason ?? (isLost ? .lost : .unknown)
        guard reason == nil, isUsed else { return misses.add(count, tenant: tenant, reason: known) }
        var step = step(hash, known)
        (step.tenant, step.missCount) = (tenant, count)
        enqueue(step)
    }

    // MARK: Queries

    /// The key's last removal, or else the last empty start of its slice.
    mutating func find(_ hash: UInt64, now: Now) -> Removal? {
        drain()
        let step = step(hash, .unknown)
        guard let way = way(of: step) else {
            return note(hash).emptiedAt == 0 ? nil : Removal(.lost, at: note(hash).emptiedAt)
        }
        let age = Self.seconds(from: step.set[way], to: UInt64(now.unixSeconds))
        return Removal(Self.reason(of: step.set[way]), at: UInt32(clamping: Int64(now.unixSeconds) - age))
    }

    /// Whether an item of that version may have been dead at its slice's last resync by inventory.
    func wasSkippedByResync(_ death: Removal, version: UInt64, hash: UInt64) -> Bool {
        max(UInt64(death.unixSeconds) * 1000, version >> 16) < note(hash).resyncedAt
    }

    /// The misses since the process started.
    package mutating func missCounts() -> MissCounts {
        drain()
        return misses
    }

    // MARK: Steps

    private func note(_ hash: UInt64) -> SliceNote { notes[Slice.index(of: hash) &- slices.lowerBound] }

    private func step(_ hash: UInt64, _ reason: RemovalReason) -> Step {
        let mixed = KeyHash.mix(hash)
        let index = Int(truncatingIfNeeded: ((mixed & 0xffff_ffff) &* UInt64(setCount)) &>> 32)
        let fingerprint = (mixed &>> 40 &+ UInt64(note(hash).salt)) &<< 40
        let code = UInt64(min(reason.rawValue, 7))
        let excess = (UInt64(reason.rawValue) &- code) &<< Self.excessShift
        return Step(set: words + index &* Self.ways, entry: fingerprint | code &<< Self.reasonShift | excess)
    }

    private mutating func enqueue(_ step: Step) {
        Prefetch.read(step.set)
        if queuedCount &- doneCount == Self.queueCount { runNext() }
        (queue + queuedCount & (Self.queueCount - 1)).initialize(to: step)
        queuedCount &+= 1
    }

    private mutating func drain() { while doneCount < queuedCount { runNext() } }

    private mutating func runNext() {
        let step = queue[doneCount & (Self.queueCount - 1)]
        let (set, found) = (step.set, way(of: step))
        doneCount &+= 1
        if step.missCount > 0 {
            let entry = found.map { set[$0] } ?? step.entry
            misses.add(step.missCount, tenant: step.tenant, reason: Self.reason(of: entry))
        } else if Self.reason(of: step.entry) != .unknown {
            if let found, Self.reason(of: set[found]) == .shortened, Self.reason(of: step.entry) == .expired,
                Self.seconds(from: set[found], to: step.entry) == 0
            {
                return
            }
            let way = found ?? victim(for: step)
            if set[way] != 0 { tagCounts[Self.tag(of: set[way])] &-= 1 }
            (set + 1).update(from: set, count: way)
            set[0] = step.entry
            tagCounts[Self.tag(of: step.entry)] &+= 1
        } else if let way = found {
            tagCounts[Self.tag(of: set[way])] &-= 1
            (set + way).update(from: set + way + 1, count: Self.ways - 1 - way)
            set[Self.ways - 1] = 0
        }
    }

    private func way(of step: Step) -> Int? {
        for way in 0..<Self.ways where (step.set[way] ^ step.entry) &>> 40 == 0 && step.set[way] != 0 { return way }
        return nil
    }

    /// A free way, or the oldest entry of the tenant that has most in the table, so that a busy tenant does not erase the
    /// removals of a quiet one. If the last two entries are not recent, one of them goes, so old ones keep only one way.
    private func victim(for step: Step) -> Int {
        var victim = Self.ways - 1
        guard step.set[victim] != 0 else { return victim }
        let first = Self.seconds(from: step.set[victim - 1], to: step.entry) > Self.recentSeconds ? victim - 1 : 0
        var most = tagCounts[Self.tag(of: step.set[victim])]
        for way in (first..<victim).reversed() where tagCounts[Self.tag(of: step.set[way])] > most {
            (victim, most) = (way, tagCounts[Self.tag(of: step.set[way])])
        }
        return victim
    }

    private static func tag(of entry: UInt64) -> Int { Int(truncatingIfNeeded: entry &>> tagShift) & (tagCount - 1) }

    private static func reason(of entry: UInt64) -> RemovalReason {
        let code = UInt8(truncatingIfNeeded: entry &>> reasonShift) & 7
        let excess: UInt8 = code < 7 ? 0 : UInt8(truncatingIfNeeded: entry &>> excessShift) & 3
        return RemovalReason(rawValue: code &+ excess) ?? .unknown
    }

    /// The difference of two times of which only the lowest 28 bits count. It is right within four years.
    private static func seconds(from start: UInt64, to end: UInt64) -> Int64 {
        Int64(truncatingIfNeeded: (end &- start) &<< 36) &>> 36
    }

    // MARK: Hot restarts

    /// Encodes the table for the next process: the number of sets `u64`, a block with the `SliceNote` of each
    /// slice, and the first ways of each set.
    ///
    /// - Parameter bytesMax: a larger table leaves out the older ways of each set, but keeps at least one.
    package mutating func image(bytesMax: Int) -> [UInt8] {
        drain()
        let ways = isUsed ? min(max(1, bytesMax / (8 * setCount)), Self.ways) : 0
        var buffer = ByteBuffer(capacity: 16 + 8 * (2 * slices.count + setCount * ways))
        buffer.appendInteger(setCount)
        buffer.appendBlock { $0.append(UnsafeRawBufferPointer(UnsafeBufferPointer(start: notes, count: slices.count))) }
        for set in 0..<setCount where ways > 0 {
            buffer.append(UnsafeRawBufferPointer(start: words + set * Self.ways, count: 8 * ways))
        }
        return buffer.array()
    }

    /// Fills a blank table from the `image` of the same slices. The entries are left out if the table has another size.
    package mutating func restore(_ reader: inout ByteReader) throws(MalformedBytes) {
        let (count, kept) = (try reader.integer(Int.self), try [UInt32](bytes: reader.block()))
        guard kept.count == 4 * slices.count else { throw MalformedBytes() }
        for slice in 0..<slices.count {
            notes[slice] = SliceNote(
                salt: kept[4 * slice],
                emptiedAt: kept[4 * slice + 1],
                resyncedAt: UInt64(kept[4 * slice + 2]) | UInt64(kept[4 * slice + 3]) << 32
            )
        }
        let ways = count == setCount ? min(reader.remaining / (8 * setCount), Self.ways) : 0
        isUsed = ways > 0
        for set in 0..<setCount where isUsed {
            for word in (words + set * Self.ways)..<(words + set * Self.ways + ways) {
                word.pointee = try reader.integer()
                if word.pointee != 0 { tagCounts[Self.tag(of: word.pointee)] += 1 }
            }
        }
    }
}
