import ClusterCore
import Raft
import SliceTable

// How entries reach the nodes without a vote, and voters that the leader does not reach.

extension ClusterLog {
    /// Whether this node pulls entries from voters and sends its proposals through them.
    ///
    /// A voter that is cut off only from the leader cannot win an election, since the others still hear the leader.
    /// Without the feed it could neither see changes to its slices nor drop an unresponsive replica.
    var isFed: Bool { !isVoter || raft.leader == nil }

    private var isStarting: Bool { quorumUntil.nanoseconds == 0 }

    // MARK: Pulling

    /// Long-polls a voter for the entries after the last applied one. Repeating the pull shows the voter that this node
    /// is alive, and makes it resend lost replies.
    mutating func pull(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        // No voter pushes entries to a node without a log, so that node polls at the search interval. So does one that has
        // started and found no voter yet: those in its stored log may be gone.
        let informed = isSurveying(now) && feed.incoming == nil ? survey.withQuorum(now: now) : []
        let isSearching = appliedIndex == 0 || !informed.isEmpty || (isStarting && contactedVoters.isEmpty)
        let wait = isSearching ? pace.searchMilliseconds : configuration.pullMilliseconds
        feed.nextPull = now.advanced(byMilliseconds: wait)
        // The voters that this node remembers may all be gone. A member with a quorum is a voter or can name them.
        let named = informed.filter(feed.hearsay.contains)
        if let member = (named.isEmpty ? informed : named).randomElement(using: &random), !isInContact(with: member) {
            // Any member may send the whole table, so only one is asked.
            if appliedIndex == 0, pace.isLarge {
                feed.source = member
                return send(.pull(after: 0, snapshotIndex: 0, snapshotBytes: 0), to: member, &effects)
            }
            send(.pull(after: appliedIndex, snapshotIndex: 0, snapshotBytes: 0), to: member, &effects)
        }
        if feed.source.map({ !isInContact(with: $0) }) ?? true {
            feed.source = contactedVoters.randomElement(using: &random) ?? strangers.randomElement(using: &random)
            feed.incoming = nil
        }
        guard let source = feed.source else { return }
        let snapshot = feed.incoming
        send(
            .pull(after: appliedIndex, snapshotIndex: snapshot?.index ?? 0, snapshotBytes: snapshot?.bytes ?? 0),
            to: source,
            &effects
        )
        // Voters ignore the pings of a fenced generation. A source that still responds may have been cut off with this
        // node and lost its vote without knowing it. The two would then poll each other forever.
        guard leaseGiven <= now, isInContact(with: source), appliedIndex > 0, snapshot == nil else { return }
        for voter in VoterLists(strangers).current where !isInContact(with: voter) {
            send(.pull(after: appliedIndex, snapshotIndex: 0, snapshotBytes: 0), to: voter, &effects)
        }
    }

    /// Pulls from a voter that has just answered a ping, if the present source is silent, has no leader or no longer votes.
    ///
    /// The first two may be about to be fenced, and the failover needs this node to apply that entry. A removed voter never
    /// learns that its removal is committed, so a node that kept waiting for it would lose its lease.
    ///
    /// - Parameter isCurrent: whether that voter follows a leader.
    mutating func replaceFailedSource(with voter: NodeID, among voters: VoterLists, isCurrent: Bool, _ now: Instant) {
        guard let source = feed.source, feed.incoming == nil, !voters.current.isEmpty else { return }
        let isCutOff = feed.noteAnswer(of: voter, hasLeader: isCurrent)
        let isSilent = configuration.clusterRules.replacesSilentLogSource && (isCutOff || isOverdue(source, now))
        // The nodes of a large cluster have all begun with the same few voters.
        let preferred = voters.current[Int(UInt16(truncatingIfNeeded: id.low)) % voters.current.count]
        let isUneven = pace.isLarge && voter == preferred && source != preferred && !isVoter && isCurrent
        if isSilent || isUneven || !voters.contains(source) { feed.change(to: voter, now: now) }
    }

    /// The nodes to ask while no voter has answered: possible voters, or else members, which can name the voters.
    private var strangers: [NodeID] {
        let known = VoterLists(appliedVoters.all + raft.newestVoters.all + feed.hearsay).current.filter { $0 != id }
        return known.isEmpty ? members.filter { !$0.isDown }.map(\.nodeGeneration.node).filter { $0 != id } : known
    }

