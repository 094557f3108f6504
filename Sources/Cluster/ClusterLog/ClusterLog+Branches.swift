package import ClusterCore
import Leases
package import Raft
package import SliceTable

// Where a cluster goes on without a quorum: pairs, and clusters that prefer answers to agreement.
//
// A node that reaches no quorum for some seconds starts a *branch*: the log continues from its last entry, with this
// node as the only voter. Among nodes that reach each other, the one with the most entries starts it, and the others
// follow. When two branches meet, one ends, and its nodes discard their items and join the other. They first report the
// slices that were written in their branch, or may have been by generations that are gone. The surviving branch empties
// these too: a miss is always safe, and nothing is merged by clocks.
//
// A node that has paused, or starts, does not know whether the others have gone on without it. Before it serves, each
// of them has named its branch, or has been silent for as long as it takes to begin one. So does who hears a node again
// that was silent for long enough: it may have served others meanwhile, and clients could be shown what was there before.

/// What a node keeps in mind where the log may have branches.
struct Branching: Sendable {
    struct Inquiry: Sendable {
        var number: UInt64
        var since: Instant
        /// Who has not named its branch.
        var open: [NodeID]
    }

    /// When a quorum was heard last.
    var majorityHeard: Instant
    /// When somebody spoke who hears no majority either and should begin the branch.
    var betterHeard = Instant(nanoseconds: 0)
    /// When this node last waited for a voter that may have saved its store.
    var savedVoterAwaited = Instant(nanoseconds: 0)
    /// Others that hear no majority, and when they said so.
    var lonely: [(nodeGeneration: NodeGeneration, heard: Instant)] = []
    /// Nodes that spoke last from another branch: members may be there, with all that they have.
    var strangers: Set<NodeID> = []
    var inquiry: Inquiry?
    var inquiryCount: UInt64 = 0
    /// Counts the rounds of questions to members that the table does not know.
    var round = 0
    var lastTurn: Instant
    var nextCall: Instant
    /// It paused for longer than a lease lasts, and has had none since: others may serve now what it served.
    var isForlorn = false
    /// It said that it separates, or leaves: nothing more comes of this log.
    var isOver = false

    init(now: Instant) {
        majorityHeard = now
        lastTurn = now
        nextCall = now
    }
}

/// How a node comes to a log.
package struct Arrival: Sendable {
    /// A member that has the log, if one is known.
    package var contact: NodeID?
    /// The branch that it is in.
    package var branch: UInt64
    /// Slices that were written in the branch that the node comes from; nil where it was in none.
    package var emptied: [Range<Int>]?
    /// Slices that the branch lost.
    package var lost = BranchLosses()

    package init(contact: NodeID?, branch: UInt64, emptied: [Range<Int>]?) {
        self.contact = contact
        self.branch = branch
        self.emptied = emptied
    }
}

extension ClusterLog {
    /// Names the branch that this node is in, or comes to; 0 where it has heard of none.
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
    /// Who votes alone by the entries that it has applied, and no more by those it only has, cannot answer itself.
    var isLed: Bool {
        func isThere(_ voter: NodeID) -> Bool { voter == id ? isVoter && raft.mayVote : isInContact(with: voter) }
        return appliedVoters.isQuorum(isThere) && (!isVoter || raft.newestVoters.isQuorum(isThere))
    }

    private var othersInTable: [NodeID] { table.activeGenerations.map(\.node).filter { $0 != id } }

    // MARK: Turns

