/// Rules that the simulator can switch off, one at a time, to show that its checks see what then goes wrong. Empty in
/// every node.
///
/// Each is named after the rule, and its comment says what happens without. They are asked for where a write, a copy or a
/// member is dealt with, never on the way of a read that is answered from here. Rules of who has a slice are
/// `SliceAblations`.
package struct ReplicationAblations: OptionSet, Hashable, Sendable {
    package let rawValue: UInt32

    package init(rawValue: UInt32) { self.rawValue = rawValue }

    // MARK: - Answers

    /// A write is answered when its holder has it.
    package static let answersAwaitCopies = ReplicationAblations(rawValue: 1 << 0)
    /// A read shows a write that no copy may have yet.
    package static let answersAwaitWhatTheyShow = ReplicationAblations(rawValue: 1 << 1)
    /// A node serves for ever once it had a majority.
    package static let leaseToServe = ReplicationAblations(rawValue: 1 << 2)
    /// A write that was sent in an earlier epoch than the slice's is carried out.
    package static let lateWritesRefused = ReplicationAblations(rawValue: 1 << 3)
    /// What may have been carried out already is carried out again.
    package static let requestsOnce = ReplicationAblations(rawValue: 1 << 4)
    /// What a node asked in an earlier life is read after what it asks in a later one.
    package static let earlierLivesUnheard = ReplicationAblations(rawValue: 1 << 15)

    // MARK: - Copies

    /// A copy keeps what its holder was told to delete.
    package static let deletesReachCopies = ReplicationAblations(rawValue: 1 << 5)
    /// Copies are not told of the delete of a key that their holder does not have.
    package static let absentDeletesReachCopies = ReplicationAblations(rawValue: 1 << 6)
    /// A learner misses what is written before its holder waits for it.
    package static let writesReachLearners = ReplicationAblations(rawValue: 1 << 7)
    /// A learner keeps what it had before and its holder has not.
    package static let learnersDropSurplus = ReplicationAblations(rawValue: 1 << 8)

    /// A copy is added though it may lack a write that another copy has answered.
    package static let answersOfCopiesCount = ReplicationAblations(rawValue: 1 << 11)

    // MARK: - Reads at copies

    /// A holder goes on without a copy that may still answer reads.
    package static let readersAreAwaited = ReplicationAblations(rawValue: 1 << 12)
    /// A copy answers with writes that another may lack.
    package static let copiesShowSettled = ReplicationAblations(rawValue: 1 << 13)
    /// A copy may answer though it does not know what the log says of its holder's slices.
    package static let readersKnowLog = ReplicationAblations(rawValue: 1 << 14)

    // MARK: - Changes of holder

    /// A drain is done while others still lack what the node has.
    package static let drainHandsOver = ReplicationAblations(rawValue: 1 << 9)
    /// The ring's members are taken in the order in which this node met them.
    package static let ringByID = ReplicationAblations(rawValue: 1 << 10)
}
