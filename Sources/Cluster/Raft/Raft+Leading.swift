package import ClusterCore

/// What a leader knows of a node that follows it.
struct FollowerProgress: Sendable {
    var id: NodeID
    /// The follower has the log on disk up to here.
    var storedIndex: UInt64 = 0
    /// The index to send next: one after the last entry that the follower seems to have.
    var nextIndex: UInt64
    /// The commit index that was sent last.
    var toldCommit: UInt64 = 0
    /// Entries up to here, or a part of the snapshot that covers them, are under way; nil where nothing is.
    var sentIndex: UInt64?
    /// When the follower answered last.
    var heard: Instant
    /// Which snapshot the follower gets, and how much of its state it has.
    var snapshot: (index: UInt64, bytes: UInt64)?
    var latency = StoreLatency()
}

struct Leader: Sendable {
    /// Index of the first entry of its term.
    var firstIndex: UInt64
    /// All that follow, sorted by id.
    var followers: [FollowerProgress] = []
    var nextHeartbeat: Instant
    /// The target of a leadership transfer, and when the attempt is abandoned.
    var successor: (id: NodeID, deadline: Instant)?
    /// The earliest time at which a slow disk is acted on again.
    var nextDiskCheck: Instant
    /// When this leader saw the joint configuration committed.
    var jointCommitted: Instant?

    subscript(id: NodeID) -> FollowerProgress? { followers.first { $0.id == id } }
}

extension Raft {
    // MARK: As the leader

    mutating func lead(_ now: Instant, effects: inout [RaftEffect]) {
        let first = log.lastIndex + 1
        let nextHeartbeat = now.advanced(byMilliseconds: configuration.heartbeatMilliseconds)
        role = .leader(Leader(firstIndex: first, nextHeartbeat: nextHeartbeat, nextDiskCheck: now))
        updateFollowers(now)
        appendOwn(.leaderStart, now: now, effects: &effects)
    }

    /// Sets the non-voting followers, for use while this node leads. The list may include voters.
    package mutating func updateLearners(_ learners: [NodeID], now: Instant) {
        self.learners = learners.sorted()
        updateFollowers(now)
    }

    /// Rebuilds the followers from the voter lists and the learners.
    private mutating func updateFollowers(_ now: Instant) {
        guard case .leader(var leader) = role else { return }
        leader.followers = VoterLists(newestVoters.all + learners).current.compactMap { other in
            if other == id { return nil }
            return leader[other] ?? FollowerProgress(id: other, nextIndex: log.lastIndex + 1, heard: now)
        }
        role = .leader(leader)
    }

    func nextDeadline(of leader: Leader) -> Instant {
        var deadline = min(leader.nextHeartbeat, quorumDeadline(of: leader))
        if let successor = leader.successor {
            deadline = min(deadline, successor.deadline)
        } else if let since = disk.writingSince {
            let late = since.advanced(byMilliseconds: configuration.diskTimeoutMilliseconds)
            deadline = min(deadline, max(late, leader.nextDiskCheck))
        }
        return deadline
    }

    /// The time at which the leader has had no answer from a quorum for too long.
    private func quorumDeadline(of leader: Leader) -> Instant {
        let heard = newestVoters.quorumValue { $0 == id ? .distantFuture : leader[$0]?.heard ?? leader.nextHeartbeat }
        return (heard ?? .distantFuture).advanced(byMilliseconds: configuration.electionTimeoutMostMilliseconds)
    }

    mutating func advanceLeader(to now: Instant, effects: inout [RaftEffect]) {
        guard case .leader(var leader) = role else { return }
        if quorumDeadline(of: leader) <= now {
            follow(nil, now: now)
            return
        }
        if let successor = leader.successor, successor.deadline <= now {
            leader.successor = nil
            role = .leader(leader)
            // A leader that cannot continue steps down, even though the transfer failed.
            let isTooSlow = isDiskLate(now) && fasterVoter(leader, now: now) != nil
            if disk.hasFailed || isTooSlow || isRemoved {
                follow(nil, now: now)
                return
            }
        }
        if leader.successor == nil, leader.nextDiskCheck <= now, isDiskLate(now) {
            leader.nextDiskCheck = now.advanced(byMilliseconds: configuration.diskTimeoutMilliseconds)
            role = .leader(leader)
            if let faster = fasterVoter(leader, now: now) { handOff(to: faster, now: now, effects: &effects) }
        }
        sendHeartbeats(now, effects: &effects)
    }

    /// A voter that is ahead of this leader's disk and stores entries at least twice as fast. Nil unless such voters are
    /// a quorum: otherwise the election and every later commit would wait for a slow disk anyway.
    private func fasterVoter(_ leader: Leader, now: Instant) -> NodeID? {
        let own = syncMilliseconds(now: now)
        let faster = leader.followers.filter { follower in
            guard let latency = follower.latency.milliseconds(now: now) else { return false }
            return latency <= own / 2 && follower.storedIndex > disk.storedIndex && newestVoters.contains(follower.id)
        }
        guard isQuorum({ voter in faster.contains { $0.id == voter } }) else { return nil }
        return faster.max { $0.storedIndex < $1.storedIndex }?.id
    }

    /// Sends the position of the last entry to all followers. One that lacks it rejects the heartbeat and is caught up.
    private mutating func sendHeartbeats(_ now: Instant, effects: inout [RaftEffect]) {
        guard case .leader(var leader) = role, leader.nextHeartbeat <= now else { return }
        leader.nextHeartbeat = now.advanced(byMilliseconds: configuration.heartbeatMilliseconds)
        for index in leader.followers.indices {
            sendCommitIndex(to: &leader.followers[index], effects: &effects)
        }
        role = .leader(leader)
    }

