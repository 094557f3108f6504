import ClusterCore

/// What evictions and faults have cost, by key and by slice. A loss excuses only the writes that began before it.
struct Losses {
    /// The last eviction of each hash. Looked up only.
    private var evictions: [UInt64: (time: UInt64, excuse: Excuse)] = [:]
    /// For each slice, the log entry that had last emptied it when the cluster settled.
    private var emptyIndices = [UInt64](repeating: 0, count: Slice.count)
    /// For each slice, when the cluster settled after faults had emptied it.
    private var emptiedUntil = [UInt64](repeating: 0, count: Slice.count)

    mutating func noteEviction(of hash: UInt64, _ excuse: Excuse, at time: UInt64) {
        if time >= evictions[hash]?.time ?? 0 { evictions[hash] = (time, excuse) }
    }

    /// - Parameter isLossAllowed: whether the faults since the last call were enough to empty a slice.
    mutating func settle(emptyIndices present: [UInt64], isLossAllowed: Bool, at time: UInt64) {
        for slice in present.indices where isLossAllowed && isNew(emptyIndex: present[slice], of: slice) {
            emptiedUntil[slice] = time
        }
        emptyIndices = present
    }

    /// Whether that entry has emptied the slice since the cluster settled.
    func isNew(emptyIndex: UInt64, of slice: Int) -> Bool { emptyIndex > emptyIndices[slice] }

    func eviction(of hash: UInt64, since storedAt: UInt64) -> Excuse? {
        evictions[hash].flatMap { $0.time >= storedAt ? $0.excuse : nil }
    }

    func excuse(for hash: UInt64, storedAt: UInt64) -> Excuse? {
        emptiedUntil[Slice.index(of: hash)] >= storedAt ? .emptiedSlice : eviction(of: hash, since: storedAt)
    }
}
