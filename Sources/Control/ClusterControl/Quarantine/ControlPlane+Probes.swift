import CacheNode
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

// Gathers the evidence about sick nodes; see `HealthWatch`.
extension ControlPlane {
    /// With fewer voters, nobody can tell which of two nodes is the sick one.
    var hasThreeVoters: Bool { log.appliedVoters.current.count >= 3 }

    mutating func suspect(_ peer: PeerNumber, now: Instant) {
        guard hasThreeVoters, let index = peers.index(ofOther: peer), !peers[index].isGone else {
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
            peers.chooseProbeTargets(mayProbe: log.isVoter, now: now)
            reportHealth(&call)
            if !localLog.isBeingReplaced { judgeQuarantine(&call) }
            if drains.isAnyRunning { drains.block(sickMembers(now: now)) }
        }
        for node in peers.health.prober.advance(to: now) { sendHealthProbe(to: node, &call) }
        for action in peers.advanceIndirectProbes(to: now) { carryOut(action, &call) }
    }

    private mutating func reportHealth(_ call: inout ControlCall) {
        let (now, own) = (call.now.instant, log.id)
        let findings = peers.health.prober.findings(
            quarantined: quarantinedNodes,
            memberCount: log.members.count,
            rules: configuration.rules,
            now: now
        )
        let disk = replication.summary.disk
        guard let report = peers.health.board.report(of: own, findings: findings, disk: disk, now: now) else { return }
        // The others need it only for their status.
        let isForAll = !log.pace.isLarge || findings.contains { $0.evidence != nil }
        for node in isForAll ? membership.members.map(\.id) : log.appliedVoters.all where node != own {
            if let peer = peers.connectedNumber(of: node) { call.turn.send(.health(report), to: peer) }
        }
    }

    private mutating func sendHealthProbe(to node: NodeID, _ call: inout ControlCall) {
        guard node != log.id, let peer = peers.connectedNumber(of: node),
            let probe = peers.health.prober.probe(node, now: call.now.instant)
        else { return }
        call.turn.send(.healthProbe(probe), to: peer)
    }

    mutating func receive(_ probe: HealthProbe, from peer: PeerNumber, link: UInt32?, _ call: inout ControlCall) {
        let (now, node) = (call.now.instant, peers[peer].nodeGeneration.node)
        guard probe.isEcho else {
            var echo = peers.health.prober.echo(probe, now: now)
            if let suspect = probe.suspect {
                let silence = peers.probe(suspect, runningTime: pauses.runningTime, &call.turn)
                (echo.suspect, echo.silentMilliseconds) = (suspect, silence)
            }
            // On the same connection, so that the echo is lost only together with that.
            let target = link.map { Turn.Target.link($0) } ?? .peer(peer)
            return call.turn.send(to: target) { ControlMessage.healthProbe(echo).append(to: &$0) }
        }
        peers.health.suspects.noteEcho(from: node)
        guard probe.number < IndirectProbes.firstNumber else {
            if let action = peers.health.removals.receive(probe, now: now) { carryOut(action, &call) }
            return
        }
        let isResyncing =
            !quarantinedNodes.contains(node)
            && peers.contains { !$0.isGone && $0.downSince == nil && $0.report.moving > 0 }
        peers.health.prober.receive(probe, from: node, isResyncing: isResyncing, now: now)
    }

    private func carryOut(_ action: IndirectProbes.Action, _ call: inout ControlCall) {
        switch action {
        case .send(let probe, let helper): call.turn.send(.healthProbe(probe), to: helper)
        // A quarantined node is known to be at fault.
        case .confirm(let peer, let end): if !isQuarantined { call.send(.mayRemoveReplicas(on: peer, until: end)) }
        }
    }
}