    mutating func lookAfterBranch(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard appliedIndex > 0, !branching.isOver else { return }
        let isDue = branching.nextCall <= now
        if isDue { branching.nextCall = now.advanced(byMilliseconds: configuration.leases.pingMilliseconds) }
        if isLed {
            branching.majorityHeard = now
            if isDue { askStrangers(&effects) }
        }
        guard let branchMilliseconds = configuration.branchMilliseconds else { return }
        if mayBranch, now.milliseconds(since: branching.lastTurn) >= configuration.leases.leaseMilliseconds {
            branching.isForlorn = true
            inquire(now)
        }
        branching.lastTurn = now
        if leaseGiven > now { branching.isForlorn = false }
        if !mayBranch, branching.inquiry != nil {
            // A silent member can have forked the log only by an operator's command, so it is not waited for.
            let live = Set(members.filter { !$0.isDown }.map(\.nodeGeneration.node))
            branching.inquiry?.open.removeAll { !live.contains($0) }
        }
        if let inquiry = branching.inquiry {
            let patience = mayBranch ? branchMilliseconds : Self.lonelyMilliseconds
            if inquiry.open.isEmpty || now.milliseconds(since: inquiry.since) >= patience {
                branching.inquiry = nil
            } else if isDue || !mayBranch {
                for node in inquiry.open { send(.inquiry(inquiry.number), to: node, &effects) }
            }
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
        // A fork would void the saved stores of both sides. A voter that is back gets the usual time to answer.
        let silentSince = max(branching.majorityHeard, branching.savedVoterAwaited)
        guard now.milliseconds(since: silentSince) >= branchMilliseconds,
            now.milliseconds(since: branching.betterHeard) >= 1000
        else { return }
        branching.isOver = true
        effects.append(.separate)
    }

    /// Members that the table does not know may be in another branch: one that an operator had begun, too.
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

    /// Asks all whom the table or gossip knows for their branch; until they have said it, this node serves nothing.
    mutating func inquire(_ now: Instant) {
        guard configuration.branchMilliseconds != nil, appliedIndex > 0 else { return }
        ask(othersInTable + membersOutside, now)
        branching.majorityHeard = now
    }

    /// Gossip knows other members now.
    ///
    /// - Parameter returned: nodes that were down, and whose generations go on.
    mutating func noteMembers(returned: [NodeID], _ now: Instant) {
        // After a restart, a quorum of the old voters may meet members that `henge form` has continued without them.
        let hasRestarted = quorumUntil.nanoseconds == 0 && !isBegunHere && raft.newestVoters.contains(id)
        guard mayBranch || hasRestarted, configuration.branchMilliseconds != nil, appliedIndex > 0 else { return }
        // A node that already serves does not wait for each new member.
        let nodes = returned + (leaseGiven.nanoseconds == 0 ? membersOutside : [])
        let open = branching.inquiry?.open ?? []
        if nodes.contains(where: { !open.contains($0) }) { ask(nodes + open.filter { !nodes.contains($0) }, now) }
    }

    private mutating func ask(_ nodes: [NodeID], _ now: Instant) {
        branching.inquiryCount += 1
        branching.inquiry = .init(number: branching.inquiryCount, since: now, open: nodes)
    }

    /// What the disk holds from now on, where this node begins a branch. The log starts anew with it.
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

    // MARK: Others

    /// After this long without a quorum, a node joins another branch that has one.
    private static let lonelyMilliseconds: UInt64 = 1000

    /// A message of another branch: nothing is taken from it but that it is there.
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
                // The branch that this node comes to may be gone.
                send(.inquiry(0), to: sender.node, &effects)
            }
        }
    }

    /// Somebody of this branch hears no majority.
    mutating func receiveLonely(_ index: UInt64, from sender: NodeGeneration, _ now: Instant) {
        branching.lonely.removeAll { $0.nodeGeneration.node == sender.node }
        branching.lonely.append((sender, now))
        if (index, nodeGeneration.node) > (appliedIndex, sender.node) { branching.betterHeard = now }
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

    /// Says which branch this node is in; none where it has never been in any.
    ///
    /// Not before it is part of it: what was written where it comes from may be there still, as it was before.
    func tellLineage(_ number: UInt64, to node: NodeID, of other: UInt64, _ effects: inout [ClusterLogEffect]) {
        guard arrival == nil, !branching.isOver else { return }
        let weight = table.branches.weight(against: other)
        let lineage = Lineage(number: number, branches: table.branches.all, isLed: isLed, weight: weight)
        send(.lineage(lineage), to: node, &effects)
    }

    /// A node of another branch: one of the two comes to the other.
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
            // The branch that it was coming to is gone as well. What was written since these two parted is not known.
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

    /// How many slices living members of this branch have replicas of, but for those that began empty after an entry.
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
