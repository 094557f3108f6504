import CacheNode
package import ClusterCore
import ClusterLog
package import Membership
package import PeerProtocol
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
// `ClusterState` holds what the node knows, and the other parts decide on it. This type orders their calls.
// It owns no socket, no clock and no lock: the shell brings events and a `now`, and carries out the effects.

package struct ControlPlane: ~Copyable {
    private let inPlace = InPlace()
    /// Every part below reads this, and only the control plane changes it.
    package internal(set) var cluster: ClusterState

    // Each part owns the state of one topic. It returns actions or appends effects, and never calls the control plane.

    var publisher: TopologyPublisher
    var replication = ReplicationLink()
    var recovery: RecoveryState
    var health = HealthWatch()
    package internal(set) var lifecycle: NodeLifecycle
    var drains = DrainLedger()
    var requests = AdminRequests()
    var keys = KeyExchange()
    private(set) var proposer: ProfileProposer
    private(set) var reporter: NodeReporter
    var events: EventRecorder
    private(set) var ticks: TickSchedule
    private var reporting: Routine
    private var absent = AbsentMembers()
    private var rereplication = RereplicationJudge()
    private var random: Xoshiro256
    let startedAt: Instant

    /// `own` is the node's record, joining and alive, with a generation that is on disk. `stored` is the cluster log on
    /// disk, and `storedVersion` is the cluster version of the data directory.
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
        let cluster = ClusterState(
            configuration: configuration,
            membership: membership,
            own: own,
            seeds: seeds,
            remembered: remembered,
            stored: stored,
            memory: memory,
            storedVersion: storedVersion,
            now: now,
            randomSeed: randomSeed
        )
        publisher = TopologyPublisher(cluster)
        self.cluster = consume cluster
        lifecycle = NodeLifecycle(configuration)
        recovery = RecoveryState(memory: memory, configuration: configuration)
        proposer = ProfileProposer(retryMilliseconds: configuration.log.retryMilliseconds)
        reporter = NodeReporter(configuration.changeable)
        events = EventRecorder(entriesMax: configuration.membershipEventsMax, now: now)
        random = Xoshiro256(seed: randomSeed ^ 0x636f_6e74_726f_6c00)
        (ticks, reporting, startedAt) = (TickSchedule(now: now), Routine(due: now), now)
    }

    var log: ClusterLog { @inline(__always) _read { yield cluster.localLog.log } }
    var peers: PeerTable { @inline(__always) _read { yield cluster.peers } }
    var membership: Membership { @inline(__always) _read { yield cluster.membership } }

    /// Applies new settings, also to members that are already absent.
    package mutating func adopt(_ settings: ChangeableSettings) {
        let cacheAside = cluster.cacheAside
        cluster.adopt(settings)
        if cluster.cacheAside != cacheAside { publisher.invalidate() }
        reporter.adopt(settings)
        ticks.requestWork()
    }

    mutating func drawRandom() -> UInt64 { random.next() }

    // MARK: - Time

    /// Sets the time of the next call from a reading of the monotonic clock and the wall clock. The shell calls this before
    /// every other call, and in every event-loop iteration.
    ///
    /// - Parameter host: nil on a machine that has no clock of its host.
    package mutating func readClocks(_ reading: Now, host: HostReading? = nil, _ call: inout ControlCall) {
        ticks.noteCall(now: reading.instant)
        carryOut(cluster.clock.read(reading, leaseUntil: leaseUntil, rules: configuration.rules), &call)
        if let host { carryOut(cluster.clock.read(host, leaseUntil: leaseUntil), &call) }
        if !replication.isClockHeld, let seconds = cluster.clock.takeSettledStep() {
            call.send(.discardItems(expiringFrom: seconds))
        }
    }

    mutating func carryOut(_ action: ClusterClock.Action, _ call: inout ControlCall) {
        call.now = cluster.clock.now
        replication.follow(action, cluster.clock.setting, &call)
        guard action == .voidLease else { return }
        cluster.localLog.log.voidLease(pausedMilliseconds: cluster.clock.lastPauseMilliseconds, now: call.now.instant)
        refreshLease(&call)
    }

    package var nextDeadline: Instant {
        if lifecycle.isFinished { return .distantFuture }
        let parts = min(requests.nextDeadline, health.nextDeadline, publisher.nextDeadline)
        return min(membership.nextDeadline, cluster.localLog.nextDeadline, ticks.due, reporting.due, parts)
    }

    /// Whether `advance` has something to do, for a node that is awake anyway.
    package func mayAdvance(to now: Instant) -> Bool {
        if lifecycle.isFinished { return false }
        return ticks.mayRun(at: now) || reporting.mayRun(at: now) || cluster.localLog.mayAdvance(to: now)
            || nextDeadline <= now
    }

    package mutating func advance(_ call: inout ControlCall) {
        if lifecycle.isFinished { return }
        let lateness = call.now.instant.milliseconds(since: ticks.due)
        if lateness >= configuration.stallMilliseconds { events.count(.stalled(milliseconds: lateness), &call) }
        withMembership(&call) { $0.advance(to: $1, effects: &$2) }
        if reporting.mayRun(at: call.now.instant) {
            reporting.repeats(after: configuration.reportMilliseconds, from: call.now.instant)
            reportIfDue(&call.turn)
            events.noteHealth(health.impairments(cluster, now: call.now.instant), cluster, &call)
        }
        if let checker = requests.checker, checker.nextRound <= call.now.instant { advanceDoctorCheck(&call) }
        if ticks.mayRun(at: call.now.instant) {
            if ticks.takeWork(cluster, now: call.now.instant) { tick(&call) }
            let isBusy = !lifecycle.hadReplicas || drains.isRunning || requests.isOrderWaiting
            ticks.scheduleNext(cluster, isStopping: lifecycle.isStopping, isBusy: isBusy, now: call.now.instant)
        }
        advanceHealth(&call)
        advanceLog(&call)
        advanceReview(&call)
        publishIfDue(&call)
    }

    /// Brings the next tick forward, to follow up on an event.
    mutating func tickSoon(_ now: Instant, concernsMembers: Bool = true) {
        ticks.bringForward(cluster, isStopping: lifecycle.isStopping, concernsMembers: concernsMembers, now: now)
    }

    private mutating func tick(_ call: inout ControlCall) {
        replication.sendSettings(cluster, &call)
        cluster.beginApplications(&call)
        followApplications(&call)
        if let entry = cluster.advanceApplications(&call) { propose([entry], &call) }
        cluster.advanceReservations(&call)
        replication.sendClockLead(cluster, &call)
        if !ticks.areMembersSettled {
            refreshRing(&call)
            publishReplacements(&call)
            for (id, parts) in rereplication.review(cluster, now: call.now.instant) {
                withMembership(&call) { $0.release(parts: parts, of: id, now: $1, effects: &$2) }
            }
            refreshLogMembers(&call)
            ticks.noteRefresh(cluster, isStopping: lifecycle.isStopping)
        }
        cluster.membership.setClusterID(clusterID)
        advanceRecovery(&call)
        advanceProfile(&call)
        events.noteSeeking(cluster, &call)
        if let id = absent.review(cluster, &call) { withMembership(&call) { $0.forget(id, now: $1, effects: &$2) } }
        // The end of a rebalance is reported at once, because restarts and `status --wait` wait for it.
        let census = replication.summary.census
        if peers.hasReportedUnsettled, census.settled == census.primaries { reportIfDue(&call.turn) }
        if replication.takeDueGeneration(now: call.now.instant), !lifecycle.isStopping {
            call.effects.append(.beginGeneration)
        }
        advanceLifecycle(&call)
        requests.expire(now: call.now.instant, peers: peers)
    }

    mutating func refreshLease(_ call: inout ControlCall) {
        let (isServing, isWithheld) = (lifecycle.mayServe, recovery.withholdsLease(cluster, now: call.now))
        let granted = isServing && !isWithheld ? cluster.localLog.leaseUntil : Instant(nanoseconds: 0)
        let awaitsShards = configuration.replication.rules.leaseAwaitsShards
        let isLost = cluster.lease.follow(granted, &replication, awaitsShards: awaitsShards, &call)
        if isLost, isServing { events.count(.leaseLost, &call) }
    }

    // MARK: - This node's report

    /// A gateway reports that requests of its clients have timed out.
    package mutating func noteGatewayTimeouts(now: Instant) { reporter.noteGatewayTimeouts(now: now) }
    package mutating func noteActivity(now: Instant) { ticks.noteActivity(cluster, now: now) }
    package mutating func note(problems: RequestProblems) { reporter.note(problems: problems) }
    package mutating func noteDescriptors(areShort: Bool) { reporter.noteDescriptors(areShort: areShort) }
    package mutating func note(diskTier: DiskTierReport) { cluster.peers.note(diskTier: diskTier) }
    /// Takes `PathFinder.relays`, before the connections follow them.
    package mutating func note(relays: [NodeID: NodeID]) { cluster.peers.note(relays: relays) }
    package mutating func noteRelayedGateways(change: Int) { cluster.peers.noteRelayedGateways(change: change) }

    mutating func refreshReport() {
        let (summary, hold, time) = (replication.summary, recovery.memory.hold, ticks.pauses.runningTime)
        let report = reporter.report(cluster, summary, hold: hold, drain: drains.own, runningTime: time)
        cluster.peers.note(report, of: PeerTable.ownIndex)
    }

    mutating func sendReportIfChanged(_ turn: inout Turn) {
        refreshReport()
        cluster.peers.sendReportIfChanged(cluster.localLog.log.pace, &turn)
    }

    /// Sends a changed report at the cluster's pace. A drain is exempt, because an operator follows its progress.
    private mutating func reportIfDue(_ turn: inout Turn) {
        if log.pace.isLarge, !drains.isRunning {
            refreshReport()
            guard peers.mayReport(log.pace, now: turn.context.now.instant) else { return }
        }
        sendReportIfChanged(&turn)
    }

    // MARK: - Membership effects

    /// Calls the membership and carries out its effects.
    @discardableResult
    mutating func withMembership<Result>(
        _ call: inout ControlCall,
        _ body: (inout Membership, Instant, inout [MembershipEffect]) -> Result
    ) -> Result {
        var effects: [MembershipEffect] = []
        defer { follow(effects, &call) }
        return body(&cluster.membership, call.now.instant, &effects)
    }

    private mutating func follow(_ effects: [MembershipEffect], _ call: inout ControlCall) {
        for effect in effects {
            switch effect {
            case .send(let bytes, let endpoint): call.effects.append(.datagram(bytes, to: endpoint))
            case .stream(let bytes, let endpoint): call.effects.append(.stream(bytes, to: endpoint))
            case .resolve(let seed): call.effects.append(.resolve(seed))
            case .pull(let endpoint): call.effects.append(.pull(from: endpoint))
            case .changed: refreshMembers(&call)
            case .event(let event): events.note(gossip: event, cluster, &call)
            case .stop(.clone(let endpoint)): events.stop(with: .restartAsNewNode(.clone(of: endpoint)), &call)
            case .stop(.superseded): events.stop(with: .restartAsNewNode(.superseded), &call)
            // No operator may have decided this, so none can be expected to start the node.
            case .stop(.forgotten) where configuration.changeable.forgetAfterMilliseconds != nil:
                events.stop(with: .startAgain("the cluster has forgotten this node"), &call)
            case .stop(let reason): events.stop(with: .fail(reason.description), &call)
            case .formed:
                recovery.noteFormed()
                call.effects.append(.log(membership.mayFound ? .formed : .resumed))
            case .joinedExisting: call.effects.append(.log(.joinedExisting))
            }
        }
    }

    // MARK: - Upgrades

    package mutating func upgrade(_ order: UpgradeOrder, _ call: inout ControlCall) -> OrderOutcome {
        let view = upgradeView(now: call.now.instant)
        switch order {
        case .finalize:
            guard view.isPending else { return .accepted }
            if let refusal = proposer.requestFinalization(view, cluster, now: call.now.instant) {
                return .refused(refusal)
            }
            advanceProfile(&call)
        case .hold, .resume:
            proposer.cancelFinalization()
            hold(at: order == .hold ? view.version : nil, &call)
        }
        return .accepted
    }

    /// Holds the cluster at that version, or ends the hold, and reports that to all members.
    private mutating func hold(at version: ClusterVersion?, _ call: inout ControlCall) {
        recovery.adopt(UpgradeHold(serial: recovery.memory.hold.serial &+ 1, version: version?.number ?? 0), &call)
        sendReportIfChanged(&call.turn)
    }

    /// Warns about settings that differ, and proposes a new version or new settings when they are due.
    private mutating func advanceProfile(_ call: inout ControlCall) {
        if membership.ownRecord.protocolVersion != clusterVersion.peerProtocol {
            withMembership(&call) { [clusterVersion] in $0.setClusterVersion(clusterVersion, now: $1, effects: &$2) }
        }
        guard let profile = proposer.advance(cluster, recovery.memory, &call) else { return }
        // A hold does not delay the raise of an old log. It applies to the next upgrade instead.
        if log.table.version < .oldest, recovery.memory.hold.holds(log.table.version) { hold(at: .oldest, &call) }
        propose([.configure(profile)], &call)
    }
}
