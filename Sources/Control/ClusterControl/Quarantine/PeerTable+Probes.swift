import ClusterCore
import Membership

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
}
