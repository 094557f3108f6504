package import CacheStore
package import ClusterCore
import PeerProtocol
package import SliceTable

// What the control plane, operators and the simulator ask a shard.

extension ShardPlane {
    package var storeStatistics: StoreStatistics { core.store.statistics }

    /// Whether any item belongs to a tenant.
    var hasTenantItems: Bool { !core.store.tenantShares.isEmpty }

    /// The longest that a reply has waited for replicas.
    package var longestPauseNanoseconds: UInt64 { primary.replies.longestWaitNanoseconds }

    /// When a client last had a whole slice flushed here.
    package var flushRequestedAt: Instant { primary.flushRequestedAt }

    /// This shard's replication statistics for a member; empty once its generation has ended.
    package func statistics(of peer: PeerNumber) -> PeerStatistics { core.peers.statistics(of: peer) }

    /// Whether this node serves the slice, given a lease.
    package func serves(_ slice: Int) -> Bool { core.serves(slice) }

    /// How many slices take writes here, given a lease.
    package var writableSliceCount: Int {
        slices.count { [.alone, .replicated].contains(core.states.level(core.local($0))) }
    }

    /// Visits every slice that this node serves, with its epoch.
    package func servedSlices(_ visit: (Int, UInt32) -> Void) {
        for slice in slices where core.serves(slice) { visit(slice, core.states.epoch(core.local(slice))) }
    }

    /// The replicas that the slice's writes wait for; nil where this node does not serve it.
    package func replicas(of slice: Int) -> [PeerNumber]? {
        core.serves(slice) ? core.slice(slice).awaitedReplicas.map { core.peers[slot: $0].number } : nil
    }

    /// Whether this node has all that the slice's primary has.
    package func isEqual(_ slice: Int) -> Bool { core.slice(slice).isComplete }

    /// The log entry that the slice proposes, if any.
    package func proposal(of slice: Int) -> ServingState.Proposal? { core.slice(slice).state.keeper.proposal }

    /// Visits slices of which this node's replica may lack writes that clients have seen.
    package func doubtful(_ now: Instant, _ visit: (Int) -> Void) {
        for number in slices {
            let (slice, deadline) = (core.slice(number), core.configuration.writeDeadlineMilliseconds)
            // A reachable member counts as heard from just now.
            let isDoubtful = slice.state.keeper.isDoubtful(slice.view, after: deadline) {
                core.peers.lastHeard(from: $0, now: now)
            }
            if isDoubtful { visit(number) }
        }
    }

    /// Describes this node's role in the slice, for simulator traces.
    package func describe(_ slice: Int) -> String {
        let (state, due) = (core.slice(slice).state, core.schedule[core.local(slice)])
        let row = state.view.row
        func name(_ slot: NodeSlot?) -> String { slot.map { "\($0)" } ?? "-" }
        let streams = state.streams.all.map { "\($0.replica):\($0.isResyncing ? "resyncing" : "following")" }
        let source = state.source.map { "\($0.peer.value)\($0.resync == nil ? "" : " resyncing")" }
        let peers = core.peers.members.sorted { $0.key < $1.key }
            .map { "\($0.key.value):\(name($0.value.slot))\($0.value.isReachable ? "" : " away")" }
        return [
            "own \(name(state.view.own))", "serves \(state.keeper.servingEpoch)", "epoch \(row.epoch)",
            "primary \(name(row.primary))", "previous \(name(row.previous))", "in sync \(row.inSync.slots)",
            "earlier leases \(state.view.areEarlierOver ? "over" : "running")", "streams \(streams)",
            "proposal \(state.keeper.proposal.map { "\($0.kind) \($0.replica)" } ?? "-")", "source \(source ?? "-")",
            "position \(state.keeper.watermark.position)", "replies \(state.answers.count)", "waits for \(due)",
            "peers \(peers)",
        ].joined(separator: ", ")
    }

    // MARK: - Verification

    /// Checks the invariants of the slices that were changed since the previous call, and derives their columns anew.
    /// Call it between events.
    ///
    /// - Parameter isComplete: checks all slices, and the shard's totals.
    package mutating func verify(isComplete: Bool) throws(ShardViolation) {
        let changed = core.states.takeChanged()
        guard isComplete else {
            for local in changed { try verify(core.states[local]) }
            return
        }
        var sums = (replies: 0, held: 0)
        for number in slices {
            let slice = core.slice(number)
            try verify(slice)
            sums.replies += slice.answers.count
            sums.held += slice.state.source?.early.count ?? 0
        }
        guard core.states.areTotalsCurrent, sums == (primary.replies.count, replica.heldEntryCount) else {
            throw ShardViolation(slice: nil, invariants: [.totalsAreCurrent])
        }
    }

    private func verify(_ slice: ShardSlice) throws(ShardViolation) {
        let (fresh, isSettled) = (core.summary(of: slice), core.schedule.isSettled(slice.local))
        var broken = slice.brokenInvariants
        broken += core.states.outdatedColumns(slice.local, fresh, areInputsSettled: isSettled).map { .isCurrent($0) }
        if !primary.replies.isCurrent(slice) { broken.append(.oldestVersionIsCurrent) }
        if !broken.isEmpty { throw ShardViolation(slice: slice.number, invariants: broken) }
    }
}
