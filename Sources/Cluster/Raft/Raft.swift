// One log for many nodes: the same entries in the same order, whatever fails.
//
// Nodes must agree on primaries although messages are lost or delayed, nodes stop at any moment, and a silent node may
// be dead, slow or partitioned. A separate vote on each decision would be forgotten at a restart, and two conflicting
// votes could both succeed.
//
// The protocol is Raft (Ongaro, "Consensus: Bridging Theory and Practice", 2014). One *leader* per term orders the
// entries. An entry is *committed*, and never lost, once a quorum has it on disk. Each voter votes once per term, and
// only for a candidate whose log is at least as up to date, so every leader has all committed entries.
//
// What else is taken from there, by section: snapshots (5), leadership transfer (3.10), joint consensus for changes of
// voters (4.3), pre-vote and leaders that step down without a majority (9.6, 6.2), writing to the own disk while the
// entries travel (10.2.1). Nodes that do not vote follow as *learners* (4.2.1).
//
// A reply is sent only when the state that it depends on is on disk. There is one write at a time and further changes
// are batched, so a slow disk causes larger writes, not more. A vote waits for its ballot's write. An acknowledgement
// reports the stored index and is repeated when that rises; only that index counts for a commit.
//
// Elections work with any sync time, and no timeout has to be tuned for it. The candidate and its voters sync their votes
// at the same time. A node that is syncing a vote grants no pre-vote, so no new term can start unless a quorum is done
// with the last one, and a candidate counts late votes until its term ends. The first entry of a term is thus committed
// after two sequential syncs.
//
// At most one message with entries is in flight to each follower. Heartbeats name the leader's last entry. A follower
// that lacks it rejects the heartbeat, which triggers a retransmission.
//
// This is a value: messages, time and what the disk did come in by calls, what is to be done goes out as effects. Call
// `advance` when `nextDeadline` has come, and look at `nextDeadline` again after every call.

package import ClusterCore

