package import ClusterCore
import Leases
package import Raft
package import SliceTable

// Continuing without a quorum, for two-node clusters and clusters that prefer availability to consistency.
//
// A node that reaches no quorum for some seconds starts a *branch*: the log continues from its last entry, with this
// node as the only voter. Among nodes that reach each other, the one with the most entries starts it, and the others
// follow. When two branches meet, one ends, and its nodes discard their items and join the other. They first report the
// slices that were written in their branch, or may have been by generations that are gone. The surviving branch empties
// these too: a miss is always safe, and nothing is merged by clocks.
//
// After a pause or a start, a node does not know whether the others have forked the log. It serves only once each has
// reported its branch, or has been silent for as long as a fork takes. The same applies when a long-silent node
// returns: it may have accepted writes meanwhile, so clients could read stale values here.

/// A node's state for starting and detecting branches of the log.
struct Branching: Sendable {
    struct Inquiry: Sendable {
        var number: UInt64
        var since: Instant
        /// The nodes that have not reported their branch yet.
        var open: [NodeID]
    }

    /// When a quorum was heard last.
    var majorityHeard: Instant
    /// When a better candidate to start the branch (more entries, then lower id) last reported having no quorum.
    var betterHeard = Instant(nanoseconds: 0)
    /// When this node last waited for a voter that may have saved its store.
    var savedVoterAwaited = Instant(nanoseconds: 0)
    /// Other nodes without a quorum, and when they reported it.
    var lonely: [(nodeGeneration: NodeGeneration, heard: Instant)] = []
    /// Nodes whose last message came from another branch. Their replicas do not count towards this branch's weight.
    var strangers: Set<NodeID> = []
    /// The voters whose silence has ended this log.
    var silentVoters: [NodeID] = []
    /// The voters whose silence has begun this log. Its first lease does not wait for them.
    var unasked: [NodeID] = []
    var inquiry: Inquiry?
    var inquiryCount: UInt64 = 0
    /// Counts the rounds of questions to members that the table does not know.
    var round = 0
    var lastTurn: Instant
    var nextCall: Instant
    /// This node paused for longer than a lease and has had none since, so others may now serve its slices.
    var isForlorn = false
    /// This node has decided to fork, leave or recover, so this log is about to be replaced.
    var isOver = false

    init(now: Instant) {
        majorityHeard = now
        lastTurn = now
        nextCall = now
    }

    /// Returns whether a pause has outlasted the lease, so that the others may have forked the log.
    mutating func notePause(_ milliseconds: UInt64, _ configuration: ClusterLogConfiguration) -> Bool {
        guard configuration.branchMilliseconds != nil, milliseconds >= configuration.leases.leaseMilliseconds else {
            return false
        }
        isForlorn = true
        return true
    }

    mutating func ask(_ nodes: [NodeID], _ now: Instant) {
        inquiryCount += 1
        inquiry = Inquiry(number: inquiryCount, since: now, open: nodes)
    }

    /// Begins the inquiry anew if it lacks some of these nodes.
    mutating func askToo(_ nodes: [NodeID], _ now: Instant) {
        let open = inquiry?.open ?? []
        if nodes.contains(where: { !open.contains($0) }) { ask(nodes + open.filter { !nodes.contains($0) }, now) }
    }

    /// Ends the inquiry once all nodes have answered or have had their time.
    mutating func endInquiry(afterMilliseconds patience: UInt64, _ now: Instant) {
        if let inquiry, inquiry.open.isEmpty || now.milliseconds(since: inquiry.since) >= patience {
            self.inquiry = nil
        }
    }

    /// Records that another node in this branch has no quorum.
    mutating func noteLonely(_ sender: NodeGeneration, isBetter: Bool, _ now: Instant) {
        lonely.removeAll { $0.nodeGeneration.node == sender.node }
        lonely.append((sender, now))
        if isBetter { betterHeard = now }
    }

    /// Whether the quorum has been silent for so long, and no other node is about to fork.
    func isForkDue(afterMilliseconds silence: UInt64, _ now: Instant) -> Bool {
        // A fork would void the saved stores of both sides. A voter that is back gets the usual time to answer.
        now.milliseconds(since: max(majorityHeard, savedVoterAwaited)) >= silence
            && now.milliseconds(since: betterHeard) >= 1000
    }
}

