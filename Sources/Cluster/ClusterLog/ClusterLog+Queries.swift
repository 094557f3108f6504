package import ClusterCore
import Leases
package import Raft
package import SliceTable

// What the caller reads from the log, and the views that the log gives to its parts. Nothing here changes state.

extension ClusterLog {
    // MARK: The table

    /// Each call copies the table's fields, so keep the result for a loop over the slices. It cannot be a `_read` accessor:
    /// in other modules, Swift 6.3 then reads the yielded value after its memory has been freed.
    package var table: SliceTable { applied.table }

    /// The index of the last entry that was applied; 0 if this node has no log yet.
    package var appliedIndex: UInt64 { applied.index }

    /// The newest profile in the log, committed or not.
    package var newestProfile: ClusterProfile? { applied.newestProfile }

    /// What this node cannot read. Once this is set, the log does nothing.
    package var unreadable: String? { applied.unreadable }

    /// What a node needs to know of a slice to decide about it.
    package func view(of slice: Int) -> SliceView { applied.table.view(of: slice, as: nodeGeneration) }

    // MARK: This node

    package var nodeGeneration: NodeGeneration { registration.nodeGeneration }

    package var id: NodeID { raft.id }

    /// This is set while this node is joining the log.
    package var arrival: Arrival? { registration.arrival }

    /// Whether the table has this node's generation.
    var isRegistered: Bool { applied.table.slot(of: nodeGeneration) != nil }

    /// Until when this node may serve; instant zero if it may not.
    package var leaseUntil: Instant {
        // The entry that records a return from another branch ends this generation and discards what it has stored.
        let isInBranch = !branching.isInquiring && !isOver && arrival?.emptied == nil
        return isInBranch && unreadable == nil && isRegistered ? lease.grantedUntil : Instant(nanoseconds: 0)
    }

    package var nextDeadline: Instant {
        if unreadable != nil { return .distantFuture }
        // A leader without followers need not wake up for heartbeats.
        let next = min(isAlone && !isWriting ? .distantFuture : raft.nextDeadline, lease.ping.due, look.due)
        return isFed ? min(next, feed.nextPull) : next
    }

    /// Whether this node leads a log that no other node takes part in.
    package var isAlone: Bool {
        members.count == 1 && raft.isLeader && raft.newestVoters.all.allSatisfy { $0 == id }
            && raft.learners.allSatisfy { $0 == id }
    }

    /// Whether `advance` has something to do, for a node that is awake anyway.
    package func mayAdvance(to now: Instant) -> Bool {
        unreadable == nil && (lease.ping.mayRun(at: now) || look.mayRun(at: now) || nextDeadline <= now)
    }

    /// Whether this node pulls entries from voters and sends its proposals through them.
    ///
    /// A voter that is cut off only from the leader cannot win an election, since the others still hear the leader.
    /// Without the feed it could neither see changes to its slices nor drop an unresponsive replica.
    var isFed: Bool { !isVoter || raft.leader == nil }

    // MARK: The disk

    /// Whether a write to the disk is under way.
    package var isWriting: Bool { raft.isWriting }

    /// Whether writing the log to this node's disk has failed.
    package var hasStorageFailed: Bool { raft.hasStorageFailed }

    /// How long a recent sync of the log took, or the one in flight has taken so far.
    package var syncMilliseconds: UInt64 { raft.syncMilliseconds(now: present) }

    /// The log that all founders have on disk before their first start.
    ///
    /// - Parameter start: nil for a cluster of version 1.
    package static func founding(
        _ founders: [NodeID],
        _ configuration: ClusterLogConfiguration = ClusterLogConfiguration(),
        start: (version: ClusterVersion, settings: ClusterSettings, unixMilliseconds: UInt64)? = nil
    ) -> StoredLog {
        let voters = VoterChoice.founding(founders)
        precondition(!voters.isEmpty, "a log without founders")
        let founder = NodeGeneration(node: voters[0], generation: start?.unixMilliseconds ?? 0)
        var table = SliceTable(sliceCount: configuration.sliceCount)
            .branched(by: founder, at: 0, present: [], emptied: [])
        if let start {
            table.adopt(ClusterProfile(version: start.version, id: table.branches.branchID, settings: start.settings))
        }
        return StoredLog(.founding(voters: voters, state: AppliedLog.state(of: table)))
    }

    /// The log that replaces the one on disk when this node starts a new branch.
    ///
    /// - Parameter emptied: slices of which this node's replica may lack writes that clients have seen.
    package func separated(emptied: [Range<Int>], now: Instant) -> StoredLog {
        let forked = branching.forkedTable(branchingView, emptied: emptied, now: now)
        return applied.beginningBranch(with: forked, voter: id, term: raft.term + 1)
    }

