package import CacheNode
import CacheStore
package import ClusterCore
package import ClusterLog
import HashRing
import Leases
package import Membership
package import PeerProtocol
package import Raft
package import Sealing
import SliceTable

// The control plane of a node: one thread, one value.
//
//   gossip ──▶ Membership ──▶ ring ─────▶ shards: who should have each slice
//                         └─▶ ClusterLog ─▶ shards: who has it, whom writes wait for; until when this node serves
//   shards ──▶ ProposalBook ──▶ ClusterLog: what is to change
//   all ─────▶ Topology ──▶ workers
//
// It decides what concerns whole nodes and tells the shards; what concerns one slice is a shard's own (`ShardPlane`).
// It owns no socket, no clock and no lock: the shell brings events and a `now`, and carries out the effects.

/// Settings of the control plane that may change while it runs.
package struct ChangeableSettings: Hashable, Sendable {
    /// How long after a member went down its slices are copied elsewhere.
    package var fillDelayMilliseconds: UInt64 = 30_000
    /// Settings that should be equal on all nodes, as `name=value` with spaces between, for examinations to compare; at
    /// most 255 bytes.
    package var compared = ""
    /// All settings, as lines `key = value`, for other nodes to show.
    package var all = ""
    /// For how long all members must support a new cluster version before the leader raises it.
    package var finalizeDelayMilliseconds: UInt64 = 24 * 3600 * 1000
    /// This node's own values, if they were reloaded. The cluster adopts them when all members agree.
    package var replicas: Int?
    package var partition: PartitionPolicy?

    package init() {}
}

/// Settings of the control plane.
package struct ControlConfiguration: Sendable {
    package var replication = ReplicationConfiguration()
    /// What may change while the node runs.
    package var changeable = ChangeableSettings()
    /// How long removals from the ring wait where many members go at once; 0: not at all.
    package var brakeMilliseconds: UInt64 = 30_000
    /// How many workers, hence connections of the data lane to every member.
    package var workers = 1
    /// How often deadlines are looked at.
    package var tickMilliseconds: UInt64 = 10
    /// The same while nothing changes and no answer waits.
    package var quietTickMilliseconds: UInt64 = 60
    /// A turn that comes so much too late was a pause of the process.
    package var stallMilliseconds: UInt64 = 150
    /// How often at most a node tells the others of itself.
    package var reportMilliseconds: UInt64 = 200
    /// How long the members of a new cluster must stand still before one of them begins its log.
    package var foundMilliseconds: UInt64 = 50
    /// How long a side of a split without a majority waits before it goes on, where it may.
    package var branchMilliseconds: UInt64 = 3000
    /// Settings of the cluster log.
    package var log = ClusterLogConfiguration()
    /// How long a stop hands slices over before it ends anyway.
    package var stopMilliseconds: UInt64 = 10_000
    /// How long clients have to finish what they sent before their connections are closed anyway.
    package var closeMilliseconds: UInt64 = 5000
    /// How long a node that serves nothing any more still tells so to whoever asks, before it ends.
    package var farewellMilliseconds: UInt64 = 200
    /// How many membership events are kept for operators; the oldest goes.
    package var membershipEventsMax = 256
    /// Whether gossip goes by UDP, and over TCP only where that does not pass.
    package var usesDatagrams = true
    /// How long an examination waits for answers.
    package var examinationMilliseconds: UInt64 = 1000
    /// How often it asks again who has not shown everything.
    package var examinationRoundMilliseconds: UInt64 = 200
    /// Wall clocks that are further apart are worth a finding.
    package var clockDistanceMaxMilliseconds: UInt64 = 1000
    /// How long a blank node listens for members of an existing cluster before it bootstraps a new one.
    package var listenMilliseconds: UInt64 = 1000
    /// The simulator lowers it to play an older program.
    package var newestVersion = ClusterVersion.newest
    /// Only simulations and tests switch a rule off.
    package var rules: ClusterRules = .all

    package init() {}
}

