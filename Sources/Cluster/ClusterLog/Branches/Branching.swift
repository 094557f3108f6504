import ClusterCore
import Leases
import SliceTable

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

/// Decides when this node forks the log, and asks other nodes whether they have. `BranchMeeting` decides which branch ends.
struct Branching: Sendable {
    /// What a node knows about its log at one moment.
    struct View {
        var own: NodeGeneration
        var table: SliceTable
        var appliedIndex: UInt64
        var members: MemberList

        /// The other live members whose generations the table does not have.
        fileprivate var unregistered: [NodeID] { members.liveOthers.filter { table.slot(of: $0) == nil }.map(\.node) }
    }

    /// What a node has heard from its voters.
    struct Voters {
        /// Whether a quorum has answered within the duration of a lease.
        var isQuorumHeard: Bool
        var hasLease: Bool
        /// Whether the table has this node's generation.
        var isRegistered: Bool
        /// Whether a voter that may have saved its store has yet to come back.
        var isSavedVoterAwaited: Bool
        /// The other voters that have not answered within the duration of a lease.
        var silent: [NodeID]
    }

    private struct Inquiry: Sendable {
        var number: UInt64
        var since: Instant
        /// The nodes that have not reported their branch yet.
        var open: [NodeID]
    }

    /// After this long without a quorum, a node joins another branch that has one.
    private static let lonelyMilliseconds: UInt64 = 1000
    /// A node that has waited for service long enough forks after this much silence. The others report meanwhile.
    private static let relapseMilliseconds: UInt64 = 300
    /// Another node's report that it has no quorum counts for this long.
    private static let reportMilliseconds: UInt64 = 1000

    private let configuration: ClusterLogConfiguration
    /// Whether this node may fork the log after `branchMilliseconds` without a quorum.
    var mayBranch = true
    /// When this node last heard a quorum.
    private var quorumHeard: Instant
    /// When this node could last serve; nil if it could not since its start or pause.
    private var served: Instant?
    /// When a better candidate to start the branch (more entries, then lower id) last reported having no quorum.
    private var betterHeard = Instant(nanoseconds: 0)
    /// When this node last waited for a voter that may have saved its store.
    private var savedVoterAwaited = Instant(nanoseconds: 0)
    /// Other nodes without a quorum, and when they reported it.
    private var lonely: [(nodeGeneration: NodeGeneration, heard: Instant)] = []
    /// Nodes whose last message came from another branch. Their replicas do not count towards this branch's weight.
    private var strangers: Set<NodeID> = []
    /// The voters whose silence has made this node fork; empty until it does.
    private(set) var silentVoters: [NodeID] = []
    /// The `silentVoters` of the log that this one was forked from. The first lease does not wait for them.
    private var unasked: [NodeID] = []
    private var inquiry: Inquiry?
    private var inquiryCount: UInt64 = 0
    /// Counts the rounds of questions to members that the table does not know.
    private var round = 0
    /// When `advance` was last called. A long gap shows that this process has paused.
    private var advanced: Instant
    /// When the periodic messages are due next.
    private var nextMessages: Instant
    /// This node paused for longer than a lease and has had none since, so others may now serve its slices.
    private var mayBeReplaced = false

    init(_ configuration: ClusterLogConfiguration, now: Instant) {
        self.configuration = configuration
        quorumHeard = now
        advanced = now
        nextMessages = now
    }

    // MARK: Inquiries

    /// Whether this node waits for other nodes to report their branch. It does not serve meanwhile.
    var isInquiring: Bool { inquiry != nil }

    /// Asks all nodes in the table or in gossip for their branch.
    mutating func inquire(_ view: View, now: Instant) {
        guard configuration.branchMilliseconds != nil, view.appliedIndex > 0 else { return }
        ask(view.table.activeGenerations.map(\.node).filter { $0 != view.own.node } + view.unregistered, now)
        (quorumHeard, served) = (now, nil)
    }

    private mutating func ask(_ nodes: [NodeID], _ now: Instant) {
        inquiryCount += 1
        inquiry = Inquiry(number: inquiryCount, since: now, open: nodes)
    }

