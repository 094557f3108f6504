import CacheNode
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

extension ClusterState {
    /// Asks the voters, or all members, when they last knew of service.
    func sendOutageQuery(toAll: Bool, now: Instant, _ turn: inout Turn) {
        for node in toAll ? log.members.map(\.nodeGeneration.node) : log.appliedVoters.all {
            if let peer = peers.connectedNumber(of: node) { turn.send(.outageQuery(askedAt: now), to: peer) }
        }
    }
}

extension OutageReview.View {
    init(_ cluster: borrowing ClusterState) {
        var settings = cluster.profiles.settings
        settings.sessions = cluster.sessions
        self.init(cluster.log, settings, now: cluster.clock.now)
        if case .seeking(let seeking) = cluster.membership.phase, case .idInUse = seeking.delay { isIDInUse = true }
    }

    private init(_ log: borrowing ClusterLog, _ settings: ClusterSettings, now: Now) {
        (own, branch, history) = (log.id, log.table.branches.branchID, log.table.outages)
        (isVoter, isLeader, isLarge) = (log.isVoter, log.raft.isSettledLeader, log.pace.isLarge)
        (self.settings, self.now) = (settings, now)
    }
}
