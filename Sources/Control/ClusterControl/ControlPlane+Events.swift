import CacheNode
package import ClusterCore
import ClusterLog
import Membership
package import PeerProtocol
import SliceTable

// Network events that the shell delivers.

extension ControlPlane {
    /// Gossip; `isStreamed`: over TCP. `ageNanoseconds`: how long it had lain in the socket.
    package mutating func receive(
        datagram: UnsafeRawBufferPointer,
        from endpoint: Endpoint,
        isStreamed: Bool = false,
        ageNanoseconds: UInt64 = 0,
        _ call: inout ControlCall
    ) {
        withMembership(&call) {
            $0.receive(
                datagram,
                from: endpoint,
                isStreamed: isStreamed,
                ageNanoseconds: ageNanoseconds,
                now: $1,
                effects: &$2
            )
        }
    }

    package mutating func resolved(_ seed: HostAndPort, to addresses: [Endpoint], _ call: inout ControlCall) {
        withMembership(&call) { $0.resolved(seed, to: addresses, now: $1, effects: &$2) }
    }

    /// The bytes that begin a membership exchange over TCP.
    package func exchangeRequest(now: Instant) -> [UInt8] { membership.exchangeRequest(now: now) }

    /// The other side's part of a membership exchange; returns the answer, empty where none is due.
    package mutating func exchange(with bytes: UnsafeRawBufferPointer, _ call: inout ControlCall) -> [UInt8] {
        withMembership(&call) { $0.exchange(with: bytes, now: $1, effects: &$2) }
    }

    /// An outgoing connection to a member has come up or gone down.
    package mutating func connection(
        to peer: PeerNumber,
        lane: Hello.Lane,
        worker: UInt8,
        isUp: Bool,
        _ call: inout ControlCall
    ) {
        guard let index = peers.index(ofOther: peer) else { return }
        tickSoon(call.now.instant, concernsMembers: false)
        let wasReachable = peers.isReachable(index)
        let isDirect = !peers.isRelayed(index) || !configuration.rules.ignoresClosedRelays
        switch lane {
        case .control:
            peers.setControlLane(index, isUp: isUp, now: call.now.instant)
            if !isUp, isDirect {
                localLog.log.noteDisconnection(of: peers[index].nodeGeneration.node, now: call.now.instant)
            }
        case .data: peers.setDataLane(index, worker: worker, isUp: isUp)
        case .exchange, .gossip, .gateway, .relay, .probe: return
        }
        let isReachable = peers.isReachable(index)
        // Update the shards before the streams end, so that they do not reopen them on the broken connection.
        tellShards(of: index, &call)
        if wasReachable, !isReachable { interrupt(index, &call) }
        if wasReachable != isReachable, isReachable || isDirect, let id = peers[index].record?.id {
            withMembership(&call) {
                if isReachable {
                    $0.reportReachable(id, now: $1, effects: &$2)
                } else {
                    $0.reportUnreachable(id, now: $1, effects: &$2)
                }
            }
        }
        if lane == .control, isUp {
            localLog.log.noteConnection(now: call.now.instant)
            tellReport(to: index, &call.turn)
            sendKeys(to: index, &call.turn)
            if lifecycle.isDeparting { call.turn.send(.stopping, to: peer) }
        }
    }

    /// An incoming connection from the peer to one of this node's threads has closed or opened.
    ///
    /// In between, the peer's notice that it has left a stream may have been lost.
    package mutating func interruption(from peer: PeerNumber, _ call: inout ControlCall) {
        if let index = peers.index(ofOther: peer) { interrupt(index, &call) }
    }

    private mutating func interrupt(_ index: Int, _ call: inout ControlCall) {
        call.send(.interrupt(PeerNumber(UInt32(index))))
    }

    /// A control frame from a member; `link` is the connection that it came on, where the shell can answer on it.
    package mutating func receive(
        _ message: ControlMessage,
        from peer: PeerNumber,
        link: UInt32? = nil,
        _ call: inout ControlCall
    ) {
        guard let index = peers.index(ofOther: peer) else { return }
        guard !peers[index].isGone, peers[index].supported ?? clusterVersion >= clusterVersion else { return }
        switch message {
        case .report(let report):
            let isNews =
                peers[index].report.readsReplicas != report.readsReplicas
                || peers[index].report.diskTier?.sizeBytes != report.diskTier?.sizeBytes
            if peers[index].report.hasDiskFailed != report.hasDiskFailed { tickSoon(call.now.instant) }
            peers.note(report, of: index)
            adopt(report.hold, &call)
            drains.hear(report, from: peers[index].name)
            noteDrains(&call)
            guard isNews else { return }
            tellShards(of: index, &call)
            publisher.invalidate()
        case .log(let bytes, let stamp): receiveLog(bytes, stamp: stamp, from: index, &call)
        case .stopping:
            peers.noteStopping(index)
            publisher.invalidate()
            tickSoon(call.now.instant)
            tellShards(of: index, &call)
        case .order(let id, let order, let by):
            let outcome = carryOut(order, by: by, &call)
            call.turn.send(.orderReply(id: id, refusal: outcome.replyText), to: peer)
        case .orderReply(let id, let refusal):
            requests.receive(id, OrderOutcome(replyText: refusal))
        case .healthProbe(let probe): receive(probe, from: peer, link: link, &call)
        case .health(let report):
            let sender = peers[index].nodeGeneration.node
            peers.health.board.note(report, from: sender, now: call.now.instant)
        case .outageQuery(let askedAt):
            call.turn.send(.outageAnswer(recovery.review.answer(askedAt: askedAt, reviewView)), to: peer)
        case .outageAnswer(let answer):
            recovery.review.receive(answer, from: peers[index].nodeGeneration.node, reviewView)
        case .keyRing(let ring): receive(ring, from: peer, &call)
        case .doctorCheck(let number, let round):
            answerDoctorCheck(number, round, from: peer, link: link, &call)
        case .doctorReply(let reply): requests.receive(reply, from: peer, clock.wall)
        case .readRequest(let request): receive(request, from: index, &call)
        case .readPermit(let permit): receive(permit, from: index, &call)
        case .question(let id, let target): call.effects.append(.question(id: id, target: target, from: peer))
        case .answer(let id, let answer): requests.receive(id, answer, from: peer)
        }
        advanceReview(&call)
        publishIfDue(&call)
    }
}
