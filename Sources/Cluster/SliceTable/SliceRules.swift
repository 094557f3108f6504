/// Rules of a slice that a test can switch off, one at a time, to show what harm each prevents. Empty in every node.
package struct SliceAblations: OptionSet, Hashable, Sendable {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// A new holder answers before the other copies are equal to it.
    package static let equalCopies = SliceAblations(rawValue: 1 << 0)
    /// Who is to be dropped is not waited for any more, though the drop is not recorded.
    package static let recordedDrop = SliceAblations(rawValue: 1 << 1)
    /// A copy that is to be added is not waited for until the entry is applied.
    package static let proposedCopy = SliceAblations(rawValue: 1 << 2)
    /// The old holder lets go while a proposal of its own may still be recorded.
    package static let decidedBeforeRelease = SliceAblations(rawValue: 1 << 3)
    /// Where the next holder ends before it began, the slice goes to any copy, not back.
    package static let returnToPrevious = SliceAblations(rawValue: 1 << 4)
    /// Entries count whatever came since their sender knew the slice.
    package static let revision = SliceAblations(rawValue: 1 << 5)
    /// A holder begins though an earlier one may have a lease.
    package static let expiredLeases = SliceAblations(rawValue: 1 << 6)
    /// A copy keeps what it has where the slice starts empty.
    package static let emptyStart = SliceAblations(rawValue: 1 << 7)
    /// A copy takes part in any stream, also in one from before the slice started empty.
    package static let streamAfterStart = SliceAblations(rawValue: 1 << 8)
    /// An answer shows a write that not all copies have.
    package static let acknowledgedAnswer = SliceAblations(rawValue: 1 << 9)
    /// Who makes others equal takes writes of an earlier holder meanwhile.
    package static let laterStream = SliceAblations(rawValue: 1 << 10)
    /// One of several copies tells the client of a write.
    package static let onlyCopyAnswers = SliceAblations(rawValue: 1 << 11)
}