/// What the shell has to do after a call.
package enum ControlEffect {
    case datagram([UInt8], to: Endpoint)
    /// Gossip over TCP: on the connection on which some came from there, or one of its own.
    case stream([UInt8], to: Endpoint)
    /// Look a name up, and answer with `resolved`.
    case resolve(HostAndPort)
    /// Exchange membership over TCP with whoever is there.
    case pull(from: Endpoint)
    /// Workers read this from now on, and connections follow its peers.
    case publish(Topology)
    /// Until when this node may serve.
    case lease(until: Instant)
    /// Workers keep the cluster's time by this from now on.
    case adjustClock(ClockSetting)
    case log(ControlEvent)
    /// Keep for the next start.
    case remember(sawThree: Bool, peers: [Endpoint])
    /// Keep this for the next start too.
    case keep(ClusterMemory)
    /// Record the data directory's version. It must be on disk before any later write of the cluster log.
    case storeVersion(ClusterVersion)
    /// This node's id belongs to another process. Reset the data directory, and start again as a new node.
    case restartAsNewNode(NewIdentity)
    /// The node cannot go on; the text says why and what to do.
    case fail(String)
    /// Take no more clients, and close connections between requests; `clientsClosed` says that it is done.
    case closeClients
    /// Stopped or drained: the process ends with 0.
    case finished
    /// Keep these cluster keys for the next start, and answer with `stored` once they are on disk.
    case storeKeys(KeyRing)
    /// Seal with these cluster keys from now on.
    case useKeys(KeyRing)
    /// Bring this to the disk of the cluster log, sync it, and answer with `logStored` and the number.
    case storeLog(LogWrite, number: Int)
    /// Put this in the place of all that the disk of the cluster log holds, and answer with `logReplaced`.
    case replaceLog(StoredLog)
    /// This node's life is over, and it serves nothing any more. Draw a higher generation, bring it to disk, and answer with
    /// `begin`.
    case beginLife
    /// A member wants to know this of the admin port: say `answer` with the same number.
    case question(id: UInt64, target: String, from: PeerNumber)
}

/// Why a node takes a new id, and so what it discards.
package enum NewIdentity: Hashable, Sendable {
    /// Its directory is a copy of a running node's. It discards its id, log, keys and remembered peers.
    case clone(of: Endpoint)
    /// The cluster knows a higher generation of its id. It discards its id and log.
    case superseded
}

/// What is worth a line in the log.
package enum ControlEvent: Sendable {
    case membership(MembershipEvent)
    case formed
    /// Former members have found each other after a restart. Their log decides whether they serve.
    case resumed
    case joinedExisting
    case up
    /// The seeds have not answered as they must; the text says which.
    case seeking(String)
    case leaseGained
    case leaseLost
    case ringChanged(hash: UInt64, members: Int)
    /// A copy at that member was late: writes go on without.
    case late(name: String)
    /// This node had been given up, and begins again with what it has.
    case lifeEnded
    /// It goes on without the others, since no majority of the voters answers.
    case separated
    /// It leaves its side of a split for the other.
    case rejoins
    /// It has met another cluster of the same name and key, and discards everything to join it.
    case joinsOlderCluster
    /// Its log differs from that of this member, which has a quorum. It discards its log and items.
    case forkDetected(name: String)
    /// The quorum is lost for good, and the cluster continues with all slices empty.
    case recovered
    /// It cannot read what is committed, and neither serves nor votes.
    case logUnreadable(String)
    case finalized(ClusterVersion)
    /// The cluster's settings are these now.
    case settingsChanged(replicas: Int, partition: PartitionPolicy)
    /// Its own settings differ from the cluster's.
    case settingsDiffer(String)
    /// Its disk does not keep the cluster log any more.
    case logFailed
    case drainStarted(slices: Int)
    case drainCancelled
    /// Nothing has moved for a while, and why.
    case drainBlocked(String)
    case drained
    case handingOver(slices: Int)
    /// It stops although it still holds so many slices: nobody could take them in time.
    case leftBehind(slices: Int)
    case stalled(milliseconds: UInt64)
}

