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
//   voters ─ who is silent ─▶ the leader ─ ends a generation, and says when it is over (`EndWatch`)
//
// A non-voter long-polls any voter for the entries after its last one. So the leader's work does not grow with the
// cluster, and a new entry reaches every node one message after it is committed.
//
// This is a value: call `advance` when `nextDeadline` has come, and look at `nextDeadline` again after every call. All
// instants are by a clock that goes on while the machine sleeps.

package import ClusterCore
import Leases
package import Raft
package import SliceTable

/// Actions that the caller must perform, in order.
package enum ClusterLogEffect: Hashable, Sendable {
    case send(ClusterLogMessage, to: NodeID)
    /// Write and sync this, then call `stored` or `storageFailed`. There is one write at a time.
    case store(LogWrite)
    case news(TableNews)
    /// The log has fenced this node's generation. The node must stop serving, and then begin the next one.
    case ended
    /// This node continues without a quorum. Replace the log on disk with `separated`, and restart the log from it.
    case separate
    /// Another branch of the log goes on, and this node leaves its own. It must serve nothing more. Clear the disk, and
    /// start the log anew with an `Arrival` that names the written slices.
    case leave(LogSwitch)
    /// Another branch was met. Call `weigh` with the number of slices written while an entry after that index was applied.
    case weigh(against: UInt64, after: UInt64)
    /// The quorum is lost for good. Discard all items, and start the log anew from `recovered`, or from `founding` if this
    /// node has no log.
    case recover
    /// These calls of `confirm` are answered. The effects before this one have reported all entries that were committed then.
    case confirmed([ReadConfirmation])
}

/// Identifies a call of `ClusterLog.confirm`, in the caller's terms.
package struct ReadConfirmation: Hashable, Sendable {
    package var owner: Int
    package var number: UInt64

    package init(owner: Int, number: UInt64) {
        self.owner = owner
        self.number = number
    }
}

/// What is new in the table.
package struct TableNews: Hashable, Sendable {
    /// Slices whose view has changed; one may come twice.
    package var slices: [Int] = []
    /// All slices may have changed: a snapshot was installed, or this node's generation has begun or ended.
    package var concernsAll = false
    /// A generation of any node has begun, has ended or is over.
    package var concernsGenerations = false

    package init() {}
}

