import ClusterCore
import ClusterLog
import Membership

/// Decides whether an operator may forget a member or force a bootstrap. It changes nothing, so dry runs use it too.
enum AdminChecks {
    static func outcomeOfForgetting(
        _ name: String,
        _ cluster: borrowing ClusterState,
        _ health: HealthWatch,
        now: Now
    ) -> OrderOutcome {
        guard cluster.membership.isJoined else {
            return .refused(.notInCluster)
        }
        guard let index = cluster.peers.member(called: name), let record = cluster.peers[index].record else {
            return .unknownNode
        }
        if index == PeerTable.ownIndex {
            return .refused(.forgetSelf(name: record.name))
        }
        guard cluster.leaseUntil > now.instant else {
            return .refused(.forgetWithoutQuorum(ownName: cluster.membership.ownRecord.name))
        }
        guard record.isLiving else { return .accepted }
        return .refused(
            health.drainRefusal(of: index, cluster, now: now.instant)
                ?? .forgetLiving(name: record.name, record.liveness)
        )
    }

    static func outcomeOfForming(_ cluster: borrowing ClusterState, now: Now) -> OrderOutcome {
        switch cluster.membership.phase {
        case .joined:
            if let text = cluster.log.unreadable { return .refused(.logUnreadable(text)) }
            if let member = cluster.log.membersWithQuorum(now: now.instant).first {
                return .refused(
                    .clusterReachable(member: cluster.name(of: member), ownName: cluster.membership.ownRecord.name)
                )
            }
            let isStarting = cluster.log.appliedIndex == 0 && !cluster.log.isSurveying(now.instant)
            guard cluster.leaseUntil <= now.instant, !isStarting, !cluster.localLog.isBeingReplaced else {
                return .refused(.alreadyInCluster(ownName: cluster.membership.ownRecord.name))
            }
            return .accepted
        case .ended: return .refused(.bootstrapWhileStopping)
        case .seeking: break
        }
        guard cluster.membership.mayFormWithoutMajority(now: now.instant) else {
            return .refused(.clusterReachable(member: nil, ownName: cluster.membership.ownRecord.name))
        }
        return .accepted
    }
}
