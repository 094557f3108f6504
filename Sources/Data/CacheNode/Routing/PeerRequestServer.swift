import CacheStore
import ClusterCore
import PeerProtocol

/// The peer or gateway that has sent a request.
struct RemoteCaller {
    let peer: PeerNumber
    /// Where the response goes.
    let link: UInt32
    /// Set if the requests are sampled here: a gateway's, and any holder's local reads. It outlives the router.
    var sampler: UnsafeMutablePointer<RequestSampler>?
    /// Nil for a member, which counts its requests itself.
    var gateway: GatewayCaller?
}

/// Executes the requests that peers and gateways forward to this node, and sends the responses.
struct PeerRequestServer {
    private enum Service {
        case served(ServedRequest)
        /// It was not executed, so its sender will repeat it or give up.
        case refused
        case waits(Obstacle)
    }

    /// Why nothing was sent yet; see `Execution`.
    enum Obstacle {
        case item
        case holders(until: Instant)
    }

    private let worker: UInt16
    private let shards: LocalShards?
    private let backlogBytesMax: Int
    /// A gateway's own requests stop at twice `backlogBytesMax`, which their last value may exceed. This leaves room beyond
    /// that for a replica's responses.
    private let gatewayBacklogBytesMax: Int
    private let buffers: BufferLimits
    private let allowsFlush: Bool
    private let allowsListings: Bool

    init(worker: UInt16, shards: LocalShards?, configuration: DataPlaneConfiguration) {
        backlogBytesMax = configuration.rules.boundsLinkBacklog ? configuration.buffers.responseBacklogBytes : .max
        gatewayBacklogBytesMax = 3 * configuration.buffers.responseBacklogBytes + configuration.itemBytesMax
        allowsFlush = configuration.allowsFlush
        allowsListings = configuration.listings != .none
        buffers = configuration.buffers
        self.worker = worker
        self.shards = shards
    }

    /// Returns whether a gateway's key and this node's settings allow its request. If not, it responds `denied`.
    @inline(__always)
    func admit(_ frame: inout RequestFrame, _ access: GatewayAccess, link: UInt32, _ turn: inout Turn) -> Bool {
        let hasAccess = access.admit(&frame)
        if hasAccess, frame.verb == .flush ? allowsFlush : frame.verb != .list || allowsListings { return true }
        send(.denied(hasAccess ? .setting : .key), as: frame.id, link, &turn)
        return false
    }

    @inline(never)
    private func send(_ reply: PeerReply, as id: UInt64, _ link: UInt32, _ turn: inout Turn) {
        turn.send(to: .link(link)) { ResponseFrame(id: id, reply: reply).append(to: &$0) }
    }

    /// Serves a request about one key. Returns what it has to wait for, if it has got no response.
    @inline(__always)
    func serve(
        _ frame: RequestFrame,
        hash: UInt64,
        for caller: RemoteCaller,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) -> Obstacle? {
        switch execute(frame, hash: hash, for: caller, routes, &counters, &turn) {
        case .served(let served): count(served, frame, caller, &counters)
        case .refused: break
        case .waits(let obstacle): return obstacle
        }
        return nil
    }

    /// Serves a `DeleteSummary`. Returns the hash of the item on disk that it has to wait for, if it has got no response.
    @inline(never)
    func serve(
        summary frame: RequestFrame,
        tenants: [UInt32]?,
        for caller: RemoteCaller,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) -> UInt64? {
        var hash = KeyHash.hash(frame.key)
        let (slice, origin) = (Slice.index(of: hash), Origin(worker: worker, link: caller.link, id: frame.id))
        guard !LateWrite.isLate(keptDelete: frame, turn.context) else {
            askToResend(frame.id, atOnce: true, link: caller.link, &turn)
            return nil
        }
        let execution = shards?.withShard(of: slice) {
            $0.execute(summary: frame, hash: &hash, tenants: tenants, origin: origin, &turn)
        }
        switch execution ?? .elsewhere(.none) {
        case .done: send(.deleted, as: frame.id, caller.link, &turn)
        case .awaitsReplicas: break
        case .awaitsItem: return hash
        case .elsewhere(let hint): redirect(frame.id, slice: slice, hint: hint, caller.link, routes, &turn)
        case .later, .awaitsHolders, .missed: send(.later, as: frame.id, caller.link, &turn)
        }
        return nil
    }

    /// Responds to a request that does not wait for its item.
    func respond(
        to frame: RequestFrame,
        _ reply: PeerReply,
        _ caller: RemoteCaller,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) {
        send(reply, as: frame.id, caller.link, &turn)
        if case .miss = reply { count(ServedRequest(frame, foundBytes: nil), frame, caller, &counters) }
    }