    /// The log that replaces the one on disk when this node continues the cluster with all slices empty.
    package func recovered() -> StoredLog {
        // The members keep their generations, so that they all get slices at once.
        let present = members.map(\.nodeGeneration)
        let forked = applied.table.branched(by: nodeGeneration, at: applied.index, present: present, emptied: [])
        return applied.beginningBranch(with: forked.abandoningSlices(), voter: id, term: raft.term + 1)
    }

    // MARK: Members

    /// The members that gossip knows, including this node, sorted by id. The list is empty until gossip has reported.
    package var members: [LogMember] { memberList.all }

    package var pace: ClusterPace { memberList.pace }

    /// Whether a node without a log has heard from a node that has one.
    package var hasHeardOfOthers: Bool { arrival != nil || !feed.hearsay.isEmpty || !contacts.voters.isEmpty }

    /// Whether this voter takes a closed connection as a sign that the node's process is gone.
    package func presumesGone(_ node: NodeID) -> Bool { grantor.overload.isDisconnected(node) }

    /// The longest silence after which a node is fenced, given the cluster's setting.
    package func longestFenceDelay(forMilliseconds delay: UInt64) -> UInt64 {
        pace.isLarge ? delay * OverloadWatch.overloadFactor : delay
    }

    // MARK: Voters

    /// Whether this node votes, as far as its log tells.
    package var isVoter: Bool { raft.newestVoters.contains(id) }

    /// The leader, as far as this node knows.
    package var leader: NodeID? { isVoter ? raft.leader : contacts.leader }

    /// The newest voter lists among the applied entries.
    package var appliedVoters: VoterLists { applied.voters }

    /// The newest voter lists that this node knows. A voter that the leader does not reach applies entries beyond its log.
    var knownVoters: VoterLists { applied.index > raft.last.index ? applied.voters : raft.newestVoters }

    /// The voters in the applied entries and in the Raft log. A voter may be listed twice.
    var loggedVoters: [NodeID] { applied.voters.all + raft.newestVoters.all }

    /// Whether the voters are the desired ones. Until then, a new cluster may not survive the loss of one node.
    package var hasItsVoters: Bool { voterWatch.isAtRest(voterView(applied.voters)) }

    package var weakestVoters: [NodeID] { voterWatch.weakestList(voterView(applied.voters)) }

    package var areVotersWell: Bool { voterWatch.areAllWell(voterView(applied.voters)) }

    /// Whether this voter must stay until it is replaced, because the others have no quorum without it. False if the
    /// voters are not going to change.
    package var hasVoteToPassOn: Bool { isNeededForQuorum && !hasItsVoters }

    /// Whether this voter must delay its stop, after which the one member that stays is going to be the only voter.
    package var awaitsLastVoter: Bool {
        isNeededForQuorum && voterWatch.staysOnlyOne(voterView(applied.voters), without: id)
    }

    private var isNeededForQuorum: Bool {
        isVoter
            && !raft.newestVoters.isQuorum { voter in
                guard voter != id, contacts.contains(voter) else { return false }
                // A voter that has just left or stopped is still among the contacts.
                return memberList[voter]?.isStaying == true || !configuration.clusterRules.discountsDepartedVoters
            }
    }

    // MARK: The quorum

    /// Until when a quorum has granted this process a lease, in any generation.
    package var quorumUntil: Instant { quorum.until }

    /// Whether a quorum answers.
    var isLed: Bool { hasQuorum { contacts.contains($0) } }

    /// A sole voter by the applied entries is no quorum once its unapplied entries have changed the voters.
    private func hasQuorum(with isHeard: (NodeID) -> Bool) -> Bool {
        func isThere(_ voter: NodeID) -> Bool { voter == id ? isVoter && raft.mayVote : isHeard(voter) }
        return applied.voters.isQuorum(isThere) && (!isVoter || knownVoters.isQuorum(isThere))
    }

    /// Whether this node has been without a quorum for long enough to ask all members.
    package func isSurveying(_ now: Instant) -> Bool {
        now.milliseconds(since: started) >= QuorumSurvey.startMilliseconds
            && now.milliseconds(since: quorum.until) >= QuorumSurvey.patienceMilliseconds
            && configuration.clusterRules.asksAllMembers
    }

    /// The members that have a quorum while this node has none.
    package func membersWithQuorum(now: Instant) -> [NodeID] {
        quorum.hasQuorum(at: now) ? [] : survey.withQuorum(now: now)
    }

