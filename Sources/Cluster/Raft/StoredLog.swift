package import ClusterCore

/// A node's term, and for whom it voted in it.
package struct Ballot: Hashable, Sendable {
    package var term: UInt64
    package var vote: NodeID?

    package init(term: UInt64, vote: NodeID? = nil) {
        self.term = term
        self.vote = vote
    }
}

/// Changes to write to disk, in this order. A crash may leave a prefix: complete fields, and the first entries of the
/// segment.
package struct LogWrite: Hashable, Sendable {
    package var ballot: Ballot?
    package var snapshot: LogSnapshot?
    /// Replaces all entries after its `previousIndex`.
    package var segment: LogSegment?
}

/// What is on a node's disk, and what it starts from.
package struct StoredLog: Hashable, Sendable {
    package private(set) var ballot: Ballot
    package private(set) var snapshot: LogSnapshot
    /// The entries after the snapshot.
    package private(set) var segment: LogSegment

    /// A disk with nothing but a snapshot: `.none`, or `.founding` at the first voters.
    package init(_ snapshot: LogSnapshot = .none) {
        self.ballot = Ballot(term: snapshot.term)
        self.snapshot = snapshot
        self.segment = LogSegment(previousIndex: snapshot.index, previousTerm: snapshot.term)
    }

    /// Applies a complete or partial write that has reached the disk. Reading a journal applies its records in order.
    package mutating func apply(_ write: LogWrite) {
        if let ballot = write.ballot { self.ballot = ballot }
        if let snapshot = write.snapshot {
            self.snapshot = snapshot
            // Entries that do not continue the snapshot are another history's.
            if segment.term(at: snapshot.index) == snapshot.term {
                segment.dropFirst(through: snapshot.index)
            } else {
                segment = LogSegment(previousIndex: snapshot.index, previousTerm: snapshot.term)
            }
        }
        guard var new = write.segment else { return }
        // Skip the entries that the snapshot already covers.
        new.dropFirst(through: min(snapshot.index, new.lastIndex))
        guard new.previousIndex >= snapshot.index else { return }
        precondition(
            segment.term(at: new.previousIndex) == new.previousTerm,
            "entries after \(new.previousIndex) do not continue what is stored up to \(segment.lastIndex)"
        )
        segment.truncate(after: new.previousIndex)
        segment.entries += new.entries
    }
}