/// Describes a node's join of an existing log.
package struct Arrival: Sendable {
    /// A member that has the log, if one is known.
    package var contact: NodeID?
    /// The id of the branch to join.
    package var branch: UInt64
    /// Slices that were written in the node's previous branch; nil if it was in none, or its items stay valid.
    package var emptied: [Range<Int>]?
    /// Slices whose replicas the previous branch lost.
    package var lost = BranchLosses()

    package init(contact: NodeID?, branch: UInt64, emptied: [Range<Int>]?) {
        self.contact = contact
        self.branch = branch
        self.emptied = emptied
    }
}

extension ClusterLog {
    /// The id of the branch that this node is in or is joining; 0 if it knows none.
    var branchID: UInt64 { table.branches.branchID != 0 ? table.branches.branchID : arrival?.branch ?? 0 }

    /// The previous process has left a branch, and ended before its written slices were recorded here.
    package mutating func reportAllSlicesAsWritten() {
        arrival = Arrival(contact: nil, branch: 0, emptied: [0..<table.sliceCount])
    }

    func send(_ content: ClusterLogContent, to receiver: NodeID, _ effects: inout [ClusterLogEffect]) {
        effects.append(.send(ClusterLogMessage(branch: branchID, content, stamp: stamp(for: receiver)), to: receiver))
    }

    /// Whether a quorum answers.
    ///
    /// A sole voter by the applied entries is no quorum once its unapplied entries have changed the voters.
    var isLed: Bool { hasQuorum { isInContact(with: $0) } }

    private func hasQuorum(with isHeard: (NodeID) -> Bool) -> Bool {
        func isThere(_ voter: NodeID) -> Bool { voter == id ? isVoter && raft.mayVote : isHeard(voter) }
        return appliedVoters.isQuorum(isThere) && (!isVoter || knownVoters.isQuorum(isThere))
    }

    /// Passes on the `silentVoters` of the log that this one was forked from. They have had their time to answer.
    package mutating func skipInquiry(of voters: [NodeID]) { branching.unasked = voters }

    /// The voters whose silence has made this log ask for a fork; empty if it has not.
    package var silentVoters: [NodeID] { branching.silentVoters }

    private var othersInTable: [NodeID] { table.activeGenerations.map(\.node).filter { $0 != id } }

    // MARK: Periodic work

    mutating func lookAfterBranch(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard appliedIndex > 0, !branching.isOver else { return }
        let isDue = branching.nextCall <= now
        if isDue { branching.nextCall = now.advanced(byMilliseconds: configuration.leases.pingMilliseconds) }
        if hasQuorum(with: { hasAnswered($0, now) }) {
            branching.majorityHeard = now
            if isDue { askStrangers(&effects) }
        }
        guard let branchMilliseconds = configuration.branchMilliseconds else { return }
        if mayBranch, branching.notePause(now.milliseconds(since: branching.lastTurn), configuration) { inquire(now) }
        branching.lastTurn = now
        if leaseGiven > now { branching.isForlorn = false }
        if !mayBranch, branching.inquiry != nil {
            // A silent member can have forked the log only by an operator's command, so it is not waited for.
            let live = Set(members.filter { !$0.isDown }.map(\.nodeGeneration.node))
            branching.inquiry?.open.removeAll { !live.contains($0) }
        }
        branching.endInquiry(afterMilliseconds: mayBranch ? branchMilliseconds : Self.lonelyMilliseconds, now)
        if let inquiry = branching.inquiry, isDue || !mayBranch {
            for node in inquiry.open { send(.inquiry(inquiry.number), to: node, &effects) }
        }
        guard mayBranch else { return }
        if (appliedVoters.all + raft.newestVoters.all).contains(where: { $0 != id && savedSlices.awaits($0) }) {
            branching.savedVoterAwaited = now
        }
        let silence = now.milliseconds(since: branching.majorityHeard)
        guard silence * 2 >= branchMilliseconds else { return }
        if isDue {
            for member in members where !member.isDown && member.nodeGeneration.node != id {
                send(.lonely(appliedIndex: appliedIndex), to: member.nodeGeneration.node, &effects)
            }
        }
        guard branching.isForkDue(afterMilliseconds: branchMilliseconds, now) else { return }
        branching.isOver = true
        branching.silentVoters = appliedVoters.all.filter { $0 != id && !isInContact(with: $0) }
        effects.append(.separate)
    }