package struct Raft: Sendable {
    /// A node's role in its term.
    enum Role: Sendable {
        /// A follower accepts entries from the leader, if one is known. After the election timeout it becomes a
        /// candidate.
        case follower(Follower)
        /// A candidate requests votes. A quorum makes it the leader; a leader's message or a higher term makes it a
        /// follower.
        case candidate(Candidate)
        /// The leader orders the entries. It becomes a follower when it sees a higher term or loses its quorum.
        case leader(Leader)
    }

    struct Follower: Sendable {
        var leader: NodeID?
        /// The log matches the leader's up to this index.
        var matchedIndex: UInt64 = 0
        var incoming: IncomingSnapshot?
        /// The last log index when the leader asked this node to take over. This node campaigns once that entry is on
        /// disk, unless the leader has sent more entries by then.
        var takeOverIndex: UInt64?
    }

    struct Candidate: Sendable {
        /// The nodes that would vote for this node in the next term, itself included; nil unless it has asked for
        /// pre-votes.
        var preVotes: [NodeID]?
        /// The nodes that voted for this node in this term; itself only once that vote is on disk. Nil unless it has
        /// been a candidate ever since it started the term: a node must not win the same term twice.
        var votes: [NodeID]?
    }

    package let id: NodeID
    let configuration: RaftConfiguration
    /// Only simulations and tests switch a rule off.
    package var rules: RaftRules = .all

    var ballot: Ballot
    var log: ReplicatedLog
    var role: Role = .follower(Follower())
    var disk: DiskProgress
    /// All entries up to here are committed.
    package internal(set) var commitIndex: UInt64
    /// Nodes that follow without a vote, sorted by id.
    package internal(set) var learners: [NodeID] = []

    /// Set if this node may have lost entries that it had acknowledged. It neither votes nor campaigns until it has all
    /// entries committed before its return. The value is the index to reach: the lowest last index in any leader's
    /// heartbeat, or `max` before the first.
    private(set) var forgottenIndex: UInt64?

    /// The time of the last message from a leader; nil if there was none in this term.
    var leaderHeard: Instant?
    /// Each message from a leader restarts this timer.
    var electionTimer: ElectionTimer
    /// When this node's last vote reached its disk.
    var voteStored: Instant?

    /// Starts from what is on disk. The owner's state is that of `stored.snapshot`; committed entries after it come as
    /// effects once a leader confirms their commit.
    package init(
        id: NodeID,
        configuration: RaftConfiguration = RaftConfiguration(),
        stored: StoredLog,
        now: Instant,
        randomSeed: UInt64
    ) {
        if let contradiction = configuration.contradiction() { preconditionFailure(contradiction) }
        self.id = id
        self.configuration = configuration
        self.ballot = stored.ballot
        self.log = ReplicatedLog(stored)
        self.disk = DiskProgress(ballot: stored.ballot, storedIndex: stored.segment.lastIndex)
        self.commitIndex = stored.snapshot.index
        self.electionTimer = ElectionTimer(configuration, now: now, randomSeed: randomSeed)
        // A sole voter needs no election timeout.
        if newestVoters.all != [id] { resetElectionDeadline(now) }
    }

    // MARK: Queries

    package var term: UInt64 { ballot.term }

    /// The leader, as far as this node knows.
    package var leader: NodeID? {
        switch role {
        case .follower(let follower): follower.leader
        case .candidate: nil
        case .leader: id
        }
    }

    package var isLeader: Bool {
        if case .leader = role { true } else { false }
    }

    /// The newest voter lists in the log, committed or not: those that count for this node's elections and entries, and
    /// that its answers to lease pings name.
    package var newestVoters: VoterLists { log.newestVoters.lists }

    /// The newest voter lists among the committed entries.
    package var committedVoters: VoterLists { log.voters(at: commitIndex) }

    /// Index and term of the last entry in the log, committed or not.
    package var last: (index: UInt64, term: UInt64) { (log.lastIndex, log.lastTerm) }

    /// Whether this node's disk has failed. It follows, but neither votes nor acknowledges until `storageRecovered`.
    package var hasStorageFailed: Bool { disk.hasFailed }

    /// The term of an entry; nil where the log has none at that index, or only in the snapshot.
    package func term(at index: UInt64) -> UInt64? { log.term(at: index) }

    /// All entries after an index, committed or not; nil where the log no longer has the first of them, or never had.
    package func entries(after index: UInt64) -> LogSegment? {
        log.entries(after: index, countMax: .max, bytesMax: .max)
    }

    /// Committed entries after an index, as many as fit into a message. Nil if there are none, or if the snapshot has
    /// replaced the first of them.
    package func committedEntries(after index: UInt64) -> LogSegment? {
        guard index < commitIndex else { return nil }
        let segment = log.entries(
            after: index,
            countMax: configuration.messageEntriesMax,
            bytesMax: configuration.messageBytesMax
        )
        guard var segment else { return nil }
        segment.truncate(after: min(segment.lastIndex, commitIndex))
        return segment
    }

    /// The newest snapshot from a byte of its state on, as much as a message carries.
    package func snapshotPart(from byte: UInt64) -> SnapshotPart {
        log.snapshot.part(from: byte, bytesMax: configuration.messageBytesMax)
    }

    /// The index up to which the log is on this node's disk and known to match the leader's.
    package var acknowledgedIndex: UInt64 {
        switch role {
        case .leader: disk.storedIndex
        case .follower(let follower): min(follower.matchedIndex, disk.storedIndex)
        case .candidate: 0
        }
    }

    /// Whether this node leads and has committed an entry of its own term, and so knows all committed entries.
    package var isSettledLeader: Bool {
        if case .leader(let leader) = role { commitIndex >= leader.firstIndex } else { false }
    }

    /// When `advance` has something to do.
    package var nextDeadline: Instant {
        switch role {
        case .leader(let leader): nextDeadline(of: leader)
        case .follower, .candidate: mayLead ? electionTimer.deadline : .distantFuture
        }
    }

    /// Whether this node's log lets it campaign. A node that the newest list omits may campaign until that list is
    /// known to be committed: the new voters may lack that entry, and cannot win without it (section 4.2.2).
    package var mayLead: Bool { mayVote && log.voters(since: commitIndex, contain: id) }

    /// Whether this node's disk works and still has everything that the node has acknowledged.
    package var mayVote: Bool { !disk.hasFailed && forgottenIndex == nil }

    /// Whether this node started with an empty log and no leader has caught it up yet.
    package var isCatchingUp: Bool { forgottenIndex != nil }

    /// How long the last write to the log took, or the age of the write in flight if that is longer. 0 before the first.
    package func syncMilliseconds(now: Instant) -> UInt64 { disk.syncMilliseconds(now: now) }

    /// This node starts with an empty log. It may have been a voter whose disk was cleared.
    package mutating func forget() { forgottenIndex = .max }

    // MARK: Events

    package mutating func advance(to now: Instant, effects: inout [RaftEffect]) {
        switch role {
        case .leader: advanceLeader(to: now, effects: &effects)
        case .follower, .candidate:
            if mayLead, electionTimer.deadline <= now { standForElection(now, effects: &effects) }
        }
        finish(now, effects: &effects)
    }

    package mutating func receive(
        _ message: RaftMessage,
        from sender: NodeID,
        now: Instant,
        effects: inout [RaftEffect]
    ) {
        if takeTerm(of: message, from: sender, now: now, effects: &effects) {
            receiveCurrent(message.content, from: sender, now: now, effects: &effects)
        }
        finish(now, effects: &effects)
    }

    /// Compares terms; returns whether the message must be processed further.
    private mutating func takeTerm(
        of message: RaftMessage,
        from sender: NodeID,
        now: Instant,
        effects: inout [RaftEffect]
    ) -> Bool {
        if case .proposal = message.content { return true }
        if case .voteRequest(let request) = message.content, !request.isHandoff, hearsLeader(now) {
            // A node that was cut off must not depose a leader that all others still reach.
            return false
        }
        if message.term > term {
            ballot = Ballot(term: message.term)
            follow(nil, now: now)
        }
        if message.term == term { return true }
        switch message.content {
        case .voteRequest(let request):
            send(.voteReply(isPreVote: request.isPreVote, isGranted: false), to: sender, effects: &effects)
        case .append, .snapshot:
            // The reply's term makes a deposed leader step down.
            send(.mismatch(hint: 0), to: sender, effects: &effects)
        default: break
        }
        return false
    }

    private mutating func receiveCurrent(
        _ content: RaftMessage.Content,
        from sender: NodeID,
        now: Instant,
        effects: inout [RaftEffect]
    ) {
        switch content {
        case .voteRequest(let request):
            receive(request, from: sender, now: now, effects: &effects)
        case .voteReply(let isPreVote, let isGranted):
            if isGranted { receiveVote(isPreVote: isPreVote, from: sender, now: now, effects: &effects) }
        case .append(let segment, let commitIndex):
            guard hear(sender, now: now) else { return }
            // Heartbeats name the leader's last entry. A later leader's log can be shorter.
            if let index = forgottenIndex, segment.entries.isEmpty { forgottenIndex = min(index, segment.lastIndex) }
            receive(segment, commitIndex: commitIndex, from: sender, effects: &effects)
        case .snapshot(let part):
            guard hear(sender, now: now) else { return }
            receive(part, from: sender, effects: &effects)
        case .appended(let received, let stored):
            receiveAppended(received: received, stored: stored, from: sender, now: now, effects: &effects)
        case .mismatch(let hint):
            receiveMismatch(hint: hint, from: sender, now: now, effects: &effects)
        case .snapshotReceived(let index, let bytes):
            receiveSnapshotReceived(index: index, bytes: bytes, from: sender, now: now, effects: &effects)
        case .standForElection:
            receiveHandoff(now, effects: &effects)
        case .proposal(let command, let isPassedOn):
            receiveProposal(command, isPassedOn: isPassedOn, now: now, effects: &effects)
        }
    }

    // MARK: Helpers of all parts

    func send(_ content: RaftMessage.Content, to receiver: NodeID, effects: inout [RaftEffect]) {
        effects.append(.send(RaftMessage(term: term, content: content), to: receiver))
    }

    /// Becomes a follower in the present term.
    mutating func follow(_ leader: NodeID?, now: Instant) {
        role = .follower(Follower(leader: leader))
        leaderHeard = leader == nil ? nil : now
        resetElectionDeadline(now)
    }

    /// Records a message from the current term's leader. Returns false if this node is that leader, in which case the
    /// message is invalid.
    private mutating func hear(_ leader: NodeID, now: Instant) -> Bool {
        switch role {
        case .leader: return false
        case .follower(let follower) where follower.leader == leader:
            leaderHeard = now
            resetElectionDeadline(now)
        case .follower, .candidate: follow(leader, now: now)
        }
        return true
    }

    /// Ends each call with one write of everything that has changed.
    mutating func finish(_ now: Instant, effects: inout [RaftEffect]) {
        if let index = forgottenIndex, acknowledgedIndex >= index { forgottenIndex = nil }
        if let write = disk.nextWrite(ballot: ballot, log: log, now: now) { effects.append(.store(write)) }
    }
}