package struct ClusterLog: ~Copyable, Sendable {
    /// The state for pulling entries from a voter.
    struct Feed: Sendable {
        /// The node to pull from.
        var source: NodeID?
        /// The source, if its last answer to a ping named no leader.
        var leaderless: NodeID?
        var nextPull: Instant
        /// When entries last came.
        var received = Instant(nanoseconds: 0)
        var incoming: IncomingSnapshot?
        /// Voters that other nodes have named. Used while this node has no voter list.
        var hearsay: [NodeID] = []

        /// Notes a voter's answer to a ping. Returns whether it has a leader while the source has none.
        mutating func noteAnswer(of voter: NodeID, hasLeader: Bool) -> Bool {
            if voter == source { leaderless = hasLeader ? nil : source }
            return hasLeader && leaderless == source
        }

        mutating func change(to voter: NodeID, now: Instant) { (source, nextPull, leaderless) = (voter, now, nil) }
    }

    private let inPlace = InPlace()
    let configuration: ClusterLogConfiguration
    var random: Xoshiro256
    package internal(set) var nodeGeneration: NodeGeneration
    /// The previous generation of this process, whose items it still has.
    var earlierGeneration: UInt64?
    /// The last generation of the previous process, if this one has its items.
    package var predecessor: NodeGeneration?
    package var savedSlices = SavedSliceWait()

    package internal(set) var raft: Raft
    package internal(set) var table: SliceTable
    /// Index of the last entry that was applied; 0 where this node has heard of no log yet.
    package private(set) var appliedIndex: UInt64
    private(set) var appliedTerm: UInt64
    /// When this node last knew of a leader, by itself or from a voter.
    var leaderKnownAt: Instant
    /// The newest voter lists among the applied entries.
    package private(set) var appliedVoters: VoterLists
    var appliedBytes = 0
    /// Whether slices may be without a replica, since the table, the members or the desired placement changed.
    var mayHaveLostSlices = true
    private var news = TableNews()
    private var isEndTold = false

    var leaseVoter: LeaseVoter
    private var silenceWatch: SilenceWatch
    private(set) var overload = OverloadWatch()
    /// Until then, a founder that is the sole voter grants no lease that depends on its vote alone.
    private var foundingUntil: Instant?
    private var lease: ServingLease
    private var readIndex = ReadIndex<ReadConfirmation>()
    /// When the granted lease expires. It stays valid through a change of voters, which waits for it.
    private(set) var leaseGiven = Instant(nanoseconds: 0)
    private var contacts = VoterContacts()
    private var leaderByHearsay: NodeID?
    var feed: Feed
    var waiters: [FeedWaiter] = []
    var pullFilter = PullFilter()
    var relay = SnapshotRelay()

    /// The members by gossip, this node among them, sorted by id; empty: not known yet.
    package internal(set) var members: [LogMember] = []
    package internal(set) var desired = DesiredOwners.none
    /// Nil where this node does not lead.
    var leaderState: LeaderState?
    private var voterWatch: VoterWatch

    var branching: Branching
    /// Whether this node may fork the log after `branchMilliseconds` without a quorum.
    package var mayBranch = true
    /// Set while this node is joining the log.
    package internal(set) var arrival: Arrival?

    /// When this log was started, and the time of the latest call.
    let started: Instant
    private(set) var present: Instant
    /// Until when a quorum has granted this process a lease, in any generation.
    package private(set) var quorumUntil = Instant(nanoseconds: 0)
    /// For how long this log's nodes had been serving at some instant; nil if they are not known to have served.
    var serving: (milliseconds: UInt64, at: Instant)?
    var forks: ForkDetector
    var survey = QuorumSurvey()
    /// Whether every member that this node remembers is alive or has been replaced.
    package var areMembersAccountedFor = false
    /// See `LogStamp.isStuck`.
    var isStuck = false
    /// The last `configure` entry that was stored.
    var pendingProfile: (profile: ClusterProfile, index: UInt64)?
    /// What this node cannot read; from then on it does nothing.
    package internal(set) var unreadable: String?
    /// Whether this log is a new branch, or a new cluster's, that this process has begun.
    let isBegunHere: Bool

    private var ping: Routine
    private var pingedAt = Instant(nanoseconds: 0)
    private var nextExtraPing = Instant(nanoseconds: 0)
    private var look: Routine
    private var nextOwnProposal: Instant

    /// Starts from what is on disk.
    ///
    /// - Throws: where the snapshot there cannot be read.
    package init(
        nodeGeneration: NodeGeneration,
        stored: StoredLog,
        arrival: Arrival? = nil,
        configuration: ClusterLogConfiguration = ClusterLogConfiguration(),
        now: Instant,
        randomSeed: UInt64
    ) throws(MalformedBytes) {
        if let contradiction = configuration.contradiction() { preconditionFailure(contradiction) }
        // A local value: Swift 6.3 miscompiles a closure that captures `self` before a noncopyable value is initialized.
        let table = try Self.table(of: stored.snapshot, configuration)
        self.table = table
        self.configuration = configuration
        self.nodeGeneration = nodeGeneration
        random = Xoshiro256(seed: randomSeed)
        raft = Raft(
            id: nodeGeneration.node,
            configuration: configuration.raft,
            stored: stored,
            now: now,
            randomSeed: random.next()
        )
        appliedIndex = stored.snapshot.index
        appliedTerm = stored.snapshot.term
        leaderKnownAt = now
        appliedVoters = stored.snapshot.voters
        let isFounding = stored == StoredLog(stored.snapshot) && stored.snapshot.isFounding
        leaseVoter = LeaseVoter(started: now, isNew: isFounding)
        if isFounding, stored.snapshot.voters.current == [nodeGeneration.node] {
            // Waiting longer than such a lease would last gains nothing.
            foundingUntil = now.advanced(byMilliseconds: configuration.leases.expiryMilliseconds)
        }
        leaseVoter.note(stored.segment)
        silenceWatch = SilenceWatch(
            own: nodeGeneration.node,
            configuration.leases,
            rules: configuration.clusterRules,
            now: now
        )
        lease = ServingLease(configuration.leases)
        voterWatch = VoterWatch(rules: configuration.raftRules)
        feed = Feed(nextPull: now)
        ping = Routine(due: now)
        look = Routine(due: now)
        nextOwnProposal = now
        branching = Branching(now: now)
        self.arrival = arrival
        started = now
        present = now
        isBegunHere = isFounding || table.branches.all.last?.founder == nodeGeneration
        forks = ForkDetector(at: Self.point(stored.snapshot.index, table, stored.snapshot.voters))
        raft.rules = configuration.raftRules
        noteProfiles(in: stored.segment)
        // An empty log may have been cleared or lost while this node was a voter.
        if stored.snapshot.index == 0 || arrival != nil { raft.forget() }
        if let contact = arrival?.contact { feed.hearsay = [contact] }
        // The others may have forked the log while this node was down.
        if stored.snapshot.index > 0, table.branches.all.last?.founder != nodeGeneration { inquire(now) }
    }

    /// What the disk of a founder holds before its first start: the same at all founders.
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
        return StoredLog(.founding(voters: voters, state: state(of: table)))
    }

    static func state(of table: SliceTable) -> [UInt8] {
        var buffer = ByteBuffer()
        table.encode(into: &buffer)
        return buffer.array()
    }

    static func table(
        of snapshot: LogSnapshot,
        _ configuration: ClusterLogConfiguration
    ) throws(MalformedBytes) -> SliceTable {
        var table =
            snapshot.index == 0
            ? SliceTable(sliceCount: configuration.sliceCount)
            : try snapshot.state.withUnsafeBytes { bytes in
                Result { () throws(MalformedBytes) in try SliceTable(decoding: bytes) }
            }.get()
        guard table.sliceCount == configuration.sliceCount,
            table.version <= configuration.newestVersion
        else { throw MalformedBytes() }
        table.rules = configuration.rules
        return table
    }

    // MARK: Queries

    package var id: NodeID { nodeGeneration.node }

    package var pace: ClusterPace { ClusterPace(members: members.count) }

    /// For a node without a log: whether it has heard from a node that has one.
    package var hasHeardOfOthers: Bool { arrival != nil || !feed.hearsay.isEmpty || !contactedVoters.isEmpty }

    /// Whether writing the log to this node's disk has failed.
    package var hasStorageFailed: Bool { raft.hasStorageFailed }

    /// How long a recent sync of the log took, or the one in flight has taken so far.
    package var syncMilliseconds: UInt64 { raft.syncMilliseconds(now: present) }

    /// Until when this node may serve; instant zero if it may not.
    package var leaseUntil: Instant {
        // The entry that records a return from another branch ends this generation and discards what it has stored.
        let isInBranch = branching.inquiry == nil && !branching.isOver && arrival?.emptied == nil
        let mayServe = isInBranch && unreadable == nil && table.slot(of: nodeGeneration) != nil
        return mayServe ? leaseGiven : Instant(nanoseconds: 0)
    }

    /// Who leads the voters, as far as this node knows.
    package var leader: NodeID? { isVoter ? raft.leader : leaderByHearsay }

    /// Whether the voters are the desired ones. Until then, a new cluster may not survive the loss of one node.
    package var hasItsVoters: Bool { voterWatch.isAtRest(voterView(appliedVoters)) }

    package var weakestVoters: [NodeID] { voterWatch.weakestList(voterView(appliedVoters)) }

    package var areVotersWell: Bool { voterWatch.areAllWell(voterView(appliedVoters)) }

    /// Whether this voter must stay until it is replaced, because the others have no quorum without it. False if the
    /// voters are not going to change.
    package var hasVoteToPassOn: Bool { isNeededForQuorum && !hasItsVoters }

    /// The same for a stop, after which the one member that stays is going to be the only voter.
    package var awaitsLastVoter: Bool {
        isNeededForQuorum && voterWatch.staysOnlyOne(voterView(appliedVoters), without: id)
    }

    private var isNeededForQuorum: Bool {
        isVoter
            && !raft.newestVoters.isQuorum { voter in
                guard voter != id, isInContact(with: voter) else { return false }
                // A voter that has just left or stopped is still among the contacts.
                return member(voter)?.isStaying == true || !configuration.clusterRules.discountsDepartedVoters
            }
    }

    /// The other live members that are to be asked in one of `ClusterPace.surveyRounds` rounds.
    func addressees(inRound round: Int) -> [NodeGeneration] {
        // Each node starts elsewhere, so that no member is asked by all at once.
        let first = (round + Int(UInt16(truncatingIfNeeded: id.low))) % pace.surveyRounds
        return stride(from: first, to: members.count, by: pace.surveyRounds)
            .filter { !members[$0].isDown && members[$0].nodeGeneration.node != id }.map { members[$0].nodeGeneration }
    }

    /// The newest generation of a node that gossip knows.
    func member(_ node: NodeID) -> LogMember? {
        let end = members.partitionPoint { $0.nodeGeneration.node <= node }
        return end > 0 && members[end - 1].nodeGeneration.node == node ? members[end - 1] : nil
    }

    private func voterView(_ voters: VoterLists) -> VoterWatch.View {
        VoterWatch.View(members: members, table: table, voters: voters, leader: leader, now: present)
    }

    /// Whether this node votes, as far as its log tells.
    package var isVoter: Bool { raft.newestVoters.contains(id) }

    package var nextDeadline: Instant {
        if unreadable != nil { return .distantFuture }
        var next = min(raft.nextDeadline, ping.due, look.due)
        if isFed { next = min(next, feed.nextPull) }
        return next
    }

    /// Whether `advance` has something to do, for a node that is awake anyway.
    package func mayAdvance(to now: Instant) -> Bool {
        unreadable == nil && (ping.mayRun(at: now) || look.mayRun(at: now) || nextDeadline <= now)
    }

    /// What a node needs to know of a slice to decide about it.
    package func view(of slice: Int) -> SliceView { table.view(of: slice, as: nodeGeneration) }

    // MARK: Events

    package mutating func advance(to now: Instant, effects: inout [ClusterLogEffect]) {
        guard unreadable == nil else { return }
        present = now
        advanceRaft(now, &effects)
        if ping.mayRun(at: now) {
            ping.repeats(after: configuration.leases.pingMilliseconds, from: now)
            pingVoters(now, &effects)
            askMembers(now, &effects)
        }
        if look.mayRun(at: now) {
            look.repeats(after: configuration.lookMilliseconds, from: now)
            relay.advance(to: now)
            if savedSlices.expire(now: now) { mayHaveLostSlices = true }
            lookAfterBranch(now, &effects)
            lookAfterOwnLog(now, &effects)
            lookAfterQuorum(now, &effects)
            reportSilences(now, &effects)
            lookAfterOwnGeneration(now, &effects)
            lookAfterVoters(now, &effects)
            lead(now, &effects)
        }
        if isFed, feed.nextPull <= now { pull(now, &effects) }
        // What the leader changed may be due at once.
        advanceRaft(now, &effects)
        finish(now, &effects)
    }

    private mutating func advanceRaft(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        if raft.nextDeadline <= now { withRaft(now, &effects) { $0.advance(to: now, effects: &$1) } }
    }

    /// A message from another node's present generation.
    package mutating func receive(
        _ message: ClusterLogMessage,
        from sender: NodeGeneration,
        now: Instant,
        effects: inout [ClusterLogEffect]
    ) {
        present = now
        guard unreadable == nil, accept(message, from: sender, &effects) else { return }
        if message.branch != branchID, message.branch != 0, branchID != 0 {
            branching.strangers.insert(sender.node)
            receiveStranger(message, from: sender, now, &effects)
            finish(now, &effects)
            return
        }
        branching.strangers.remove(sender.node)
        if raft.newestVoters.contains(sender.node) { silenceWatch.hear(sender.node, now: now) }
        switch message.content {
        case .raft(let message):
            guard isAcceptable(message) else { break }
            withRaft(now, &effects) { $0.receive(message, from: sender.node, now: now, effects: &$1) }
        case .ping(let number, let isVoting, let isStranded):
            leaderState?.note(sender.node, isVoting: isVoting, now: now)
            overload.notePing(of: sender.node, now: now)
            if let pong = answer(number, from: sender, isStranded: isStranded, now) {
                send(.pong(pong), to: sender.node, &effects)
            }
        case .pong(let pong):
            let isChecked = configuration.clusterRules.detectsForks ? message.stamp : nil
            let counts = isChecked.map { forks.mayCount(answerTo: pong.number, $0) } ?? true
            receive(pong, from: sender.node, counts: counts, now)
            if counts, let stamp = message.stamp {
                readIndex.receive(pong.number, from: sender.node, lastIndex: max(stamp.lastIndex, stamp.applied.index))
                // The voter that this node pulls from may be the one that has failed.
                if !readIndex.isEmpty, stamp.applied.index > appliedIndex, isFed, feed.incoming == nil {
                    (feed.source, feed.nextPull) = (sender.node, now)
                }
            }
        case .silences(let report):
            if raft.isLeader, report.term == raft.term { leaderState?.receive(report, from: sender.node, now: now) }
        case .pull(let after, let index, let bytes):
            answerPull(after: after, snapshotIndex: index, bytes, from: sender.node, now, &effects)
        case .voters(let voters):
            feed.hearsay = voters
            // Not at once: the named nodes may only refer this node onward too.
            feed.nextPull = now.advanced(byMilliseconds: pace.searchMilliseconds)
        case .entries(let segment): take(segment, from: sender.node, now)
        case .snapshot(let part): take(part, from: sender.node, now)
        case .lonely(let index):
            branching.noteLonely(sender, isBetter: (index, nodeGeneration.node) > (appliedIndex, sender.node), now)
        case .inquiry(let number): tellLineage(number, to: sender.node, of: message.branch, &effects)
        case .lineage(let lineage): receive(lineage, from: sender, stamp: message.stamp, now, &effects)
        }
        finish(now, &effects)
    }

    /// Whether Raft may see a message.
    private func isAcceptable(_ message: RaftMessage) -> Bool {
        switch message.content {
        // Committed, it would halt every node.
        case .proposal(let command, _): entries(of: command) != nil
        // Only after a restore can a candidate that lacks committed entries find a quorum, and it would fork the log.
        case .voteRequest(let request):
            request.lastIndex >= appliedIndex || !configuration.clusterRules.detectsForks
        default: true
        }
    }

    /// The write under way is on disk and synced; after `storageFailed`, as part of a new file.
    package mutating func stored(now: Instant, effects: inout [ClusterLogEffect]) {
        withRaft(now, &effects) {
            if $0.hasStorageFailed {
                $0.storageRecovered(now: now, effects: &$1)
            } else {
                $0.stored(now: now, effects: &$1)
            }
        }
        // The leader needs the time of this voter's last answer to compute when a fenced lease expires.
        if leaseVoter.isEndingAny { reportSilences(now, &effects) }
        finish(now, &effects)
    }

    /// A write or a sync failed: this node does not vote until `stored`.
    package mutating func storageFailed(now: Instant, effects: inout [ClusterLogEffect]) {
        withRaft(now, &effects) { $0.storageFailed(now: now, effects: &$1) }
        finish(now, &effects)
    }

    /// A connection closed, so that process may be gone. If it was the leader, voters skip the election timeout.
    package mutating func noteDisconnection(of node: NodeID, now: Instant) {
        raft.noteRefusal(of: node, now: now)
        if isVoter { overload.noteDisconnection(of: node, now: now) }
    }

    /// Whether this voter takes a closed connection as a sign that the node's process is gone.
    package func presumesGone(_ node: NodeID) -> Bool { overload.isDisconnected(node) }

    /// A connection works. Earlier messages may be lost, so a pull is repeated, and a new generation pings and registers.
    package mutating func noteConnection(now: Instant) {
        if !pace.isLarge { feed.nextPull = min(feed.nextPull, now.advanced(byMilliseconds: 2)) }
        guard appliedIndex > 0, table.slot(of: nodeGeneration) == nil else { return }
        // In a large cluster, connections keep coming after the voters have answered.
        if pace.isLarge, isLed { return }
        // Time for the other side to connect too, and then for its reply to name the leader.
        ping.bringForward(to: now.advanced(byMilliseconds: 2))
        look.bringForward(to: now.advanced(byMilliseconds: 5))
        nextOwnProposal = now
    }

    /// Makes the next lease ping due at once, to find out whether the voters still answer.
    package mutating func renewLease() { ping.bringForward(to: Instant(nanoseconds: 0)) }

    /// The same for a caller that may ask in every tick. Slow voters make all members ask, so a large cluster allows one extra
    /// ping for each regular one, and none while the voters have not answered the last.
    package mutating func renewLeaseIfAffordable(now: Instant) {
        if pace.isLarge {
            let isAnswered = leaseGiven >= pingedAt.advanced(byMilliseconds: configuration.leases.leaseMilliseconds)
            guard isAnswered, nextExtraPing <= now else { return }
            nextExtraPing = now.advanced(byMilliseconds: configuration.leases.pingMilliseconds)
        }
        renewLease()
    }

    /// Asks whether this node has applied every entry that is committed by now. Without a quorum there is no answer.
    package mutating func confirm(_ request: ReadConfirmation) {
        readIndex.add(request)
        if let due = readIndex.nextPing { ping.bringForward(to: due) }
    }

    /// Drops the lease and the pings in flight, since more time may have passed than the clock shows.
    package mutating func voidLease(pausedMilliseconds: UInt64, now: Instant) {
        if mayBranch, branching.notePause(pausedMilliseconds, configuration) { inquire(now) }
        lease.void()
        leaseGiven = min(leaseGiven, now)
        renewLease()
    }

    /// Sets the nodes that have left or were forgotten.
    package mutating func note(departed: [NodeID]) { voterWatch.note(departed: departed) }

    /// Updates the member list, which includes this node, and the desired placement.
    package mutating func update(members: [LogMember], desired: DesiredOwners, now: Instant) {
        let returned = members.filter { member in
            guard !member.isDown, let old = self.member(member.nodeGeneration.node) else { return false }
            return old.nodeGeneration == member.nodeGeneration && old.isDown
        }
        self.members = members.sorted { $0.nodeGeneration < $1.nodeGeneration }
        noteMembers(returned: returned.map(\.nodeGeneration.node), now)
        branching.strangers.formIntersection(members.map(\.nodeGeneration.node))
        survey.keep(only: members)
        survey.spreadMilliseconds = UInt64(pace.surveyRounds - 1) * configuration.leases.pingMilliseconds
        savedSlices.note(members)
        self.desired = desired
        mayHaveLostSlices = true
    }

    /// Proposes entries as one command; the table shows the outcome. Proposals may be lost, so the caller repeats them
    /// until they are decided. Duplicates are harmless.
    package mutating func propose(_ entries: [TableEntry], now: Instant, effects: inout [ClusterLogEffect]) {
        _ = record(entries, now, &effects)
        finish(now, &effects)
    }

    /// Begins this process's next generation, which keeps the items. The previous one must have stopped serving.
    package mutating func beginNextGeneration(generation: UInt64, now: Instant) {
        precondition(
            generation > nodeGeneration.generation,
            "generation \(generation) after \(nodeGeneration.generation)"
        )
        // Items from another branch must not be resumed.
        earlierGeneration = table.branches.hasReturned(nodeGeneration) ? nil : nodeGeneration.generation
        nodeGeneration.generation = generation
        predecessor = nil
        isEndTold = false
        lease = ServingLease(configuration.leases)
        leaseGiven = Instant(nanoseconds: 0)
        readIndex = ReadIndex()
        nextOwnProposal = now
        ping = Routine(due: now)
        look = Routine(due: now)
    }

    /// Transfers leadership to another voter before a graceful stop. The caller need not wait for it.
    package mutating func handOffLead(now: Instant, effects: inout [ClusterLogEffect]) {
        withRaft(now, &effects) { $0.handOff(to: nil, now: now, effects: &$1) }
        finish(now, &effects)
    }

    // MARK: Entries

    /// - Returns: the entry's index where this node leads.
    mutating func record(_ entries: [TableEntry], _ now: Instant, _ effects: inout [ClusterLogEffect]) -> UInt64? {
        var buffer = ByteBuffer()
        for entry in entries { entry.encode(into: &buffer) }
        let command = buffer.array()
        let contacted = leaderByHearsay.flatMap { isInContact(with: $0) ? $0 : nil } ?? contactedVoters.first
        let through = isFed ? contacted : nil
        let answer = withRaft(now, &effects) { $0.propose(command, through: through, now: now, effects: &$1) }
        if case .accepted(let index, _) = answer { return index }
        return nil
    }

    /// Calls Raft and handles its effects.
    @discardableResult
    mutating func withRaft<Result>(
        _ now: Instant,
        _ effects: inout [ClusterLogEffect],
        _ work: (inout Raft, inout [RaftEffect]) -> Result
    ) -> Result {
        present = now
        var words: [RaftEffect] = []
        let result = work(&raft, &words)
        if unreadable == nil { follow(words, now, &effects) }
        return result
    }

    private mutating func follow(_ words: [RaftEffect], _ now: Instant, _ effects: inout [ClusterLogEffect]) {
        refreshLeaderState(now)
        for word in words where unreadable == nil {
            switch word {
            case .send(let message, let receiver):
                if case .voteRequest = message.content, lacksAppliedEntry { continue }
                send(.raft(message), to: receiver, &effects)
            case .store(let write):
                // From here on the generations that end in these entries get no answer.
                if let segment = write.segment {
                    leaseVoter.note(segment)
                    noteProfiles(in: segment)
                }
                effects.append(.store(write))
            case .apply(let entry, let index):
                // The last pull may be lost, and Raft stops sending once this node is neither a voter nor a learner.
                if index > appliedIndex { feed.nextPull = now }
                apply(entry, at: index, now)
            case .restore(let snapshot): restore(snapshot)
            }
        }
    }

    /// Applies a committed entry if it is the next one. It can arrive through both Raft and the feed.
    mutating func apply(_ entry: LogEntry, at index: UInt64, _ now: Instant) {
        guard index == appliedIndex + 1, unreadable == nil else { return }
        switch entry.content {
        case .leaderStart: break
        case .voters(let lists): appliedVoters = lists
        case .command(let command):
            guard let entries = entries(of: command) else { return halt(cannotRead: "entry \(index)") }
            appliedBytes += command.count
            for entry in entries { apply(entry, at: index, now) }
        }
        (appliedIndex, appliedTerm) = (index, entry.term)
        forks.note(point)
        leaseVoter.forgetEnds(through: index)
    }

    private mutating func apply(_ entry: TableEntry, at index: UInt64, _ now: Instant) {
        let slot = table.slot(of: nodeGeneration)
        if table.apply(entry, at: index, changed: &news.slices) { news.concernsGenerations = true }
        if table.slot(of: nodeGeneration) != slot { news.concernsAll = true }
        switch entry {
        case .end(let nodeGeneration, isOver: false, _): leaderState?.watch.noteCommitted(nodeGeneration, now: now)
        case .over(let nodeGeneration): leaderState?.watch.forget(nodeGeneration)
        case .quarantine, .outage: news.concernsGenerations = true
        default: break
        }
    }

    /// Replaces the table with a snapshot, unless the table is newer.
    mutating func restore(_ snapshot: LogSnapshot) {
        guard snapshot.index > appliedIndex else { return }
        guard let table = try? Self.table(of: snapshot, configuration) else {
            return halt(cannotRead: "the snapshot at entry \(snapshot.index)")
        }
        self.table = table
        (appliedIndex, appliedTerm) = (snapshot.index, snapshot.term)
        appliedVoters = snapshot.voters
        forks.note(point)
        leaseVoter.forgetEnds(through: snapshot.index)
        news.concernsAll = true
    }

    /// Makes a snapshot with the next call. The next process then has nothing to replay: even a short entry can change every
    /// slice.
    package mutating func compactSoon() { appliedBytes = max(appliedBytes, configuration.snapshotBytes) }

    /// Whether a write to the disk is under way.
    package var isWriting: Bool { raft.isWriting }

    /// What is due at the end of each call.
    private mutating func finish(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard unreadable == nil else { return }
        present = now
        refreshLeaderState(now)
        tellWaiters(now, &effects)
        if appliedBytes >= configuration.snapshotBytes, appliedIndex <= raft.commitIndex {
            appliedBytes = 0
            let (index, state) = (appliedIndex, Self.state(of: table))
            withRaft(now, &effects) { $0.compact(through: index, state: state, now: now, effects: &$1) }
        }
        if news != TableNews() {
            effects.append(.news(news))
            news = TableNews()
            mayHaveLostSlices = true
        }
        if !readIndex.isEmpty {
            let confirmed = readIndex.takeConfirmed(appliedIndex: appliedIndex, voters: appliedVoters)
            if !confirmed.isEmpty { effects.append(.confirmed(confirmed)) }
            if let due = readIndex.nextPing { ping.bringForward(to: due) }
        }
        if appliedIndex == 0 || (arrival?.emptied != nil && !table.branches.hasReturned(nodeGeneration)) { return }
        arrival = nil
        if !isEndTold, table.hasEnded(nodeGeneration) {
            isEndTold = true
            effects.append(.ended)
        }
    }

    // MARK: Voters

    /// The leader changes the voters in two steps, with a lease period between them.
    private mutating func lookAfterVoters(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        let voters = raft.isLeader ? raft.newestVoters : appliedVoters
        voterWatch.observe(voterView(voters), hasQuorum: quorumUntil > now)
        guard raft.isSettledLeader, !members.isEmpty, branching.inquiry == nil else { return voterWatch.stopLeading() }
        if let committed = raft.jointCommitted,
            leaseVoter.changeEnd(voters, of: id, committed: committed, configuration.leases) <= now
        {
            withRaft(now, &effects) { _ = $0.finishVoterChange(now: now, effects: &$1) }
        }
        if voters.isJoint { return }
        let plan = voterWatch.lead(voterView(voters), commitIndex: raft.commitIndex, storedIndex: raft.storedIndex)
        let followers = VoterLists(plan.voters + plan.learners + (leaderState?.followers ?? [])).current
        if followers != raft.learners { raft.updateLearners(followers, now: now) }
        if plan.voters == voters.current { return }
        withRaft(now, &effects) { _ = $0.changeVoters(to: plan.voters, now: now, effects: &$1) }
    }

    // MARK: Leases

    private mutating func pingVoters(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        contacts.expire(afterMilliseconds: configuration.pullMilliseconds * 2, now: now)
        let number = lease.ping(now: now)
        pingedAt = now
        forks.notePing(number)
        readIndex.notePing(number, now: now)
        let isVoting = isVoter
        let isStranded = hasLeaseExpired(now)
        for voter in VoterLists(appliedVoters.all + lease.namedVoters + (isVoting ? raft.newestVoters.all : [])).current
        {
            if voter == id {
                guard let pong = answer(number, from: nodeGeneration, isStranded: isStranded, now) else { continue }
                receive(pong, from: id, now)
                readIndex.receive(number, from: id, lastIndex: raft.last.index)
            } else {
                send(.ping(number: number, isVoting: isVoting, isStranded: isStranded), to: voter, &effects)
            }
        }
    }

    /// Whether this generation had a lease and has none now.
    private func hasLeaseExpired(_ now: Instant) -> Bool { leaseGiven.nanoseconds > 0 && leaseGiven <= now }

    /// A voter's answer; nil for a generation that gets none.
    private mutating func answer(
        _ number: UInt64,
        from sender: NodeGeneration,
        isStranded: Bool,
        _ now: Instant
    ) -> LeasePong? {
        guard isVoter, !raft.isCatchingUp else { return nil }
        let voters = namedVoters(now)
        guard leaseVoter.answer(sender, table, naming: voters, now: now) else { return nil }
        // A node whose lease has expired may be unable to hear the answers, so its ping does not end its silence.
        if !isStranded {
            silenceWatch.advance(to: now, voters: raft.newestVoters, leader: raft.leader)
            silenceWatch.noteReached(sender)
        }
        return LeasePong(number: number, voters: voters, leader: raft.leader)
    }

    /// The newest voter lists that this node knows. A voter that the leader does not reach applies entries beyond its log.
    var knownVoters: VoterLists { appliedIndex > raft.last.index ? appliedVoters : raft.newestVoters }

    /// The voter lists that this voter reports: the newest it knows. The founder of a log already reports the voters
    /// that it is about to add, so that no lease depends on it alone and has to expire before they can vote.
    private mutating func namedVoters(_ now: Instant) -> VoterLists {
        let voters = knownVoters
        guard let foundingUntil else { return voters }
        let wanted = voterWatch.expected(voterView(voters))
        if !voters.isJoint, wanted != voters.current, now < foundingUntil {
            return VoterLists(voters.current, next: wanted)
        }
        self.foundingUntil = nil
        return voters
    }

    private mutating func receive(_ pong: LeasePong, from voter: NodeID, counts: Bool = true, _ now: Instant) {
        if counts { lease.receive(pong.number, from: voter, naming: pong.voters) }
        if let until = lease.validUntil(appliedVoters) {
            // The voters count this node as silent until it pings with a valid lease.
            if hasLeaseExpired(now), until > now, configuration.clusterRules.discountsVoterPauses {
                ping.bringForward(to: now.advanced(byMilliseconds: 1))
            }
            leaseGiven = max(leaseGiven, until)
            quorumUntil = max(quorumUntil, until)
            if serving == nil, table.slot(of: nodeGeneration) != nil { serving = (0, now) }
        }
        if voter == id { return }
        noteContact(voter, now)
        leaderByHearsay = pong.leader ?? leaderByHearsay
        if pong.leader != nil { leaderKnownAt = now }
        if pong.voters.contains(voter) {
            replaceFailedSource(with: voter, among: pong.voters, isCurrent: pong.leader != nil, now)
        }
    }

    /// Whether a voter has left a ping unanswered.
    func isOverdue(_ voter: NodeID, _ now: Instant) -> Bool {
        !contacts.hasHeard(voter, withinMilliseconds: configuration.leases.overdueMilliseconds, now: now)
    }

    /// Whether a voter has answered within the duration of a lease.
    func hasAnswered(_ voter: NodeID, _ now: Instant) -> Bool {
        contacts.hasHeard(voter, withinMilliseconds: configuration.leases.leaseMilliseconds, now: now)
    }

    func isInContact(with voter: NodeID) -> Bool { contacts.contains(voter) }

    var contactedVoters: [NodeID] { contacts.voters }

    mutating func forgetContact(_ node: NodeID) { contacts.forget(node) }

    mutating func noteContact(_ voter: NodeID, _ now: Instant) { contacts.note(voter, now: now) }

    /// Reports overdue generations to the leader, and the time since this voter last answered those being fenced.
    private mutating func reportSilences(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        silenceWatch.advance(to: now, voters: raft.newestVoters, leader: raft.leader)
        guard isVoter, let leader = raft.leader else { return }
        var silences: [SilenceReport.Silence] = []
        // Only fences that the leader's log certainly has. Others may be truncated, and pings answered again.
        let ending = leaseVoter.endings(through: raft.acknowledgedIndex) + table.unfinishedEnds
        for nodeGeneration in ending {
            let silence = leaseVoter.silenceMilliseconds(of: nodeGeneration, now: now)
            silences.append(
                .init(nodeGeneration: nodeGeneration, milliseconds: UInt32(clamping: silence), isEnding: true)
            )
        }
        // No node can connect to a voter that has yet to join the gossip.
        for nodeGeneration in table.activeGenerations where !members.isEmpty && !ending.contains(nodeGeneration) {
            silenceWatch.meet(nodeGeneration)
            let silence = silenceWatch.silenceMilliseconds(of: nodeGeneration)
            guard silence >= configuration.leases.overdueMilliseconds else { continue }
            silences.append(
                .init(nodeGeneration: nodeGeneration, milliseconds: UInt32(clamping: silence), isEnding: false)
            )
        }
        overload.advance(late: silences.filter { !$0.isEnding }.map(\.nodeGeneration.node), now: now)
        let report = SilenceReport(term: raft.term, silences: silences)
        if leader == id {
            leaderState?.receive(report, from: leader, now: now)
        } else if !silences.isEmpty {
            send(.silences(report), to: leader, &effects)
        }
    }

    // MARK: This node's generation

    /// This node has become the leader. What it proposed about its own generation before was lost.
    mutating func retryOwnGeneration(_ now: Instant) {
        guard predecessor != nil, table.slot(of: nodeGeneration) == nil else { return }
        nextOwnProposal = now
        look.bringForward(to: now)
    }

    /// Proposes this node's generation if the log does not have it yet.
    private mutating func lookAfterOwnGeneration(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard appliedIndex > 0, nextOwnProposal <= now else { return }
        if let arrival, let emptied = arrival.emptied, !table.branches.hasReturned(nodeGeneration) {
            let waited = now.milliseconds(since: started)
            // At an older version, the report would not empty the slices that wait for a node.
            guard table.version >= .oldest, let lost = arrival.lost.report(to: table, waitedMilliseconds: waited)
            else { return }
            nextOwnProposal = now.advanced(byMilliseconds: configuration.retryMilliseconds)
            _ = record([.comeBack(nodeGeneration, emptied: emptied, lost: lost)], now, &effects)
            return
        }
        // Without contact to a quorum, this generation would be fenced again, and so would the next.
        guard table.slot(of: nodeGeneration) == nil, !table.hasEnded(nodeGeneration), branching.inquiry == nil, isLed
        else { return }
        nextOwnProposal = now.advanced(byMilliseconds: configuration.retryMilliseconds)
        // `begin` has no effect if `resume` succeeds.
        let begin = TableEntry.begin(nodeGeneration)
        var entries = earlierGeneration.map { [TableEntry.resume(nodeGeneration, after: $0), begin] } ?? [begin]
        if let predecessor, !table.branches.hasReturned(predecessor) {
            // One command, so that no empty start comes between the end and the resume.
            entries = [
                .end(predecessor, isOver: true, reassignments: []),
                .resume(nodeGeneration, after: predecessor.generation), begin,
            ]
        }
        _ = record(entries, now, &effects)
    }
}
