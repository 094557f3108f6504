package import ClusterCore

extension Raft {
    // MARK: Standing for election

    mutating func resetElectionDeadline(_ now: Instant) {
        electionTimer.restart(isDiskSlow: isTooSlowToLead(now), now: now)
    }

    private mutating func standSoon(_ now: Instant) {
        electionTimer.expireSoon(isDiskSlow: isTooSlowToLead(now), now: now)
    }

    private func isTooSlowToLead(_ now: Instant) -> Bool {
        syncMilliseconds(now: now) >= configuration.electionTimeoutLeastMilliseconds
    }

    /// Whether this node knows of a live leader, and so rejects vote requests.
    func hearsLeader(_ now: Instant) -> Bool {
        if isLeader { return true }
        guard let leaderHeard else { return false }
        return now < leaderHeard.advanced(byMilliseconds: configuration.electionTimeoutLeastMilliseconds)
    }

    /// A node refuses connections, so its process is gone. If it was the leader, the election starts early.
    package mutating func noteRefusal(of node: NodeID, now: Instant) {
        guard case .follower(let follower) = role, follower.leader == node else { return }
        follow(nil, now: now)
        standSoon(now)
    }

    /// The election timeout has passed: asks for pre-votes. Votes of the current term still count if they arrive.
    mutating func standForElection(_ now: Instant, effects: inout [RaftEffect]) {
        // The log must be on disk before `startTerm`, and a node whose disk hangs must not disturb the others.
        if disk.writingSince != nil {
            standSoon(now)
            return
        }
        resetElectionDeadline(now)
        if isDiskLate(now) { return }
        leaderHeard = nil
        var candidate = Candidate(preVotes: [])
        if case .candidate(let earlier) = role { candidate.votes = earlier.votes }
        role = .candidate(candidate)
        sendVoteRequests(isPreVote: true, isHandoff: false, effects: &effects)
        receiveVote(isPreVote: true, from: id, now: now, effects: &effects)
    }

    /// The leader asks this node to take over.
    mutating func receiveHandoff(_ now: Instant, effects: inout [RaftEffect]) {
        guard mayLead, !isLeader else { return }
        if disk.storedIndex >= log.lastIndex {
            startTerm(isHandoff: true, now: now, effects: &effects)
        } else if case .follower(var follower) = role {
            follower.takeOverIndex = log.lastIndex
            role = .follower(follower)
        }
    }

    /// Raises the term and asks for votes while the own vote is being synced.
    ///
    /// If this node crashes before that sync ends, it can stand for the same term again and receive the votes that it
    /// asked for here. That is safe only because the log that the requests name is already on disk.
    private mutating func startTerm(isHandoff: Bool, now: Instant, effects: inout [RaftEffect]) {
        leaderHeard = nil
        resetElectionDeadline(now)
        ballot = Ballot(term: term + 1, vote: id)
        role = .candidate(Candidate(votes: []))
        precondition(
            disk.storedIndex >= log.lastIndex,
            "a candidate has stored \(disk.storedIndex) of \(log.lastIndex)"
        )
        sendVoteRequests(isPreVote: false, isHandoff: isHandoff, effects: &effects)
    }

    private func sendVoteRequests(isPreVote: Bool, isHandoff: Bool, effects: inout [RaftEffect]) {
        let request = VoteRequest(
            isPreVote: isPreVote,
            isHandoff: isHandoff,
            lastIndex: log.lastIndex,
            lastTerm: log.lastTerm
        )
        for voter in newestVoters.all where voter != id { send(.voteRequest(request), to: voter, effects: &effects) }
    }

    mutating func receiveVote(isPreVote: Bool, from voter: NodeID, now: Instant, effects: inout [RaftEffect]) {
        guard case .candidate(var candidate) = role, var supporters = isPreVote ? candidate.preVotes : candidate.votes
        else { return }
        if !supporters.contains(voter) { supporters.append(voter) }
        if isPreVote { candidate.preVotes = supporters } else { candidate.votes = supporters }
        role = .candidate(candidate)
        // Even with a quorum of other votes the own one must be on disk, or a restart could win this term again.
        guard supporters.contains(id), isQuorum(supporters.contains) else { return }
        if isPreVote {
            startTerm(isHandoff: false, now: now, effects: &effects)
        } else {
            lead(now, effects: &effects)
        }
    }

    /// Whether those nodes are a quorum of the newest voter lists.
    func isQuorum(_ isIncluded: (NodeID) -> Bool) -> Bool {
        newestVoters.isQuorum(isIncluded)
    }

    // MARK: Voting

    /// Votes for the first candidate of a term whose log is at least as up to date as this node's.
    mutating func receive(
        _ request: VoteRequest,
        from candidate: NodeID,
        now: Instant,
        effects: inout [RaftEffect]
    ) {
        let isComplete = (request.lastTerm, request.lastIndex) >= (log.lastTerm, log.lastIndex)
        guard mayVote, isComplete || !rules.needsCompleteCandidate else {
            return
        }
        if request.isPreVote {
            if isVoteInFlight(now) { return }
            send(.voteReply(isPreVote: true, isGranted: true), to: candidate, effects: &effects)
            return
        }
        guard ballot.vote == nil || ballot.vote == candidate || (!rules.votesOncePerTerm && !isLeader) else { return }
        ballot.vote = candidate
        resetElectionDeadline(now)
        if disk.ballot == ballot || !rules.storesVoteFirst { confirmVote(effects: &effects) }
    }

    /// Whether this node's vote is being synced, or was sent so recently that the winner cannot have been heard yet.
    private func isVoteInFlight(_ now: Instant) -> Bool {
        guard ballot.vote != nil else { return false }
        if disk.ballot != ballot { return true }
        return voteStored.map { now.milliseconds(since: $0) < configuration.heartbeatMilliseconds } ?? false
    }

    /// Tells the candidate that it has this node's vote.
    private func confirmVote(effects: inout [RaftEffect]) {
        guard let vote = ballot.vote, vote != id else { return }
        send(.voteReply(isPreVote: false, isGranted: true), to: vote, effects: &effects)
    }

    /// The ballot is on disk: what waited for it may go out.
    mutating func ballotStored(_ now: Instant, effects: inout [RaftEffect]) {
        guard let vote = ballot.vote else { return }
        voteStored = now
        // The time that the sync took does not count against the election.
        if leader == nil { resetElectionDeadline(now) }
        if vote != id {
            confirmVote(effects: &effects)
        } else if case .candidate(let candidate) = role, candidate.votes != nil {
            receiveVote(isPreVote: false, from: id, now: now, effects: &effects)
        }
    }
}
