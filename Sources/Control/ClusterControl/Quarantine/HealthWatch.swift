import CacheNode
import ClusterCore
import ClusterLog
import HashRing
import Membership
import PeerProtocol
import Raft
import SliceTable

// Finds nodes that run but are far worse than the others, and takes their slices away.
//
//   late traffic ──▶ HealthBoard: suspects ──▶ Prober, at the voters ──▶ HealthBoard: findings ──▶ QuarantineJudge ──▶ log
//
// Real traffic shows which nodes to look at, but depends on keys and load. Probes of the control threads give all nodes
// the same test. None of this affects consistency: slices move by the usual handoff and fence.

/// Gathers the evidence about sick nodes, and decides about their quarantines on the leader.
struct HealthWatch: Sendable {
    /// What the leader has to do with the log.
    enum Action {
        /// The leader is quarantined itself.
        case handOffLead(avoiding: [NodeID])
        case judged(QuarantineJudge.Action)

        func apply(to log: inout ClusterLog, now: Instant, effects: inout [ClusterLogEffect]) {
            switch self {
            case .handOffLead(let sick): log.handOffLead(avoiding: sick, now: now, effects: &effects)
            case .judged(.record(let quarantine)): log.propose([.quarantine(quarantine)], now: now, effects: &effects)
            case .judged(.fence(let node, let abandons)):
                log.fenceQuarantined(node, abandonsLastCopies: abandons, now: now, effects: &effects)
            }
        }
    }

    private static let reviewMilliseconds: UInt64 = 100

    private var prober = Prober()
    private(set) var board = HealthBoard()
    private var recentVoters = RecentVoters()
    private(set) var judge = QuarantineJudge()
    private var removals = IndirectProbes()
    private var suspects = SuspectWatch()
    /// The slices of quarantined nodes in the table with that digest. Looked up only.
    private var counted: (digest: UInt64, slices: [NodeID: QuarantinedSlices]) = (0, [:])
    /// The last rings that the leader has built to see whether a node's items fit, the oldest first.
    private var rings: [Ring] = []
    private var nextReview = Instant(nanoseconds: 0)

    var nextDeadline: Instant {
        let isIdle = prober.isIdle && board.isEmpty && judge.nodes.isEmpty
        return min(prober.nextDeadline, removals.nextDeadline, isIdle ? .distantFuture : nextReview)
    }

    // MARK: - Evidence

    /// A member is late or silent, and so becomes a suspect.
    mutating func suspect(_ peer: PeerNumber, _ cluster: borrowing ClusterState, now: Instant) {
        guard cluster.hasThreeVoters, let index = cluster.peers.index(ofOther: peer), !cluster.peers[index].isGone
        else {
            return
        }
        let node = cluster.peers[index].nodeGeneration.node
        board.noteLate(node, now: now)
    }

    /// Takes the members for whose replicas writes are waiting, and since when.
    mutating func noteWaits(_ waits: [PeerNumber: Instant], _ cluster: borrowing ClusterState, now: Instant) {
        removals.noteWaits(waits, pace: cluster.log.pace, rules: cluster.configuration.rules, now: now)
    }

    mutating func note(_ report: SicknessReport, from sender: NodeID, now: Instant) {
        board.note(report, from: sender, now: now)
    }

    mutating func noteConnectionChange(with node: NodeID, now: Instant) {
        prober.noteConnectionChange(with: node, now: now)
    }

    mutating func forgetDisk(of node: NodeID) { board.forgetDisk(of: node) }

    /// Chooses the members to probe and reports the findings, if a review is due. Returns whether it was.
    mutating func review(_ cluster: borrowing ClusterState, disk: DiskEvidence, _ call: inout ControlCall) -> Bool {
        let now = call.now.instant
        guard nextReview <= now else { return false }
        nextReview = now.advanced(byMilliseconds: Self.reviewMilliseconds)
        recentVoters.note(cluster.log.appliedVoters.current, now: now)
        chooseProbeTargets(cluster.peers, mayProbe: cluster.log.isVoter, now: now)
        report(cluster, disk: disk, &call)
        return true
    }

    private mutating func report(_ cluster: borrowing ClusterState, disk: DiskEvidence, _ call: inout ControlCall) {
        let (now, own) = (call.now.instant, cluster.log.id)
        let findings = prober.findings(
            quarantined: cluster.quarantinedNodes,
            memberCount: cluster.log.members.count,
            rules: cluster.configuration.rules,
            now: now
        )
        guard let report = board.report(of: own, findings: findings, disk: disk, now: now) else { return }
        // The others need it only for their status.
        let isForAll = !cluster.log.pace.isLarge || findings.contains { $0.evidence != nil }
        for node in isForAll ? cluster.membership.members.map(\.id) : cluster.log.appliedVoters.all where node != own {
            if let peer = cluster.peers.connectedNumber(of: node) { call.turn.send(.health(report), to: peer) }
        }
    }

