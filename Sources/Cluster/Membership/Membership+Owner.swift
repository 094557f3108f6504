package import ClusterCore

/// The result of an operator's request to forget a member.
package enum ForgetOutcome: Hashable, Sendable {
    case forgotten
    /// The member is alive or suspect: drain it, or stop it first.
    case refusedLiving
    /// The member is unknown, has left, or is already forgotten.
    case unknown
}

extension Membership {
    /// Sets this node's lifecycle and announces it: `joining → up → draining → left`, or `draining → up`. `left` may
    /// follow any state and is final. Setting the current state does nothing.
    package mutating func setLifecycle(
        _ lifecycle: Lifecycle,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard stage == .joined, lifecycle != own.lifecycle else { return }
        precondition(lifecycle != .joining, "nobody goes back to joining but by a restart")
        precondition(
            own.lifecycle != .joining || lifecycle != .draining,
            "a node that never was up has nothing to drain"
        )
        own.lifecycle = lifecycle
        restate(isFarewell: lifecycle == .left, now, effects: &effects)
        if lifecycle == .left {
            stage = .leaving
            flushOutboxes(now, effects: &effects)
        }
    }

    /// States that this node has seen three members up; never taken back.
    package mutating func setSawThree(now: Instant, effects: inout [MembershipEffect]) {
        guard stage == .joined, !own.sawThree else { return }
        own.sawThree = true
        restate(now, effects: &effects)
    }

    mutating func restate(
        isFarewell: Bool = false,
        _ now: Instant,
        effects: inout [MembershipEffect]
    ) {
        own.sequence += 1
        hasChanged = true
        tell(own.id, isFarewell: isFarewell, now: now)
        finish(now, effects: &effects)
    }

    /// Announces a graceful stop, so that the members need not detect it. This node remains a member and comes back
    /// with its next start. Keep calling `advance` and `receive` until `hasSaidFarewell`, or for a second.
    package mutating func announceDown(
        version: ClusterVersion = .first,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        if stage == .seeking { stage = .stopped }
        guard stage == .joined else { return }
        own.liveness = .down
        if version >= .fifth { (own.hasStopped, own.sequence) = (true, own.sequence + 1) }
        hasChanged = true
        tell(own.id, isFarewell: true, now: now)
        stage = .leaving
        finish(now, effects: &effects)
    }

    /// Whether a node that leaves or stops has finished notifying the others.
    package var hasSaidFarewell: Bool {
        switch stage {
        case .stopped: true
        case .leaving: table.pending.allSatisfy { table.peers[$0].outbox == nil }
        case .seeking, .joined: false
        }
    }

    /// Ends the re-replication delay of a `down` member at all nodes. Needs cluster version 5.
    package mutating func markReplaced(_ id: NodeID, now: Instant, effects: inout [MembershipEffect]) {
        guard stage == .joined, let index = table.index(of: id), table.peers[index].record.liveness == .down else {
            return
        }
        var record = table.peers[index].record
        record.isReplaced = true
        apply(record, at: index, by: own.id, now: now, effects: &effects)
        tell(id, now: now)
        finish(now, effects: &effects)
    }

    /// Removes a `down` member at an operator's request. It no longer counts towards any majority.
    package mutating func forget(
        _ id: NodeID,
        now: Instant,
        effects: inout [MembershipEffect]
    ) -> ForgetOutcome {
        if id == own.id { return .refusedLiving }
        guard stage == .joined, let index = table.index(of: id), !table.peers[index].record.isTombstone else {
            return .unknown
        }
        if table.peers[index].record.isLiving { return .refusedLiving }
        markForgotten(index, now: now, effects: &effects)
        finish(now, effects: &effects)
        return .forgotten
    }
}