    /// Queries members that are missing from the table. They may be in another branch, such as a forced one.
    private mutating func askStrangers(_ effects: inout [ClusterLogEffect]) {
        branching.round += 1
        for member in addressees(inRound: branching.round) where table.slot(of: member) == nil {
            send(.inquiry(0), to: member.node, &effects)
        }
    }

    private var membersOutside: [NodeID] {
        members.filter { !$0.isDown && $0.nodeGeneration.node != id && table.slot(of: $0.nodeGeneration) == nil }.map(
            \.nodeGeneration.node
        )
    }

    /// Asks all nodes in the table or in gossip for their branch. This node does not serve during the inquiry.
    mutating func inquire(_ now: Instant) {
        guard configuration.branchMilliseconds != nil, appliedIndex > 0 else { return }
        branching.ask(othersInTable + membersOutside, now)
        branching.majorityHeard = now
    }

    /// Handles a change of the member list.
    ///
    /// - Parameter returned: nodes that were down and are back in the same generation.
    mutating func noteMembers(returned: [NodeID], _ now: Instant) {
        // After a restart, a quorum of the old voters may meet members that `henge form` has continued without them.
        let hasRestarted = quorumUntil.nanoseconds == 0 && !isBegunHere && raft.newestVoters.contains(id)
        guard mayBranch || hasRestarted, configuration.branchMilliseconds != nil, appliedIndex > 0 else { return }
        // A node that already serves does not wait for each new member.
        let outside = leaseGiven.nanoseconds == 0 ? membersOutside : []
        branching.askToo(returned + outside.filter { !branching.unasked.contains($0) }, now)
    }

    /// The stored log from which this node starts a new branch. It replaces the log on disk.
    ///
    /// - Parameter emptied: slices of which this node's replica may lack writes that clients have seen.
    package func separated(emptied: [Range<Int>], now: Instant) -> StoredLog {
        var emptied = emptied
        if branching.isForlorn, let own = table.slot(of: nodeGeneration) {
            emptied += (0..<table.sliceCount).filter { table[$0].primary == own }.map { $0..<($0 + 1) }
        }
        let present = branching.lonely.filter { now.milliseconds(since: $0.heard) < 1000 }.map(\.nodeGeneration)
        return stored(
            beginning: table.branched(by: nodeGeneration, at: appliedIndex, present: present, emptied: emptied)
        )
    }

    /// The log of a new branch with that table and this node as the only voter.
    func stored(beginning table: SliceTable) -> StoredLog {
        var table = table
        if let newestProfile { table.adopt(newestProfile) }
        let voters = VoterLists([id])
        let state = Self.state(of: table)
        return StoredLog(LogSnapshot(index: appliedIndex + 1, term: raft.term + 1, voters: voters, state: state))
    }

    // MARK: Messages from other nodes

    /// After this long without a quorum, a node joins another branch that has one.
    private static let lonelyMilliseconds: UInt64 = 1000

    /// Handles a message from another branch. It is used only to compare the branches.
    mutating func receiveStranger(
        _ message: ClusterLogMessage,
        from sender: NodeGeneration,
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) {
        switch message.content {
        case .lineage(let lineage): receive(lineage, from: sender, stamp: message.stamp, now, &effects)
        case .inquiry(let number): tellLineage(number, to: sender.node, of: message.branch, &effects)
        default:
            if appliedIndex > 0 {
                tellLineage(0, to: sender.node, of: message.branch, &effects)
            } else {
                // The branch that this node is joining may no longer exist.
                send(.inquiry(0), to: sender.node, &effects)
            }
        }
    }

    mutating func receive(
        _ lineage: Lineage,
        from sender: NodeGeneration,
        stamp: LogStamp?,
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) {
        guard lineage.branches == table.branches.all || lineage.branches.isEmpty else {
            meet(lineage, from: sender, stamp: stamp, now, &effects)
            return
        }
        if lineage.number != 0, lineage.number == branching.inquiry?.number {
            branching.inquiry?.open.removeAll { $0 == sender.node }
        }
    }

