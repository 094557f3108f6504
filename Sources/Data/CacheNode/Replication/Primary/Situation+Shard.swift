import ClusterCore
import SliceTable

extension SliceKeeper.Situation {
    /// Gathers what a slice's keeper needs for its next step.
    ///
    /// - Parameters:
    ///   - mayResync: whether a resync slot is free.
    ///   - waiting: gets what the slice waits for, if an offer has to be made or answered later.
    init(
        _ slice: ShardSlice,
        _ own: NodeSlot,
        mayResync: Bool,
        _ waiting: inout SliceSchedule.Waiting,
        _ core: inout ShardCore,
        _ context: Context
    ) {
        let (inSync, now, awaitsReaders) = (slice.view.row.inSync, context.now.instant, slice.state.awaitsReaders)
        let owners = core.placement.owners(of: slice.number, own, inSync: inSync, core.peers)
        var (reachable, late, stopping, progressing) = (SlotList(), SlotList(), SlotList(), SlotList())
        func classify(_ slot: NodeSlot, _ peer: PeerDirectory.SlotMember, hasSlot: Bool) {
            guard slot != own, peer.number != .none else { return }
            if peer.isLate { late.append(slot) }
            if peer.isStopping { stopping.append(slot) }
            guard peer.isReachable else { return }
            if !hasSlot {
                if waiting == .nothing { waiting = .place }
            } else if slice.state.streams.mayOffer(now: now) {
                reachable.append(slot)
            } else {
                waiting = .time
            }
        }
        // In-sync replicas do not wait for a resync slot, because writes wait for them.
        for slot in inSync { classify(slot, core.peers[slot: slot], hasSlot: true) }
        for slot in owners where !inSync.contains(slot) && !core.peers[slot: slot].isStopping {
            // A replica whose resync is over has freed its slot, and needs none to be added.
            let hasSlot = mayResync || slice.state.streams.all.contains { $0.replica == slot && !$0.isResyncing }
            classify(slot, core.peers[slot: slot], hasSlot: hasSlot)
        }
        if slice.state.streams.hasOpenOffer { waiting = .time }
        // While replies wait for a read permit to expire, the replicas are not to blame.
        let since = ReplicaDeadlines.waitsSince(slice, &core.peers, context)
        let isLate = core.peers.isOverdue(since, context) && !awaitsReaders
        let unconfirmed = ReplicaDeadlines.unconfirmed(slice, since: since, &core.peers, now: now)
        if !unconfirmed.isEmpty { waiting = .time }
        let first = ReplicaDeadlines.start(ofWaitSince: slice.answers.first?.since ?? now, slice, core.peers, context)
        let waited = awaitsReaders ? 0 : now.milliseconds(since: first)
        if !context.mayServe { core.schedule.noteMissingLease() }
        if !slice.answers.isEmpty, isLate || !late.isEmpty {
            for slot in slice.awaitedReplicas where core.peers.isProgressing(slot, waited: waited, context) {
                progressing.append(slot)
            }
        }
        self.init(
            owners: owners,
            hasLease: context.mayServe,
            hasUnanswered: !slice.answers.isEmpty,
            isLate: isLate,
            late: late,
            progressing: progressing,
            unconfirmed: unconfirmed,
            hasWaited: waited >= core.configuration.lateDeadlineMilliseconds,
            appliedIndex: core.applied[slice.number].index,
            reachable: reachable,
            stopping: stopping,
            comparing: core.placement.isHandingOff ? SlotList() : slice.state.streams.comparingReplicas
        )
    }
}
