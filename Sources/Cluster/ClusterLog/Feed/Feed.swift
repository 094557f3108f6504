import ClusterCore
import Leases
import Raft

/// Pulls committed entries for a node without a vote, or for a voter that the leader does not reach.
///
/// The node long-polls one voter, its *source*, for the entries after the last applied one. Repeating the pull shows the
/// voter that this node is alive, and makes it resend lost replies. `FeedServer` is the other side.
struct Feed: Sendable {
    /// What a node knows when it pulls.
    struct View {
        var appliedIndex: UInt64
        /// The voters in the applied entries and in the Raft log.
        var loggedVoters: [NodeID]
        var contacts: VoterContacts
        var members: MemberList
        /// The members that have reported a quorum while this node has none.
        var membersWithQuorum: [NodeID]
        /// Whether no quorum has answered this process yet.
        var isStarting: Bool
        var hasLease: Bool
    }

    private let configuration: ClusterLogConfiguration
    private var random: Xoshiro256
    private(set) var source: NodeID?
    /// The source, if its last answer to a ping named no leader.
    private var leaderless: NodeID?
    private(set) var nextPull: Instant
    /// When entries last came from the source.
    private var received = Instant(nanoseconds: 0)
    /// The parts of a snapshot that have arrived so far.
    private var incoming: IncomingSnapshot?
    /// Voters that other nodes have named. They matter while this node has no voter list.
    private(set) var hearsay: [NodeID]

    /// - Parameter contact: a member that has the log, if one is known.
    init(contact: NodeID?, _ configuration: ClusterLogConfiguration, random: Xoshiro256, now: Instant) {
        self.configuration = configuration
        self.random = random
        hearsay = contact.map { [$0] } ?? []
        nextPull = now
    }

    // MARK: Pulling

    /// Returns the pulls to send, and schedules the next ones.
    mutating func pull(_ view: View, now: Instant) -> [OutgoingMessage] {
        let (contacts, pace) = (view.contacts, view.members.pace)
        let plainPull = ClusterLogContent.pull(after: view.appliedIndex, snapshotIndex: 0, snapshotBytes: 0)
        var pulls: [OutgoingMessage] = []
        // No voter pushes entries to a node without a log, so that node polls at the search interval. So does one that has
        // started and found no voter yet: those in its stored log may be gone.
        let informed = incoming == nil ? view.membersWithQuorum : []
        let isSearching = view.appliedIndex == 0 || !informed.isEmpty || (view.isStarting && contacts.voters.isEmpty)
        nextPull = now.advanced(byMilliseconds: isSearching ? pace.searchMilliseconds : configuration.pullMilliseconds)
        // The voters that this node remembers may all be gone. A member with a quorum is a voter or can name them.
        let named = informed.filter(hearsay.contains)
        if let member = (named.isEmpty ? informed : named).randomElement(using: &random), !contacts.contains(member) {
            pulls.append(OutgoingMessage(plainPull, to: member))
            // Any member may send the whole table, so only one is asked.
            if view.appliedIndex == 0, pace.isLarge {
                source = member
                return pulls
            }
        }
        if source.map({ !contacts.contains($0) }) ?? true {
            source = contacts.voters.randomElement(using: &random) ?? candidates(view).randomElement(using: &random)
            incoming = nil
        }
        guard let source else { return pulls }
        let (index, bytes) = (incoming?.index ?? 0, incoming?.bytes ?? 0)
        pulls.append(
            OutgoingMessage(.pull(after: view.appliedIndex, snapshotIndex: index, snapshotBytes: bytes), to: source)
        )
        // Voters ignore the pings of a fenced generation. A source that still responds may have been cut off with this
        // node and lost its vote without knowing it. The two would then poll each other forever.
        guard !view.hasLease, contacts.contains(source), view.appliedIndex > 0, incoming == nil else { return pulls }
        for voter in VoterLists(candidates(view)).current where !contacts.contains(voter) {
            pulls.append(OutgoingMessage(plainPull, to: voter))
        }
        return pulls
    }

    /// The nodes to ask while no voter has answered: possible voters, or else members, which can name the voters.
    private func candidates(_ view: View) -> [NodeID] {
        let known = VoterLists(view.loggedVoters + hearsay).current.filter { $0 != view.members.own }
        return known.isEmpty ? view.members.liveOthers.map(\.node) : known
    }

