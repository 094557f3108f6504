import CacheNode
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

// Gathers the evidence about sick nodes; see `HealthWatch`.
extension ControlPlane {
    private var supportsQuarantine: Bool { clusterVersion >= .fourth }

    /// With fewer voters, nobody can tell which of two nodes is the sick one.
    var hasThreeVoters: Bool { log.appliedVoters.current.count >= 3 }

    mutating func suspect(_ peer: PeerNumber, now: Instant) {
        guard supportsQuarantine, hasThreeVoters, let index = peers.index(ofOther: peer), !peers[index].isGone else {
            return
        }
        let node = peers[index].nodeGeneration.node
        peers.health.board.noteLate(node, now: now)
    }

    mutating func advanceHealth(_ call: inout ControlCall) {
        let now = call.now.instant
        guard peers.health.nextDeadline <= now || replication.summary.disk != DiskEvidence() else { return }
        if peers.health.beginReview(now: now) {
            peers.health.recentVoters.note(localLog.log.appliedVoters.current, now: now)
            peers.chooseProbeTargets(mayProbe: supportsQuarantine && log.isVoter, now: now)
            reportHealth(&call)
            if !localLog.isBeingReplaced { judgeQuarantine(&call) }
            advanceHeldDrops(&call)
            if drains.isAnyRunning { drains.block(sickMembers(now: now)) }
        }
        for node in peers.health.prober.advance(to: now) { sendHealthProbe(to: node, &call) }
    }

    private mutating func reportHealth(_ call: inout ControlCall) {
        let (now, own) = (call.now.instant, log.id)
        let findings = peers.health.prober.findings(
            quarantined: quarantinedNodes,
            memberCount: log.members.count,
            version: clusterVersion,
            rules: configuration.rules,
            now: now
        )
        let disk = supportsQuarantine ? replication.summary.disk : DiskEvidence()
        guard let report = peers.health.board.report(of: own, findings: findings, disk: disk, now: now),
            supportsQuarantine
        else { return }
        // The others need it only for their status.
        let isForAll = !log.pace.isLarge || findings.contains { $0.evidence != nil }
        for node in isForAll ? membership.members.map(\.id) : log.appliedVoters.all where node != own {
            if let peer = peers.connectedNumber(of: node) { call.turn.send(.health(report), to: peer) }
        }
    }

    private mutating func sendHealthProbe(to node: NodeID, needsFullSize: Bool = false, _ call: inout ControlCall) {
        guard node != log.id, let peer = peers.connectedNumber(of: node),
            let probe = peers.health.prober.probe(node, needsFullSize: needsFullSize, now: call.now.instant)
        else { return }
        call.turn.send(.healthProbe(probe), to: peer)
    }

    mutating func receive(_ probe: HealthProbe, from peer: PeerNumber, link: UInt32?, _ call: inout ControlCall) {
        let (now, node) = (call.now.instant, peers[peer].nodeGeneration.node)
        guard probe.isEcho else {
            // On the same connection, so that the echo is lost only together with that.
            let echo = ControlMessage.healthProbe(peers.health.prober.echo(probe, now: now))
            return call.turn.send(to: link.map { Turn.Target.link($0) } ?? .peer(peer)) { echo.append(to: &$0) }
        }
        let isResyncing =
            !quarantinedNodes.contains(node)
            && peers.contains { !$0.isGone && $0.downSince == nil && $0.report.moving > 0 }
        peers.health.prober.receive(probe, from: node, isResyncing: isResyncing, now: now)
        if probe.isFullSize { peers.health.noteFullSizeEcho(now: now) }
        advanceHeldDrops(&call)
    }

    // MARK: - Late replicas

    /// Proposes the removal of a late replica once a full-size probe has shown that this node reaches another. A sick
    /// primary would otherwise make itself the last copy of its slices. Every member echoes probes, whatever the cluster
    /// version (`ClusterVersion.oldestMember`).
    mutating func proposeDrop(_ proposal: ServingState.Proposal, of slice: Int, _ call: inout ControlCall) {
        let drop = HealthWatch.HeldDrop(proposal: proposal, slice: slice, logNumber: localLog.number)
        peers.health.hold(drop)
        if peers.health.heldDrops.count == 1 { advanceHeldDrops(&call) }
    }

    private mutating func advanceHeldDrops(_ call: inout ControlCall) {
        guard !peers.health.heldDrops.isEmpty else { return }
        let now = call.now.instant
        if hasThreeVoters, configuration.rules.sickPrimariesKeepReplicas, !log.table.hasEnded(log.nodeGeneration) {
            if isQuarantined { return }
            // The fault began at least a write deadline ago. The voters of a large cluster could not take so many probes.
            let age = configuration.replication.writeDeadlineMilliseconds * (log.pace.isLarge ? 10 : 1)
            guard peers.health.hasFullSizeEcho(withinMilliseconds: age, now: now) else {
                for voter in log.appliedVoters.all { sendHealthProbe(to: voter, needsFullSize: true, &call) }
                return
            }
        }
        for drop in peers.health.takeHeldDrops() where drop.logNumber == localLog.number {
            localLog.note(drop.proposal, of: drop.slice, now: now)
        }
    }
}
