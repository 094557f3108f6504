import ClusterCore

/// Repairs what updates have missed: it compares hashes with other members, pulls their records and answers their pulls.
///
/// It also decides when a node that has joined an existing cluster knows all its members.
struct AntiEntropy: Sendable {
    /// A joining node's wait for its member list to converge with the others'.
    private struct JoinWait: Sendable {
        /// When a new member was last discovered.
        var since: Instant
        /// When the wait ends without an agreement.
        let endsAt: Instant
        /// Up to two members that have since had an equal hash, or a full state without unknown members. Hashes alone can
        /// differ for seconds in a mass start, through lifecycle changes and suspicions that do not matter here.
        var agreed: [NodeID] = []
    }

    @Boxed private var configuration: MembershipConfiguration
    private var nextFullExchange: Instant
    private var pullLimit: RateLimit
    private var answerLimit: RateLimit
    /// The last pull from each member's present generation, with a mix of both hashes at that time.
    private var lastPulls: [NodeID: (at: Instant, difference: UInt64)] = [:]
    /// The members whose present generation has shown that it has the cluster's state, so that others can pull from it.
    private var stateHolders: Set<NodeID> = []
    private var joinWait: JoinWait?
    private var pulls: UInt64 = 0
    private var pullsSuppressed: UInt64 = 0

    init(_ configuration: MembershipConfiguration, now: Instant) {
        _configuration = Boxed(configuration)
        nextFullExchange = now
        pullLimit = RateLimit(perSecond: configuration.pullsPerSecond, burst: configuration.pullsBurst, now: now)
        answerLimit = RateLimit(
            perSecond: configuration.pullAnswersPerSecond,
            burst: configuration.pullAnswersBurst,
            now: now
        )
    }

    var nextDeadline: Instant { min(nextFullExchange, joinDeadline) }

    private var joinDeadline: Instant {
        guard let joinWait else { return .distantFuture }
        if joinWait.agreed.isEmpty { return joinWait.endsAt }
        return min(joinWait.endsAt, joinWait.since.advanced(byMilliseconds: configuration.joinSettleMilliseconds))
    }

    func isForMembers(of view: MemberView) -> Bool {
        lastPulls.keys.allSatisfy(view.knows) && stateHolders.allSatisfy(view.knows)
    }

    func report(to statistics: inout MembershipStatistics) {
        statistics.pulls = pulls
        statistics.pullsSuppressed = pullsSuppressed
    }

    /// Starts the periodic exchange when the node joins a cluster.
    mutating func start(now: Instant, using numbers: inout NumberSource) {
        let delay = numbers.jittered(configuration.fullExchangeIntervalMilliseconds)
        nextFullExchange = now.advanced(byMilliseconds: delay)
    }

    /// Starts the wait that ends with the effect `joinedExisting`.
    mutating func awaitConvergence(now: Instant) {
        joinWait = JoinWait(since: now, endsAt: now.advanced(byMilliseconds: configuration.joinSettleMostMilliseconds))
    }

    /// A new member or generation restarts the wait for convergence.
    mutating func note(_ change: MemberChange, now: Instant) {
        guard change.isRestart || (change.old == nil && !change.new.isTombstone) else { return }
        forget(change.new.id)
        joinWait?.since = now
        joinWait?.agreed = []
    }

    mutating func forget(_ id: NodeID) {
        lastPulls[id] = nil
        stateHolders.remove(id)
    }

    /// Records that a member has the cluster's state, or is about to receive it.
    mutating func noteStateHolder(_ id: NodeID, view: MemberView) {
        if view.knows(id) { stateHolders.insert(id) }
    }

    /// Records that a member knows no member that this node lacks.
    mutating func noteAgreement(with id: NodeID) {
        guard let agreed = joinWait?.agreed, agreed.count < 2, !agreed.contains(id) else { return }
        joinWait?.agreed.append(id)
    }

    /// Does the work that is due. Returns a member to probe, if the wait for convergence needs its hash.
    mutating func advance(
        to now: Instant,
        view: MemberView,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) -> NodeID? {
        if nextFullExchange <= now {
            // The interval is longer in large clusters, where a state is large.
            let stretch = UInt64(max(1, (view.table.memberCount + 1) / 128))
            let delay = numbers.jittered(configuration.fullExchangeIntervalMilliseconds * stretch)
            nextFullExchange = now.advanced(byMilliseconds: delay)
            if let index = view.randomLivingOthers(1, using: &numbers).first {
                pull(from: view[index].id, at: view[index].cluster, view: view, output: &output)
            }
        }
        guard let wait = joinWait, joinDeadline <= now else { return nil }
        let living = view.livingOthers
        if wait.agreed.count >= min(2, living.count) || wait.endsAt <= now {
            joinWait = nil
            output.append(.joinedExisting)
            return nil
        }
        // One member agrees and the second has not answered yet, so it is asked.
        joinWait?.since = now
        return living.map { view[$0].id }.filter { !wait.agreed.contains($0) }.randomElement(using: &numbers)
    }

