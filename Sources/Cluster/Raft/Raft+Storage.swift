package import ClusterCore

extension Raft {
    /// The write under way is on disk and synced.
    package mutating func stored(now: Instant, effects: inout [RaftEffect]) {
        guard disk.writingSince != nil else { return }
        let oldBallot = disk.ballot
        disk.finishWrite(now: now)
        if disk.ballot != oldBallot, disk.ballot == ballot { ballotStored(now, effects: &effects) }
        switch role {
        case .leader: commitStored(now, effects: &effects)
        case .follower(let follower):
            if let leader = follower.leader, follower.matchedIndex > 0 {
                acknowledge(follower, to: leader, effects: &effects)
            }
            if follower.takeOverIndex == log.lastIndex { receiveHandoff(now, effects: &effects) }
        case .candidate: break
        }
        finish(now, effects: &effects)
    }

    /// A write or a sync failed. What is on disk is unknown from here on, whatever a later sync says, so this node
    /// stores, votes and acknowledges nothing until `storageRecovered`. A leader hands off first.
    package mutating func storageFailed(now: Instant, effects: inout [RaftEffect]) {
        guard !disk.hasFailed else { return }
        disk.fail()
        switch role {
        case .leader: if !handOff(to: nil, now: now, effects: &effects) { follow(nil, now: now) }
        case .candidate: follow(nil, now: now)
        case .follower: break
        }
    }

    /// The whole log, with the write that failed, has been written to a new file and synced. To the other nodes that is the
    /// same as one slow write.
    package mutating func storageRecovered(now: Instant, effects: inout [RaftEffect]) {
        guard disk.hasFailed else { return }
        disk.recover(now: now)
        stored(now: now, effects: &effects)
    }

    /// Whether the write under way takes longer than a disk should.
    func isDiskLate(_ now: Instant) -> Bool {
        guard let since = disk.writingSince else { return false }
        return since.advanced(byMilliseconds: configuration.diskTimeoutMilliseconds) <= now
    }

    /// Replaces the entries up to a committed index with a snapshot of `state`. Does nothing unless the index is above
    /// the last snapshot's.
    package mutating func compact(through index: UInt64, state: [UInt8], now: Instant, effects: inout [RaftEffect]) {
        guard index > log.snapshot.index else { return }
        guard index <= commitIndex, let term = log.term(at: index) else {
            preconditionFailure("a snapshot up to \(index), where \(commitIndex) is committed")
        }
        let snapshot = LogSnapshot(index: index, term: term, voters: log.voters(at: index), state: state)
        log.compact(snapshot, retained: configuration.retainedEntriesMax)
        disk.noteSnapshot()
        finish(now, effects: &effects)
    }

    /// Whether a write to the disk is under way.
    package var isWriting: Bool { disk.writingSince != nil }
}
