package import ClusterCore
import Leases
package import Raft
import SliceTable

// Connects `ForkDetector` and `QuorumSurvey` to the log: stamps go out and come in, and their findings become effects.

/// Why a node has no quorum, as far as its log can tell.
package enum LogObstacle: Hashable, Sendable {
    case forked
    /// Most voters have lost their log, and no member can be elected; the cluster is about to continue empty.
    case lost
    /// A quorum of voters is there, or a member has one.
    case electing
}

extension ClusterLog {
    // MARK: Stamps

    var point: LogStamp.Point { Self.point(appliedIndex, table, appliedVoters) }

    static func point(_ index: UInt64, _ table: SliceTable, _ voters: VoterLists) -> LogStamp.Point {
        LogStamp.Point(index: index, digest: voters.all.reduce(table.digest) { KeyHash.mix($0 ^ $1.low) })
    }

    func stamp(for receiver: NodeID) -> LogStamp {
        var stamp = LogStamp(applied: forks.applied)
        (stamp.lastIndex, stamp.lastTerm) = raft.last
        stamp.senderGeneration = table.newestGeneration(of: id)
        stamp.receiverGeneration = table.newestGeneration(of: receiver)
        stamp.servingMilliseconds = servingMilliseconds
        stamp.version = newestProfile?.version ?? table.version
        stamp.hasQuorum = quorumUntil > present
        stamp.isIntact = !raft.isCatchingUp
        stamp.isStuck = isStuck && !stamp.hasQuorum
        return stamp
    }

    private var servingMilliseconds: UInt64 {
        serving.map { $0.milliseconds + present.milliseconds(since: $0.at) } ?? 0
    }

    /// Takes note of a message's stamp. Returns false if the sender's log is forked, so that the message must be dropped.
    mutating func accept(
        _ message: ClusterLogMessage,
        from sender: NodeGeneration,
        _ effects: inout [ClusterLogEffect]
    ) -> Bool {
        guard let stamp = message.stamp else { return true }
        let isComparable = message.branch == branchID && configuration.clusterRules.detectsForks
        let finding = isComparable ? forks.compare(stamp, from: sender.node, own: id, table) : .unknown
        let isForked = finding == .forked
        survey.note(
            stamp,
            from: sender,
            isSameLog: message.branch == branchID && !isForked,
            isForked: isForked,
            now: present
        )
        if finding == .same, stamp.servingMilliseconds > servingMilliseconds {
            serving = (stamp.servingMilliseconds, present)
        }
        guard isForked else { return true }
        if losesFork(to: stamp, of: sender.node), !branching.isOver {
            let writes: LogSwitch.Writes = mayHaveServed(beside: stamp) ? .all : .nothing
            leave(
                LogSwitch(cause: .fork, contact: sender.node, branch: branchID, version: stamp.version, writes: writes),
                &effects
            )
        } else if stamp.disputed == nil {
            // The sender may be unable to see the fork itself.
            var reply = ClusterLogMessage(branch: branchID, .inquiry(0), stamp: self.stamp(for: sender.node))
            reply.stamp?.disputed = stamp.applied
            effects.append(.send(reply, to: sender.node))
        }
        return false
    }

    /// The side with a quorum continues. If both have one, because the voters have changed since the backup, the side that
    /// has served for longer does.
    private func losesFork(to other: LogStamp, of node: NodeID) -> Bool {
        guard other.hasQuorum else { return false }
        guard quorumUntil > present else { return true }
        // A lease from before the restore, or one that rests on this node alone, may overlap the other side's start.
        return other.servingMilliseconds > servingMilliseconds
    }

    /// Whether this node may have acknowledged a write after the other side stored its oldest item.
    func mayHaveServed(beside other: LogStamp?) -> Bool {
        guard let other else { return true }
        return quorumUntil.nanoseconds > 0 && present.milliseconds(since: quorumUntil) <= other.servingMilliseconds
    }

    mutating func leave(_ logSwitch: LogSwitch, _ effects: inout [ClusterLogEffect]) {
        branching.isOver = true
        effects.append(.leave(logSwitch))
    }

