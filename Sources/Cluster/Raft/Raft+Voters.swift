package import ClusterCore

/// Why the voters cannot change now.
package enum VoterChangeRefusal: Hashable, Sendable {
    case notLeader
    /// The leader has committed no entry of its own term yet, so it may not know the newest lists.
    case tooEarly
    /// The last change is not committed, or not finished.
    case underWay
    /// The list is empty or the present one.
    case noChange
    /// That node lags or is silent, and is either a new voter or one of too many such voters. The change could block
    /// all commits.
    case notFollowing(NodeID)
}

extension Raft {
    // MARK: Changes of voters

    /// When this leader saw the joint configuration committed; otherwise nil. The caller calls `finishVoterChange` once
    /// everything that depends on the old list alone has expired.
    package var jointCommitted: Instant? {
        if case .leader(let leader) = role { leader.jointCommitted } else { nil }
    }

    /// First step of a change: from now on a majority of the present list and one of the new list decide.
    ///
    /// - Returns: nil where the step is in the log.
    package mutating func changeVoters(
        to voters: [NodeID],
        now: Instant,
        effects: inout [RaftEffect]
    ) -> VoterChangeRefusal? {
        guard case .leader(let leader) = role else { return .notLeader }
        let newest = log.newestVoters
        if commitIndex < leader.firstIndex { return .tooEarly }
        if newest.lists.isJoint || newest.index > commitIndex { return .underWay }
        let lists = VoterLists(newest.lists.current, next: voters)
        guard let next = lists.next, !next.isEmpty, next != lists.current else { return .noChange }
        let silent = next.filter { $0 != id && !isFollowing($0, leader: leader, now: now) }
        if let voter = silent.first(where: { !lists.current.contains($0) }) { return .notFollowing(voter) }
        if let voter = silent.first, silent.count * 2 >= next.count { return .notFollowing(voter) }
        appendOwn(.voters(lists), now: now, effects: &effects)
        finish(now, effects: &effects)
        return nil
    }

    /// Second step: the new list alone decides. Only after `jointCommitted`.
    ///
    /// - Returns: nil where the step is in the log.
    package mutating func finishVoterChange(now: Instant, effects: inout [RaftEffect]) -> VoterChangeRefusal? {
        guard case .leader(let leader) = role else { return .notLeader }
        guard let next = newestVoters.next else { return .noChange }
        guard leader.jointCommitted != nil else { return .tooEarly }
        appendOwn(.voters(VoterLists(next)), now: now, effects: &effects)
        finish(now, effects: &effects)
        return nil
    }

    private func isFollowing(_ node: NodeID, leader: Leader, now: Instant) -> Bool {
        guard let follower = leader[node] else { return false }
        let silence = now.milliseconds(since: follower.heard)
        return follower.storedIndex >= commitIndex && silence < configuration.electionTimeoutMostMilliseconds
    }

    /// Whether the newest voter list is committed and does not name this node.
    var isRemoved: Bool {
        let newest = log.newestVoters
        return newest.index <= commitIndex && !newest.lists.contains(id)
    }

    /// Looks at what a commit means for the voters.
    mutating func noteVotersCommitted(_ now: Instant, effects: inout [RaftEffect]) {
        guard case .leader(var leader) = role else { return }
        let newest = log.newestVoters
        guard newest.index <= commitIndex else { return }
        leader.jointCommitted = newest.lists.isJoint ? leader.jointCommitted ?? now : nil
        role = .leader(leader)
        if isRemoved, leader.successor == nil, !handOff(to: nil, now: now, effects: &effects) {
            follow(nil, now: now)
        }
    }

    // MARK: Handing off

    /// A voter's log as the leader knows it; nil where this node does not lead or the voter has not answered yet. An
    /// entry of the leader's term that is stored there shows that the voter acknowledged it in this term.
    package func storedIndex(of voter: NodeID) -> UInt64? {
        guard case .leader(let leader) = role else { return nil }
        return voter == id ? disk.storedIndex : leader[voter]?.storedIndex
    }

    /// Asks a voter to take the lead, once it has all entries. Until then, for the longest election timeout at most,
    /// this leader takes no proposals.
    ///
    /// - Parameter successor: the new leader; nil for the voter with the longest log.
    /// - Returns: whether there is such a voter and this node leads.
    @discardableResult
    package mutating func handOff(to successor: NodeID?, now: Instant, effects: inout [RaftEffect]) -> Bool {
        guard case .leader(var leader) = role else { return false }
        let able = leader.followers.filter { follower in
            (successor == nil || successor == follower.id) && newestVoters.contains(follower.id)
                && now.milliseconds(since: follower.heard) < configuration.electionTimeoutMostMilliseconds
        }
        guard let best = able.max(by: { ($0.storedIndex, $1.id) < ($1.storedIndex, $0.id) }) else { return false }
        let deadline = now.advanced(byMilliseconds: configuration.electionTimeoutMostMilliseconds)
        leader.successor = (best.id, deadline)
        role = .leader(leader)
        askSuccessor(effects: &effects)
        return true
    }

    /// Asks the target of a leadership transfer to start an election, once it has all entries.
    func askSuccessor(effects: inout [RaftEffect]) {
        guard case .leader(let leader) = role, let successor = leader.successor, let follower = leader[successor.id],
            follower.nextIndex > log.lastIndex
        else { return }
        send(.standForElection, to: successor.id, effects: &effects)
    }
}
