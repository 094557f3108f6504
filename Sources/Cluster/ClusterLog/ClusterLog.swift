// A node's part in the cluster log, which decides primaries, active generations, and whether this node may serve.
//
// All nodes must agree on each slice's primary and replicas, even while some fail, pause or are partitioned. They must
// agree quickly, because writes wait until then. Separate votes for each slice would be forgotten, overlap and
// contradict each other.
//
// The idea is one log (`Raft`) that a few *voters* keep on disk. All nodes apply its entries in order and so have the
// same table (`SliceTable`). Reads and writes of clients never touch it.
//
//   voters ◀─ Raft ─▶ voters ─ entries ─▶ all other nodes
//   every node ─ ping ─▶ voters ─ pong ─▶ its lease (`ServingLease`)
//   voters ─ silent nodes ─▶ the leader ─ fences a generation, and records when its lease is over (`EndWatch`)
//
// A non-voter long-polls any voter for the entries after its last one. So the leader's work does not grow with the
// cluster, and a new entry reaches every node one message after it is committed.
//
// `ClusterLog` passes events to its parts and turns their results into effects. Each part owns its state:
//
//   Raft, VoterWatch             the voters' log, and the choice of the voters
//   AppliedLog                   the table that the committed entries produce
//   Feed, FeedServer             both sides of the long poll
//   LeaseHolder, LeaseGrantor    both sides of the pings
//   Registration                 the entries about this node's own generation
//   LeaderState, SlicePlanner    the entries that the leader proposes
//   Branching, BranchMeeting     operation without a quorum, and the end of a split brain
//   ForkDetector, QuorumSurvey,  restored and lost data directories
//   QuorumHistory
//
// This is a value: call `advance` when `nextDeadline` has come, and look at `nextDeadline` again after every call. All
// instants come from a clock that keeps running while the machine sleeps.

package import ClusterCore
import Leases
package import Raft
package import SliceTable