    // MARK: - Probes

    /// Tells the prober which members can be probed, and which are suspected.
    private mutating func chooseProbeTargets(_ peers: PeerTable, mayProbe: Bool, now: Instant) {
        let quarantined = judge.nodes
        var members: [NodeID] = []
        for index in peers.others where mayProbe && !peers[index].isGone {
            guard let record = peers[index].record, !record.isTombstone else { continue }
            if !quarantined.contains(record.id),
                record.lifecycle == .joining || peers[index].isStopping || peers.isRelayed(index)
            {
                prober.forget(record.id)
            } else if peers[index].isControlConnected || record.isLiving {
                members.insert(record.id, at: record.isLiving ? 0 : members.count)
            }
        }
        let (suspects, reporters) = (board.suspects, board.loneReporters)
        prober.choose(suspects: suspects, reporters: reporters, quarantined: quarantined, among: members, now: now)
    }

    /// Sends the direct and the indirect probes that are due.
    mutating func sendProbes(_ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        let now = call.now.instant
        for node in prober.advance(to: now) {
            guard node != cluster.log.id, let peer = cluster.peers.connectedNumber(of: node),
                let probe = prober.probe(node, now: now)
            else { continue }
            call.turn.send(.healthProbe(probe), to: peer)
        }
        guard removals.nextDeadline <= now else { return }
        let actions = removals.advance(to: now) {
            (cluster.peers[$0].nodeGeneration.node, cluster.peers.helpers(about: $0))
        }
        for action in actions { carryOut(action, cluster, &call) }
    }

    /// Answers a probe, or takes an echo.
    mutating func receive(
        _ probe: HealthProbe,
        from peer: PeerNumber,
        link: UInt32?,
        runningTime: Instant,
        _ cluster: borrowing ClusterState,
        _ call: inout ControlCall
    ) {
        let (now, node) = (call.now.instant, cluster.peers[peer].nodeGeneration.node)
        guard probe.isEcho else {
            var echo = prober.echo(probe, now: now)
            if let suspect = probe.suspect {
                let silence = self.probe(suspect, cluster.peers, runningTime: runningTime, &call.turn)
                (echo.suspect, echo.silentMilliseconds) = (suspect, silence)
            }
            // The echo takes the probe's connection, so that it is lost only together with that.
            let target = link.map { Turn.Target.link($0) } ?? .peer(peer)
            return call.turn.send(to: target) { ControlMessage.healthProbe(echo).append(to: &$0) }
        }
        suspects.noteEcho(from: node)
        guard probe.number < IndirectProbes.firstNumber else {
            if let action = removals.receive(probe, now: now) { carryOut(action, cluster, &call) }
            return
        }
        let isResyncing =
            !cluster.quarantinedNodes.contains(node)
            && cluster.peers.contains { !$0.isGone && $0.downSince == nil && $0.report.moving > 0 }
        prober.receive(probe, from: node, isResyncing: isResyncing, now: now)
    }

    /// Probes a member for another one. Returns for how long it has been silent.
    private mutating func probe(
        _ suspect: NodeID,
        _ peers: PeerTable,
        runningTime: Instant,
        _ turn: inout Turn
    ) -> UInt16 {
        guard suspect != peers.own.nodeGeneration.node else { return 0 }
        guard let peer = peers.connectedNumber(of: suspect) else { return .max }
        let (silence, probe) = suspects.ask(about: suspect, now: runningTime)
        if let probe { turn.send(.healthProbe(probe), to: peer) }
        return silence
    }

    private func carryOut(_ action: IndirectProbes.Action, _ cluster: borrowing ClusterState, _ call: inout ControlCall)
    {
        switch action {
        case .send(let probe, let helper): call.turn.send(.healthProbe(probe), to: helper)
        // A quarantined node is known to be at fault.
        case .confirm(let peer, let end):
            if !cluster.isQuarantined { call.send(.mayRemoveReplicas(on: peer, until: end)) }
        }
    }

    // MARK: - Quarantines

    func sickMembers(_ cluster: borrowing ClusterState, now: Instant) -> [SickMember] {
        cluster.quarantinedNodes.isEmpty && board.isEmpty ? [] : survey(cluster, now).sickMembers
    }

    /// The sick members and the broken links, as operators are told of them.
    func impairments(_ cluster: borrowing ClusterState, now: Instant) -> [Impairment] {
        sickMembers(cluster, now: now).map { Impairment($0) }
            + Impairment.relayed(cluster.relayedLinks, gateways: cluster.relayedGateways)
    }