    mutating func skipInquiry(of voters: [NodeID]) { unasked = voters }

    /// Records that a node is in this branch, or has no log.
    mutating func noteAnswer(to number: UInt64, from node: NodeID) {
        if number != 0, number == inquiry?.number { inquiry?.open.removeAll { $0 == node } }
    }

    /// Begins an inquiry if a pause has outlasted the lease, so that the others may have forked the log.
    mutating func notePause(milliseconds: UInt64, _ view: View, now: Instant) {
        guard mayBranch, configuration.branchMilliseconds != nil, milliseconds >= configuration.leases.leaseMilliseconds
        else { return }
        mayBeReplaced = true
        inquire(view, now: now)
    }

    /// Handles a change of the member list. The inquiry starts over if it lacks a node that has to be asked.
    ///
    /// - Parameters:
    ///   - returned: nodes that were down and are back in the same generation.
    ///   - isRestartedVoter: whether this node is a voter of an earlier process's log, and has had no quorum yet.
    ///   - hasHadLease: whether this generation has had a lease.
    mutating func noteMembers(returned: [NodeID], isRestartedVoter: Bool, hasHadLease: Bool, _ view: View, now: Instant)
    {
        strangers.formIntersection(view.members.all.map(\.nodeGeneration.node))
        // After a restart, a quorum of the old voters may meet members that `henge form` has continued without them.
        guard mayBranch || isRestartedVoter, configuration.branchMilliseconds != nil, view.appliedIndex > 0 else {
            return
        }
        // A node that already serves does not wait for each new member.
        let nodes = returned + (hasHadLease ? [] : view.unregistered).filter { !unasked.contains($0) }
        let open = inquiry?.open ?? []
        if nodes.contains(where: { !open.contains($0) }) { ask(nodes + open.filter { !nodes.contains($0) }, now) }
    }

    // MARK: Forking

    /// Records that another node in this branch has no quorum.
    ///
    /// - Parameter isBetter: whether that node should start the branch rather than this one.
    mutating func noteLonely(_ sender: NodeGeneration, isBetter: Bool, now: Instant) {
        lonely.removeAll { $0.nodeGeneration.node == sender.node }
        lonely.append((sender, now))
        if isBetter { betterHeard = now }
    }

    /// Does the periodic work of a node that has a log.
    ///
    /// - Returns: the messages to send, and whether this node must fork the log now.
    mutating func advance(to now: Instant, _ view: View, _ voters: Voters) -> (messages: [OutgoingMessage], forks: Bool)
    {
        var messages: [OutgoingMessage] = []
        let isDue = nextMessages <= now
        if isDue { nextMessages = now.advanced(byMilliseconds: configuration.leases.pingMilliseconds) }
        if voters.isQuorumHeard {
            quorumHeard = now
            if isDue { messages += askUnregistered(view) }
        }
        guard let branchMilliseconds = configuration.branchMilliseconds else { return (messages, false) }
        notePause(milliseconds: now.milliseconds(since: advanced), view, now: now)
        advanced = now
        if voters.hasLease { mayBeReplaced = false }
        if voters.hasLease, voters.isRegistered { served = now }
        reviewInquiry(view.members, patienceMilliseconds: mayBranch ? branchMilliseconds : Self.lonelyMilliseconds, now)
        if let inquiry, isDue || !mayBranch {
            messages += inquiry.open.map { OutgoingMessage(.inquiry(inquiry.number), to: $0) }
        }
        guard mayBranch else { return (messages, false) }
        if voters.isSavedVoterAwaited { savedVoterAwaited = now }
        let due = forkTime(after: branchMilliseconds)
        guard !voters.isQuorumHeard, due <= now.advanced(byMilliseconds: branchMilliseconds / 2) else {
            return (messages, false)
        }
        if isDue {
            let report = ClusterLogContent.lonely(appliedIndex: view.appliedIndex)
            messages += view.members.liveOthers.map { OutgoingMessage(report, to: $0.node) }
        }
        // A fork would void the saved stores of both sides. A voter that is back gets the usual time to answer.
        let forks =
            due <= now && now.milliseconds(since: savedVoterAwaited) >= branchMilliseconds
            && now.milliseconds(since: betterHeard) >= Self.reportMilliseconds
        if forks { silentVoters = voters.silent }
        return (messages, forks)
    }

