package import ClusterCore

/// One entry of the log. Its index, counted from 1, follows from its position.
package struct LogEntry: Hashable, Sendable {
    package enum Content: Hashable, Sendable {
        /// The first entry of each leader: with it, all before it are committed.
        case leaderStart
        /// A command for the state machine, opaque to Raft.
        case command([UInt8])
        /// New voter lists. They apply as soon as a node has the entry, committed or not.
        case voters(VoterLists)
    }

    /// The term of the leader that made the entry. Index and term together name one entry for ever.
    package var term: UInt64
    package var content: Content

    package init(term: UInt64, content: Content) {
        self.term = term
        self.content = content
    }

    /// The entry's approximate encoded size in bytes, for the size limit of a message.
    var weight: Int {
        switch content {
        case .leaderStart: 16
        case .command(let bytes): 16 + bytes.count
        case .voters(let lists): 16 * (2 + lists.current.count + (lists.next?.count ?? 0))
        }
    }
}

/// Consecutive entries, and the one before them.
package struct LogSegment: Hashable, Sendable {
    /// Index of the entry before the first; 0 where there is none.
    package var previousIndex: UInt64
    /// Term of the entry before the first; 0 where there is none.
    package var previousTerm: UInt64
    package var entries: [LogEntry]

    package init(previousIndex: UInt64 = 0, previousTerm: UInt64 = 0, entries: [LogEntry] = []) {
        self.previousIndex = previousIndex
        self.previousTerm = previousTerm
        self.entries = entries
    }

    /// Index of the last entry; `previousIndex` where there are none.
    package var lastIndex: UInt64 { previousIndex + UInt64(entries.count) }
    package var lastTerm: UInt64 { entries.last?.term ?? previousTerm }

    /// The term of an entry of the segment, or of the one before it; nil for all others.
    package func term(at index: UInt64) -> UInt64? {
        guard index >= previousIndex, index <= lastIndex else { return nil }
        return index == previousIndex ? previousTerm : entries[Int(index - previousIndex) - 1].term
    }

    /// Forgets the entries up to an index, which must be in the segment.
    mutating func dropFirst(through index: UInt64) {
        guard index > previousIndex, let term = term(at: index) else { return }
        entries.removeFirst(Int(index - previousIndex))
        previousIndex = index
        previousTerm = term
    }

    /// Forgets the entries after an index, which must be in the segment.
    mutating func truncate(after index: UInt64) {
        precondition(index >= previousIndex, "cannot keep up to \(index) of what starts after \(previousIndex)")
        if index < lastIndex { entries.removeLast(Int(lastIndex - index)) }
    }
}

/// The state after a prefix of the log. It replaces those entries.
package struct LogSnapshot: Hashable, Sendable {
    /// The index and term of the last entry that the snapshot covers; both 0 at a node that has no log yet.
    package var index: UInt64
    package var term: UInt64
    /// The voter lists in force at that index.
    package var voters: VoterLists
    /// The owner's state after those entries.
    package var state: [UInt8]

    package init(index: UInt64, term: UInt64, voters: VoterLists, state: [UInt8]) {
        self.index = index
        self.term = term
        self.voters = voters
        self.state = state
    }

    /// The snapshot of a node that has no log yet.
    package static let none = LogSnapshot(index: 0, term: 0, voters: VoterLists([]), state: [])

    /// The initial snapshot of a new log, identical on all its first voters.
    package static func founding(voters: [NodeID], state: [UInt8]) -> LogSnapshot {
        LogSnapshot(index: 1, term: 1, voters: VoterLists(voters), state: state)
    }

    /// Whether this is the beginning of a log.
    package var isFounding: Bool { index == 1 }
}