    /// Sends this node's branch history, which is empty if it has never had a log.
    ///
    /// Sends nothing during a join: the slices written in the previous branch may still have stale items here.
    func tellLineage(_ number: UInt64, to node: NodeID, of other: UInt64, _ effects: inout [ClusterLogEffect]) {
        guard arrival == nil, !branching.isOver else { return }
        let weight = table.branches.weight(against: other)
        let lineage = Lineage(number: number, branches: table.branches.all, isLed: isLed, weight: weight)
        send(.lineage(lineage), to: node, &effects)
    }

    /// Decides whether this node leaves its branch for the sender's.
    private mutating func meet(
        _ lineage: Lineage,
        from sender: NodeGeneration,
        stamp: LogStamp?,
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) {
        // A node without a quorum joins this branch by itself.
        guard lineage.isLed, let other = lineage.branches.last, branchID != 0, other.branchID != branchID,
            !branching.isOver
        else { return }
        let isLonely = now.milliseconds(since: branching.majorityHeard) >= Self.lonelyMilliseconds
        var logSwitch = LogSwitch(cause: .split, contact: sender.node, branch: other.branchID, version: stamp?.version)
        if appliedIndex == 0 {
            guard contactedVoters.isEmpty, isLonely else { return }
            // The branch that it was joining is gone too. The writes since those two diverged are unknown.
            logSwitch.writes = .all
            return leave(logSwitch, &effects)
        }
        let parting = table.branches.parting(from: lineage.branches)
        let shared = parting.sharedIndex
        guard isLed ? yields(to: lineage, parting, &effects) : isLonely else { return }
        if shared == 0 { logSwitch.cause = .otherCluster }
        if shared == 0, !mayHaveServed(beside: stamp) {
            logSwitch.writes = .nothing
        } else if appliedIndex > shared {
            // The table knows which writers are gone only for its last branch.
            let isKnown = table.branches.all.last?.sharedIndex ?? 0 <= shared
            logSwitch.writes = isKnown ? .after(shared) : .all
        }
        leave(logSwitch, &effects)
    }

    /// Whether this side ends, of two that both have a quorum. Both sides must come to the same result.
    private func yields(
        to lineage: Lineage,
        _ parting: BranchTable.Parting,
        _ effects: inout [ClusterLogEffect]
    ) -> Bool {
        if parting.sharedIndex == 0, let own = parting.own?.bootstrapTime, let other = parting.other?.bootstrapTime,
            own != other, configuration.clusterRules.olderClusterWins
        {
            return own > other
        }
        let other = lineage.branches.last?.branchID ?? 0
        guard let weight = table.branches.weight(against: other) else {
            effects.append(.weigh(against: other, after: parting.sharedIndex))
            return false
        }
        guard let otherWeight = lineage.weight else { return false }
        let isOlder = parting.own.map { own in parting.other.map { own < $0 } ?? false } ?? true
        return weight == otherWeight ? !isOlder : weight < otherWeight
    }

    /// Records this side's weight against another branch; the heavier side continues.
    ///
    /// The slices that the other side wrote are emptied here, so a side gains by its own writes. Any write counts for half
    /// of all slices: a side that took none continues only if the writing side has lost most of its items.
    package mutating func weigh(
        against other: UInt64,
        after shared: UInt64,
        written: Int,
        now: Instant,
        effects: inout [ClusterLogEffect]
    ) {
        let counts = written > 0 && shared > 0 && configuration.clusterRules.writingSideWins
        let bonus = counts ? UInt32(table.sliceCount / 2 + written) : 0
        propose([.weigh(other, slices: weight(since: shared) + bonus)], now: now, effects: &effects)
    }

    /// Counts slices with an in-sync replica on a live member of this branch, except those emptied after `shared`.
    private func weight(since shared: UInt64) -> UInt32 {
        let living = members.filter { !$0.isDown && !branching.strangers.contains($0.nodeGeneration.node) }
            .compactMap { table.slot(of: $0.nodeGeneration) }
        let slices = (0..<table.sliceCount).count { slice in
            let row = table[slice]
            return row.emptyIndex <= shared && living.contains { row.inSync.contains($0) }
        }
        return UInt32(slices)
    }
}