    /// Why this node has no quorum; nil if the log knows of nothing but silent voters.
    package func obstacle(now: Instant) -> LogObstacle? {
        if survey.hasFork(now: now) { return .forked }
        if survey.isStuck, !mayBranch, survey.showsLoss(of: raft, own: id) { return .lost }
        // After a restart, the applied entries may name a voter that has long passed on its vote.
        let isHeard = applied.index > 0 && isLed && knownVoters.isQuorum { $0 == id || contacts.contains($0) }
        return isHeard || !survey.withQuorum(now: now).isEmpty ? .electing : nil
    }

    /// The voters whose silence has made this log ask for a fork; empty if it has not.
    package var silentVoters: [NodeID] { branching.silentVoters }

    // MARK: Comparing logs

    /// The id of the branch that this node is in or is joining; 0 if it knows none.
    var branchID: UInt64 {
        let branchID = applied.table.branches.branchID
        return branchID != 0 ? branchID : arrival?.branch ?? 0
    }

    /// Whether this node has applied an entry from another voter that its own Raft log lacks. It must not be elected then.
    var lacksAppliedEntry: Bool {
        raft.commitIndex < applied.index && raft.term(at: applied.index) != applied.term
            && configuration.clusterRules.detectsForks
    }

    func stamp(for receiver: NodeID) -> LogStamp {
        var stamp = LogStamp(applied: forks.applied)
        (stamp.lastIndex, stamp.lastTerm) = raft.last
        stamp.senderGeneration = applied.table.newestGeneration(of: id)
        stamp.receiverGeneration = applied.table.newestGeneration(of: receiver)
        stamp.servingMilliseconds = quorum.servingMilliseconds(at: present)
        stamp.version = newestProfile?.version ?? applied.table.version
        stamp.hasQuorum = quorum.hasQuorum(at: present)
        stamp.isIntact = !raft.isCatchingUp
        stamp.isStuck = survey.isStuck && !stamp.hasQuorum
        return stamp
    }

    // MARK: Views for the parts

    // A view shares the table's storage. One that is kept while entries are applied makes the table copy it.

    func voterView(_ voters: VoterLists) -> VoterWatch.View {
        VoterWatch.View(members: members, table: table, voters: voters, leader: leader, now: present)
    }

    var grantorView: LeaseGrantor.View {
        LeaseGrantor.View(
            table: table,
            voters: raft.newestVoters,
            leader: raft.leader,
            acknowledgedIndex: raft.acknowledgedIndex,
            hasMembers: !memberList.isEmpty
        )
    }

    var planner: SlicePlanner {
        SlicePlanner(
            table: table,
            members: memberList,
            desired: desired,
            savedSlices: savedSlices,
            configuration: configuration
        )
    }

    var leaderView: LeaderState.View {
        LeaderState.View(
            planner: planner,
            voters: raft.newestVoters,
            fenceDelayMilliseconds: newestProfile?.settings.fenceDelayMilliseconds,
            overload: grantor.overload
        )
    }

    var branchingView: Branching.View {
        Branching.View(own: nodeGeneration, table: table, appliedIndex: applied.index, members: memberList)
    }

    func heardVoters(_ now: Instant) -> Branching.Voters {
        let leaseMilliseconds = configuration.leases.leaseMilliseconds
        let silent = applied.voters.all.filter {
            $0 != id && !contacts.hasHeard($0, withinMilliseconds: leaseMilliseconds, now: now)
        }
        return Branching.Voters(
            isQuorumHeard: hasQuorum { contacts.hasHeard($0, withinMilliseconds: leaseMilliseconds, now: now) },
            hasLease: lease.grantedUntil > now,
            isRegistered: isRegistered,
            isSavedVoterAwaited: loggedVoters.contains { $0 != id && savedSlices.awaits($0) },
            silent: silent
        )
    }

    func meeting(with stamp: LogStamp?, _ now: Instant) -> BranchMeeting {
        BranchMeeting(
            branches: applied.table.branches,
            branchID: branchID,
            appliedIndex: applied.index,
            isLed: isLed,
            isLonely: branching.isLonely(now),
            hasContact: !contacts.voters.isEmpty,
            mayHaveServed: quorum.mayHaveServed(beside: stamp, now: now),
            rules: configuration.clusterRules
        )
    }

    func surveyView(_ now: Instant) -> QuorumSurvey.View {
        QuorumSurvey.View(
            members: memberList,
            appliedIndex: applied.index,
            isSurveying: isSurveying(now),
            areMembersAccountedFor: areMembersAccountedFor,
            // A failed disk is no reason to discard all items.
            mayCampaign: (raft.mayLead || (raft.hasStorageFailed && isVoter)) && !lacksAppliedEntry,
            voters: raft.newestVoters,
            last: raft.last
        )
    }
}
