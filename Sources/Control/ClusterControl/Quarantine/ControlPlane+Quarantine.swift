import CacheNode
package import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

// Begins, follows and ends quarantines; see `HealthWatch`.
extension ControlPlane {
    package var quarantinedNodes: [NodeID] { peers.health.judge.nodes }

    var isQuarantined: Bool { quarantinedNodes.contains(log.id) }

    package func sickMembers(now: Instant) -> [SickMember] {
        quarantinedNodes.isEmpty && peers.health.board.isEmpty ? [] : survey(now).sickMembers
    }

    private func survey(_ now: Instant) -> QuarantineSurvey {
        QuarantineSurvey(
            members: presentMembers,
            peers: peers,
            ring: ring,
            table: log.table,
            voters: log.appliedVoters,
            replicas: replicas,
            configuration: configuration,
            now: now
        )
    }

    /// The leader's part.
    mutating func judgeQuarantine(_ call: inout ControlCall) {
        guard log.raft.isSettledLeader else { return peers.health.judge.standBy() }
        let (now, rules) = (call.now.instant, configuration.rules)
        let sick = sickMembers(now: now)
        // A quarantined node that has left the cluster is not among them.
        let spared = sick.filter { $0.obstacle == nil }.map(\.id)
        if isQuarantined, spared.contains(log.id), rules.quarantinedNodesDoNotLead {
            return withLog(&call) { $0.handOffLead(avoiding: sick.map(\.id), now: $1, effects: &$2) }
        }
        var actions: [QuarantineJudge.Action?] = []
        for node in quarantinedNodes {
            var facts = peers.health.facts(
                about: node,
                in: localLog.log.table,
                voters: localLog.log.appliedVoters.current,
                now: now
            )
            facts.hasObstacle = !spared.contains(node)
            let delay = configuration.changeable.rereplicationDelayMilliseconds
            if peers.health.judge[node]?.isDueToLeaveRing(delay: delay, now: now) == true {
                let (members, replicas) = (survey(now).ringMembers(without: node), replicas)
                let next = peers.health.ring(of: members, replicas: replicas)
                facts.fits = survey(now).hasRoom(for: next)
            }
            actions.append(peers.health.judge.review(node, facts, rules: rules, now: now))
        }
        for member in sick where !member.isQuarantined && rules.quarantinesSickNodes {
            let hasObstacle = member.obstacle != nil
            actions.append(peers.health.judge.judge(member.id, member.evidence, hasObstacle: hasObstacle, now: now))
        }
        for case let action? in actions {
            switch action {
            case .record(let new): withLog(&call) { $0.propose([.quarantine(new)], now: $1, effects: &$2) }
            case .fence(let node, let abandons):
                withLog(&call) { $0.fenceQuarantined(node, abandonsLastCopies: abandons, now: $1, effects: &$2) }
            }
        }
    }

    /// Takes the log's quarantines and fences. The caller tells the shards and the workers about the other members.
    mutating func followQuarantine(_ call: inout ControlCall) {
        let (table, wasQuarantined) = (log.table, isQuarantined)
        let (ended, begun) = peers.health.judge.follow(table.quarantines, now: call.now.instant)
        for node in ended { call.effects.append(.log(.quarantineEnded(name: name(of: node)))) }
        for new in begun { call.effects.append(.log(.quarantined(name: name(of: new.node), new.evidence))) }
        if isQuarantined != wasQuarantined { call.send(.quarantine(isQuarantined)) }
        let planned = table.unfinishedEnds.filter { peers.number(of: $0).map { peers[$0].isStopping } ?? false }
        peers.health.prober.follow(
            fenced: table.unfinishedEnds,
            isExpected: { planned.contains($0) || table.isQuarantined($0.node) },
            now: call.now.instant
        )
    }
}
