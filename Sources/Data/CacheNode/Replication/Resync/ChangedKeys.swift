import CacheStore
import ClusterCore
import SliceTable

/// The keys of a shard's latest writes and evictions, so that a replica that was away fetches only those.
///
/// It is a ring buffer in which each entry links to the previous write of its slice and has the checksum of the slice's
/// watermark before the write. Walking back to a replica's position therefore yields the primary's watermark at that
/// position. If that is the replica's watermark, the two had the same content, and differ in the visited keys only.
///
/// An eviction does not move the watermark. One that the ring has overwritten goes unnoticed, and leaves the replica an
/// item that no write has replaced.
struct ChangedKeys: ~Copyable {
    /// Where a slice's list begins. The slice's state keeps it.
    struct Head {
        /// The number of the newest entry; 0 if the list is empty.
        fileprivate var number: UInt64 = 0
    }

    private struct Entry {
        var hash: UInt64
        /// The checksum of the watermark before a write, or the version of an evicted item.
        var sumBefore: UInt64
        /// The number of the slice's previous entry, and `evictionBit`.
        var link: UInt64

        static var evictionBit: UInt64 { 1 << 63 }

        var previous: UInt64 { link & ~Self.evictionBit }
        var isEviction: Bool { link & Self.evictionBit != 0 }
    }

    static let entryBytes = MemoryLayout<Entry>.stride

    private let entries: UnsafeMutablePointer<Entry>
    private let capacity: UInt64
    private var next: UInt64 = 1
    private let requiresAll: Bool

    /// - Parameter countMax: rounded down to a power of two.
    init(countMax: Int, rules: ReplicationRules = .all) {
        capacity = 1 << (63 - UInt64(max(1, countMax)).leadingZeroBitCount)
        entries = .allocate(capacity: Int(capacity))
        requiresAll = rules.repairsFromCompleteList
    }

    deinit { entries.deallocate() }

    /// Records a write to a slice that was at `watermark`. A hash of 0 stands for a flush, which voids the list.
    ///
    /// The caller must reset `head` if the watermark changes in any other way.
    @inline(__always)
    mutating func record(_ hash: UInt64, at watermark: StreamWatermark, _ head: inout Head) {
        append(Entry(hash: hash, sumBefore: watermark.sum, link: head.number), &head)
        if hash == 0 { head = Head() }
    }

    mutating func record(_ eviction: Eviction, _ head: inout Head) {
        append(Entry(hash: eviction.hash, sumBefore: eviction.version, link: head.number | Entry.evictionBit), &head)
    }

    @inline(__always)
    private mutating func append(_ entry: Entry, _ head: inout Head) {
        entries[Int(truncatingIfNeeded: next & (capacity &- 1))] = entry
        head.number = next
        next &+= 1
    }

    private func entry(_ number: UInt64) -> Entry? {
        number > 0 && next - number <= capacity ? entries[Int(number & (capacity - 1))] : nil
    }

    /// A slice's evictions since its last write.
    func latestEvictions(_ head: Head) -> [Eviction] {
        var (evictions, number) = ([Eviction](), head.number)
        while let entry = entry(number), entry.isEviction {
            evictions.append(Eviction(hash: entry.hash, version: entry.sumBefore))
            number = entry.previous
        }
        return evictions
    }

    /// The hashes that were written or evicted between two watermarks, sorted and each once. Nil if the list does not
    /// reach back to `base`, or if the slice never was at `base`.
    func hashes(since base: StreamWatermark, until watermark: StreamWatermark, _ head: Head) -> [UInt64]? {
        var hashes: [UInt64] = []
        var (position, sum, number) = (watermark.position, watermark.sum, head.number)
        while let entry = entry(number), position > base.position || entry.isEviction {
            if hashes.last != entry.hash { hashes.append(entry.hash) }
            if !entry.isEviction { (position, sum) = (position - 1, entry.sumBefore) }
            number = entry.previous
        }
        guard (position == base.position && sum == base.sum) || !requiresAll else { return nil }
        return Set(hashes).sorted()
    }
}