    @inline(__always)
    private func count(
        _ served: ServedRequest,
        _ frame: RequestFrame,
        _ caller: RemoteCaller,
        _ counters: inout RoutingCounters
    ) {
        // A repetition may have been counted already, here or at the previous primary.
        guard let sampler = caller.sampler, frame.ageMilliseconds == 0 else { return }
        switch served.outcome {
        case .hit: counters.gatewayHits &+= 1
        case .miss: counters.gatewayMisses &+= 1
        case .write: counters.gatewayWrites &+= 1
        }
        if sampler.pointee.isDue() { sampler.pointee.note(frame.key, served.outcome, valueBytes: served.valueBytes) }
    }

    /// Asks the coordinator to resend a write that has not run, at once or after a pause.
    @inline(never)
    func askToResend(_ id: UInt64, atOnce: Bool, link: UInt32, _ turn: inout Turn) {
        send(atOnce ? .resend(steadyMilliseconds: turn.context.steadyMilliseconds) : .later, as: id, link, &turn)
    }

    @inline(__always)
    private func execute(
        _ frame: RequestFrame,
        hash: UInt64,
        for caller: RemoteCaller,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) -> Service {
        let slice = Slice.index(of: hash)
        let link = caller.link
        guard let shards else {
            redirect(frame.id, slice: slice, hint: .none, link, routes, &turn)
            return .refused
        }
        let index = shards.index(of: slice)
        let shard = shards.lock(index, for: frame, hash: hash, turn)
        defer {
            shard.pointee.endWrite(ofBytes: frame.value.count)
            shards.unlock(index)
        }
        if frame.predecessor != 0, !shard.pointee.hasExecutedPredecessor(of: frame, hash: hash, &turn) {
            send(.later, as: frame.id, link, &turn)
            return .refused
        }
        if frame.validation?.sharesFetch == true, reportChange(frame, hash: hash, shard, link, &turn) {
            return .refused
        }
        if turn.unsentBytes >= backlogBytesMax, deferValue(frame, hash: hash, shard, caller.peer, link, &turn) {
            return .refused
        }
        if let service = read(frame, hash: hash, shard, link, routes, &turn) { return service }
        guard admitWrite(frame, hash: hash, shard, link, routes, &counters, &turn) else { return .refused }
        return executeAsPrimary(frame, hash: hash, for: caller, shard, routes, &turn)
    }

    /// Serves a `get` of a settled slice, which most requests between nodes are, or a failover read. Returns nil for
    /// all other requests.
    @inline(__always)
    private func read(
        _ frame: RequestFrame,
        hash: UInt64,
        _ shard: UnsafeMutablePointer<ShardPlane>,
        _ link: UInt32,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) -> Service? {
        let slice = Slice.index(of: hash)
        if frame.verb == .get, !frame.cacheAside.isAfterWait {
            let read = KeyRead(frame, hash: hash, slice: slice)
            switch shard.pointee.lookUp(read, as: .settledPrimary, mayUsePermit: false, &turn, use: { item, _ in item })
            {
            case .hit(let item):
                if let validation = frame.validation, item.value.count >= validation.valueBytesMin {
                    return respond(to: frame, with: .hit(item), shard, link, &turn)
                }
                turn.send(to: .link(link)) { buffer in
                    let head = PeerReply.hit(ItemAttributes(item)).head
                    if let value = item.value.whole {
                        ResponseFrame(id: frame.id, head, value: value).append(to: &buffer)
                    } else {
                        Self.appendResponse(frame.id, head, item.value, to: &buffer)
                    }
                }
                return .served(ServedRequest(frame, foundBytes: item.value.count))
            case .miss:
                let origin = Origin(worker: worker, link: link, id: frame.id)
                let head = shard.pointee.cacheAsideMiss(frame, hash: hash, origin: origin, turn.context)
                return respond(to: frame, withMiss: head ?? PeerReply.miss().head, link, &turn)
            case .awaitsItem: return .waits(.item)
            case .elsewhere: break
            }
        }
        guard frame.isFailoverRead, !shard.pointee.serves(slice) else { return nil }
        return readInFailover(frame, hash: hash, shard, link, routes, &turn)
    }

