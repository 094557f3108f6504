/// Rules of the log that a simulation can switch off, one at a time, to show that its checks see what then goes wrong.
/// Empty in every node.
package struct RaftAblations: OptionSet, Hashable, Sendable {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// A voter votes for all who ask in a term, not for the first.
    package static let oneVote = RaftAblations(rawValue: 1 << 0)
    /// A vote is told before it is on disk.
    package static let storedVote = RaftAblations(rawValue: 1 << 1)
    /// Entries are acknowledged before they are on disk.
    package static let storedEntries = RaftAblations(rawValue: 1 << 2)
    /// A voter votes for candidates that lack entries which it has.
    package static let completeCandidate = RaftAblations(rawValue: 1 << 3)
    /// A leader counts who has an entry of an earlier term, and takes it for committed.
    package static let ownTerm = RaftAblations(rawValue: 1 << 4)
    /// Entries are taken whatever stands before them.
    package static let logMatching = RaftAblations(rawValue: 1 << 5)
    /// While the voters change, a majority of the new list is enough.
    package static let bothLists = RaftAblations(rawValue: 1 << 6)
    /// The voters change in one step, without a time in which both lists count.
    package static let jointStep = RaftAblations(rawValue: 1 << 7)
    /// Elections ignore sync times: a candidate syncs its vote before it asks for others, the election timeout is fixed,
    /// and a leader with a slow disk resigns even if no voter is faster.
    package static let slowDiskElections = RaftAblations(rawValue: 1 << 8)
}