    /// Schedules the next pull for `now`.
    mutating func pullAgain(now: Instant) { nextPull = now }

    /// Repeats the pull soon, because it may have been sent before the connection worked.
    mutating func noteConnection(_ pace: ClusterPace, now: Instant) {
        if !pace.isLarge { nextPull = min(nextPull, now.advanced(byMilliseconds: 2)) }
    }

    // MARK: Choosing the source

    /// Switches to a voter that has just answered a ping, if the source is silent, has no leader or no longer votes.
    ///
    /// The first two may be about to be fenced, and the failover needs this node to apply that entry. A removed voter never
    /// learns that its removal is committed, so a node that kept waiting for it would lose its lease.
    ///
    /// - Parameter isVoter: whether this node votes.
    mutating func note(
        _ pong: LeasePong,
        from voter: NodeID,
        _ contacts: VoterContacts,
        _ members: MemberList,
        isVoter: Bool,
        now: Instant
    ) {
        let (voters, hasLeader) = (pong.voters, pong.leader != nil)
        guard voters.contains(voter), let source, incoming == nil, !voters.current.isEmpty else { return }
        if voter == source { leaderless = hasLeader ? nil : source }
        let isCutOff = hasLeader && leaderless == source
        let isOverdue = !contacts.hasHeard(
            source,
            withinMilliseconds: configuration.leases.overdueMilliseconds,
            now: now
        )
        let isSilent = configuration.clusterRules.replacesSilentLogSource && (isCutOff || isOverdue)
        // The nodes of a large cluster have all begun with the same few voters.
        let preferred = voters.current[Int(UInt16(truncatingIfNeeded: members.own.low)) % voters.current.count]
        let isUneven = members.pace.isLarge && voter == preferred && source != preferred && !isVoter && hasLeader
        if isSilent || isUneven || !voters.contains(source) { (self.source, nextPull, leaderless) = (voter, now, nil) }
    }

    /// Pulls at once from a voter that has newer entries, unless a snapshot is arriving.
    mutating func catchUp(with voter: NodeID, now: Instant) {
        if incoming == nil { (source, nextPull) = (voter, now) }
    }

    /// Forgets the source and the hearsay.
    mutating func forgetSource() { (source, hearsay) = (nil, []) }

    // MARK: Replies

    /// Handles a reply that refers this node to other nodes.
    mutating func redirect(to voters: [NodeID], _ pace: ClusterPace, now: Instant) {
        hearsay = voters
        // The next pull waits, because the named nodes may only refer this node onward too.
        nextPull = now.advanced(byMilliseconds: pace.searchMilliseconds)
    }

    /// Handles a reply with entries. Returns whether they continue the applied ones, so that the caller can apply them.
    mutating func accept(
        _ segment: LogSegment,
        from voter: NodeID,
        appliedIndex: UInt64,
        _ pace: ClusterPace,
        now: Instant
    ) -> Bool {
        guard segment.previousIndex <= appliedIndex else { return false }
        // Follow the voter with the longer log from now on.
        if segment.lastIndex > appliedIndex { source = voter }
        incoming = nil
        guard voter == source else { return true }
        // During a burst of entries the next pull waits, unless a full segment shows that this node is catching up.
        let isBurst = now.milliseconds(since: received) < 4 * pace.feedMilliseconds
        let waits = isBurst && segment.entries.count < configuration.raft.messageEntriesMax
        (received, nextPull) = (now, now.advanced(byMilliseconds: waits ? pace.feedMilliseconds : 0))
        return true
    }

    /// Handles a reply with a part of a snapshot. Returns the snapshot once it is complete.
    mutating func assemble(_ part: SnapshotPart, from voter: NodeID, appliedIndex: UInt64, now: Instant) -> LogSnapshot?
    {
        guard voter == source || incoming == nil, part.index > appliedIndex else { return nil }
        (source, nextPull) = (voter, now)
        var parts = incoming ?? IncomingSnapshot(of: part)
        let snapshot = parts.take(part)
        incoming = snapshot == nil ? parts : nil
        return snapshot
    }
}
