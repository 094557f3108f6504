import ClusterCore

/// The `DeleteSummary` of each slice, and which of them are being carried out.
struct DeleteSummaries {
    private enum State {
        case waiting
        case claimed
        /// It has taken a delete since it was claimed, so it has to be carried out again.
        case outdated
    }

    private let wordsMax: Int
    /// By slice. The list itself is empty while `count` is 0.
    private var slices: [(summary: DeleteSummary, state: State)?] = []
    /// The slice that `claim` looks at next.
    private var cursor = 0
    /// How many keys they have; at least one for each summary.
    private(set) var count = 0

    init(bytesMax: Int) {
        let (words, range) = (bytesMax / Slice.count / MemoryLayout<UInt64>.size, DeleteSummary.wordCounts)
        wordsMax = min(max(words, range.lowerBound), range.upperBound)
    }

    var deletes: [KeptDelete] { slices.indices.compactMap { slices[$0]?.summary.delete(for: $0) } }

    func contains(_ hash: UInt64) -> Bool { count > 0 && slices[Slice.index(of: hash)]?.summary.lead(of: hash) != nil }

    /// Returns whether the delete has gone into a filter.
    mutating func add(_ delete: KeptDelete, hash: UInt64) -> Bool {
        let slice = Slice.index(of: hash)
        var (summary, state) = take(slice) ?? (DeleteSummary(since: delete), .waiting)
        summary.add(delete, hash: hash, wordsMax: wordsMax)
        if state == .claimed { state = .outdated }
        put(summary, state, slice)
        return summary.isFilter
    }

    /// Takes a summary of an earlier process, which has one for each slice at most.
    mutating func inherit(_ delete: KeptDelete, slice: Int) {
        _ = take(slice)
        put(delete.withFrame { DeleteSummary($0, arrivalMilliseconds: delete.arrivalMilliseconds) }, .waiting, slice)
    }

    /// Nil unless the slice has a summary that waits. `release` must follow.
    mutating func claim(_ slice: Int) -> KeptDelete? {
        guard count > 0, slices[slice]?.state == .waiting else { return nil }
        slices[slice]?.state = .claimed
        return slices[slice]?.summary.delete(for: slice)
    }

    /// Claims the summaries of the next slices that are served.
    mutating func claim(countMax: Int, visitsMax: Int, isServed: (_ slice: Int) -> Bool) -> [KeptDelete] {
        var claimed: [KeptDelete] = []
        for _ in 0..<min(slices.count, visitsMax) where claimed.count < countMax {
            let slice = cursor
            cursor = (slice + 1) % slices.count
            if slices[slice]?.state == .waiting, isServed(slice), let delete = claim(slice) { claimed.append(delete) }
        }
        return claimed
    }

    /// - Parameter isDone: false if it has failed.
    mutating func release(_ slice: Int, isDone: Bool) {
        guard let (summary, state) = take(slice), state != .waiting else {
            preconditionFailure("the summary of slice \(slice) is not claimed")
        }
        if !isDone || state == .outdated { put(summary, .waiting, slice) }
        if count == 0 { slices = [] }
    }

    private mutating func take(_ slice: Int) -> (summary: DeleteSummary, state: State)? {
        guard !slices.isEmpty, let found = slices[slice].take() else { return nil }
        count -= max(1, found.summary.count)
        return found
    }

    private mutating func put(_ summary: DeleteSummary, _ state: State, _ slice: Int) {
        if slices.isEmpty { slices = Array(repeating: nil, count: Slice.count) }
        slices[slice] = (summary, state)
        count += max(1, summary.count)
    }
}