    /// Why another member's sickness rules out its drain. That member may not know of it.
    func drainRefusal(of index: Int, _ cluster: borrowing ClusterState, now: Instant) -> AdminRefusal? {
        guard cluster.configuration.rules.refusesStuckDrains, cluster.peers[index].record?.isLiving == true else {
            return nil
        }
        return sickMembers(cluster, now: now).first { $0.id == cluster.peers[index].nodeGeneration.node }?.drainRefusal
    }

    private func survey(_ cluster: borrowing ClusterState, _ now: Instant) -> QuarantineSurvey {
        QuarantineSurvey(
            members: cluster.presentMembers,
            peers: cluster.peers,
            board: board,
            judge: judge,
            recentVoters: recentVoters,
            ring: cluster.ring,
            table: cluster.log.table,
            voters: cluster.log.appliedVoters,
            replicas: cluster.replicas,
            configuration: cluster.configuration,
            now: now
        )
    }

    /// Decides which quarantines begin, change or end. Only a settled leader does.
    mutating func judgeQuarantines(_ cluster: borrowing ClusterState, now: Instant) -> [Action] {
        if cluster.localLog.isBeingReplaced { return [] }
        guard cluster.log.raft.isSettledLeader else {
            judge.standBy()
            return []
        }
        let rules = cluster.configuration.rules
        let sick = sickMembers(cluster, now: now)
        // A quarantined node that has left the cluster is not among them.
        let spared = sick.filter { $0.obstacle == nil }.map(\.id)
        if cluster.isQuarantined, spared.contains(cluster.log.id), rules.quarantinedNodesDoNotLead {
            return [.handOffLead(avoiding: sick.map(\.id))]
        }
        var actions: [QuarantineJudge.Action?] = []
        for node in cluster.quarantinedNodes {
            var facts = self.facts(about: node, in: cluster.log.table, now: now)
            facts.passes = survey(cluster, now).passes(node)
            facts.hasObstacle = !spared.contains(node)
            let delay = cluster.configuration.changeable.rereplicationDelayMilliseconds
            if judge[node]?.isDueToLeaveRing(delay: delay, now: now) == true {
                let members = survey(cluster, now).ringMembers(without: node)
                let next = self.ring(of: members, replicas: cluster.replicas)
                facts.fits = RoomEstimate.hasRoom(for: next, cluster.presentMembers, cluster.peers)
            }
            actions.append(judge.review(node, facts, rules: rules, now: now))
        }
        for member in sick where !member.isQuarantined && rules.quarantinesSickNodes {
            let hasObstacle = member.obstacle != nil
            actions.append(judge.judge(member.id, member.evidence, hasObstacle: hasObstacle, now: now))
        }
        return actions.compactMap { $0.map(Action.judged) }
    }

    /// What the log and the probes show about a quarantined node. Its slices are counted only if the table has changed.
    private mutating func facts(about node: NodeID, in table: SliceTable, now: Instant) -> QuarantineCase.Facts {
        if counted.digest != table.digest { counted = (table.digest, [:]) }
        let slices = counted.slices[node] ?? table.quarantinedSlices(of: node)
        counted.slices[node] = slices
        return QuarantineCase.Facts(
            slices: slices,
            canServe: prober.isAnswering(node, now: now) && table.activeGenerations.contains { $0.node == node }
        )
    }

    /// A ring takes milliseconds to build, so this keeps one for each quarantine.
    private mutating func ring(of members: [RingMember], replicas: Int) -> Ring {
        if let known = rings.first(where: { $0.members == members && $0.replicas == replicas }) { return known }
        let ring = Ring(members: members, replicas: replicas)
        rings = rings.suffix(Quarantine.activeMax - 1) + [ring]
        return ring
    }

    /// Takes the log's quarantines and fences. The caller passes `judge.nodes` on to the `PeerTable`.
    mutating func followLog(_ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        let (table, wasQuarantined) = (cluster.log.table, judge.nodes.contains(cluster.log.id))
        let (ended, begun) = judge.follow(table.quarantines, now: call.now.instant)
        for node in ended { call.effects.append(.log(.quarantineEnded(name: cluster.name(of: node)))) }
        for new in begun { call.effects.append(.log(.quarantined(name: cluster.name(of: new.node), new.evidence))) }
        let isQuarantined = judge.nodes.contains(cluster.log.id)
        if isQuarantined != wasQuarantined { call.send(.quarantine(isQuarantined)) }
        let planned = table.unfinishedEnds.filter {
            cluster.peers.number(of: $0).map { cluster.peers[$0].isStopping } ?? false
        }
        prober.follow(
            fenced: table.unfinishedEnds,
            isExpected: { planned.contains($0) || table.isQuarantined($0.node) },
            now: call.now.instant
        )
    }
}