    private func sendCommitIndex(to follower: inout FollowerProgress, effects: inout [RaftEffect]) {
        let segment = LogSegment(previousIndex: log.lastIndex, previousTerm: log.lastTerm)
        follower.toldCommit = commitIndex
        send(.append(segment, commitIndex: commitIndex), to: follower.id, effects: &effects)
    }

    // MARK: Entries

    mutating func appendOwn(_ content: LogEntry.Content, now: Instant, effects: inout [RaftEffect]) {
        log.append(LogEntry(term: term, content: content))
        if case .voters = content { updateFollowers(now) }
        if case .leader(var leader) = role {
            for index in leader.followers.indices {
                leader.followers[index].latency.noteAppended(log.lastIndex, now: now)
            }
            role = .leader(leader)
        }
        sendNews(effects: &effects)
    }

    /// Sends each follower what it lacks, unless something is under way to it.
    private mutating func sendNews(effects: inout [RaftEffect]) {
        guard case .leader(var leader) = role else { return }
        for index in leader.followers.indices { sendNews(to: &leader.followers[index], effects: &effects) }
        role = .leader(leader)
    }

    private func sendNews(to follower: inout FollowerProgress, effects: inout [RaftEffect]) {
        if follower.sentIndex != nil { return }
        if follower.nextIndex > log.lastIndex {
            if follower.toldCommit < commitIndex { sendCommitIndex(to: &follower, effects: &effects) }
            return
        }
        let segment = log.entries(
            after: follower.nextIndex - 1,
            countMax: configuration.messageEntriesMax,
            bytesMax: configuration.messageBytesMax
        )
        if let segment {
            follower.snapshot = nil
            follower.sentIndex = segment.lastIndex
            follower.toldCommit = commitIndex
            send(.append(segment, commitIndex: commitIndex), to: follower.id, effects: &effects)
        } else {
            sendSnapshotPart(to: &follower, effects: &effects)
        }
    }

    private func sendSnapshotPart(to follower: inout FollowerProgress, effects: inout [RaftEffect]) {
        let index = log.snapshot.index
        let earlier = follower.snapshot?.index == index ? follower.snapshot?.bytes ?? 0 : 0
        let part = snapshotPart(from: earlier)
        follower.snapshot = (index, part.offset)
        follower.sentIndex = index
        send(.snapshot(part), to: follower.id, effects: &effects)
    }

    // MARK: Answers

    /// Notes an answer of a follower, and sends it what comes next.
    private mutating func note(
        answerOf sender: NodeID,
        now: Instant,
        effects: inout [RaftEffect],
        change: (inout FollowerProgress) -> Void
    ) {
        guard case .leader(var leader) = role, let index = leader.followers.firstIndex(where: { $0.id == sender })
        else { return }
        leader.followers[index].heard = now
        change(&leader.followers[index])
        sendNews(to: &leader.followers[index], effects: &effects)
        role = .leader(leader)
    }

    mutating func receiveAppended(
        received: UInt64,
        stored: UInt64,
        from sender: NodeID,
        now: Instant,
        effects: inout [RaftEffect]
    ) {
        let last = log.lastIndex
        note(answerOf: sender, now: now, effects: &effects) { follower in
            follower.storedIndex = max(follower.storedIndex, min(stored, last))
            follower.latency.noteStored(through: follower.storedIndex, now: now)
            follower.nextIndex = max(follower.nextIndex, min(received, last) + 1)
            // The disk's acknowledgement of earlier entries says nothing of those that are under way.
            if let sent = follower.sentIndex, received >= sent { follower.sentIndex = nil }
        }
        askSuccessor(effects: &effects)
        commitStored(now, effects: &effects)
    }

    mutating func receiveMismatch(hint: UInt64, from sender: NodeID, now: Instant, effects: inout [RaftEffect]) {
        let last = log.lastIndex
        note(answerOf: sender, now: now, effects: &effects) { follower in
            // A follower that lacks entries it had stored has lost its log. A delayed message only causes a resend.
            follower.storedIndex = min(follower.storedIndex, hint)
            follower.nextIndex = min(hint, last) + 1
            follower.sentIndex = nil
        }
    }

    mutating func receiveSnapshotReceived(
        index: UInt64,
        bytes: UInt64,
        from sender: NodeID,
        now: Instant,
        effects: inout [RaftEffect]
    ) {
        note(answerOf: sender, now: now, effects: &effects) { follower in
            // A reply to a duplicate part does not acknowledge the part in flight.
            guard let snapshot = follower.snapshot, snapshot.index == index, snapshot.bytes != bytes else { return }
            follower.snapshot = (index, bytes)
            follower.sentIndex = nil
        }
    }

    /// Commits what a majority has on disk. Only an entry of the own term shows that: a majority with an older one can
    /// still be outvoted by a candidate that has a newer one (section 3.6.2 of the dissertation).
    mutating func commitStored(_ now: Instant, effects: inout [RaftEffect]) {
        guard case .leader(let leader) = role else { return }
        let stored = newestVoters.quorumValue { $0 == id ? disk.storedIndex : leader[$0]?.storedIndex ?? 0 }
        guard let stored, stored > commitIndex else { return }
        guard log.term(at: stored) == term || !rules.commitsOwnTermOnly else { return }
        commit(through: stored, effects: &effects)
        noteVotersCommitted(now, effects: &effects)
        sendNews(effects: &effects)
    }
}
