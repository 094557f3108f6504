package import CacheNode
import ClusterCore
import ClusterLog
import PeerProtocol
import SliceTable

// What the shards and the replication plane report.

extension ControlPlane {
    package mutating func receive(_ signal: ReplicationSignal, _ call: inout ControlCall) {
        if let number = signal.logNumber, number != cluster.localLog.number { return }
        let now = call.now.instant
        switch signal {
        case .proposes(let proposal, let slice, _): cluster.note(proposal, of: slice, now: now)
        case .awaits(let waits): health.noteWaits(waits, cluster, now: now)
        case .silent(let peer): health.suspect(peer, cluster, now: now)
        case .late(let peer):
            health.suspect(peer, cluster, now: now)
            cluster.localLog.deferred.bringForward(now: now)
            if cluster.peers.noteLate(peer, now: now) { call.effects.append(.log(.late(name: peers[peer].name))) }
        case .wantsLease: cluster.localLog.log.renewLeaseIfAffordable(now: now)
        case .wantsReadRound(let round):
            if cluster.localLog.isBeingReplaced { return }
            cluster.localLog.log.confirm(ReadConfirmation(owner: round.firstSlice, number: round.number))
        case .summary(let summary): replication.note(summary)
        case .readRequest(let request, let slot, _): ReadRouting.send(request, to: slot, cluster, &call.turn)
        case .readPermit(let permit, let peer, _): call.turn.send(.readPermit(permit), to: peer)
        case .answer(let question, let slices, _): receive(slices, for: question, &call)
        case .confirmed(let number):
            if replication.noteConfirmed(number) { call.effects.append(.adjustClock(cluster.clock.setting)) }
            refreshLease(&call)
        case .checkpoint(let checkpoint): note(checkpoint, &call)
        }
    }

    private mutating func receive(_ slices: [Range<Int>], for question: SliceQuestion, _ call: inout ControlCall) {
        switch question {
        case .doubtful:
            guard cluster.localLog.leaseUntil <= call.now.instant else { return }
            // In a stop of all nodes, a fork would serve nobody, and make the others discard their saved stores.
            if lifecycle.isDrainingClients, !peers.isAnyoneLeft { return }
            events.count(.separated, &call)
            replaceLog(log.separated(emptied: slices, now: call.now.instant), nil, &call)
        case .written(let shared, let other?):
            let written = slices.reduce(0) { $0 + $1.count }
            withLog(&call) { $0.weigh(against: other, after: shared, written: written, now: $1, effects: &$2) }
        case .written(_, nil):
            cluster.localLog.noteWritten(slices)
            finishReplacement(&call)
        }
    }
}