package struct ClusterLog: ~Copyable, Sendable {
    /// For how long a new log of a large cluster waits until the owners of the slices have it.
    private static let ownerMillisecondsMax: UInt64 = 10_000
    /// For how long a voter with a conflicting log waits for a leader to correct it.
    private static let conflictMilliseconds: UInt64 = 1500

    private let inPlace = InPlace()
    let configuration: ClusterLogConfiguration

    // Only this file changes the parts. Tests also set the three that are not private, to break the invariants.
    package private(set) var raft: Raft
    var applied: AppliedLog
    var quorum = QuorumHistory()
    /// This is nil unless this node leads.
    var leaderState: LeaderState?
    private(set) var voterWatch: VoterWatch
    private(set) var feed: Feed
    private var feedServer: FeedServer
    private(set) var lease: LeaseHolder
    private(set) var grantor: LeaseGrantor
    private(set) var contacts = VoterContacts()
    private(set) var registration: Registration
    private(set) var branching: Branching
    private(set) var forks: ForkDetector
    private(set) var survey: QuorumSurvey

    // The caller provides these.
    private(set) var memberList: MemberList
    package private(set) var desired = DesiredOwners.none
    package var savedSlices = SavedSliceWait()
    /// Whether every member that this node remembers is alive or has been replaced.
    package var areMembersAccountedFor = false

    /// Whether this process has begun this log, as a new branch or a new cluster.
    private let isBegunHere: Bool
    /// When this log was started, and the time of the latest call.
    let started: Instant
    private(set) var present: Instant
    /// The schedule of the periodic checks.
    private(set) var look: Routine
    /// When this node last knew of a leader, by itself or from a voter.
    private var leaderKnownAt: Instant
    /// Whether slices may be without a replica, because the table, the members or the desired placement changed.
    private var mayHaveLostSlices = true
    /// Whether this node has decided to fork, leave or recover, so that the caller is about to replace this log.
    private(set) var isOver = false

    /// Starts from what is on disk.
    ///
    /// - Throws: if the snapshot there cannot be read.
    package init(
        nodeGeneration: NodeGeneration,
        stored: StoredLog,
        arrival: Arrival? = nil,
        configuration: ClusterLogConfiguration = ClusterLogConfiguration(),
        now: Instant,
        randomSeed: UInt64
    ) throws(MalformedBytes) {
        if let contradiction = configuration.contradiction() { preconditionFailure(contradiction) }
        // These are local values: Swift 6.3 miscompiles a closure that captures `self` before a noncopyable value is
        // initialized.
        let applied = try AppliedLog(stored, configuration)
        let id = nodeGeneration.node
        let isNewLog = stored == StoredLog(stored.snapshot) && stored.snapshot.isFounding
        let isOwnBranch = applied.table.branches.all.last?.founder == nodeGeneration
        var random = Xoshiro256(seed: randomSeed)
        self.applied = applied
        self.configuration = configuration
        raft = Raft(id: id, configuration: configuration.raft, stored: stored, now: now, randomSeed: random.next())
        voterWatch = VoterWatch(rules: configuration.raftRules)
        feed = Feed(contact: arrival?.contact, configuration, random: random, now: now)
        feedServer = FeedServer(configuration)
        lease = LeaseHolder(configuration, now: now)
        grantor = LeaseGrantor(own: id, stored: stored, isNewLog: isNewLog, configuration, now: now)
        registration = Registration(
            nodeGeneration,
            arrival: arrival,
            retryMilliseconds: configuration.retryMilliseconds,
            now: now
        )
        branching = Branching(configuration, now: now)
        forks = ForkDetector(at: applied.point)
        survey = QuorumSurvey(configuration)
        memberList = MemberList(own: id)
        isBegunHere = isNewLog || isOwnBranch
        started = now
        present = now
        look = Routine(due: now)
        leaderKnownAt = now
        raft.rules = configuration.raftRules
        // An empty log may have been cleared or lost while this node was a voter.
        if stored.snapshot.index == 0 || arrival != nil { raft.forget() }
        // The others may have forked the log while this node was down.
        if !isOwnBranch { branching.inquire(branchingView, now: now) }
    }

    // MARK: Inputs

    /// The last generation of the previous process, if this one has its items.
    package var predecessor: NodeGeneration? {
        get { registration.predecessor }
        set { registration.predecessor = newValue }
    }

    /// Whether this node may fork the log after `branchMilliseconds` without a quorum.
    package var mayBranch: Bool {
        get { branching.mayBranch }
        set { branching.mayBranch = newValue }
    }

    /// Updates the member list, which includes this node, and the desired placement.
    package mutating func update(members: [LogMember], desired: DesiredOwners, now: Instant) {
        let returned = memberList.returned(in: members)
        memberList = MemberList(own: id, members)
        branching.noteMembers(
            returned: returned,
            isRestartedVoter: quorum.isStarting && !isBegunHere && isVoter,
            hasHadLease: lease.wasGranted,
            branchingView,
            now: now
        )
        survey.update(memberList)
        savedSlices.note(members)
        self.desired = desired
        mayHaveLostSlices = true
        look.bringForward(to: now.advanced(byMilliseconds: configuration.lookMilliseconds))
    }

    /// Sets the nodes that have left or were forgotten.
    package mutating func note(departed: [NodeID]) { voterWatch.note(departed: departed) }

    /// Reports the slices of a branch that this node has left, if a restart or a fork has interrupted that report.
    package mutating func report(written: [Range<Int>], lost: BranchLosses = BranchLosses()) {
        registration.report(written: written, lost: lost)
    }

    /// Passes on the `silentVoters` of the log that this one was forked from. They have had their time to answer.
    package mutating func skipInquiry(of voters: [NodeID]) { branching.skipInquiry(of: voters) }

    // MARK: Events

    package mutating func advance(to now: Instant, effects: inout [ClusterLogEffect]) {
        guard unreadable == nil else { return }
        present = now
        advanceRaft(now, &effects)
        if lease.ping.mayRun(at: now) {
            pingVoters(now, &effects)
            askMembers(now, &effects)
        }
        if look.mayRun(at: now) {
            look.repeats(after: lookMilliseconds(now), from: now)
            feedServer.advance(to: now)
            if savedSlices.expire(now: now) { mayHaveLostSlices = true }
            forkIfDue(now, &effects)
            discardConflictingLog(now, &effects)
            recoverIfDue(now, &effects)
            reportSilences(now, &effects)
            register(now, &effects)
            reviewVoters(now, &effects)
            lead(now, &effects)
        }
        if isFed, feed.nextPull <= now { pull(now, &effects) }
        // What the leader changed may be due at once.
        advanceRaft(now, &effects)
        finish(now, &effects)
    }

    /// A single node that serves has no silence to watch and no entry to propose, so it checks only when it pings.
    private func lookMilliseconds(_ now: Instant) -> UInt64 {
        let isAtRest =
            isAlone && leaseUntil > now && !mayHaveLostSlices && applied.table.unfinishedEnds.isEmpty
            && applied.table.activeGenerations.count == 1
        return isAtRest ? configuration.leases.pingMilliseconds : configuration.lookMilliseconds
    }

    /// A single node has nobody to wait for, so the next step of its start follows without the usual interval.
    private mutating func lookSoonIfAlone(_ now: Instant) {
        if isAlone { look.bringForward(to: now.advanced(byMilliseconds: 2)) }
    }

    /// Handles a message from another node's present generation.
    package mutating func receive(
        _ message: ClusterLogMessage,
        from sender: NodeGeneration,
        now: Instant,
        effects: inout [ClusterLogEffect]
    ) {
        present = now
        guard unreadable == nil, checkStamp(of: message, from: sender, now, &effects) else { return }
        let isFromOtherBranch = message.branch != branchID && message.branch != 0 && branchID != 0
        branching.noteMessage(from: sender.node, isFromOtherBranch: isFromOtherBranch)
        if isFromOtherBranch {
            receiveFromOtherBranch(message, from: sender.node, now, &effects)
        } else {
            receiveFromOwnBranch(message, from: sender, now, &effects)
        }
        finish(now, &effects)
    }

    private mutating func receiveFromOwnBranch(
        _ message: ClusterLogMessage,
        from sender: NodeGeneration,
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) {
        let node = sender.node
        if raft.newestVoters.contains(node) { grantor.hear(voter: node, now: now) }
        switch message.content {
        case .raft(let message):
            guard isAcceptable(message) else { break }
            withRaft(now, &effects) { $0.receive(message, from: node, now: now, effects: &$1) }
        case .ping(let number, let isVoting, let isStranded):
            leaderState?.note(node, isVoting: isVoting, now: now)
            grantor.notePing(of: node, now: now)
            if let pong = answer(number, from: sender, isStranded: isStranded, now) {
                send(.pong(pong), to: node, &effects)
            }
        case .pong(let pong): receive(pong, from: node, stamp: message.stamp, now)
        case .silences(let report):
            if raft.isLeader, report.term == raft.term { leaderState?.receive(report, from: node, now: now) }
        case .pull(let after, let index, let bytes):
            answer(PullFilter.Pull(after: after, snapshotIndex: index, snapshotBytes: bytes), from: node, now, &effects)
        case .voters(let voters): feed.redirect(to: voters, pace, now: now)
        case .entries(let segment): receive(segment, from: node, now)
        case .snapshot(let part): receive(part, from: node, now)
        case .lonely(let index): branching.noteLonely(sender, isBetter: (index, id) > (applied.index, node), now: now)
        case .inquiry(let number): sendLineage(number, to: node, of: message.branch, &effects)
        case .lineage(let lineage): receive(lineage, from: node, stamp: message.stamp, now, &effects)
        }
    }

    /// Reports that the write under way is on disk and synced; after `storageFailed`, as part of a new file.
    package mutating func stored(now: Instant, effects: inout [ClusterLogEffect]) {
        withRaft(now, &effects) {
            if $0.hasStorageFailed {
                $0.storageRecovered(now: now, effects: &$1)
            } else {
                $0.stored(now: now, effects: &$1)
            }
        }
        // The leader needs the time of this voter's last answer to compute when a fenced lease expires.
        if grantor.isFencing { reportSilences(now, &effects) }
        finish(now, &effects)
    }

    /// Reports that a write or a sync failed. This node does not vote until `stored`.
    package mutating func storageFailed(now: Instant, effects: inout [ClusterLogEffect]) {
        withRaft(now, &effects) { $0.storageFailed(now: now, effects: &$1) }
        finish(now, &effects)
    }

    /// A connection closed, so that process may be gone. If it was the leader, voters skip the election timeout.
    package mutating func noteDisconnection(of node: NodeID, now: Instant) {
        raft.noteRefusal(of: node, now: now)
        if isVoter { grantor.noteDisconnection(of: node, now: now) }
    }

    /// A connection works. Earlier messages may be lost, so a pull is repeated, and a new generation pings and registers.
    package mutating func noteConnection(now: Instant) {
        feed.noteConnection(pace, now: now)
        guard applied.index > 0, !isRegistered else { return }
        // In a large cluster, connections keep coming after the voters have answered.
        if pace.isLarge, isLed { return }
        // The delays leave time for the other side to connect too, and then for its reply to name the leader.
        lease.renew(by: now.advanced(byMilliseconds: 2))
        look.bringForward(to: now.advanced(byMilliseconds: 5))
        registration.retry(now: now)
    }

    // MARK: Commands

    /// Proposes entries as one command; the table shows the outcome. Proposals may be lost, so the caller repeats them
    /// until they are decided. Duplicates are harmless.
    package mutating func propose(_ entries: [TableEntry], now: Instant, effects: inout [ClusterLogEffect]) {
        _ = record(entries, now, &effects)
        finish(now, &effects)
    }

    /// Records this side's weight against another branch; see `Branching.weight`.
    package mutating func weigh(
        against other: UInt64,
        after shared: UInt64,
        written: Int,
        now: Instant,
        effects: inout [ClusterLogEffect]
    ) {
        let weight = branching.weight(after: shared, written: written, branchingView)
        propose([.weigh(other, slices: weight)], now: now, effects: &effects)
    }

    /// Fences a quarantined node, which removes it from all in-sync sets. Only the leader calls this.
    ///
    /// - Parameter abandonsLastCopies: slices that only it has start empty elsewhere, once its lease has expired. Otherwise
    ///   its next generation resumes them.
    package mutating func fenceQuarantined(
        _ node: NodeID,
        abandonsLastCopies: Bool,
        now: Instant,
        effects: inout [ClusterLogEffect]
    ) {
        guard applied.table.isQuarantined(node), let slot = applied.table.slot(of: node) else { return }
        let fenced = applied.table.nodeGeneration(in: slot)
        var entries: [TableEntry] = []
        if !applied.table.hasEnded(fenced) {
            entries.append(.end(fenced, isOver: false, reassignments: planner.reassignments(of: fenced)))
        }
        // Both are one command, so that no `resume` comes between them.
        if abandonsLastCopies { entries.append(.abandon(fenced)) }
        if !entries.isEmpty { propose(entries, now: now, effects: &effects) }
    }

    /// Transfers leadership to another voter before a graceful stop. The caller need not wait for it.
    package mutating func handOffLead(now: Instant, effects: inout [ClusterLogEffect]) {
        withRaft(now, &effects) { $0.handOff(to: nil, now: now, effects: &$1) }
        finish(now, &effects)
    }

    /// Transfers leadership to a voter that is not among these nodes.
    package mutating func handOffLead(avoiding sick: [NodeID], now: Instant, effects: inout [ClusterLogEffect]) {
        let healthy = raft.newestVoters.current.filter { !sick.contains($0) }
        withRaft(now, &effects) { raft, raftEffects in
            _ = healthy.contains { raft.handOff(to: $0, now: now, effects: &raftEffects) }
        }
    }

    /// Begins this process's next generation, which keeps the items. The previous one must have stopped serving.
    package mutating func beginNextGeneration(generation: UInt64, now: Instant) {
        registration.beginNextGeneration(generation, applied.table, now: now)
        lease.beginNextGeneration(now: now)
        look = Routine(due: now)
    }

    /// Makes the next lease ping due at once, to find out whether the voters still answer.
    package mutating func renewLease() { lease.renew() }

    /// Does the same for a caller that may ask in every tick; see `LeaseHolder.renewIfAffordable`.
    package mutating func renewLeaseIfAffordable(now: Instant) { lease.renewIfAffordable(pace, now: now) }

    /// Asks whether this node has applied every entry that is committed by now. Without a quorum there is no answer.
    package mutating func confirm(_ request: ReadConfirmation) { lease.confirm(request) }

    /// Drops the lease and the pings in flight, since more time may have passed than the clock shows.
    package mutating func voidLease(pausedMilliseconds: UInt64, now: Instant) {
        branching.notePause(milliseconds: pausedMilliseconds, branchingView, now: now)
        lease.void(now: now)
    }

    /// Makes a snapshot with the next call. The next process then has nothing to replay: even a short entry can change every
    /// slice.
    package mutating func compactSoon() { applied.compactSoon() }

    // MARK: Ending a call

    /// Reports what the call has changed, and compacts the log if that is due.
    private mutating func finish(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard unreadable == nil else { return }
        present = now
        refreshLeaderState(now)
        let replies = feedServer.answerWaiters(raft, now: now)
        send(replies, &effects)
        if let snapshot = applied.takeCompaction(commitIndex: raft.commitIndex) {
            withRaft(now, &effects) {
                $0.compact(through: snapshot.index, state: snapshot.state, now: now, effects: &$1)
            }
        }
        if let news = applied.takeNews() {
            effects.append(.news(news))
            mayHaveLostSlices = true
            lookSoonIfAlone(now)
        }
        let confirmed = lease.takeConfirmed(appliedIndex: applied.index, voters: applied.voters)
        if !confirmed.isEmpty { effects.append(.confirmed(confirmed)) }
        if applied.index > 0, registration.observe(applied.table) { effects.append(.ended) }
    }

    /// Asks the caller to replace this log.
    private mutating func end(with effect: ClusterLogEffect, _ effects: inout [ClusterLogEffect]) {
        isOver = true
        effects.append(effect)
    }

    private func send(_ content: ClusterLogContent, to receiver: NodeID, _ effects: inout [ClusterLogEffect]) {
        effects.append(.send(ClusterLogMessage(branch: branchID, content, stamp: stamp(for: receiver)), to: receiver))
    }

    private func send(_ messages: [OutgoingMessage], _ effects: inout [ClusterLogEffect]) {
        for message in messages { send(message.content, to: message.receiver, &effects) }
    }

    // MARK: Raft

    private mutating func advanceRaft(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        if raft.nextDeadline <= now { withRaft(now, &effects) { $0.advance(to: now, effects: &$1) } }
    }

    /// Whether Raft may see a message.
    private func isAcceptable(_ message: RaftMessage) -> Bool {
        switch message.content {
        // An unreadable command would halt every node once it is committed.
        case .proposal(let command, _): applied.entries(of: command) != nil
        // Only after a restore can a candidate that lacks committed entries find a quorum, and it would fork the log.
        case .voteRequest(let request):
            request.lastIndex >= applied.index || !configuration.clusterRules.detectsForks
        default: true
        }
    }

    /// Proposes entries as one command. Returns its index if this node leads.
    private mutating func record(
        _ entries: [TableEntry],
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) -> UInt64? {
        var buffer = ByteBuffer()
        for entry in entries { entry.encode(into: &buffer) }
        let command = buffer.array()
        let through = isFed ? contacts.proposalTarget : nil
        let answer = withRaft(now, &effects) { $0.propose(command, through: through, now: now, effects: &$1) }
        if case .accepted(let index, _) = answer { return index }
        return nil
    }

    /// Calls Raft and handles its effects.
    @discardableResult
    private mutating func withRaft<Result>(
        _ now: Instant,
        _ effects: inout [ClusterLogEffect],
        _ work: (inout Raft, inout [RaftEffect]) -> Result
    ) -> Result {
        present = now
        var raftEffects: [RaftEffect] = []
        let result = work(&raft, &raftEffects)
        if unreadable == nil { handle(raftEffects, now, &effects) }
        return result
    }

    private mutating func handle(_ raftEffects: [RaftEffect], _ now: Instant, _ effects: inout [ClusterLogEffect]) {
        refreshLeaderState(now)
        for effect in raftEffects where unreadable == nil {
            switch effect {
            case .send(let message, let receiver):
                if case .voteRequest = message.content, lacksAppliedEntry { continue }
                send(.raft(message), to: receiver, &effects)
            case .store(let write):
                if let segment = write.segment {
                    grantor.noteStored(segment)
                    applied.noteProfiles(in: segment)
                }
                effects.append(.store(write))
            case .apply(let entry, let index):
                // The last pull may be lost, and Raft stops sending once this node is neither a voter nor a learner.
                if index > applied.index { feed.pullAgain(now: now) }
                apply(entry, at: index, now)
            case .restore(let snapshot): restore(snapshot)
            }
        }
    }

    private mutating func apply(_ entry: LogEntry, at index: UInt64, _ now: Instant) {
        guard let entries = applied.apply(entry, at: index, own: nodeGeneration) else { return }
        leaderState?.noteApplied(entries, now: now)
        forks.note(applied.point)
        grantor.noteApplied(through: index)
    }

    private mutating func restore(_ snapshot: LogSnapshot) {
        guard applied.restore(snapshot) else { return }
        forks.note(applied.point)
        grantor.noteApplied(through: snapshot.index)
    }

    // MARK: The feed

    private mutating func pull(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        let view = Feed.View(
            appliedIndex: applied.index,
            loggedVoters: loggedVoters,
            contacts: contacts,
            members: memberList,
            membersWithQuorum: isSurveying(now) ? survey.withQuorum(now: now) : [],
            isStarting: quorum.isStarting,
            hasLease: lease.grantedUntil > now
        )
        let pulls = feed.pull(view, now: now)
        send(pulls, &effects)
    }

    private mutating func receive(_ segment: LogSegment, from voter: NodeID, _ now: Instant) {
        contacts.note(voter, now: now)
        guard feed.accept(segment, from: voter, appliedIndex: applied.index, pace, now: now) else { return }
        let pinged = applied.voters
        for (offset, entry) in segment.entries.enumerated() {
            apply(entry, at: segment.previousIndex + UInt64(offset) + 1, now)
        }
        if quorum.isStarting, applied.voters != pinged { lease.renew() }
    }

    private mutating func receive(_ part: SnapshotPart, from voter: NodeID, _ now: Instant) {
        contacts.note(voter, now: now)
        guard let snapshot = feed.assemble(part, from: voter, appliedIndex: applied.index, now: now) else { return }
        restore(snapshot)
        if pace.isLarge, !applied.voters.contains(voter) {
            // The sender has only relayed the table, and has no entries.
            contacts.forget(voter)
            feed.forgetSource()
        }
        // The snapshot names the voters to ping.
        lease.renew()
    }

    private mutating func answer(
        _ pull: PullFilter.Pull,
        from node: NodeID,
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) {
        let view = FeedServer.View(isVoter: isVoter, relaysTable: relaysTable(now), hearsay: feed.hearsay, pace: pace)
        guard let reply = feedServer.answer(pull, from: node, raft, applied, view, now: now) else { return }
        send(reply, to: node, &effects)
    }

    /// Whether this node sends its present table to nodes without a log.
    private func relaysTable(_ now: Instant) -> Bool {
        pace.isLarge && arrival == nil && !isOver && (isVoter || quorumUntil > now)
    }

    // MARK: Leases

    private mutating func pingVoters(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        contacts.expire(afterMilliseconds: configuration.pullMilliseconds * 2, now: now)
        let number = lease.beginPing(now: now)
        forks.notePing(number)
        let (isVoting, isStranded) = (isVoter, lease.hasExpired(now))
        let voters = VoterLists(applied.voters.all + lease.namedVoters + (isVoting ? raft.newestVoters.all : []))
        for voter in voters.current {
            if voter != id {
                send(.ping(number: number, isVoting: isVoting, isStranded: isStranded), to: voter, &effects)
            } else if let pong = answer(number, from: nodeGeneration, isStranded: isStranded, now) {
                lease.count(pong, from: id)
                lease.noteLogEnd(raft.last.index, of: id, ping: number)
                extendLease(now)
            }
        }
    }

    /// Returns this voter's answer to a ping; nil if the sender gets none.
    private mutating func answer(
        _ number: UInt64,
        from sender: NodeGeneration,
        isStranded: Bool,
        _ now: Instant
    ) -> LeasePong? {
        guard isVoter, !raft.isCatchingUp else { return nil }
        var voters = knownVoters
        if grantor.isFounding {
            voters = grantor.foundingVoters(known: voters, expected: voterWatch.expected(voterView(voters)), now: now)
        }
        guard grantor.grant(to: sender, isStranded: isStranded, naming: voters, grantorView, now: now) else {
            return nil
        }
        return LeasePong(number: number, voters: voters, leader: raft.leader)
    }

    private mutating func receive(_ pong: LeasePong, from voter: NodeID, stamp: LogStamp?, _ now: Instant) {
        let checked = configuration.clusterRules.detectsForks ? stamp : nil
        let counts = checked.map { forks.mayCount(answerTo: pong.number, $0) } ?? true
        if counts { lease.count(pong, from: voter) }
        extendLease(now)
        if voter != id {
            contacts.note(voter, naming: pong.leader, now: now)
            if pong.leader != nil { leaderKnownAt = now }
            feed.note(pong, from: voter, contacts, memberList, isVoter: isVoter, now: now)
        }
        guard counts, let stamp else { return }
        lease.noteLogEnd(max(stamp.lastIndex, stamp.applied.index), of: voter, ping: pong.number)
        // A read waits for the missing entries, and the voter that this node pulls from may be the one that has failed.
        if lease.hasPendingReads, stamp.applied.index > applied.index, isFed { feed.catchUp(with: voter, now: now) }
    }

    private mutating func extendLease(_ now: Instant) {
        guard let until = lease.extend(voters: applied.voters, now: now) else { return }
        quorum.noteLease(until: until, isRegistered: isRegistered, now: now)
    }

    private mutating func reportSilences(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard let silences = grantor.measureSilences(grantorView, now: now), let leader = raft.leader else { return }
        let report = SilenceReport(term: raft.term, silences: silences)
        if leader == id {
            leaderState?.receive(report, from: leader, now: now)
        } else if !silences.isEmpty {
            send(.silences(report), to: leader, &effects)
        }
    }

    // MARK: Proposals of the log itself

    /// Proposes this node's generation if the log does not have it yet.
    private mutating func register(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard applied.index > 0 else { return }
        // Without contact to a quorum, this generation would be fenced again, and so would the next.
        let mayBegin = !branching.isInquiring && isLed
        if let entries = registration.dueCommand(applied.table, mayBegin: mayBegin, now: now) {
            _ = record(entries, now, &effects)
        }
    }

    /// Creates or drops `leaderState` when this node gains or loses leadership.
    private mutating func refreshLeaderState(_ now: Instant) {
        guard raft.isLeader else {
            leaderState = nil
            return
        }
        guard leaderState?.term != raft.term else { return }
        leaderState = LeaderState(term: raft.term, applied.table, configuration, now: now)
        lookSoonIfAlone(now)
        // What this node proposed about its own generation before it led was lost.
        guard predecessor != nil, !isRegistered else { return }
        registration.retry(now: now)
        look.bringForward(to: now)
    }

    /// Whether this node leads, and knows enough to change the voters or the table.
    private var mayDecide: Bool { raft.isSettledLeader && !memberList.isEmpty && !branching.isInquiring }

    /// Watches the voters. The leader changes them in two steps, with a lease period between the steps.
    private mutating func reviewVoters(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        let voters = raft.isLeader ? raft.newestVoters : applied.voters
        voterWatch.observe(voterView(voters), hasQuorum: quorum.hasQuorum(at: now))
        guard mayDecide else { return voterWatch.stopLeading() }
        if let committed = raft.jointCommitted, grantor.changeEnd(voters, committed: committed) <= now {
            withRaft(now, &effects) { _ = $0.finishVoterChange(now: now, effects: &$1) }
        }
        if voters.isJoint { return }
        let plan = voterWatch.lead(voterView(voters), commitIndex: raft.commitIndex, storedIndex: raft.storedIndex)
        let followers = VoterLists(plan.voters + plan.learners + (leaderState?.followers ?? [])).current
        if followers != raft.learners { raft.updateLearners(followers, now: now) }
        if plan.voters == voters.current { return }
        withRaft(now, &effects) { _ = $0.changeVoters(to: plan.voters, now: now, effects: &$1) }
    }

    /// Proposes the leader's entries that are due: fences, expired leases, and slices that start empty.
    private mutating func lead(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard let leaderState, mayDecide, applied.index >= leaderState.awaitedIndex, !mayOverlapEarlierLeases(now)
        else {
            return
        }
        var entries = leaderState.dueEnds(leaderView, now: now)
        if entries.isEmpty, mayHaveLostSlices, !awaitsOwners(now) {
            entries = planner.emptyStarts(appliedIndex: applied.index, syncMilliseconds: syncMilliseconds)
            mayHaveLostSlices = !entries.isEmpty
        }
        // Each entry is a command of its own, since together they could be longer than a message. They are committed
        // together, which matters on slow disks.
        for entry in entries {
            if let index = record([entry], now, &effects) { self.leaderState?.noteProposal(at: index) }
        }
    }

    /// Whether a new large cluster waits for an owner that still lacks the log. That node would count as silent, and be
    /// dropped as a replica.
    private func awaitsOwners(_ now: Instant) -> Bool {
        pace.isLarge && isBegunHere && now.milliseconds(since: started) < Self.ownerMillisecondsMax
            && planner.lacksFirstOwners
    }

    /// Whether this process is so new that a lease from before its start may still last. If its directory was restored,
    /// its table does not know which slices that lease covers.
    private func mayOverlapEarlierLeases(_ now: Instant) -> Bool {
        now.milliseconds(since: started) < configuration.leases.expiryMilliseconds && !isBegunHere
            && (members.count > 1 || raft.newestVoters.all != [id])
            && configuration.clusterRules.detectsForks
    }

    // MARK: Branches

    private mutating func forkIfDue(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard applied.index > 0, !isOver else { return }
        let (messages, isDue) = branching.advance(to: now, branchingView, heardVoters(now))
        send(messages, &effects)
        if isDue { end(with: .separate, &effects) }
    }

    /// Handles a message from another branch. It is used only to compare the branches.
    private mutating func receiveFromOtherBranch(
        _ message: ClusterLogMessage,
        from sender: NodeID,
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) {
        switch message.content {
        case .lineage(let lineage): receive(lineage, from: sender, stamp: message.stamp, now, &effects)
        case .inquiry(let number): sendLineage(number, to: sender, of: message.branch, &effects)
        case _ where applied.index > 0: sendLineage(0, to: sender, of: message.branch, &effects)
        // The branch that this node is joining may no longer exist.
        default: send(.inquiry(0), to: sender, &effects)
        }
    }

    /// Sends this node's branch history, which is empty if it has never had a log.
    ///
    /// Sends nothing during a join: the slices written in the previous branch may still have stale items here.
    private func sendLineage(_ number: UInt64, to node: NodeID, of other: UInt64, _ effects: inout [ClusterLogEffect]) {
        guard arrival == nil, !isOver else { return }
        let branches = applied.table.branches
        let lineage = Lineage(
            number: number,
            branches: branches.all,
            isLed: isLed,
            weight: branches.weight(against: other)
        )
        send(.lineage(lineage), to: node, &effects)
    }

    private mutating func receive(
        _ lineage: Lineage,
        from sender: NodeID,
        stamp: LogStamp?,
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) {
        if lineage.branches == applied.table.branches.all || lineage.branches.isEmpty {
            return branching.noteAnswer(to: lineage.number, from: sender)
        }
        guard !isOver else { return }
        switch meeting(with: stamp, now).outcome(of: lineage, from: sender, version: stamp?.version) {
        case .stay: break
        case .leave(let logSwitch): end(with: .leave(logSwitch), &effects)
        case .weigh(let other, let shared): effects.append(.weigh(against: other, after: shared))
        }
    }

    // MARK: Restored and lost logs

    /// Notes a message's stamp. Returns false if the sender's log is forked, so that the message must be dropped.
    private mutating func checkStamp(
        of message: ClusterLogMessage,
        from sender: NodeGeneration,
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) -> Bool {
        guard let stamp = message.stamp else { return true }
        let isSameBranch = message.branch == branchID
        let isComparable = isSameBranch && configuration.clusterRules.detectsForks
        let finding = isComparable ? forks.compare(stamp, from: sender.node, own: id, applied.table) : .unknown
        let isForked = finding == .forked
        survey.note(stamp, from: sender, isSameLog: isSameBranch && !isForked, isForked: isForked, now: now)
        if finding == .same { quorum.adoptServingTime(of: stamp, now: now) }
        guard isForked else { return true }
        if quorum.losesFork(to: stamp, now: now), !isOver {
            var logSwitch = LogSwitch(cause: .fork, contact: sender.node, branch: branchID, version: stamp.version)
            logSwitch.writes = quorum.mayHaveServed(beside: stamp, now: now) ? .all : .nothing
            end(with: .leave(logSwitch), &effects)
        } else if stamp.disputed == nil {
            // The sender may be unable to see the fork itself.
            var reply = ClusterLogMessage(branch: branchID, .inquiry(0), stamp: self.stamp(for: sender.node))
            reply.stamp?.disputed = stamp.applied
            effects.append(.send(reply, to: sender.node))
        }
        return false
    }

    /// After a restore, a voter's Raft log may end in a newer term and yet lack committed entries. It then votes for no
    /// complete log and must not be elected itself, so it discards its log.
    private mutating func discardConflictingLog(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        if raft.leader != nil { leaderKnownAt = now }
        guard isVoter, lacksAppliedEntry, raft.last.term > applied.term, !isOver, let source = feed.source,
            now.milliseconds(since: leaderKnownAt) >= Self.conflictMilliseconds
        else { return }
        let logSwitch = LogSwitch(cause: .fork, contact: source, branch: branchID, version: nil, writes: .nothing)
        end(with: .leave(logSwitch), &effects)
    }

    /// Asks the live members for their state, if this node has no quorum.
    private mutating func askMembers(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard isSurveying(now), !isOver else { return }
        for member in survey.nextRound(of: memberList) { send(.inquiry(0), to: member, &effects) }
    }

    private mutating func recoverIfDue(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard isSurveying(now) || survey.isStuck, !isOver else { return }
        let isDue = survey.review(surveyView(now), now: now)
        // A node that may fork the log does that instead, and keeps its items.
        let forksInstead = mayBranch && configuration.branchMilliseconds != nil && applied.index > 0
        if isDue, !forksInstead, configuration.clusterRules.recoversAutomatically { end(with: .recover, &effects) }
    }
}