    /// A contact that is too short to restore service does not restart the wait. A flapping link could otherwise extend it forever.
    private func forkTime(after milliseconds: UInt64) -> Instant {
        guard let served, served < quorumHeard else { return quorumHeard.advanced(byMilliseconds: milliseconds) }
        return max(
            served.advanced(byMilliseconds: milliseconds),
            quorumHeard.advanced(byMilliseconds: Self.relapseMilliseconds)
        )
    }

    /// Queries members that are missing from the table. They may be in another branch, such as a forced one.
    private mutating func askUnregistered(_ view: View) -> [OutgoingMessage] {
        round += 1
        return view.members.addressees(inRound: round).filter { view.table.slot(of: $0) == nil }
            .map { OutgoingMessage(.inquiry(0), to: $0.node) }
    }

    /// Ends the inquiry once all nodes have answered or have had their time.
    private mutating func reviewInquiry(_ members: MemberList, patienceMilliseconds: UInt64, _ now: Instant) {
        guard var inquiry else { return }
        if !mayBranch {
            // A silent member can have forked the log only by an operator's command, so it is not waited for.
            let live = Set(members.all.filter { !$0.isDown }.map(\.nodeGeneration.node))
            inquiry.open.removeAll { !live.contains($0) }
        }
        let hasEnded = inquiry.open.isEmpty || now.milliseconds(since: inquiry.since) >= patienceMilliseconds
        self.inquiry = hasEnded ? nil : inquiry
    }

    /// The table with which this node starts a new branch. The other nodes without a quorum keep their generations.
    ///
    /// - Parameter emptied: slices of which this node's replica may lack writes that clients have seen.
    func forkedTable(_ view: View, emptied: [Range<Int>], now: Instant) -> SliceTable {
        let table = view.table
        var emptied = emptied
        if mayBeReplaced, let own = table.slot(of: view.own) {
            emptied += (0..<table.sliceCount).filter { table[$0].primary == own }.map { $0..<($0 + 1) }
        }
        let present = lonely.filter { now.milliseconds(since: $0.heard) < Self.reportMilliseconds }.map(
            \.nodeGeneration
        )
        return table.branched(by: view.own, at: view.appliedIndex, present: present, emptied: emptied)
    }

    // MARK: Other branches

    /// Whether this node has been without a quorum for long enough to join any branch that has one.
    func isLonely(_ now: Instant) -> Bool { now.milliseconds(since: quorumHeard) >= Self.lonelyMilliseconds }

    mutating func noteMessage(from node: NodeID, isFromOtherBranch: Bool) {
        if isFromOtherBranch { strangers.insert(node) } else { strangers.remove(node) }
    }

    /// This side's weight against a branch that shares the entries up to `shared`. The heavier side continues.
    ///
    /// A slice counts if it has an in-sync replica on a live member of this branch, and was not emptied after `shared`. The
    /// slices that the other side wrote are emptied here, so a side also gains by its own writes. Any write counts for half
    /// of all slices: a side that took none continues only if the writing side has lost most of its items.
    ///
    /// - Parameter written: the number of slices that this side has written since then.
    func weight(after shared: UInt64, written: Int, _ view: View) -> UInt32 {
        let table = view.table
        let living = view.members.all.filter { !$0.isDown && !strangers.contains($0.nodeGeneration.node) }
            .compactMap { table.slot(of: $0.nodeGeneration) }
        let slices = (0..<table.sliceCount).count { slice in
            let row = table[slice]
            return row.emptyIndex <= shared && living.contains { row.inSync.contains($0) }
        }
        let counts = written > 0 && shared > 0 && configuration.clusterRules.writingSideWins
        return UInt32(slices) + (counts ? UInt32(table.sliceCount / 2 + written) : 0)
    }
}
