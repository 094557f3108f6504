package import ClusterCore

/// A Raft message. It may be lost, duplicated, delayed or reordered.
package struct RaftMessage: Hashable, Sendable {
    /// The sender's term.
    package var term: UInt64
    package var content: Content

    package init(term: UInt64, content: Content) {
        self.term = term
        self.content = content
    }

    package enum Content: Hashable, Sendable {
        case voteRequest(VoteRequest)
        case voteReply(isPreVote: Bool, isGranted: Bool)
        /// Entries for a follower; a heartbeat if there are none.
        case append(LogSegment, commitIndex: UInt64)
        /// The follower's log is the leader's up to `received`; up to `stored` it is on disk.
        case appended(received: UInt64, stored: UInt64)
        /// The entry before the received ones is missing or conflicts. The follower's log may match up to `hint`.
        case mismatch(hint: UInt64)
        case snapshot(SnapshotPart)
        /// The follower has so many bytes of the state of the snapshot at that index.
        case snapshotReceived(index: UInt64, bytes: UInt64)
        /// The leader hands off: the receiver stands for election at once.
        case standForElection
        /// A command for the leader. A follower forwards it, unless it was forwarded already.
        case proposal([UInt8], isPassedOn: Bool)
    }
}

package struct VoteRequest: Hashable, Sendable {
    /// Asks only whether the receiver would vote for the sender in the next term.
    package var isPreVote: Bool
    /// The leader has asked the sender to take over, so a live leader is no reason to refuse the vote.
    package var isHandoff: Bool
    /// Index and term of the sender's last entry.
    package var lastIndex: UInt64
    package var lastTerm: UInt64

    package init(isPreVote: Bool, isHandoff: Bool, lastIndex: UInt64, lastTerm: UInt64) {
        self.isPreVote = isPreVote
        self.isHandoff = isHandoff
        self.lastIndex = lastIndex
        self.lastTerm = lastTerm
    }
}

/// A part of a snapshot, for a follower that lacks entries which the leader no longer has.
package struct SnapshotPart: Hashable, Sendable {
    /// Index and term of the last entry that is in the snapshot.
    package var index: UInt64
    package var lastTerm: UInt64
    package var voters: VoterLists
    /// The byte offset of this part in the snapshot's state.
    package var offset: UInt64
    package var bytes: [UInt8]
    package var isLast: Bool

    package init(
        index: UInt64,
        lastTerm: UInt64,
        voters: VoterLists,
        offset: UInt64,
        bytes: [UInt8],
        isLast: Bool
    ) {
        self.index = index
        self.lastTerm = lastTerm
        self.voters = voters
        self.offset = offset
        self.bytes = bytes
        self.isLast = isLast
    }
}

/// Actions that the caller must perform, in order.
package enum RaftEffect: Hashable, Sendable {
    case send(RaftMessage, to: NodeID)
    /// Write and sync this, then call `stored` or `storageFailed`. There is one write at a time. The segment shows the
    /// caller uncommitted entries before any reply acknowledges them.
    case store(LogWrite)
    /// An entry is committed. Each index comes once in a node's run, in order, and never another entry for it.
    case apply(LogEntry, index: UInt64)
    /// Entries are committed that this node will not see: the snapshot takes the place of the owner's state.
    case restore(LogSnapshot)
}

/// The outcome of a proposal.
package enum ProposalAnswer: Hashable, Sendable {
    /// The entry is in this leader's log. It is committed once an entry with this index *and* term is; until then
    /// another may replace it.
    case accepted(index: UInt64, term: UInt64)
    /// The proposal was forwarded to another node, and may be lost there or on the way.
    case passedOn(to: NodeID)
    case refused(Refusal)

    package enum Refusal: Hashable, Sendable {
        /// No leader is known.
        case noLeader
        /// The leader is handing off, or has as many entries under way as it may.
        case busy
        /// The proposal is longer than `messageBytesMax`.
        case tooLarge
    }
}

extension LogSnapshot {
    package func part(from byte: UInt64, bytesMax: Int) -> SnapshotPart {
        let offset = min(Int(clamping: byte), state.count)
        let end = min(state.count, offset + bytesMax)
        return SnapshotPart(
            index: index,
            lastTerm: term,
            voters: voters,
            offset: UInt64(offset),
            bytes: Array(state[offset..<end]),
            isLast: end == state.count
        )
    }
}