package struct ControlPlane: ~Copyable {
    /// What is known of one life of a member.
    struct Peer {
        var life: Life
        /// Nil once the member is gone or was never more than a name in another's table.
        var record: MemberRecord?
        /// A later life of the same node exists, or it left: this one serves nothing any more.
        var isGone = false
        /// It said that it stops: it is given nothing any more.
        var isStopping = false
        /// The newest cluster version that its program supports; nil until it has called.
        var supported: ClusterVersion?
        var isControlConnected = false
        /// Since when it is not, where it has been.
        var disconnectedSince: Instant?
        /// Data lanes that work, one bit a worker.
        var dataLanes: UInt64 = 0
        var report = NodeReport()
        var downSince: Instant?
        /// When it was told last that a copy there is late.
        var lateAt: Instant?
        /// How often: once a second at most, and again for as long as it goes on.
        var lateCount: UInt64 = 0

        var name: String { record?.name ?? hexadecimal(life.node.high) }
    }

    private let inPlace = InPlace()
    package private(set) var configuration: ControlConfiguration
    package let shards: ShardTable
    var membership: Membership
    var random: Xoshiro256
    /// By number; 0 is nobody, 1 is this node.
    var peers: [Peer]
    var numbers: [Life: PeerNumber] = [:]
    static let own = PeerNumber(1)

    var log: ClusterLog
    /// Counts the logs that this node has had; what an earlier one wanted stored is void.
    var logNumber = 0
    /// What is to take the place of the log, once it is on disk.
    var nextLog: (stored: StoredLog, arrival: Arrival?)?
    var proposals: ProposalBook
    package internal(set) var leaseUntil = Instant(nanoseconds: 0)
    /// By the log, who holds each slice, and in which epoch.
    var holders: [PeerNumber] = Array(repeating: .none, count: Slice.count)
    var epochs: [UInt32] = Array(repeating: 0, count: Slice.count)
    /// When this node last asked to answer reads from copies.
    var readsRequestedAt = Instant(nanoseconds: 0)
    /// Whether this node formed the cluster, with others or alone.
    var hasFormed = false
    /// When the operator forced a bootstrap that has not happened yet.
    var bootstrapForcedAt: Instant?
    var memory: ClusterMemory
    var memoryBasis: MemoryBasis?
    var writes = WriteHistory()
    var clock = ClusterClock()

    /// The version of the data directory, which is the newest that the log has named.
    package internal(set) var clusterVersion: ClusterVersion
    /// The cluster's settings: the log's, or at cluster version 1 those of this node's start.
    var settings: ClusterSettings
    /// The differing own settings that were last warned about.
    var warnedSettings: ClusterSettings?
    var upgrades = UpgradeWatch()
    var nextProfileProposal = Instant(nanoseconds: 0)

    var ring: WantedRing
    /// The ring as the log reads it.
    var wish = SliceWish.none
    var isWishOutdated = true
    package internal(set) var topology: Topology
    var isTopologyDirty = true
    var publishAt = Instant(nanoseconds: 0)
    let startedAt: Instant
    var membersChangedAt: Instant
    /// Time alone makes no other ring, and changes nothing that the log is told of the members.
    private var areMembersSettled = false

    package internal(set) var lifecycle: NodeLifecycle
    /// All that this node held had its copies once.
    var hadCopies = false
    var copiesAwaitedSince: Instant?
    var drains = DrainLedger()
    var nextSeekingNote: Instant
    var orders = OrderBook()
    var questions = QuestionBook()

    var reporting: Routine
    /// What all were told of this node last; nil where somebody may have been told something else.
    var toldReport: NodeReport?
    var ticking: Routine
    var outcome = Outcomes()
    var journal: MembershipJournal
    var keys = KeyExchange()
    /// Nil where this node examines nobody.
    var examiner: Examiner?
    /// Done, for the shell.
    var finishedExamination: Examination?
    private var isStopped = false

    /// Counts since the start.
    package struct Outcomes: Sendable {
        /// How often this node was given up although its process lived.
        package var livesEnded: UInt64 = 0
        /// How often it went on without a majority.
        package var separations: UInt64 = 0
        /// How often it continued the cluster empty, and how often it discarded a forked log.
        package var recoveries: UInt64 = 0
        package var forksDetected: UInt64 = 0
        package var ringChanges: UInt64 = 0
        /// Changes of the ring's members that became one with a later change.
        package var ringChangesCoalesced: UInt64 = 0
        package var leasesLost: UInt64 = 0
        package var stalls: UInt64 = 0
    }

    /// `own` is the node's record, joining and alive, with a generation that is on disk; `stored` what the disk of the
    /// cluster log holds.
    package init(
        configuration: ControlConfiguration,
        membership: MembershipConfiguration,
        own: MemberRecord,
        seeds: [HostAndPort],
        remembered: [Endpoint],
        stored: StoredLog = StoredLog(),
        memory: ClusterMemory = ClusterMemory(),
        version: ClusterVersion = .first,
        shards: ShardTable,
        now: Instant,
        randomSeed: UInt64
    ) {
        var configuration = configuration
        configuration.log.branchMilliseconds = configuration.branchMilliseconds
        configuration.log.newestVersion = configuration.newestVersion
        configuration.log.clusterRules = configuration.rules
        configuration.log.leases.leaseMilliseconds = configuration.replication.leaseMilliseconds
        if !configuration.rules.allowsForSlewing { configuration.log.leases.driftPermille = 2 }
        self.configuration = configuration
        self.shards = shards
        journal = MembershipJournal(entriesMax: configuration.membershipEventsMax)
        ring = WantedRing(brakeMilliseconds: configuration.brakeMilliseconds, now: now)
        lifecycle = NodeLifecycle(configuration)
        self.memory = memory
        clusterVersion = version
        let life = Life(node: own.id, generation: own.generation)
        let log = Self.log(life, stored, nil, configuration.log, now, randomSeed)
        let (profile, voters, replication) = (log.newestProfile, log.raft.newestVoters.all, configuration.replication)
        self.log = consume log
        settings =
            profile?.settings ?? ClusterSettings(replicas: replication.replicas, partition: replication.partition)
        var own = own
        own.protocolVersion = version.peerProtocol
        var membership = membership
        membership.supportedVersion = configuration.newestVersion
        membership.clusterRules = configuration.rules
        if configuration.newestVersion > .first {
            membership.listenMilliseconds = configuration.listenMilliseconds
            membership.wasMember = memory.members != nil || stored.snapshot.index > 0
            membership.hasQuorumAlone = voters == [own.id]
        }
        membership.ringAbsenceMilliseconds = configuration.changeable.fillDelayMilliseconds
        self.membership = Membership(
            configuration: membership,
            own: own,
            seeds: seeds,
            remembered: remembered,
            now: now,
            randomSeed: randomSeed
        )
        random = Xoshiro256(seed: randomSeed ^ 0x636f_6e74_726f_6c00)
        peers = [Peer(life: Life(node: NodeID(high: 0, low: 0), generation: 0)), Peer(life: life, record: own)]
        numbers[life] = Self.own
        proposals = ProposalBook(configuration.log)
        startedAt = now
        membersChangedAt = now
        reporting = Routine(due: now)
        ticking = Routine(due: now)
        nextSeekingNote = now.advanced(byMilliseconds: 1000)
        topology = Topology(
            version: 0,
            own: Self.own,
            ringHash: 0,
            peers: [],
            holders: holders,
            epochs: epochs,
            copies: 1,
            wanted: Array(repeating: .none, count: Slice.count),
            clusterVersion: version,
            replicas: Int(settings.replicas)
        )
        self.log.mayBranch = !isSafe
        if version > .first {
            // A node that has not started seeking sends nothing.
            var effects: [MembershipEffect] = []
            self.membership.setClusterVersion(version, now: now, effects: &effects)
        }
        shards.withEach { $0.begin(life) }
    }

    /// The brake on removals from the ring.
    package var brake: RingBrake { ring.brake }
    /// Whether some member is reached by TCP only.
    package var isUDPBlocked: Bool { membership.streamedCount > 0 }

    /// From now on these hold; also for who is away already.
    package mutating func adopt(_ settings: ChangeableSettings) {
        configuration.changeable = settings
        membership.waitForAbsent(milliseconds: settings.fillDelayMilliseconds)
    }

    // MARK: - Events

    /// Gossip; `isStreamed`: over TCP. `ageNanoseconds`: how long it had lain in the socket.
    package mutating func receive(
        datagram: UnsafeRawBufferPointer,
        from endpoint: Endpoint,
        isStreamed: Bool = false,
        ageNanoseconds: UInt64 = 0,
        _ call: inout ControlCall
    ) {
        withMembership(&call) {
            $0.receive(
                datagram,
                from: endpoint,
                isStreamed: isStreamed,
                ageNanoseconds: ageNanoseconds,
                now: $1,
                effects: &$2
            )
        }
    }

    package mutating func resolved(_ seed: HostAndPort, to addresses: [Endpoint], _ call: inout ControlCall) {
        withMembership(&call) { $0.resolved(seed, to: addresses, now: $1, effects: &$2) }
    }

    /// The bytes that begin a membership exchange over TCP.
    package func exchangeRequest(now: Instant) -> [UInt8] { membership.exchangeRequest(now: now) }

    /// The other side's part of a membership exchange; returns the answer, empty where none is due.
    package mutating func exchange(with bytes: UnsafeRawBufferPointer, _ call: inout ControlCall) -> [UInt8] {
        withMembership(&call) { $0.exchange(with: bytes, now: $1, effects: &$2) }
    }

    /// A connection on which this node asks a member works, or works no longer.
    package mutating func connection(
        to peer: PeerNumber,
        lane: Hello.Lane,
        worker: UInt8,
        isUp: Bool,
        _ call: inout ControlCall
    ) {
        guard peer != .none, Int(peer.value) < peers.count, peer != Self.own else { return }
        let index = Int(peer.value)
        hasten(call.now.instant)
        let wasReachable = isReachable(index)
        switch lane {
        case .control:
            if isUp != peers[index].isControlConnected {
                peers[index].disconnectedSince = isUp ? nil : call.now.instant
            }
            peers[index].isControlConnected = isUp
            if !isUp { log.noteDisconnection(of: peers[index].life.node, now: call.now.instant) }
        case .data:
            let bit = UInt64(1) << UInt64(worker & 63)
            if isUp { peers[index].dataLanes |= bit } else { peers[index].dataLanes &= ~bit }
        case .exchange, .gossip: return
        }
        let isReachable = isReachable(index)
        // Before streams end: what begins anew must not count on what is broken.
        tellShards(of: index, &call)
        if wasReachable, !isReachable { interrupt(index, &call) }
        if wasReachable != isReachable, let id = peers[index].record?.id {
            withMembership(&call) {
                if isReachable {
                    $0.reportReachable(id, now: $1, effects: &$2)
                } else {
                    $0.reportUnreachable(id, now: $1, effects: &$2)
                }
            }
        }
        if lane == .control, isUp {
            tellReport(to: index, &call.turn)
            // That may be another than all were told.
            toldReport = nil
            sendKeys(to: index, &call.turn)
        }
    }

    /// A connection on which the peer asks a thread of this node has ended, or begins.
    ///
    /// Between the two the peer may have said that it follows a stream no more, and nobody heard.
    package mutating func interruption(from peer: PeerNumber, _ call: inout ControlCall) {
        guard peer != .none, Int(peer.value) < peers.count, peer != Self.own else { return }
        interrupt(Int(peer.value), &call)
    }

    private mutating func interrupt(_ index: Int, _ call: inout ControlCall) {
        withShards(&call) { $0.interrupt(PeerNumber(UInt32(index)), &$1) }
    }

    /// A word from a shard. What it wants recorded goes with the next turn, together with what others want.
    package mutating func receive(_ signal: Turn.Signal, _ call: inout ControlCall) {
        switch signal {
        case .proposes(let slice):
            let proposal = shards.withShard(shards.index(of: slice)) { $0.proposal(of: slice) }
            proposals.note(proposal, of: slice, now: call.now.instant)
        }
    }

    /// A control frame from a member; `link` is the connection that it came on, where the shell can answer on it.
    package mutating func receive(
        _ message: ControlMessage,
        from peer: PeerNumber,
        link: UInt32? = nil,
        _ call: inout ControlCall
    ) {
        guard peer != .none, peer != Self.own, Int(peer.value) < peers.count else { return }
        let index = Int(peer.value)
        guard !peers[index].isGone, peers[index].supported ?? clusterVersion >= clusterVersion else { return }
        switch message {
        case .report(let report):
            let isNews = peers[index].report.readsCopies != report.readsCopies
            peers[index].report = report
            if configuration.newestVersion > .first { adopt(report.hold, &call) }
            drains.hear(report, from: peers[index].name)
            noteDrains(&call)
            if isNews { tellShards(of: index, &call) }
        case .log(let bytes, let stamp): receiveLog(bytes, stamp: stamp, from: index, &call)
        case .stopping:
            peers[index].isStopping = true
            hasten(call.now.instant)
            tellShards(of: index, &call)
        case .order(let id, let order, let by):
            let outcome = carryOut(order, by: by, &call)
            call.turn.send(.orderReply(id: id, refusal: outcome.replyText), to: peer)
        case .orderReply(let id, let refusal):
            orders.receive(id, OrderOutcome(replyText: refusal))
        case .keyRing(let ring): receive(ring, from: peer, &call)
        case .examine(let number, let round):
            answerExamination(number, round, from: peer, link: link, &call)
        case .examined(let reply): examiner?.receive(reply, from: peer, clock.wall)
        case .readRequest(let request): receive(request, from: index, &call)
        case .readPermit(let permit): receive(permit, from: index, &call)
        case .question(let id, let target): call.effects.append(.question(id: id, target: target, from: peer))
        case .answer(let id, let answer): questions.receive(id, answer, from: peer)
        }
        publishIfDue(&call)
    }

    /// Calls every shard in this turn.
    func withShards(_ call: inout ControlCall, _ body: (inout ShardPlane, inout Turn) -> Void) {
        call.turn.context.leaseUntil = leaseUntil
        shards.withEach { body(&$0, &call.turn) }
    }

    // MARK: - Time

    package var nextDeadline: Instant {
        if lifecycle.isFinished { return .distantFuture }
        var next = min(membership.nextDeadline, ticking.due, reporting.due)
        if nextLog == nil { next = min(next, log.nextDeadline, proposals.nextDeadline) }
        if let examiner { next = min(next, examiner.nextRound) }
        next = min(next, questions.nextDeadline)
        if isTopologyDirty { next = min(next, publishAt) }
        return next
    }

    /// Whether `advance` has something to do, for a node that is awake anyway.
    package func mayAdvance(to now: Instant) -> Bool {
        if lifecycle.isFinished { return false }
        return ticking.mayRun(at: now) || reporting.mayRun(at: now) || (nextLog == nil && log.mayAdvance(to: now))
            || nextDeadline <= now
    }

    package mutating func advance(_ call: inout ControlCall) {
        if lifecycle.isFinished { return }
        let lateness = call.now.instant.milliseconds(since: ticking.due)
        if lateness >= configuration.stallMilliseconds {
            outcome.stalls += 1
            call.effects.append(.log(.stalled(milliseconds: lateness)))
        }
        withMembership(&call) { $0.advance(to: $1, effects: &$2) }
        if reporting.mayRun(at: call.now.instant) {
            reporting.repeats(after: configuration.reportMilliseconds, from: call.now.instant)
            tellNews(&call.turn)
        }
        if let examiner, examiner.nextRound <= call.now.instant { advanceExamination(&call) }
        if ticking.mayRun(at: call.now.instant) {
            tick(&call)
            if isQuiet(call.now.instant) {
                ticking.repeats(after: configuration.quietTickMilliseconds, from: call.now.instant)
            } else {
                ticking = Routine(due: call.now.instant.advanced(byMilliseconds: configuration.tickMilliseconds))
            }
        }
        advanceLog(&call)
        publishIfDue(&call)
    }

    /// Whether nothing is on its way that waits for ticks.
    private func isQuiet(_ now: Instant) -> Bool {
        guard !lifecycle.isStopping, hadCopies, !drains.isRunning, !orders.isWaiting,
            now.milliseconds(since: membersChangedAt) >= Self.quietAfterMilliseconds
        else { return false }
        var isQuiet = true
        shards.withEach { isQuiet = isQuiet && $0.isQuiet }
        return isQuiet
    }

    /// How long after a change of the members ticks are as short as they can be.
    private static let quietAfterMilliseconds: UInt64 = 5000

    /// Something has happened that ticks go on with.
    mutating func hasten(_ now: Instant) {
        areMembersSettled = false
        ticking.hasten(to: now.advanced(byMilliseconds: configuration.tickMilliseconds))
    }

    private mutating func tick(_ call: inout ControlCall) {
        var late: Set<PeerNumber> = []
        withShards(&call) { $0.advance(late: &late, &$1) }
        for peer in late {
            let now = call.now.instant
            let isNews = peers[Int(peer.value)].lateAt.map { now.milliseconds(since: $0) >= 1000 } ?? true
            shards.withEach { $0.noteLate(peer, now: now) }
            guard isNews else { continue }
            peers[Int(peer.value)].lateAt = now
            peers[Int(peer.value)].lateCount += 1
            call.effects.append(.log(.late(name: peers[Int(peer.value)].name)))
        }
        var wantsLease = false
        shards.withEach { if $0.takeWantsLease() { wantsLease = true } }
        if wantsLease { log.renewLease() }
        if !areMembersSettled {
            refreshRing(&call)
            refreshLogMembers(&call)
            areMembersSettled = areAllWell
        }
        advanceRecovery(&call)
        advanceProfile(&call)
        requestReads(&call)
        noteSeeking(&call)
        advanceLifecycle(&call)
        expireOrders(call.now.instant)
    }

    /// Whether there is nobody whose absence has to last for something to follow, and the ring is what it is to be.
    private var areAllWell: Bool {
        guard !lifecycle.isStopping, case .joined = membership.phase, ring.isSettled else { return false }
        return membership.members.allSatisfy { $0.liveness == .alive }
    }

    private mutating func expireOrders(_ now: Instant) {
        questions.expire(now: now)
        guard orders.isWaiting else { return }
        let peers = peers
        orders.expire(now: now, isGone: { peers[Int($0.value)].isGone }, name: { peers[Int($0.value)].name })
    }

    /// A node that waits for its seeds says so, now and then.
    private mutating func noteSeeking(_ call: inout ControlCall) {
        guard nextSeekingNote <= call.now.instant, case .seeking(let seeking) = membership.phase else { return }
        nextSeekingNote = call.now.instant.advanced(byMilliseconds: 10_000)
        call.effects.append(.log(.seeking(Self.text(of: seeking))))
    }

    // MARK: - Membership's words

    /// Calls the membership, and does what it wants done.
    @discardableResult
    mutating func withMembership<Result>(
        _ call: inout ControlCall,
        _ body: (inout Membership, Instant, inout [MembershipEffect]) -> Result
    ) -> Result {
        var words: [MembershipEffect] = []
        defer { follow(words, &call) }
        return body(&membership, call.now.instant, &words)
    }

    mutating func follow(_ words: [MembershipEffect], _ call: inout ControlCall) {
        for word in words {
            switch word {
            case .send(let bytes, let endpoint): call.effects.append(.datagram(bytes, to: endpoint))
            case .stream(let bytes, let endpoint): call.effects.append(.stream(bytes, to: endpoint))
            case .resolve(let seed): call.effects.append(.resolve(seed))
            case .pull(let endpoint): call.effects.append(.pull(from: endpoint))
            case .changed: refreshMembers(&call)
            case .event(.down(let id, let name))
            where peers.contains { $0.life.node == id && $0.isStopping && !$0.isGone }:
                note(.stopped(name: name), &call)
            case .event(let event): note(event, &call)
            case .stop(let reason):
                guard !isStopped else { continue }
                isStopped = true
                switch reason {
                case .clone(let endpoint): call.effects.append(.restartAsNewNode(.clone(of: endpoint)))
                case .superseded: call.effects.append(.restartAsNewNode(.superseded))
                default: call.effects.append(.fail(reason.description))
                }
            case .formed:
                hasFormed = true
                call.effects.append(.log(membership.mayFound ? .formed : .resumed))
            case .joinedExisting: call.effects.append(.log(.joinedExisting))
            }
        }
    }

    /// Keeps an event for operators, and logs it.
    mutating func note(_ event: MembershipEvent, _ call: inout ControlCall) {
        journal.append(event, unixMilliseconds: clock.wall.unixMilliseconds)
        call.effects.append(.log(.membership(event)))
    }
}
