import CacheNode
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft

// This node's drain, and the reports of the drains of others (`DrainLedger`).

extension ControlPlane {
    mutating func startDrain(isForced: Bool, by caller: String, _ call: inout ControlCall) -> OrderOutcome {
        if drains.isRunning { return .accepted }
        let members = memberViews(call.now)
        guard !lifecycle.isStopping, let own = members.first(where: \.isOwn) else {
            return .refused(.drainWhileStopping)
        }
        if let refusal = DrainPlan.refusal(of: own, among: members, replicas: replicas, isForced: isForced) {
            return .refused(refusal)
        }
        let stamp = DrainStamp(
            number: UInt32(drawRandom() >> 32),
            unixMilliseconds: clock.wall.unixMilliseconds,
            by: caller
        )
        let slices = replication.summary.census.engaged
        let task = DrainTask(node: own.record.name, stamp: stamp, total: slices, left: slices)
        drains.begin(task, bytes: own.report.storedBytes, now: call.now.instant)
        withMembership(&call) { $0.setLifecycle(.draining, now: $1, effects: &$2) }
        announceDrain(.drainStarted(slices: slices), &call)
        return .accepted
    }

    /// Why another member's sickness rules out its drain. That member may not know of it.
    func drainRefusal(of index: Int, now: Instant) -> AdminRefusal? {
        guard configuration.rules.refusesStuckDrains, peers[index].record?.isLiving == true else { return nil }
        return sickMembers(now: now).first { $0.id == peers[index].nodeGeneration.node }?.drainRefusal
    }

    mutating func cancelDrain(_ call: inout ControlCall) -> OrderOutcome {
        guard drains.isRunning, !lifecycle.isStopping else { return .refused(.notDraining) }
        drains.end(.cancelled)
        withMembership(&call) { $0.setLifecycle(.up, now: $1, effects: &$2) }
        announceDrain(.drainCancelled, &call)
        return .accepted
    }

    /// Announces the start or end of this node's drain before the reply is sent, so that the requester knows the task.
    private mutating func announceDrain(_ event: ControlEvent, _ call: inout ControlCall) {
        call.effects.append(.log(event))
        noteDrains(&call)
        tellNews(&call.turn)
    }

    /// Keeps events of the drains that have begun or ended.
    mutating func noteDrains(_ call: inout ControlCall) {
        for task in drains.takeNews() {
            let event: MembershipEvent =
                task.state == .running
                ? .drainBegan(name: task.node, task: task.id, by: task.stamp.by)
                : .drainEnded(name: task.node, task: task.id, result: "\(task.state)")
            note(event, &call)
        }
    }

    /// Ends the drain, if any, of a member that is down or gone.
    mutating func noteEndOfDrain(of index: Int, _ call: inout ControlCall) {
        guard let record = peers[index].record, peers[index].report.drain?.state == .running else { return }
        drains.lose(
            record.name,
            hasLeft: membership.tombstones.contains { $0.id == record.id && $0.lifecycle == .left }
        )
        noteDrains(&call)
    }

    mutating func advanceDrain(_ call: inout ControlCall) {
        let left = replication.summary.census.engaged
        let unreachable = peers.indices.filter {
            $0 > 1 && !peers[$0].isGone && peers[$0].record?.isTombstone == false && !peers.isReachable($0)
        }
        let names = unreachable.map { peers[$0].name }
        let quarantined = quarantinedNodes.filter { $0 != log.id && ring.contains($0) }.map { name(of: $0) }
        let hasQuorum = hasQuorum(now: call.now.instant)
        if let reason = drains.note(
            left: left,
            unreachable: names,
            quarantined: quarantined,
            hasQuorum: hasQuorum,
            now: call.now.instant
        ) {
            call.effects.append(.log(.drainBlocked(reason)))
        }
        let keepsVote =
            log.hasVoteToPassOn || (log.isVoter && !log.hasItsVoters && drains.mayAwaitVote(now: call.now.instant))
        let isDone = left == 0 && replication.isSummaryCurrent && !keepsVote && !log.appliedVoters.isJoint
        guard isDone || !configuration.replication.rules.drainsCompletely else { return }
        drains.end(.done)
        announceDrain(.drained, &call)
        carryOut(lifecycle.drainFinished(now: call.now.instant), &call)
    }
}
