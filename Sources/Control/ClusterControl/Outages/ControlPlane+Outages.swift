import CacheNode
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

// Feeds `OutageReview` and carries out its actions.

extension ControlPlane {
    /// The failed writes of this process and of the gateways that report to it, since its start.
    package mutating func note(refusedWrites: UInt64) { recovery.review.note(refusedWrites: refusedWrites) }

    var reviewView: OutageReview.View { OutageReview.View(log, profiles.settings, now: clock.now) }

    mutating func advanceReview(_ call: inout ControlCall) {
        guard !recovery.review.isIdle(now: call.now.instant), !localLog.isBeingReplaced else { return }
        let (view, voters, memory) = (reviewView, log.raft.newestVoters, recovery.memory)
        let action = recovery.review.advance(view, isQuorum: voters.isQuorum) { [membership] answers in
            MemoryLoss(memory, own: membership.ownRecord, records: membership.members, answers: answers)
        }
        switch action {
        case nil: refreshLease(&call)
        case .propose(let outage): withLog(&call) { $0.propose([.outage(outage)], now: $1, effects: &$2) }
        case .ask(let all):
            for node in all ? log.members.map(\.nodeGeneration.node) : log.appliedVoters.all {
                guard let peer = peers.connectedNumber(of: node) else { continue }
                call.turn.send(.outageQuery(askedAt: call.now.instant), to: peer)
            }
        }
    }
}

extension OutageReview.View {
    fileprivate init(_ log: borrowing ClusterLog, _ settings: ClusterSettings, now: Now) {
        (own, branch, history) = (log.id, log.table.branches.branchID, log.table.outages)
        (isVoter, isLeader, isLarge) = (log.isVoter, log.raft.isSettledLeader, log.pace.isLarge)
        (self.settings, self.now) = (settings, now)
    }
}