    // MARK: Pulling

    /// Compares another node's hash with this node's, and returns whether they are equal. A difference is pulled at once;
    /// the same difference again only once per second and member.
    mutating func compare(
        _ theirs: UInt64,
        with id: NodeID,
        at endpoint: Endpoint,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) -> Bool {
        guard view.stage == .joined, theirs != 0 else { return false }
        if theirs == view.hash {
            noteAgreement(with: id)
            return true
        }
        let difference = KeyHash.fold(theirs ^ KeyHash.seed, view.hash | 1)
        guard isPullDue(from: id, difference: difference, now: now), pullLimit.take(now) else {
            pullsSuppressed &+= 1
            return false
        }
        if view.knows(id) { lastPulls[id] = (now, difference) }
        pull(from: id, at: endpoint, view: view, output: &output)
        return false
    }

    private func isPullDue(from id: NodeID, difference: UInt64, now: Instant) -> Bool {
        guard let last = lastPulls[id] else { return true }
        let wait =
            last.difference == difference
            ? configuration.pullPeerIntervalMilliseconds : configuration.pullNewDifferenceMilliseconds
        return now.milliseconds(since: last.at) >= wait
    }

    /// Requests a member's records, whatever the rate limits.
    mutating func pull(from id: NodeID, at endpoint: Endpoint, view: MemberView, output: inout MembershipOutput) {
        pulls &+= 1
        // In a small cluster the sums would be as long as the state.
        let sums = view.stage == .joined && view.isLarge ? view.bucketSums : []
        output.send(.pull(nonce: 0, hash: view.gossipedHash, sums: sums), to: endpoint, target: id)
    }

    // MARK: Answering

    /// Answers a pull with the full state, or with the buckets that differ from the requester's. Returns whether it did.
    ///
    /// - Parameter nonce: 0, unless the requester is joining.
    mutating func answerPull(
        nonce: UInt32,
        theirs: (hash: UInt64, sums: [UInt32]),
        from requester: NodeID,
        at endpoint: Endpoint,
        view: MemberView,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) -> Bool {
        func reply(part: Int = 0, of parts: Int = 0, _ entries: [GossipEntry]) {
            let state = GossipMessage.state(nonce: nonce, part: UInt8(part), parts: UInt8(parts), hash: view.hash)
            output.send(state, to: endpoint, target: requester, entries: entries)
        }
        // In the periodic exchange, both members usually have the same state.
        if nonce == 0, theirs.hash == view.hash { return false }
        guard answerLimit.take(now) else {
            // A joining node is redirected, so that a mass start does not queue at the few seeds.
            if nonce != 0, let other = randomStateHolder(except: requester, view: view, using: &numbers) {
                reply([.record(other, ageSeconds: 0)])
            }
            return false
        }
        if nonce != 0 { noteStateHolder(requester, view: view) }
        var differing: [Bool]?
        if theirs.sums.count == MemberTable.bucketCount {
            let isDifferent = zip(view.bucketSums, theirs.sums).map { $0 != $1 }
            guard isDifferent.contains(true) else { return false }
            differing = isDifferent
        }
        let parts = packedState(buckets: differing, view: view, now: now)
        if parts.count > configuration.stateDatagramsMax {
            // A reply without parts asks the requester to use TCP.
            reply([])
        } else {
            for (part, entries) in parts.enumerated() { reply(part: part, of: parts.count, entries) }
        }
        return true
    }

    /// Makes a few random draws. If they find no such member, the joining node retries later.
    private func randomStateHolder(
        except joiner: NodeID,
        view: MemberView,
        using numbers: inout NumberSource
    ) -> MemberRecord? {
        for _ in 0..<16 where !view.table.peers.isEmpty {
            let record = view[Int.random(in: view.table.peers.indices, using: &numbers)]
            if record.isLiving, record.id != joiner, record.lifecycle != .joining || stateHolders.contains(record.id) {
                return record
            }
        }
        return nil
    }

    /// The records in the chosen buckets, or all records, split into datagrams.
    func packedState(buckets: [Bool]? = nil, view: MemberView, now: Instant) -> [[GossipEntry]] {
        var parts: [[GossipEntry]] = [[]]
        var bytes = 0
        let bytesMax = configuration.entryBytesMax
        func add(_ entry: GossipEntry) {
            let size = entry.encodedBytes
            if bytes + size > bytesMax {
                parts.append([])
                bytes = 0
            }
            bytes += size
            parts[parts.count - 1].append(entry)
        }
        func isWanted(_ id: NodeID) -> Bool { buckets?[MemberTable.bucket(of: id)] ?? true }
        if isWanted(view.own.id) { add(view.ownEntry) }
        for index in view.table.peers.indices where isWanted(view.table.peers[index].record.id) {
            add(view.entry(for: view.table.peers[index], now: now))
        }
        return parts
    }
}
