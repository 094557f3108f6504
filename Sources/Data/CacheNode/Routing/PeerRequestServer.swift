import CacheStore
import ClusterCore
import PeerProtocol

/// Executes the requests that other nodes forward to this one, and sends the responses.
struct PeerRequestServer {
    private let worker: UInt16
    private let shards: LocalShards?
    private let backlogBytesMax: Int

    init(worker: UInt16, shards: LocalShards?, configuration: DataPlaneConfiguration) {
        backlogBytesMax = configuration.rules.boundsLinkBacklog ? configuration.buffers.responseBacklogBytes : .max
        self.worker = worker
        self.shards = shards
    }

    /// Serves a request about one key. `link` is where the response goes.
    ///
    /// - Returns: nil if the request was not executed, so that its sender will repeat it or give up.
    @inline(__always)
    func serve(
        _ frame: RequestFrame,
        hash: UInt64,
        from peer: PeerNumber,
        link: UInt32,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) -> ServedRequest? {
        let slice = Slice.index(of: hash)
        guard let shards else {
            redirect(frame.id, slice: slice, hint: .none, link, routes, &turn)
            return nil
        }
        let index = shards.index(of: slice)
        let shard = shards.lock(index)
        defer { shards.unlock(index) }
        if turn.unsentBytes >= backlogBytesMax, deferValue(frame, hash: hash, shard, peer, link, &turn) { return nil }
        if frame.verb == .get, shard.pointee.mayRead(slice, turn.context) {
            // Most of what nodes ask each other.
            turn.usedLease = true
            let found = shard.pointee.store.find(hash: hash, key: frame.key, now: turn.now)
            turn.send(to: .link(link)) { buffer in
                guard let item = found else {
                    ResponseFrame(id: frame.id, ReplyHead(.miss)).append(to: &buffer)
                    return
                }
                let head = ReplyHead(.hit, unique: item.unique, flags: item.flags)
                if let value = item.value.whole {
                    ResponseFrame(id: frame.id, head, value: value).append(to: &buffer)
                } else {
                    Self.appendResponse(frame.id, head, item.value, to: &buffer)
                }
            }
            return ServedRequest(frame, foundBytes: found?.value.count)
        }
        if !frame.value.isEmpty, frame.isPlainRead, !shard.pointee.serves(slice) {
            return readInFailover(frame, hash: hash, shard, link, routes, &turn)
        }
        if frame.abandonableAt & RequestFrame.asksTimeBit != 0 { sendTime(as: 0, link, &turn) }
        let later = frame.isRead ? 0 : shard.pointee.laterEpoch(than: frame.epoch, slice: slice)
        if later > 0 {
            counters.outdated += 1
            refuse(frame.id, link, named: routes.own, epoch: later, routes, &turn)
            return nil
        }
        switch shard.pointee.refusal(of: frame, hash: hash, turn.context) {
        case nil: break
        case .overtaken:
            counters.overtaken += 1
            sendTime(as: frame.id, link, &turn)
            return nil
        case .superseded:
            turn.send(to: .link(link)) { ResponseFrame(id: frame.id, ReplyHead(.superseded)).append(to: &$0) }
            return nil
        }
        let execution = shard.pointee.execute(
            frame,
            hash: hash,
            origin: Origin(worker: worker, link: link, id: frame.id),
            from: peer,
            &turn
        )
        switch execution {
        case .done(let outcome): return respond(to: frame, with: outcome, link, &turn)
        case .busy:
            turn.send(to: .link(link)) { ResponseFrame(id: frame.id, ReplyHead(.busy)).append(to: &$0) }
        case .pending:
            let item =
                frame.isCarriedOutOnce ? nil : shard.pointee.store.peek(hash: hash, key: frame.key, now: turn.now)
            return ServedRequest(frame, foundBytes: item?.isTombstone == false ? item?.value.count : nil)
        case .elsewhere(let hint): redirect(frame.id, slice: slice, hint: hint, link, routes, &turn)
        }
        return nil
    }

    @inline(__always)
    private func respond(
        to frame: RequestFrame,
        with outcome: Outcome,
        _ link: UInt32,
        _ turn: inout Turn
    ) -> ServedRequest {
        let (head, value) = (outcome.head, outcome.value(for: frame))
        turn.send(to: .link(link)) { Self.appendResponse(frame.id, head, value, to: &$0) }
        return ServedRequest(frame, foundBytes: head.status == .hit ? value.count : nil)
    }

    /// Sends this node's steady time. With the id of a write, that also returns the write.
    @inline(never)
    private func sendTime(as id: UInt64, _ link: UInt32, _ turn: inout Turn) {
        let response = ResponseFrame(id: id, ReplyHead(.overtaken, number: turn.context.steadyMilliseconds))
        turn.send(to: .link(link)) { response.append(to: &$0) }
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
    ) -> ServedRequest? {
        var reader = ByteReader(frame.value)
        var answer = FailoverAnswer.unavailable
        if let check = try? ReplicaCheck(&reader) {
            answer = shard.pointee.readInFailover(frame, hash: hash, check, &turn)
        }
        var head = ReplyHead(.notPrimary)
        var value = ByteBuffer()
        switch answer {
        case .done(let outcome): return respond(to: frame, with: outcome, link, &turn)
        case .ask(let next, let check):
            let nodeGeneration = next.flatMap { routes.topology.peer($0)?.nodeGeneration }
            guard next == nil || nodeGeneration != nil else { break }
            head = ReplyHead(.unverified)
            check.append(to: &value)
            if let nodeGeneration { value.append(nodeGeneration) }
        case .unavailable: break
        }
        turn.send(to: .link(link)) { ResponseFrame(id: frame.id, head, value: value.bytes).append(to: &$0) }
        return nil
    }

    /// Copies a value that may be stored in several parts directly into the frame.
    private static func appendResponse(_ id: UInt64, _ head: ReplyHead, _ value: ItemValue, to buffer: inout ByteBuffer)
    {
        let start = buffer.count
        ResponseFrame(id: id, head).append(to: &buffer)
        value.append(to: &buffer)
        Frame.end(start, in: &buffer)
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
        guard frame.returnsValue, frame.allowanceBytes > 0, turn.isCongested(peer, limit: backlogBytesMax),
            let bytes = shard.pointee.store.peek(hash: hash, key: frame.key, now: turn.now)?.value.count,
            bytes > frame.allowanceBytes
        else { return false }
        let response = ResponseFrame(id: frame.id, ReplyHead(.deferred, number: UInt64(bytes)))
        turn.send(to: .link(link)) { response.append(to: &$0) }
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

    /// Tells another node whom to ask, and in which epoch: this node itself, where the request is of an earlier one.
    private func refuse(
        _ id: UInt64,
        _ link: UInt32,
        named peer: PeerNumber,
        epoch: UInt32,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) {
        var name = ByteBuffer(capacity: 32)
        if peer != .none, let peer = routes.topology.peer(peer) { name.append(peer.nodeGeneration) }
        turn.send(to: .link(link)) {
            let head = ReplyHead(.notPrimary, number: UInt64(epoch))
            ResponseFrame(id: id, head, value: name.bytes).append(to: &$0)
        }
    }
}
