package import CacheNode
import CacheStore
package import ClusterCore
import ClusterLog
import Leases
package import Membership
import PeerProtocol
package import Raft
import SliceTable

// The control plane of a node: one thread, one value.
//
//   gossip ──▶ Membership ──▶ ring ─────▶ shards: who should have each slice
//                         └─▶ ClusterLog ─▶ shards: who has it, whom writes wait for; until when this node serves
//   shards ──▶ ProposalBook ──▶ ClusterLog: what is to change
//   all ─────▶ Topology ──▶ workers
//
// It decides what concerns whole nodes; what concerns one slice is a shard's own (`ShardPlane`). It reaches the shards only
// through commands to the `ReplicationPlane`, so no amount of data can delay a lease or the log.
// It owns no socket, no clock and no lock: the shell brings events and a `now`, and carries out the effects.

package struct ControlPlane: ~Copyable {
    private let inPlace = InPlace()
    package private(set) var configuration: ControlConfiguration
    static let own = PeerNumber(UInt32(PeerTable.ownIndex))
    let startedAt: Instant

    // One value for each topic. The extensions of this type pass events between them.

    var peers: PeerTable
    var localLog: LocalLog
    var ring: DesiredRing
    var publisher: TopologyPublisher
    var profiles: ProfileTracker
    var recovery: RecoveryState
    package internal(set) var lifecycle: NodeLifecycle
    var drains = DrainLedger()
    var requests = AdminRequests()
    var keys = KeyExchange()

    // Only this file changes the following properties.

    private(set) var membership: Membership
    private(set) var clock = ClusterClock()
    package private(set) var leaseUntil = Instant(nanoseconds: 0)
    private(set) var replication = ReplicationLink()
    private(set) var outcome = Outcomes()
    private(set) var journal: MembershipJournal
    /// The impairments whose start the journal has, but not their end.
    private var notedImpairments: [Impairment] = []
    /// Renewed at the interval of the reports.
    private(set) var forecast: RereplicationForecast?
    private(set) var pauses: OwnPauses
    /// The digests of `configuration.changeable`.
    private(set) var commonDigests: [UInt16]?
    /// For the slices that a starting node waits for.
    private var awaitedSlice = SliceCursor()
    private var random: Xoshiro256
    private var ticking: Routine
    private var reporting: Routine
    private var nextSeekingNote: Instant
    /// True if the passage of time alone can change neither the ring nor the member list given to the log.
    private var areMembersSettled = false
    private var isStopped = false

    /// Counts since the start.
    package struct Outcomes: Sendable {
        /// How often this node was fenced although its process lived.
        package var generationsEnded: UInt64 = 0
        /// How often it went on without a majority.
        package var separations: UInt64 = 0
        /// How often it continued the cluster empty, and how often it discarded a forked log.
        package var recoveries: UInt64 = 0
        package var forksDetected: UInt64 = 0
        package var ringChanges: UInt64 = 0
        /// Changes of the ring's members that were coalesced with a later one.
        package var ringChangesCoalesced: UInt64 = 0
        package var leasesLost: UInt64 = 0
        package var stalls: UInt64 = 0
    }

    /// `own` is the node's record, joining and alive, with a generation that is on disk; `stored` what the disk of the
    /// cluster log holds, and `storedVersion` the cluster version of the data directory.
    package init(
        configuration: ControlConfiguration,
        membership: MembershipConfiguration,
        own: MemberRecord,
        seeds: [HostAndPort],
        remembered: [Endpoint],
        stored: StoredLog = StoredLog(),
        memory: ClusterMemory = ClusterMemory(),
        storedVersion: ClusterVersion,
        now: Instant,
        randomSeed: UInt64
    ) {
        var configuration = configuration
        configuration.log.branchMilliseconds = configuration.branchMilliseconds
        configuration.log.newestVersion = configuration.newestVersion
        configuration.log.clusterRules = configuration.rules
        configuration.log.leases.leaseMilliseconds = configuration.replication.leaseMilliseconds
        configuration.log.leases.fenceDelayMilliseconds = configuration.replication.fenceDelayMilliseconds
        self.configuration = configuration
        commonDigests = CommonSettings.digests(of: configuration.changeable)
        journal = MembershipJournal(entriesMax: configuration.membershipEventsMax)
        ring = DesiredRing(
            rebalancePauseMilliseconds: configuration.rebalancePauseMilliseconds,
            rules: membership.rules,
            now: now
        )
        lifecycle = NodeLifecycle(configuration)
        recovery = RecoveryState(memory: memory, configuration: configuration)
        let nodeGeneration = NodeGeneration(node: own.id, generation: own.generation)
        var local = LocalLog(
            nodeGeneration: nodeGeneration,
            stored: stored,
            configuration: configuration.log,
            now: now,
            randomSeed: randomSeed
        )
        if memory.hasUnreportedWrites { local.log.reportAllSlicesAsWritten() }
        let (profile, voters) = (local.log.newestProfile, local.log.raft.newestVoters.all)
        let clusterID = local.log.table.clusterID ?? memory.clusterID
        localLog = consume local
        let version = max(storedVersion, .oldest)
        let settings = profile?.settings ?? configuration.ownSettings(at: version)
        profiles = ProfileTracker(
            storedVersion: storedVersion,
            settings: settings,
            retryMilliseconds: configuration.log.retryMilliseconds
        )
        var own = own
        own.protocolVersion = version.peerProtocol
        var membership = membership
        membership.supportedVersion = configuration.newestVersion
        membership.clusterRules = configuration.rules
        membership.listenMilliseconds = configuration.listenMilliseconds
        membership.wasMember = memory.members != nil || stored.snapshot.index > 0
        membership.clusterID = clusterID
        membership.rememberedIDs = Set((memory.members ?? []).compactMap(\.id))
        membership.hasQuorumAlone = voters == [own.id]
        membership.ringAbsenceMilliseconds = configuration.changeable.rereplicationDelayMilliseconds
        self.membership = Membership(
            configuration: membership,
            own: own,
            seeds: seeds,
            remembered: remembered,
            now: now,
            randomSeed: randomSeed
        )
        random = Xoshiro256(seed: randomSeed ^ 0x636f_6e74_726f_6c00)
        peers = PeerTable(own: own, workers: configuration.workers, now: now)
        startedAt = now
        pauses = OwnPauses(now: now)
        reporting = Routine(due: now)
        ticking = Routine(due: now)
        nextSeekingNote = now.advanced(byMilliseconds: 1000)
        publisher = TopologyPublisher(
            own: Self.own,
            version: version,
            replicas: Int(settings.replicas),
            cacheAside: settings.cacheAside,
            sessions: settings.sessions
        )
        localLog.log.mayBranch = !isSafe
        if configuration.changeable.savesOnStop, configuration.rules.awaitsSavedSlices, memory.members != nil {
            let until = now.advanced(byMilliseconds: configuration.changeable.rereplicationDelayMilliseconds)
            localLog.log.savedSlices = SavedSliceWait(until: until)
        }
    }

    var log: ClusterLog { @inline(__always) _read { yield localLog.log } }
    package var topology: Topology { publisher.topology }
    /// The pause of removals from the ring.
    package var rebalancePause: RebalancePause { ring.rebalancePause }
    /// Whether some member is reached by TCP only.
    package var isUDPBlocked: Bool { membership.streamedCount > 0 }

    /// Applies new settings, also to members that are already absent.
    package mutating func adopt(_ settings: ChangeableSettings) {
        configuration.changeable = settings
        commonDigests = CommonSettings.digests(of: settings)
        membership.waitForAbsent(milliseconds: settings.rereplicationDelayMilliseconds)
    }

    mutating func drawRandom() -> UInt64 { random.next() }

    // MARK: - Time

    mutating func resumeClock(from origin: StoreCheckpoint.Origin) {
        clock.resume(fromMilliseconds: origin.clusterMilliseconds)
    }

    /// Sets the time of the next call from a reading of the monotonic clock and the wall clock. The shell calls this before
    /// every other call, and in every event-loop iteration.
    package mutating func readClocks(_ reading: Now, _ call: inout ControlCall) {
        pauses.noteCall(due: ticking.due, now: reading.instant)
        carryOut(clock.read(reading, leaseUntil: leaseUntil, rules: configuration.rules), &call)
        if !replication.isClockHeld, let seconds = clock.takeSettledStep() {
            call.send(.discardItems(expiringFrom: seconds))
        }
    }

    /// Takes the time that another node sent with a ping or pong. Must precede the lease that the pong may grant.
    mutating func hearTime(_ stamp: ClockStamp, from node: NodeID, isVoter: Bool, _ call: inout ControlCall) {
        let own = peers.own.nodeGeneration.node
        guard isVoter, node != own else { return }
        let all = log.appliedVoters.all
        let voters = ClusterClock.Voters(count: all.count, includesSelf: all.contains(own))
        carryOut(clock.hear(stamp, from: node, voters: voters, leaseUntil: leaseUntil), &call)
        sendClockLead(&call)
    }

    private mutating func sendClockLead(_ call: inout ControlCall) {
        if replication.note(isClockAhead: clock.isAhead) { call.send(.clockAhead(clock.isAhead)) }
    }

    package var nextDeadline: Instant {
        if lifecycle.isFinished { return .distantFuture }
        let routines = min(ticking.due, reporting.due)
        return min(
            membership.nextDeadline,
            routines,
            localLog.nextDeadline,
            requests.nextDeadline,
            peers.health.nextDeadline,
            publisher.nextDeadline
        )
    }

    /// Whether `advance` has something to do, for a node that is awake anyway.
    package func mayAdvance(to now: Instant) -> Bool {
        if lifecycle.isFinished { return false }
        return ticking.mayRun(at: now) || reporting.mayRun(at: now) || localLog.mayAdvance(to: now)
            || nextDeadline <= now
    }

    package mutating func advance(_ call: inout ControlCall) {
        if lifecycle.isFinished { return }
        let lateness = call.now.instant.milliseconds(since: ticking.due)
        if lateness >= configuration.stallMilliseconds {
            count(.stalled(milliseconds: lateness), &call)
        }
        withMembership(&call) { $0.advance(to: $1, effects: &$2) }
        if reporting.mayRun(at: call.now.instant) {
            reporting.repeats(after: configuration.reportMilliseconds, from: call.now.instant)
            reportIfDue(&call.turn)
            noteHealthEvents(&call)
        }
        if let checker = requests.checker, checker.nextRound <= call.now.instant { advanceDoctorCheck(&call) }
        if ticking.mayRun(at: call.now.instant) {
            tick(&call)
            if isQuiet(call.now.instant) {
                ticking.repeats(after: configuration.quietTickMilliseconds, from: call.now.instant)
            } else {
                ticking = Routine(due: call.now.instant.advanced(byMilliseconds: tickMilliseconds))
            }
        }
        advanceHealth(&call)
        advanceLog(&call)
        advanceReview(&call)
        publishIfDue(&call)
    }

    private mutating func noteHealthEvents(_ call: inout ControlCall) {
        let present = impairments(now: call.now.instant)
        for event in Impairment.events(from: notedImpairments, to: present) { note(event, &call) }
        notedImpairments = present
        if let event = forecast?.event(ring, peers) { note(event, &call) }
        forecast = RereplicationForecast(ring, peers, replicas: replicas)
    }

    /// Clients may wait for each step of a stop, and few nodes stop at a time.
    private var tickMilliseconds: UInt64 { (lifecycle.isStopping ? ClusterPace() : log.pace).tickMilliseconds }

    /// Whether no operation is in progress that needs frequent ticks.
    private func isQuiet(_ now: Instant) -> Bool {
        !lifecycle.isStopping && lifecycle.hadReplicas && !drains.isRunning && !requests.isOrderWaiting
            && now.milliseconds(since: peers.changedAt) >= Self.quietAfterMilliseconds
    }

    /// For how long ticks stay at the short interval after a change of the members.
    private static let quietAfterMilliseconds: UInt64 = 5000

    /// Brings the next tick forward, to follow up on an event.
    mutating func tickSoon(_ now: Instant, concernsMembers: Bool = true) {
        if concernsMembers { areMembersSettled = false }
        ticking.bringForward(to: now.advanced(byMilliseconds: tickMilliseconds))
    }

    mutating func sendItemRules(_ call: inout ControlCall) {
        let rules = itemRules
        if replication.note(rules) { call.send(.itemRules(rules)) }
    }

    private mutating func tick(_ call: inout ControlCall) {
        let rate = configuration.changeable.rebalanceBytesPerSecond
        if replication.noteRate(rate) { call.send(.rebalanceRate(bytesPerSecond: rate)) }
        sendItemRules(&call)
        let confirms = hasThreeVoters && configuration.rules.sickPrimariesKeepReplicas
        if replication.note(confirmsRemovals: confirms) { call.send(.removalsNeedConfirmation(confirms)) }
        let mode = compression
        if replication.note(compression: mode) { call.send(.compression(mode)) }
        if log.table.profile != nil { profiles.advanceReservations(peers, configuration.rules, &call) }
        sendClockLead(&call)
        if !areMembersSettled {
            refreshRing(&call)
            publishReplacements(&call)
            refreshLogMembers(&call)
            areMembersSettled = areAllWell
        }
        membership.setClusterID(clusterID)
        advanceRecovery(&call)
        advanceProfile(&call)
        noteSeeking(&call)
        reportIfSettled(&call.turn)
        if replication.takeDueGeneration(now: call.now.instant), !lifecycle.isStopping {
            call.effects.append(.beginGeneration)
        }
        advanceLifecycle(&call)
        requests.expire(now: call.now.instant, peers: peers)
    }

    /// Whether all members are alive and the ring is settled, so that no timeout can change it.
    private var areAllWell: Bool {
        guard !lifecycle.isStopping, membership.isJoined, ring.isSettled, quarantinedNodes.isEmpty else { return false }
        return membership.members.allSatisfy { $0.liveness == .alive }
    }

    /// Logs periodically that this node waits for its seeds.
    private mutating func noteSeeking(_ call: inout ControlCall) {
        guard nextSeekingNote <= call.now.instant, case .seeking(let seeking) = membership.phase else { return }
        nextSeekingNote = call.now.instant.advanced(byMilliseconds: 10_000)
        call.effects.append(.log(.seeking(seeking.text)))
    }

    // MARK: - The replication plane

    /// - Parameter slices: those that have changed, in order; nil for all.
    mutating func sendTable(slices: [Int]?, _ call: inout ControlCall) {
        call.send(.table(log.table, slices: slices, logNumber: localLog.runningNumber))
        replication.noteTableSent()
    }

    /// Sends a member's status unless the shards have it.
    mutating func send(_ status: ReplicationCommand.Peer, _ call: inout ControlCall) {
        if replication.note(status) { call.send(.peer(status)) }
    }

    /// Polls a condition on all slices; see `SliceCursor`.
    mutating func allSlices(_ condition: (borrowing ControlPlane, Int) -> Bool) -> Bool {
        var cursor = awaitedSlice
        let holds = cursor.allSatisfy { condition(self, $0) }
        awaitedSlice = cursor
        return holds
    }

    mutating func forgetSentPeers() { replication.forgetPeers() }

    mutating func note(_ summary: ShardSummary) { replication.note(summary) }

    mutating func requestGeneration(_ call: inout ControlCall) {
        if !replication.defersGeneration(now: call.now.instant) { call.effects.append(.beginGeneration) }
    }

    /// Makes the next lease wait for all commands so far.
    mutating func withholdLease(_ call: inout ControlCall) {
        replication.closeGate()
        refreshLease(&call)
    }

    /// Keeps the cluster time from the workers until all commands so far are carried out.
    mutating func withholdClock(_ call: inout ControlCall) { call.send(.confirm(replication.holdClock())) }

    mutating func noteConfirmed(_ number: UInt64, _ call: inout ControlCall) {
        if replication.noteConfirmed(number) { call.effects.append(.adjustClock(clock.setting)) }
        refreshLease(&call)
    }

    // MARK: - Lease

    mutating func refreshLease(_ call: inout ControlCall) {
        let wasValid = leaseUntil > call.now.instant
        let (isServing, policy) = (lifecycle.mayServe, profiles.settings.afterOutage)
        // Older versions have no flush after an outage, so the start that raises such a log keeps all items.
        let failover = profiles.storedVersion >= .fifth ? failoverMillisecondsMax : nil
        recovery.review.note(
            quorumUntil: log.quorumUntil,
            failoverMilliseconds: failover,
            policy: policy,
            now: call.now
        )
        let isWithheld = log.table.version < .oldest || recovery.review.withholdsService(now: call.now.instant)
        var until = isServing && !isWithheld ? localLog.leaseUntil : Instant(nanoseconds: 0)
        if configuration.replication.rules.leaseAwaitsShards {
            let action = replication.checkLease(isGranted: until > call.now.instant, isPublished: wasValid)
            if case .confirm(let number) = action { call.send(.confirm(number)) }
            if action != .publish { until = Instant(nanoseconds: 0) }
        }
        // Keep the end of an expired lease, so that a later check still sees which replies it covered.
        if until <= call.now.instant { until = min(leaseUntil, call.now.instant) }
        guard until != leaseUntil else { return }
        // Distinguish a lease that is regained after a gap from one that is extended.
        let isValid = until > call.now.instant
        leaseUntil = until
        call.effects.append(.lease(until: until))
        if isValid, !wasValid {
            call.send(.leaseGained)
            call.effects.append(.log(.leaseGained))
        }
        if !isValid, wasValid, isServing {
            count(.leaseLost, &call)
        }
    }

    // MARK: - Membership effects

    /// Calls the membership and carries out its effects.
    @discardableResult
    mutating func withMembership<Result>(
        _ call: inout ControlCall,
        _ body: (inout Membership, Instant, inout [MembershipEffect]) -> Result
    ) -> Result {
        var words: [MembershipEffect] = []
        defer { follow(words, &call) }
        return body(&membership, call.now.instant, &words)
    }

    /// For `refreshMembers`, which this does not call again.
    mutating func setSawThree(_ call: inout ControlCall) {
        var words: [MembershipEffect] = []
        membership.setSawThree(now: call.now.instant, effects: &words)
        follow(words.filter { $0 != .changed }, &call)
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
            where peers.contains { $0.nodeGeneration.node == id && $0.isStopping && !$0.isGone }:
                note(.stopped(name: name), &call)
            case .event(let event): note(event, &call)
            case .stop(.clone(let endpoint)): stop(with: .restartAsNewNode(.clone(of: endpoint)), &call)
            case .stop(.superseded): stop(with: .restartAsNewNode(.superseded), &call)
            case .stop(let reason): stop(with: .fail(reason.description), &call)
            case .formed:
                recovery.noteFormed()
                call.effects.append(.log(membership.mayFound ? .formed : .resumed))
            case .joinedExisting: call.effects.append(.log(.joinedExisting))
            }
        }
    }

    /// Ends the process by that effect, unless an earlier one does.
    mutating func stop(with effect: ControlEffect, _ call: inout ControlCall) {
        if !Swift.exchange(&isStopped, with: true) { call.effects.append(effect) }
    }

    /// Logs an event, and counts it in `outcome`.
    mutating func count(_ event: ControlEvent, _ call: inout ControlCall) {
        switch event {
        case .lifeEnded: outcome.generationsEnded += 1
        case .separated: outcome.separations += 1
        case .recovered: outcome.recoveries += 1
        case .forkDetected: outcome.forksDetected += 1
        case .leaseLost: outcome.leasesLost += 1
        case .stalled: outcome.stalls += 1
        default: preconditionFailure("\(event) has no counter")
        }
        call.effects.append(.log(event))
    }

    /// Keeps an event for operators, and logs it.
    mutating func note(_ event: MembershipEvent, _ call: inout ControlCall) {
        journal.append(event, unixMilliseconds: clock.wall.unixMilliseconds)
        call.effects.append(.log(.membership(event)))
    }
}