    /// Refuses a write from an earlier epoch or one that comes too late, and returns false then. It also sends this
    /// node's clock reading if the write asks for it. A read has no deadline or age, so it passes.
    @inline(__always)
    private func admitWrite(
        _ frame: RequestFrame,
        hash: UInt64,
        _ shard: UnsafeMutablePointer<ShardPlane>,
        _ link: UInt32,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) -> Bool {
        if frame.abandonableAt & RequestFrame.asksTimeBit != 0 { sendClockReading(link, &turn) }
        let later = frame.isRead ? 0 : shard.pointee.laterEpoch(than: frame.epoch, slice: Slice.index(of: hash))
        if later > 0 {
            counters.outdated += 1
            refuse(frame.id, link, named: routes.own, epoch: later, routes, &turn)
            return false
        }
        switch shard.pointee.refusal(of: frame, hash: hash, turn.context) {
        case nil: return true
        case .overtaken:
            counters.overtaken += 1
            askToResend(frame.id, atOnce: true, link: link, &turn)
        case .superseded: send(.superseded, as: frame.id, link, &turn)
        }
        return false
    }

    /// Executes a write, or a read that `read` has left, such as a meta get.
    @inline(__always)
    private func executeAsPrimary(
        _ frame: RequestFrame,
        hash: UInt64,
        for caller: RemoteCaller,
        _ shard: UnsafeMutablePointer<ShardPlane>,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) -> Service {
        let link = caller.link
        let execution = shard.pointee.execute(
            frame,
            hash: hash,
            origin: Origin(worker: worker, link: link, id: frame.id),
            from: caller.peer,
            gateway: caller.gateway,
            &turn
        )
        switch execution {
        case .done(let outcome):
            return respond(to: frame, with: outcome, version: turn.writtenVersion, shard, link, &turn)
        case .missed(let head): return respond(to: frame, withMiss: head, link, &turn)
        case .later: send(.later, as: frame.id, link, &turn)
        case .awaitsReplicas:
            let bytes =
                frame.isNonIdempotent ? nil : shard.pointee.valueBytes(hash: hash, key: frame.key, now: turn.now)
            return .served(ServedRequest(frame, foundBytes: bytes))
        case .awaitsItem: return .waits(.item)
        case .awaitsHolders(let until): return .waits(.holders(until: until))
        case .elsewhere(let hint): redirect(frame.id, slice: Slice.index(of: hash), hint: hint, link, routes, &turn)
        }
        return .refused
    }

    @inline(__always)
    private func respond(
        to frame: RequestFrame,
        with outcome: Outcome,
        version: UInt64 = 0,
        _ shard: UnsafeMutablePointer<ShardPlane>,
        _ link: UInt32,
        _ turn: inout Turn
    ) -> Service {
        var (head, value) = shard.pointee.response(to: frame, outcome)
        head.version = version
        turn.send(to: .link(link)) { Self.appendResponse(frame.id, head, value, to: &$0) }
        return .served(
            ServedRequest(frame, foundBytes: head.status == .hit || head.status == .unchanged ? value.count : nil)
        )
    }

    @inline(__always)
    private func respond(
        to frame: RequestFrame,
        withMiss head: ReplyHead,
        _ link: UInt32,
        _ turn: inout Turn
    ) -> Service {
        turn.send(to: .link(link)) { ResponseFrame(id: frame.id, head).append(to: &$0) }
        return head.status == .refilling ? .refused : .served(ServedRequest(frame, foundBytes: nil))
    }

    @inline(never)
    private func sendClockReading(_ link: UInt32, _ turn: inout Turn) {
        send(
            .clockReading(steadyMilliseconds: turn.context.steadyMilliseconds),
            as: ResponseFrame.noticeID,
            link,
            &turn
        )
    }

    /// Serves a read that comes because the primary is silent.
    @inline(never)
    private func readInFailover(
        _ frame: RequestFrame,
        hash: UInt64,
        _ shard: UnsafeMutablePointer<ShardPlane>,
        _ link: UInt32,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) -> Service {
        var answer = FailoverAnswer.unavailable
        if let check = frame.replicaCheck {
            answer = shard.pointee.readInFailover(frame, hash: hash, check, &turn)
        }
        switch answer {
        case .done(let outcome): return respond(to: frame, with: outcome, shard, link, &turn)
        case .ask(let next, let check):
            let nodeGeneration = next.flatMap { routes.topology.peer($0)?.nodeGeneration }
            guard next == nil || nodeGeneration != nil else { break }
            turn.send(to: .link(link)) { ResponseFrame.appendReferral(id: frame.id, check, next: nodeGeneration, &$0) }
            return .refused
        case .awaitsItem: return .waits(.item)
        case .unavailable: break
        }
        send(.notPrimary(epoch: 0), as: frame.id, link, &turn)
        return .refused
    }

    /// Copies a value that may be stored in several parts directly into the frame.
    private static func appendResponse(_ id: UInt64, _ head: ReplyHead, _ value: ItemValue, to buffer: inout ByteBuffer)
    {
        let start = buffer.count
        ResponseFrame(id: id, head).append(to: &buffer)
        value.append(to: &buffer)
        Frame.end(start, in: &buffer)
    }

