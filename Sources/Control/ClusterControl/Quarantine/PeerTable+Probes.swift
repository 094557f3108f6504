import CacheNode
import ClusterCore
import Membership
import PeerProtocol

extension PeerTable {
    /// Tells the prober which members can be probed, and which are suspected.
    mutating func chooseProbeTargets(mayProbe: Bool, now: Instant) {
        let quarantined = health.judge.nodes
        var members: [NodeID] = []
        for index in others where mayProbe && !self[index].isGone {
            guard let record = self[index].record, !record.isTombstone else { continue }
            if !quarantined.contains(record.id),
                record.lifecycle == .joining || self[index].isStopping || isRelayed(index)
            {
                health.prober.forget(record.id)
            } else if self[index].isControlConnected || record.isLiving {
                members.insert(record.id, at: record.isLiving ? 0 : members.count)
            }
        }
        let suspects = health.board.suspects
        health.prober.choose(suspects: suspects, quarantined: quarantined, among: members, now: now)
    }

    mutating func advanceIndirectProbes(to now: Instant) -> [IndirectProbes.Action] {
        guard health.removals.nextDeadline <= now else { return [] }
        var removals = health.removals
        defer { health.removals = removals }
        return removals.advance(to: now) { (self[$0].nodeGeneration.node, helpers(about: $0)) }
    }

    /// The members to ask about a suspect. Without any, the suspect's own echoes can still show that this node is sound.
    private func helpers(about suspect: PeerNumber) -> [PeerNumber] {
        let connected = others.filter { self[$0].isControlConnected && !self[$0].isGone }
        let id = self[suspect].nodeGeneration.node
        let helpers = connected.filter { self[$0].nodeGeneration.node != id && self[$0].record?.isLiving == true }
        // Each node prefers other helpers, so that the questions about a dead member are spread over a large cluster.
        func rank(_ index: Int) -> UInt64 { self[index].nodeGeneration.node.low ^ own.nodeGeneration.node.low }
        return (helpers.isEmpty ? connected : helpers).sorted { rank($0) < rank($1) }.map { PeerNumber(UInt32($0)) }
    }

    /// Probes a member for another one. Returns for how long it has been silent.
    mutating func probe(_ suspect: NodeID, runningTime: Instant, _ turn: inout Turn) -> UInt16 {
        guard suspect != own.nodeGeneration.node else { return 0 }
        guard let peer = connectedNumber(of: suspect) else { return .max }
        let (silence, probe) = health.suspects.ask(about: suspect, now: runningTime)
        if let probe { turn.send(.healthProbe(probe), to: peer) }
        return silence
    }
}
