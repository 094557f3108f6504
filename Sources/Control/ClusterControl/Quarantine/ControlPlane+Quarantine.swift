import CacheNode
package import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

/// A member that runs, but is far worse than the others.
package struct SickMember: Hashable, Sendable {
    package var id: NodeID
    package var name: String
    package var evidence: SickEvidence
    package var isQuarantined: Bool
    /// Why it cannot be quarantined.
    package var obstacle: String?
    /// For how long its probes must pass before its quarantine ends.
    package var probationMilliseconds: UInt64
}

// Begins, follows and ends a quarantine; see `HealthWatch`.
extension ControlPlane {
    package var quarantinedNode: NodeID? { peers.health.judge.node }

    var isQuarantined: Bool { quarantinedNode == log.id }

    package func sickMembers(now: Instant) -> [SickMember] {
        guard quarantinedNode != nil || !peers.health.board.isEmpty else { return [] }
        var sick: [SickMember] = []
        for (_, record) in presentMembers where !record.isWitness {
            let isQuarantined = record.id == quarantinedNode
            guard isQuarantined || record.isLiving,
                let evidence = isQuarantined
                    ? peers.health.judge.latest?.evidence
                    : peers.health.board.evidence(against: record.id, voters: log.appliedVoters.current)
            else { continue }
            sick.append(
                SickMember(
                    id: record.id,
                    name: record.name,
                    evidence: evidence,
                    isQuarantined: isQuarantined,
                    probationMilliseconds: peers.health.judge.probationMilliseconds
                )
            )
        }
        for index in sick.indices {
            let isOneOfSeveral = sick.count > 1 && configuration.rules.comparesSickNodes
            sick[index].obstacle =
                isOneOfSeveral ? "another node is sick too" : quarantineObstacle(for: sick[index].id, now)
        }
        return sick
    }

    /// Why the cluster cannot do without a node; nil if it can.
    private func quarantineObstacle(for node: NodeID, _ now: Instant) -> String? {
        guard configuration.changeable.quarantines else { return "cluster.quarantine is false" }
        guard configuration.rules.quarantineNeedsTolerance else { return nil }
        guard replicas > 0 else { return "the cluster has no replicas" }
        guard hasThreeVoters else { return "the cluster has fewer than three voters" }
        var (healthy, failed) = (0, 0)
        for (index, record) in presentMembers {
            let peer = peers[index]
            if record.id == node {
                let downFor = now.milliseconds(since: peer.downSince ?? now)
                if downFor > configuration.changeable.rereplicationDelayMilliseconds { return "it is down" }
            } else if ring.contains(record.id) {
                let works = record.isLiving && !peer.isStopping && log.table.slot(of: peer.nodeGeneration) != nil
                // A node that joins during a quarantine adds tolerance. Before one, it may lack what the sick node has.
                if works, record.lifecycle == .up || node == quarantinedNode { healthy += 1 } else { failed += 1 }
            } else if !record.isLiving, log.appliedVoters.contains(record.id) {
                // No member could take its vote.
                failed += 1
            }
        }
        return failed < replicas && healthy > 0 ? nil : "another failure has used up the failure tolerance"
    }

    /// The leader's part.
    mutating func judgeQuarantine(_ call: inout ControlCall) {
        guard log.raft.isSettledLeader, clusterVersion >= .fourth else { return peers.health.judge.standBy() }
        let (now, rules) = (call.now.instant, configuration.rules)
        let sick = sickMembers(now: now)
        var action: QuarantineJudge.Action?
        if let node = quarantinedNode {
            // The quarantined node may have left the cluster.
            let hasObstacle = !sick.contains { $0.isQuarantined && $0.obstacle == nil }
            if isQuarantined, !hasObstacle, rules.quarantinedNodesDoNotLead {
                return withLog(&call) { $0.handOffLead(now: $1, effects: &$2) }
            }
            let passes = peers.health.board.passes(node, voters: log.appliedVoters.current)
            let canServe =
                peers.health.prober.isAnswering(node, now: now)
                && log.table.activeGenerations.contains { $0.node == node }
            let slices = peers.health.quarantinedSlices(in: localLog.log.table)
            action = peers.health.judge.review(
                slices,
                passes: passes,
                canServe: canServe,
                hasObstacle: hasObstacle,
                rules: rules,
                now: now
            )
        } else if let member = sick.first, rules.quarantinesSickNodes {
            action = peers.health.judge.judge(member.id, member.evidence, hasObstacle: member.obstacle != nil, now: now)
        }
        switch action {
        case nil: break
        case .record(let quarantine): withLog(&call) { $0.propose([.quarantine(quarantine)], now: $1, effects: &$2) }
        case .fence(let abandons):
            withLog(&call) { $0.fenceQuarantined(abandonsLastCopies: abandons, now: $1, effects: &$2) }
        }
    }

    /// Takes the log's quarantine. The caller tells the shards and the workers about the other members.
    mutating func followQuarantine(_ call: inout ControlCall) {
        let (new, oldNode, wasQuarantined) = (log.table.quarantine, quarantinedNode, isQuarantined)
        guard new != peers.health.judge.latest else { return }
        peers.health.judge.follow(new, now: call.now.instant)
        guard oldNode != quarantinedNode else { return }
        if let oldNode { call.effects.append(.log(.quarantineEnded(name: name(of: oldNode)))) }
        if let new, new.isActive { call.effects.append(.log(.quarantined(name: name(of: new.node), new.evidence))) }
        if isQuarantined != wasQuarantined { call.send(.quarantine(isQuarantined)) }
    }
}
