import CacheNode
import ClusterCore
import ClusterLog
import HashRing
import Membership
import PeerProtocol
import Raft
import SliceTable

// Follows the members: their list, their health, the desired placement, and the topology that the workers get.

extension ControlPlane {
    /// Updates the peer numbers, the ring and the log after a change of the member list.
    mutating func refreshMembers(_ call: inout ControlCall) {
        let members = membership.members
        recovery.noteChangeOfMembers()
        for loss in cluster.peers.follow(members, cluster.membership, now: call.now.instant) {
            if drains.lose(loss.peer, cluster) { events.note(drains.takeEvents(), cluster, &call) }
            guard loss.isRetired else { continue }
            health.forgetDisk(of: peers[loss.peer].nodeGeneration.node)
            call.send(.forget(loss.peer))
            keys.forget(loss.peer)
        }
        withMembership(&call) { $0.noteThreeMembers(now: $1, effects: &$2) }
        cluster.peers.noteChange(now: call.now.instant)
        tickSoon(call.now.instant)
        replication.sendStatuses(cluster, &call)
        refreshRing(&call)
        refreshLogMembers(&call)
        publisher.invalidate()
        // The clone of a pair's only voter needs no other node to serve, so it must call the original.
        let remembered = members.filter { $0.id != log.id || members.count == 2 }.map(\.cluster)
        call.effects.append(.remember(sawThree: membership.ownRecord.sawThree, peers: remembered))
    }

    func ringSelection(now: Instant) -> RingSelection {
        RingSelection(judge: health.judge, isLeaving: lifecycle.isDeparting && !lifecycle.keepsLastCopies, now: now)
    }

    mutating func refreshRing(_ call: inout ControlCall) {
        let (pauseEvent, change) = cluster.refreshRing(ringSelection(now: call.now.instant), recovery.memory)
        if let pauseEvent { events.note(pauseEvent, cluster, &call) }
        switch change {
        case .none: return
        case .renumbered: useRing(&call)
        case .remade: useNewRing(&call)
        case .ordered(let order): call.effects.append(.buildRing(order))
        }
    }

    /// The leader ends the re-replication delay of the members that newcomers have replaced.
    mutating func publishReplacements(_ call: inout ControlCall) {
        guard log.raft.isSettledLeader else { return }
        for pair in cluster.ring.replacements.pairs where membership.record(of: pair.crashed)?.isReplaced == false {
            let (crashed, newcomer) = (cluster.name(of: pair.crashed), cluster.name(of: pair.newcomer))
            call.effects.append(.log(.replaced(name: crashed, by: newcomer)))
            withMembership(&call) { $0.markReplaced(pair.crashed, now: $1, effects: &$2) }
        }
    }

    /// Takes the result of `buildRing`.
    package mutating func ringBuilt(_ result: RingOrder.Result, _ call: inout ControlCall) {
        cluster.ring.finish(result)
        useNewRing(&call)
        tickSoon(call.now.instant)
    }

    private mutating func useNewRing(_ call: inout ControlCall) {
        useRing(&call)
        call.effects.append(.log(.ringChanged(hash: cluster.ring.hash, members: cluster.ring.members.count)))
    }

    /// Publishes a changed ring to the workers at once, and checks every slice again.
    private mutating func useRing(_ call: inout ControlCall) {
        cluster.peers.noteChange(now: call.now.instant)
        publisher.invalidate(dueAt: call.now.instant)
        publishIfDue(&call)
        refreshLogMembers(&call)
        call.send(.ring(topology))
    }

    mutating func publishIfDue(_ call: inout ControlCall) {
        publisher.publishIfDue(cluster, isDeparting: lifecycle.isDeparting, &call)
    }

    mutating func advanceHealth(_ call: inout ControlCall) {
        let now = call.now.instant
        guard health.nextDeadline <= now || replication.summary.disk != DiskEvidence() else { return }
        if health.review(cluster, disk: replication.summary.disk, &call) {
            for action in health.judgeQuarantines(cluster, now: now) { withLog(&call, action.apply) }
            if drains.isAnyRunning { drains.block(health.sickMembers(cluster, now: now)) }
        }
        health.sendProbes(cluster, &call)
    }
}