    /// Whether this node has applied an entry from another voter that its own Raft log lacks. It must not be elected then.
    var lacksAppliedEntry: Bool {
        raft.commitIndex < appliedIndex && raft.term(at: appliedIndex) != appliedTerm
            && configuration.clusterRules.detectsForks
    }

    /// For how long a voter with a conflicting log waits for a leader to correct it.
    private static let conflictMilliseconds: UInt64 = 1500

    /// After a restore, a voter's Raft log may end in a newer term and yet lack committed entries. It then votes for no
    /// complete log and must not be elected itself, so it discards its log.
    mutating func lookAfterOwnLog(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        if raft.leader != nil { leaderKnownAt = now }
        guard isVoter, lacksAppliedEntry, raft.last.term > appliedTerm, !branching.isOver, let source = feed.source,
            now.milliseconds(since: leaderKnownAt) >= Self.conflictMilliseconds
        else { return }
        leave(LogSwitch(cause: .fork, contact: source, branch: branchID, version: nil, writes: .nothing), &effects)
    }

    // MARK: Without a quorum

    /// Whether this node has been without a quorum for long enough to ask all members.
    package func isSurveying(_ now: Instant) -> Bool {
        now.milliseconds(since: started) >= QuorumSurvey.startMilliseconds
            && now.milliseconds(since: quorumUntil) >= QuorumSurvey.patienceMilliseconds
            && configuration.clusterRules.asksAllMembers
    }

    /// Asks all live members for their state, if this node has no quorum.
    mutating func askMembers(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard isSurveying(now), !branching.isOver else { return }
        survey.round += 1
        for member in addressees(inRound: survey.round) { send(.inquiry(0), to: member.node, &effects) }
    }

    /// The members that have a quorum while this node has none.
    package func membersWithQuorum(now: Instant) -> [NodeID] { quorumUntil > now ? [] : survey.withQuorum(now: now) }

    /// Whether the voters that answer could elect this node. A failed disk is no reason to discard all items.
    private func canWin(_ now: Instant) -> Bool {
        guard raft.mayLead || (raft.hasStorageFailed && isVoter), !lacksAppliedEntry else { return false }
        return raft.newestVoters.isQuorum { $0 == id || survey.wouldVote($0, for: raft.last, now: now) }
    }

    mutating func lookAfterQuorum(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard isSurveying(now) || isStuck, !branching.isOver else { return }
        let ignoresSilence = !configuration.clusterRules.recoveryAwaitsMembers
        let others = members.filter { $0.nodeGeneration.node != id && !(ignoresSilence && $0.isDown) }.map(
            \.nodeGeneration
        )
        isStuck =
            isSurveying(now) && !members.isEmpty && (areMembersAccountedFor || ignoresSilence)
            && survey.lackQuorum(others, now: now) && !canWin(now)
        let isDue = survey.isRecoveryDue(
            own: id,
            appliedIndex: appliedIndex,
            others: isStuck ? others : nil,
            waitMilliseconds: configuration.leases.expiryMilliseconds,
            now: now
        )
        // A node that may fork the log does that instead, and keeps its items.
        let forksInstead = mayBranch && configuration.branchMilliseconds != nil && appliedIndex > 0
        guard isDue, !forksInstead, configuration.clusterRules.recoversAutomatically else { return }
        branching.isOver = true
        effects.append(.recover)
    }

    /// What the disk holds from now on, when this node continues the cluster with all slices empty.
    package func recovered() -> StoredLog {
        // The members keep their generations, so that they all get slices at once.
        let branched = table.branched(
            by: nodeGeneration,
            at: appliedIndex,
            present: members.map(\.nodeGeneration),
            emptied: []
        )
        return stored(beginning: branched.abandoningSlices())
    }

    /// Nil if the log knows of nothing but silent voters.
    package func obstacle(now: Instant) -> LogObstacle? {
        if survey.hasFork(now: now) { return .forked }
        if isStuck, !mayBranch, survey.showsLoss(of: raft, own: id) { return .lost }
        return (appliedIndex > 0 && isLed) || !survey.withQuorum(now: now).isEmpty ? .electing : nil
    }
}