    mutating func take(_ segment: LogSegment, from voter: NodeID, _ now: Instant) {
        noteContact(voter, now)
        guard segment.previousIndex <= appliedIndex else { return }
        // Follow the voter with the longer log from now on.
        if segment.lastIndex > appliedIndex { feed.source = voter }
        let pinged = appliedVoters
        for (offset, entry) in segment.entries.enumerated() {
            apply(entry, at: segment.previousIndex + UInt64(offset) + 1, now)
        }
        if isStarting, appliedVoters != pinged { renewLease() }
        feed.incoming = nil
        guard voter == feed.source else { return }
        // Long segments are those of a node that catches up.
        let isBurst = now.milliseconds(since: feed.received) < 4 * pace.feedMilliseconds
        let waits = isBurst && segment.entries.count < configuration.raft.messageEntriesMax
        (feed.received, feed.nextPull) = (now, now.advanced(byMilliseconds: waits ? pace.feedMilliseconds : 0))
    }

    mutating func take(_ part: SnapshotPart, from voter: NodeID, _ now: Instant) {
        noteContact(voter, now)
        guard voter == feed.source || feed.incoming == nil, part.index > appliedIndex else { return }
        feed.source = voter
        var incoming = feed.incoming ?? IncomingSnapshot(of: part)
        if let snapshot = incoming.take(part) {
            restore(snapshot)
            feed.incoming = nil
            if pace.isLarge, !appliedVoters.contains(voter) {
                // It has relayed the table, and has no entries.
                forgetContact(voter)
                (feed.source, feed.hearsay) = (nil, [])
            }
            // It names the voters.
            renewLease()
        } else {
            feed.incoming = incoming
        }
        feed.nextPull = now
    }

    // MARK: Serving pulls

    mutating func answerPull(
        after index: UInt64,
        snapshotIndex: UInt64,
        _ snapshotBytes: UInt64,
        from node: NodeID,
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) {
        waiters.removeAll { $0.node == node || $0.until <= now }
        let pull = PullFilter.Pull(after: index, snapshotIndex: snapshotIndex, snapshotBytes: snapshotBytes)
        if index == 0, relaysTable(now) { return relayTable(pull, to: node, now, &effects) }
        guard isVoter else {
            let voters = appliedVoters.all.isEmpty ? feed.hearsay : appliedVoters.all
            if !voters.isEmpty { send(.voters(voters), to: node, &effects) }
            return
        }
        if index < raft.commitIndex, !pullFilter.admits(pull, from: node, pace, now: now) { return }
        if let segment = raft.committedEntries(after: index) {
            send(.entries(segment), to: node, &effects)
        } else if index < raft.commitIndex {
            let part = raft.snapshotPart(from: 0)
            let next = part.index == snapshotIndex && snapshotBytes > 0 ? raft.snapshotPart(from: snapshotBytes) : part
            send(.snapshot(next), to: node, &effects)
        } else {
            let until = now.advanced(byMilliseconds: configuration.pullMilliseconds * 4)
            waiters.append(FeedWaiter(node: node, after: index, until: until))
        }
    }

    /// Whether this node sends its present table to nodes without a log.
    private func relaysTable(_ now: Instant) -> Bool {
        pace.isLarge && arrival == nil && !branching.isOver && (isVoter || quorumUntil > now)
    }

    private mutating func relayTable(
        _ pull: PullFilter.Pull,
        to node: NodeID,
        _ now: Instant,
        _ effects: inout [ClusterLogEffect]
    ) {
        guard pullFilter.admits(pull, from: node, pace, now: now) else { return }
        guard relay.admits(node, now: now) else {
            return send(.voters((relay.served + [id]).sorted()), to: node, &effects)
        }
        let snapshot =
            relay.snapshot
            ?? LogSnapshot(index: appliedIndex, term: appliedTerm, voters: appliedVoters, state: Self.state(of: table))
        relay.snapshot = snapshot
        let start = pull.snapshotIndex == snapshot.index ? pull.snapshotBytes : 0
        let part = snapshot.part(from: start, bytesMax: configuration.raft.messageBytesMax)
        if part.isLast { relay.finish(node) }
        send(.snapshot(part), to: node, &effects)
    }

    /// Sends newly committed entries to the nodes with a pending pull.
    mutating func tellWaiters(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard waiters.contains(where: { $0.after < raft.commitIndex }) else { return }
        for waiter in waiters where waiter.after < raft.commitIndex && waiter.until > now {
            // If the entries have been compacted, the next pull gets the snapshot.
            guard let segment = raft.committedEntries(after: waiter.after) else { continue }
            send(.entries(segment), to: waiter.node, &effects)
        }
        waiters.removeAll { $0.after < raft.commitIndex }
    }
}

/// A node without a vote that waits for entries after an index.
struct FeedWaiter: Sendable {
    var node: NodeID
    var after: UInt64
    var until: Instant
}
