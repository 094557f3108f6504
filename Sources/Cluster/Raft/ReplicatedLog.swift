import ClusterCore

/// A node's log in memory: the newest snapshot, the entries after it, and some before it for followers that are late.
struct ReplicatedLog: Sendable {
    private(set) var snapshot: LogSnapshot
    private(set) var segment: LogSegment
    /// The voter lists and their log indices, oldest first: the one in force at the snapshot, and all after it.
    private var voterHistory: [(index: UInt64, lists: VoterLists)]

    init(_ stored: StoredLog) {
        snapshot = stored.snapshot
        segment = stored.segment
        voterHistory = [(stored.snapshot.index, stored.snapshot.voters)]
        for (offset, entry) in segment.entries.enumerated() {
            noteVoters(entry, at: segment.previousIndex + UInt64(offset) + 1)
        }
    }

    private mutating func noteVoters(_ entry: LogEntry, at index: UInt64) {
        if case .voters(let lists) = entry.content { voterHistory.append((index, lists)) }
    }

    var lastIndex: UInt64 { segment.lastIndex }
    var lastTerm: UInt64 { segment.lastTerm }
    func term(at index: UInt64) -> UInt64? { segment.term(at: index) }

    /// The newest voter lists, and the index of their entry.
    var newestVoters: (index: UInt64, lists: VoterLists) { voterHistory[voterHistory.count - 1] }

    /// The newest voter lists up to an index that is not before the snapshot.
    func voters(at index: UInt64) -> VoterLists {
        (voterHistory.last { $0.index <= index } ?? voterHistory[0]).lists
    }

    /// Whether a node votes by the lists in force at an index that is not before the snapshot, or by any newer ones.
    func voters(since index: UInt64, contain id: NodeID) -> Bool {
        for (place, lists) in voterHistory.reversed() {
            if lists.contains(id) { return true }
            if place <= index { break }
        }
        return false
    }

    /// An entry that is still in memory.
    subscript(index: UInt64) -> LogEntry {
        precondition(index > segment.previousIndex && index <= lastIndex, "no entry \(index) in memory")
        return segment.entries[Int(index - segment.previousIndex) - 1]
    }

    mutating func append(_ entry: LogEntry) {
        segment.entries.append(entry)
        noteVoters(entry, at: lastIndex)
    }

    /// Forgets the entries after an index, and the voter lists in them.
    mutating func truncate(after index: UInt64) {
        segment.truncate(after: index)
        while voterHistory.count > 1, newestVoters.index > index { voterHistory.removeLast() }
    }

    /// The entries after an index that is in memory, as many as the limits allow and at least one if there is one.
    func entries(after index: UInt64, countMax: Int, bytesMax: Int) -> LogSegment? {
        guard let term = term(at: index) else { return nil }
        let start = Int(index - segment.previousIndex)
        var end = start
        var bytes = 0
        while end < segment.entries.count, end - start < countMax {
            bytes += segment.entries[end].weight
            if bytes > bytesMax, end > start { break }
            end += 1
        }
        return LogSegment(previousIndex: index, previousTerm: term, entries: Array(segment.entries[start..<end]))
    }

    /// Replaces entries with a local snapshot, but keeps the last `retained` of them.
    mutating func compact(_ snapshot: LogSnapshot, retained: Int) {
        self.snapshot = snapshot
        while voterHistory.count > 1, voterHistory[1].index <= snapshot.index { voterHistory.removeFirst() }
        let kept = UInt64(retained)
        if snapshot.index > kept { segment.dropFirst(through: snapshot.index - kept) }
    }

    /// Replaces the whole log with another node's snapshot.
    mutating func replace(by snapshot: LogSnapshot) {
        self.snapshot = snapshot
        segment = LogSegment(previousIndex: snapshot.index, previousTerm: snapshot.term)
        voterHistory = [(snapshot.index, snapshot.voters)]
    }
}
