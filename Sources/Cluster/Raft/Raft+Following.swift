import ClusterCore

/// A snapshot that comes in parts.
package struct IncomingSnapshot: Sendable {
    package let index: UInt64
    let term: UInt64
    private var state: [UInt8] = []

    /// Starts with no bytes received.
    package init(of part: SnapshotPart) {
        index = part.index
        term = part.lastTerm
    }

    /// The bytes received so far.
    package var bytes: UInt64 { UInt64(state.count) }

    /// Appends the next part, and returns the snapshot when it is complete. A part of another snapshot starts over.
    package mutating func take(_ part: SnapshotPart) -> LogSnapshot? {
        if part.index != index || part.lastTerm != term { self = IncomingSnapshot(of: part) }
        guard part.offset == bytes else { return nil }
        state += part.bytes
        return part.isLast ? LogSnapshot(index: index, term: term, voters: part.voters, state: state) : nil
    }
}

extension Raft {
    /// Takes entries from the leader of the present term.
    mutating func receive(
        _ segment: LogSegment,
        commitIndex leaderCommit: UInt64,
        from leader: NodeID,
        effects: inout [RaftEffect]
    ) {
        guard case .follower(var follower) = role else { return }
        var segment = segment
        // Committed entries are identical on all nodes.
        segment.dropFirst(through: min(commitIndex, segment.lastIndex))
        let matchesBefore =
            segment.previousIndex <= commitIndex || log.term(at: segment.previousIndex) == segment.previousTerm
            || (!rules.matchesLogs && segment.previousIndex <= log.lastIndex)
        guard matchesBefore else {
            send(.mismatch(hint: matchHint(before: segment.previousIndex)), to: leader, effects: &effects)
            return
        }
        for (offset, entry) in segment.entries.enumerated() {
            let index = segment.previousIndex + UInt64(offset) + 1
            // Only a conflict truncates the log, so that a delayed message cannot remove newer entries.
            if log.term(at: index) == entry.term { continue }
            if index <= log.lastIndex { truncate(after: index - 1) }
            log.append(entry)
        }
        follower.matchedIndex = max(follower.matchedIndex, segment.lastIndex)
        role = .follower(follower)
        commit(through: min(leaderCommit, follower.matchedIndex), effects: &effects)
        acknowledge(follower, to: leader, effects: &effects)
    }

    private mutating func truncate(after index: UInt64) {
        log.truncate(after: index)
        disk.noteTruncation(after: index)
    }

    /// After a mismatch at `index`, returns the greatest lower index at which the logs may match. It skips all entries
    /// of the conflicting term, since the leader lacks one of them.
    private func matchHint(before index: UInt64) -> UInt64 {
        guard index <= log.lastIndex, let term = log.term(at: index) else { return min(log.lastIndex, index - 1) }
        var hint = index - 1
        while hint > commitIndex, log.term(at: hint) == term { hint -= 1 }
        return hint
    }

    func acknowledge(_ follower: Follower, to leader: NodeID, effects: inout [RaftEffect]) {
        let received = follower.matchedIndex
        var stored = rules.storesEntriesFirst ? min(received, disk.storedIndex) : received
        // A leader promotes a learner that has stored all committed entries. A node that cannot vote yet must not be
        // promoted: if the leader then failed, no election could be won.
        if let forgottenIndex, stored < forgottenIndex { stored = 0 }
        send(.appended(received: received, stored: stored), to: leader, effects: &effects)
    }

    /// Hands committed entries to the owner.
    mutating func commit(through index: UInt64, effects: inout [RaftEffect]) {
        while commitIndex < index {
            commitIndex += 1
            effects.append(.apply(log[commitIndex], index: commitIndex))
        }
    }

    /// Receives a part of a snapshot, and replaces the log once the snapshot is complete.
    mutating func receive(_ part: SnapshotPart, from leader: NodeID, effects: inout [RaftEffect]) {
        guard case .follower(var follower) = role else { return }
        if part.index <= commitIndex || log.term(at: part.index) == part.lastTerm {
            // This node already has everything that the snapshot covers, so it keeps its log.
            follower.incoming = nil
            follower.matchedIndex = max(follower.matchedIndex, part.index)
            role = .follower(follower)
            commit(through: part.index, effects: &effects)
            acknowledge(follower, to: leader, effects: &effects)
            return
        }
        var incoming = follower.incoming ?? IncomingSnapshot(of: part)
        guard let snapshot = incoming.take(part) else {
            follower.incoming = incoming
            role = .follower(follower)
            send(.snapshotReceived(index: part.index, bytes: incoming.bytes), to: leader, effects: &effects)
            return
        }
        log.replace(by: snapshot)
        disk.noteTruncation(after: 0)
        disk.noteSnapshot()
        commitIndex = snapshot.index
        follower.incoming = nil
        follower.matchedIndex = max(follower.matchedIndex, snapshot.index)
        role = .follower(follower)
        effects.append(.restore(snapshot))
        acknowledge(follower, to: leader, effects: &effects)
    }
}
