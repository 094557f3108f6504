import ClusterCore
import SliceTable

/// The keys of a shard's latest writes, so that a replica that was away fetches only those.
///
/// It is a ring buffer in which each entry links to the previous write of its slice and has the checksum of the slice's
/// mark before the write. Walking back to a replica's position therefore yields the primary's mark at that position. If
/// that is the replica's mark, the two had the same content, and differ in the visited keys only.
struct ChangedKeys: ~Copyable {
    /// Where a slice's list begins. The slice's state keeps it.
    struct Head {
        /// The number of the newest entry; 0 if the list is empty.
        fileprivate var number: UInt64 = 0
    }

    private struct Entry {
        var hash: UInt64
        var sumBefore: UInt64
        var previous: UInt64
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

    /// Records a write to a slice that was at `mark`. A hash of 0 stands for a flush, which voids the list.
    ///
    /// The caller must reset `head` if the mark changes in any other way.
    @inline(__always)
    mutating func record(_ hash: UInt64, at mark: SliceMark, _ head: inout Head) {
        entries[Int(truncatingIfNeeded: next & (capacity &- 1))] = Entry(
            hash: hash,
            sumBefore: mark.sum,
            previous: head.number
        )
        head.number = hash == 0 ? 0 : next
        next &+= 1
    }

    /// The hashes that were written between two marks, sorted and each once. Nil if the list does not reach back to
    /// `base`, or if the slice never was at `base`.
    func hashes(since base: SliceMark, until mark: SliceMark, _ head: Head) -> [UInt64]? {
        var hashes: [UInt64] = []
        var (position, sum, number) = (mark.position, mark.sum, head.number)
        while position > base.position, number > 0, next - number <= capacity {
            let entry = entries[Int(number & (capacity - 1))]
            if hashes.last != entry.hash { hashes.append(entry.hash) }
            (position, sum, number) = (position - 1, entry.sumBefore, entry.previous)
        }
        guard (position == base.position && sum == base.sum) || !requiresAll else { return nil }
        return Set(hashes).sorted()
    }
}
