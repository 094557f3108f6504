import ClusterCore
import PeerProtocol

/// A worker's attempts at other nodes: it sends them, takes their responses, and notices when a response will not come.
///
/// It also assigns the ids and times by which primaries recognize retries and late writes.
struct Forwarder<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    typealias Requests = OpenRequests<Delegate>

    /// How long no replica is to answer after one was silent: until the connection with it works again, or its end is
    /// noticed.
    private static var silenceMilliseconds: UInt64 { 5000 }

    private let inPlace = InPlace()
    private let worker: UInt16
    private let endsByTimeout: Bool
    private var clocks = PrimaryClocks()
    /// The last request id of a request; other workers and nodes begin elsewhere.
    private var lastRequestID: UInt64 = 0
    /// What the last `drawWriter` was derived from; 0 while this node has no generation.
    private var lastWriter: UInt64 = 0
    /// Until then no replica is asked for a read, or responds to a write, because one was silent.
    private var answerableFrom = Instant(nanoseconds: 0)

    init(worker: UInt16, rules: ReplicationRules, topology: Topology) {
        self.worker = worker
        endsByTimeout = rules.writesAreOverdueAtTimeout
        restartRequestIDs(topology)
    }

    /// Request ids must differ between the workers of all nodes and gateways, and between their generations.
    mutating func restartRequestIDs(_ topology: Topology) {
        guard let nodeGeneration = topology.ownNodeGeneration else { return }
        // Far enough below `GatewayAccess.requestIDBit` never to reach it.
        lastRequestID =
            KeyHash.mix(
                nodeGeneration.node.low ^ KeyHash.mix(nodeGeneration.generation ^ KeyHash.mix(UInt64(worker) + 1))
            ) >> 2
        lastWriter = lastRequestID
    }

    /// A new value for `RequestFrame.writer`.
    mutating func drawWriter() -> UInt32 {
        guard lastWriter != 0 else { return 0 }
        lastWriter &+= 1
        return UInt32(truncatingIfNeeded: KeyHash.mix(lastWriter))
    }

    mutating func connect(_ peer: PeerNumber) { clocks.connect(peer) }

    // MARK: - Sending

    /// The node to ask first. Retries go to the primary.
    @inline(__always)
    func destination(_ slice: Int, isPlainRead: Bool, _ routes: borrowing RouteTable, _ now: Instant) -> PeerNumber {
        isPlainRead && answerableFrom <= now ? routes.nearestNode(for: slice) : routes.primary(of: slice)
    }

    /// See `PendingRequest.sign`.
    @inline(__always)
    mutating func sign(_ request: Requests.Pending, _ context: Context) {
        request.pointee.sign(after: &lastRequestID, context)
    }

    /// Sends a request to the node that is said to be its primary, or parks it.
    @inline(__always)
    mutating func forward(
        _ id: UInt64,
        to peer: PeerNumber,
        _ requests: inout Requests,
        _ failover: inout FailoverCoordinator<Delegate>,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) {
        guard let request = requests[id] else { return }
        let now = turn.now.instant
        guard peer != .none, peer != routes.own, routes.isConnected(to: peer), !routes.isCutOff else {
            return requests.park(id, &counters, now)
        }
        // What is sent to a silent node piles up on its link, while the replicas let the clients go on.
        if failover.isSilent(peer), failover.begin(id, request, routes, now), turn.backlog.bytes(for: peer) > 0 {
            return requests.park(id, &counters, now)
        }
        let isAnswerable =
            routes.mayReplicasRespond && request.pointee.isCarriedOutOnce && !request.pointee.mayBeDone
            && worker < UInt16(UInt8.max) && answerableFrom <= now
        // A new number for every try: a late answer to an earlier one finds nothing.
        let fresh = requests.renumber(id)
        let epoch = routes.epoch(of: request.pointee.slice)
        request.pointee.address(to: peer, id: fresh, epoch: epoch, replyWorker: isAnswerable ? UInt8(worker) : nil, now)
        if request.pointee.isRemembered { sign(request, turn.context) }
        if request.pointee.isAbandonable {
            request.pointee.setAbandonableTime(at: peer, &clocks, endsByTimeout: endsByTimeout, now)
        }
        counters.forwarded += 1
        if request.pointee.needsCurrentFrame { return sendCurrentFrame(of: request, to: peer, &turn) }
        let frame = request.pointee.frame
        turn.send(to: .peer(peer)) { $0.append(frame) }
    }

    @inline(never)
    private func sendCurrentFrame(of request: Requests.Pending, to peer: PeerNumber, _ turn: inout Turn) {
        let sentAt = max(1, clocks.milliseconds(of: peer, now: turn.context.latestInstant))
        let frame = request.pointee.currentFrame(sentAt: sentAt, turn.context)
        turn.send(to: .peer(peer)) { frame.append(to: &$0) }
    }

    // MARK: - Responses

    /// Takes the response to a request about a key. Returns the node at which the request is to be attempted next, if any.
    @inline(__always)
    mutating func receive(
        _ response: ResponseFrame,
        from peer: PeerNumber,
        _ requests: inout Requests,
        _ near: inout NearCache<Delegate>,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ delegate: inout Delegate,
        _ context: Context
    ) -> PeerNumber? {
        let now = context.now.instant
        if response.head.status == .overtaken {
            clocks.receive(response.head.number, from: peer, now: context.latestInstant)
        }
        guard let request = requests[response.id], case .forwarded(let asked) = request.pointee.state,
            asked == peer || request.pointee.isAnswerable
        else { return nil }
        switch response.head.status {
        case .notPrimary:
            let isFirst = request.pointee.countRedirect()
            let hint = primary(namedIn: response.value, routes)
            if hint == peer, request.pointee.learn(epoch: response.head.number) {
                // It serves the slice, in an epoch that this node did not know.
                return peer
            } else if isFirst, hint != .none, hint != peer {
                return hint
            } else {
                requests.park(response.id, &counters, now)
            }
        case .overtaken:
            request.pointee.countRefusal()
            return asked
        case .superseded:
            request.pointee.supersede()
            return asked
        case .unknown:
            requests.lost(response.id, &counters, now)
        case .deferred where request.pointee.returnsValue && response.isValueSize:
            requests.deferValue(response.id, request, valueBytes: Int(response.head.number), &delegate, now)
        case .forgotten:
            counters.ambiguous += 1
            requests.finish(response.id, ReplyView(ReplyHead(.unknown)), .answered, &delegate, now)
        default:
            guard let reply = near.reply(to: request, response, &counters, context.now) else { return asked }
            requests.finish(response.id, reply, .answered, &delegate, now)
        }
        return nil
    }

    private func primary(namedIn value: UnsafeRawBufferPointer, _ routes: borrowing RouteTable) -> PeerNumber {
        var reader = ByteReader(value)
        guard let nodeGeneration = try? reader.nodeGeneration() else { return .none }
        return routes.topology.number(of: nodeGeneration) ?? .none
    }

    // MARK: - Responses that will not come

    /// After a new topology: parks the requests that wait for a node which has lost their slice.
    func recallMoved(
        _ requests: inout Requests,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ now: Instant
    ) {
        for id in requests.identifiers {
            guard let request = requests[id], case .forwarded(let peer) = request.pointee.state else { continue }
            let primary = routes.primary(of: request.pointee.slice)
            guard primary != peer, primary != .none else { continue }
            // The node that was asked lost the slice and has not said so: it is gone, or it sleeps. One that left the cluster
            // in order still answers.
            guard !routes.isConnected(to: peer) || request.pointee.isOverdue(now) else { continue }
            requests.lost(id, &counters, now)
        }
    }

    /// Parks the requests whose response may have been lost with a connection.
    func disconnected(
        from peer: PeerNumber,
        _ requests: inout Requests,
        _ counters: inout RoutingCounters,
        _ now: Instant
    ) {
        for id in requests.identifiers {
            guard let request = requests[id], case .forwarded(let asked) = request.pointee.state else { continue }
            // It may have been the replica that was to answer.
            guard asked == peer || request.pointee.isAnswerable else { continue }
            requests.lost(id, &counters, now)
        }
    }

    /// Looks for requests that have waited too long.
    mutating func checkPending(
        _ requests: inout Requests,
        _ failover: inout FailoverCoordinator<Delegate>,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        for id in requests.identifiers {
            guard let request = requests[id] else { continue }
            if case .queued = request.pointee.state { requests.extendQueued(request) }
            failover.beginIfSilent(id, request, routes, now)
            if request.pointee.deadline <= now || (routes.isCutOff && !request.pointee.isUnsent) {
                // What was executed here, or asked elsewhere, may have taken effect: a late answer finds nothing.
                requests.giveUp(id, request, &counters, &delegate, now)
            } else if case .forwarded(let peer) = request.pointee.state, request.pointee.isOverdue(now),
                routes.primary(of: request.pointee.slice) != peer
            {
                if request.pointee.isPlainRead, routes.nearestNode(for: request.pointee.slice) == peer {
                    answerableFrom = now.advanced(byMilliseconds: Self.silenceMilliseconds)
                }
                requests.lost(id, &counters, now)
            } else if case .forwarded = request.pointee.state, request.pointee.isUnanswered(now) {
                answerableFrom = now.advanced(byMilliseconds: Self.silenceMilliseconds)
                requests.lost(id, &counters, now)
            }
        }
        requests.noteChecked(now: now)
    }
}