    /// Responds `changed` if the read would bring a large value. Returns false if it is to be executed.
    @inline(never)
    private func reportChange(
        _ frame: RequestFrame,
        hash: UInt64,
        _ shard: UnsafeMutablePointer<ShardPlane>,
        _ link: UInt32,
        _ turn: inout Turn
    ) -> Bool {
        guard let known = frame.validation else { return false }
        let bytesMin = max(known.valueBytesMin, Validation.largeBytesMin)
        guard
            let validator = shard.pointee.peekValidator(hash: hash, key: frame.key, bytesMin: bytesMin, now: turn.now),
            validator != known.validator
        else { return false }
        send(.changed(validator: validator), as: frame.id, link, &turn)
        return true
    }

    /// Responds with the size of a value that the link has no room for. Returns false if the request is to be executed.
    @inline(never)
    private func deferValue(
        _ frame: RequestFrame,
        hash: UInt64,
        _ shard: UnsafeMutablePointer<ShardPlane>,
        _ peer: PeerNumber,
        _ link: UInt32,
        _ turn: inout Turn
    ) -> Bool {
        // A meta get may turn into a write, whose response has the value in any case.
        if frame.verb == .get, let known = frame.validation,
            known.validator
                == shard.pointee.peekValidator(hash: hash, key: frame.key, bytesMin: known.valueBytesMin, now: turn.now)
        {
            return false
        }
        if frame.returnsValue, turn.backlog.isFull(limit: buffers.totalBacklogBytes),
            shard.pointee.valueBytes(hash: hash, key: frame.key, now: turn.now) ?? 0 > buffers.smallBytes
        {
            shard.pointee.counters.throttledRequests += 1
            send(.later, as: frame.id, link, &turn)
            return true
        }
        let isCongested = turn.isCongested(peer, limit: backlogBytesMax)
        // A read that has waited for its record was charged for the value, which is not read twice.
        guard frame.returnsValue, frame.allowanceBytes > 0, turn.diskRecord?.item.hash != hash,
            isCongested || turn.backlog.isSpreading(limit: 2 * backlogBytesMax),
            let bytes = shard.pointee.valueBytes(hash: hash, key: frame.key, now: turn.now),
            bytes > frame.allowanceBytes, isCongested || bytes > buffers.smallBytes
        else { return false }
        send(.deferred(valueBytes: bytes), as: frame.id, link, &turn)
        return true
    }

    /// Sends the response to another node's write that waited for replicas.
    @inline(__always)
    func complete(_ completion: Turn.Completion, _ turn: inout Turn) {
        let origin = completion.origin
        let target: Turn.Target =
            origin.peer == .none ? .link(origin.link) : .caller(origin.peer, worker: UInt8(origin.worker))
        turn.send(to: target) { buffer in
            completion.reply.withValue { value in
                ResponseFrame(id: completion.origin.id, completion.reply.head, value: value).append(to: &buffer)
            }
        }
    }

    /// Responds to a gateway's write as its replica. The gateway retries at the primary if this is left out.
    func complete(
        _ completion: Turn.Completion,
        onGatewayLink link: UInt32?,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) {
        // The gateway's writes come through other nodes, so not reading from it would not bound the link's backlog.
        guard let link, turn.backlog.bytes(for: GatewayLink.peer(ofLink: link)) < gatewayBacklogBytesMax else {
            counters.omittedReplicaResponses &+= 1
            return
        }
        counters.replicaResponses &+= 1
        turn.send(to: .link(link)) { ResponseFrame(id: completion.origin.id, completion.reply.head).append(to: &$0) }
    }

    /// Refuses a request for a slice that is not served here, and names the primary: by the shard's hint, or by the topology.
    private func redirect(
        _ id: UInt64,
        slice: Int,
        hint: PeerNumber,
        _ link: UInt32,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) {
        let known = hint == .none ? routes.primary(of: slice) : hint
        refuse(id, link, named: known == routes.own ? .none : known, epoch: routes.epoch(of: slice), routes, &turn)
    }

    /// Responds with the primary and its epoch. That is this node itself if the request has an earlier epoch.
    private func refuse(
        _ id: UInt64,
        _ link: UInt32,
        named peer: PeerNumber,
        epoch: UInt32,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) {
        let primary = peer == .none ? nil : routes.topology.peer(peer)?.nodeGeneration
        turn.send(to: .link(link)) { ResponseFrame.appendRedirect(id: id, to: primary, epoch: epoch, &$0) }
    }
}
