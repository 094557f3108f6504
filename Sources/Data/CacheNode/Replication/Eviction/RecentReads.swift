import ClusterCore

/// A shard's latest access hints, for replicas that have missed them.
///
/// A resync sends only the items that differ, so a returning replica would otherwise evict those that were first read in its
/// absence. The hints are in a ring buffer, in which each links to the previous one of its slice.
struct RecentReads: ~Copyable {
    /// The most hints that all shards of a node keep together. Each takes 16 bytes.
    static let nodeCountMax = 1 << 16

    private let countMax: Int
    private var entries: [(hash: UInt64, previous: Int)] = []
    /// Hints are numbered from 0 in the order of their arrival.
    private var nextNumber = 0
    /// For each slice, the number of its newest hint, or -1.
    private var newest: SliceColumn<Int>
    private let firstSlice: Int

    init(slices: Range<Int>) {
        countMax = Self.nodeCountMax * slices.count / Slice.count
        entries.reserveCapacity(countMax)
        newest = SliceColumn(repeating: -1, count: slices.count)
        firstSlice = slices.lowerBound
    }

    mutating func note(_ hash: UInt64) {
        let local = LocalSlice(Slice.index(of: hash), first: firstSlice)
        let entry = (hash, newest[local])
        if entries.count < countMax { entries.append(entry) } else { entries[nextNumber % countMax] = entry }
        newest[local] = nextNumber
        nextNumber += 1
    }

    /// The hashes of a slice's hints, newest first.
    func hashes(of slice: Int) -> [UInt64] {
        var hashes: [UInt64] = []
        var number = newest[LocalSlice(slice, first: firstSlice)]
        while number >= nextNumber - entries.count {
            let entry = entries[number % countMax]
            hashes.append(entry.hash)
            number = entry.previous
        }
        return hashes
    }
}
