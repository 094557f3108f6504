package import CacheNode
import ClusterCore
import ClusterLog
import PeerProtocol
import SliceTable

// What the shards and the replication plane report.

extension ControlPlane {
    package mutating func receive(_ signal: ReplicationSignal, _ call: inout ControlCall) {
        if let number = signal.logNumber, number != localLog.number { return }
        let now = call.now.instant
        switch signal {
        case .proposes(let proposal, let slice, _):
            if mayDefer(proposal, of: slice) {
                let pace = log.pace
                localLog.deferred.add(proposal, of: slice, pace, now: now)
            } else {
                localLog.note(proposal, of: slice, now: now)
            }
        case .awaits(let peer, let since): peers.health.removals.noteWait(for: peer, since: since, now: now)
        case .silent(let peer): suspect(peer, now: now)
        case .late(let peer):
            suspect(peer, now: now)
            localLog.deferred.bringForward(now: now)
            if peers.noteLate(peer, now: now) { call.effects.append(.log(.late(name: peers[peer].name))) }
        case .wantsLease: localLog.log.renewLeaseIfAffordable(now: now)
        case .wantsReadRound(let round):
            if localLog.isBeingReplaced { return }
            localLog.log.confirm(ReadConfirmation(owner: round.firstSlice, number: round.number))
        case .summary(let summary): note(summary)
        case .readRequest(let request, let slot, _): send(request, to: slot, &call.turn)
        case .readPermit(let permit, let peer, _): call.turn.send(.readPermit(permit), to: peer)
        case .answer(let question, let slices, _): receive(slices, for: question, &call)
        case .confirmed(let number): noteConfirmed(number, &call)
        case .checkpoint(let checkpoint): note(checkpoint, &call)
        }
    }

    /// Whether the proposal adds a replica, or removes a surplus one that works and that the ring no longer wants.
    private func mayDefer(_ proposal: ServingState.Proposal, of slice: Int) -> Bool {
        guard proposal.kind == .drop else { return proposal.kind == .add }
        let (inSync, owners) = (log.table[slice].inSync, ring.owners(of: slice))
        guard !localLog.isBeingReplaced, inSync.contains(proposal.replica), inSync.count > owners.count,
            let number = peers.number(of: log.table.nodeGeneration(in: proposal.replica))
        else { return false }
        return peers.isReachable(Int(number.value)) && !owners.contains(number)
    }

    private mutating func receive(_ slices: [Range<Int>], for question: SliceQuestion, _ call: inout ControlCall) {
        switch question {
        case .doubtful:
            guard localLog.leaseUntil <= call.now.instant else { return }
            // In a stop of all nodes, a fork would serve nobody, and make the others discard their saved stores.
            if lifecycle.isDrainingClients, !peers.isAnyoneLeft { return }
            count(.separated, &call)
            replaceLog(log.separated(emptied: slices, now: call.now.instant), nil, &call)
        case .written(let shared, let other?):
            let written = slices.reduce(0) { $0 + $1.count }
            withLog(&call) { $0.weigh(against: other, after: shared, written: written, now: $1, effects: &$2) }
        case .written(_, nil):
            localLog.noteWritten(slices)
            finishReplacement(&call)
        }
    }
}
