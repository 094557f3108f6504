import CacheStore
import ClusterCore
import PeerProtocol
package import SliceTable

// How a slice changes its role: after an entry of the log, and by the steps of its keeper.

extension ShardPlane {
    /// Adopts a slice's view after entries of the log were applied.
    package mutating func apply(_ view: SliceView, to number: Int, _ turn: inout Turn) {
        let slice = core.slice(number)
        core.counters.visitedSlices += 1
        guard view != slice.view else { return }
        let hasServed = slice.servingEpoch > 0
        primary.noteLostReaders(slice, view, core.configuration.rules, now: turn.now.instant)
        var change = slice.beginChange()
        let isEmptied = change.state.apply(view, core.configuration.rules)
        if isEmptied {
            empty(slice, now: turn.now.instant)
            // A node without a role may learn of an empty start long after it. The first one is that of a new cluster.
            if view.isInSync, view.row.emptyEpoch > 1 { core.store.removals.noteEmptyStart(of: number, now: turn.now) }
            features.didLose(slice, &core, &turn)
        }
        if !hasServed, isForeign(slice) { return change.endWithCurrentSummary() }
        if isEmptied {
            // The node may serve the slice again at once. Its service must end first, or new writes would go uncounted.
            core.commit(change)
            change = slice.beginChange()
        }
        if hasServed, slice.servingEpoch == 0 { lose(slice, &turn) }
        primary.adoptView(change, &core, &turn)
        reconcile(change, &turn)
        if let offer = slice.takeEarlyOffer() { replica.take(offer, slice, .peer(offer.peer), &features, &core, &turn) }
    }

    /// Whether this node has nothing of a slice, and no part in it by either its old or its new view.
    private func isForeign(_ slice: ShardSlice) -> Bool {
        !core.states.involved[slice.local] && !slice.view.isInSync && !slice.view.isPrevious
            && slice.state.earlyOffer == nil && core.itemCount(of: slice.number) == 0
    }

    /// Removes the items of a slice that the log has restarted empty. They must never be served again.
    private mutating func empty(_ slice: ShardSlice, now: Instant) {
        // A write that was sent before may have been executed by a primary that is gone. A retry must not repeat it.
        if core.configuration.clusterRules.failsUnknownWrites { core.requests.restart(slice.number, at: now) }
        replica.leaveStream(slice, &core)
        if core.itemCount(of: slice.number) > 0 { core.counters.emptied += 1 }
        while !core.store.drop(slice: slice.number, limit: 4096) {}
        core.store.scheduleFlush(slice: slice.number, atUnixMilliseconds: 0)
        if core.configuration.rules.forgetsForeignFlushes { core.store.forgetFlushes(slice: slice.number) }
        core.store.removals.forget(slice: slice.number)
        core.drops.cancel(slice.number)
    }

    /// Ends the service of a slice without a handoff. The outcome of its pending writes is unknown.
    private mutating func lose(_ slice: ShardSlice, _ turn: inout Turn) {
        primary.lose(slice, &core, &turn)
        features.didLose(slice, &core, &turn)
    }

    /// Resets all slices when the node joins another log, in which its former roles and items are invalid.
    package mutating func forgetSlices(_ turn: inout Turn) {
        for number in slices {
            let slice = core.slice(number)
            lose(slice, &turn)
            replica.leaveStream(slice, &core)
            core.requests.restart(number, at: Instant(nanoseconds: 0))
            let change = slice.beginChange()
            change.state = SliceState()
            core.commit(change)
        }
        // The new log has different slots and indices.
        core.states.resetPermits(core.configuration)
        primary.forgetReaders(core)
    }

    // MARK: - Steps

    /// Carries out the steps that the slice's `SliceKeeper` returns until there are none, and then commits the change.
    mutating func reconcile(_ change: consuming StateChange, _ turn: inout Turn) {
        let slice = change.slice
        var waiting = SliceSchedule.Waiting.nothing
        core.counters.visitedSlices += 1
        primary.refreshReaders(change, &core, &turn)
        if let own = slice.view.own, slice.leads {
            let isHeld = slice.view.isPrevious && !slice.view.isPrimary && features.prepareTransfer(slice, &core, &turn)
            while let step = primary.nextStep(change, own, isHeld: isHeld, &waiting, &core, turn.context) {
                carryOut(step, change, &turn)
            }
            if isHeld { waiting = .time }
        } else {
            ReplicaSide.dropIfUnwanted(change, &core)
        }
        core.commit(change)
        let isWaiting = (slice.view.isPrimary && core.states.level(slice.local) == .reads) || slice.awaitsReplicas
        slice.noteWait(isWaiting, now: turn.now.instant)
        core.schedule[slice.local] = isWaiting || slice.state.awaitsReaders ? .time : waiting
    }

    private mutating func carryOut(_ step: SliceKeeper.Step, _ change: borrowing StateChange, _ turn: inout Turn) {
        let slice = change.slice
        switch step {
        case .open(let follower, let epoch): PrimarySide.open(follower, epoch: epoch, slice, &core, &turn)
        case .close(let follower): PrimarySide.close(follower, change, &turn)
        case .dismiss(let follower, let index):
            guard let stream = slice.state.streams.flowing(to: follower.replica) else { return }
            slice.send(.dismiss, on: stream, &turn) { $0.appendInteger(index) }
        case .serve:
            replica.replaceSource(change, with: nil)
            core.drops.cancel(slice.number)
            core.store.beginServing(slice: slice.number)
            // Items that a delayed flush removed at an earlier primary must not reappear.
            core.store.settle(slice: slice.number, now: turn.now)
            features.beginService(slice, core, turn.context)
            primary.beginService(change, &core, &turn)
        case .release(let nextPrimary, let epoch):
            features.willHandOff(&core, &turn)
            PrimarySide.handOff(change, to: nextPrimary, epoch: epoch, features, &core, &turn)
            features.endService(slice)
        case .propose(let proposal):
            // The holders usually confirm before the log has the entry, so the release need not wait.
            if proposal.kind == .transfer { features.prepareTransfer(slice, &core, &turn) }
            turn.signals.append(
                .proposes(proposal, slice: slice.number, logNumber: core.applied[slice.number].logNumber)
            )
        }
    }
}
