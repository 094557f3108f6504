import ClusterCore
import PeerProtocol

/// A miss whose refill other readers wait for.
struct AwaitedRefill {
    let hash: UInt64
    let bound: UInt64
    let tenant: UInt32
}

/// Lets reads wait at their coordinator while another client refills their key.
///
/// The primary answers such a read at once, with `refilling` and a bound, and sends `refillEnded` later. So the coordinator
/// can end a wait by itself, and a waiting read is not mistaken for a silent primary.
struct RefillWaits<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    typealias Requests = OpenRequests<Delegate>

    private let shards: LocalShards?

    init(shards: LocalShards?) { self.shards = shards }

    /// Takes a primary's `refilling`. The read waits in `lookups`, or else it is a miss.
    @inline(never)
    func begin(
        _ id: UInt64,
        _ refilling: ReplyHead,
        _ requests: inout Requests,
        _ lookups: inout PendingLookups,
        _ routes: borrowing RouteTable,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        guard let request = requests[id] else { return }
        var miss = refilling
        miss.status = .miss
        // The last attempt needs time before the read itself times out.
        let timeout = request.pointee.deadline.milliseconds(since: request.pointee.since)
        let wait = min(routes.topology.cacheAside.waitMilliseconds, timeout / 4 * 3)
        let deadline = request.pointee.since.advanced(byMilliseconds: wait)
        let epoch = routes.epoch(of: request.pointee.slice)
        if now < deadline, delegate.beginWait(of: request, id: id, now),
            lookups.addRefillWait(id: id, epoch: epoch, hash: KeyHash.hash(request.pointee.key), until: deadline)
        {
            request.pointee.awaitRefill(bound: miss.bound)
        } else {
            requests.finish(id, ReplyView(miss), .answered, &delegate, now)
        }
    }

    /// Ends a wait early with a miss.
    ///
    /// - Parameter hasClientLeft: if its own timeout may be the reason, the primary is to count the wait as timed out.
    /// - Returns: the read, if it is to be attempted once more for that.
    func interrupt(
        _ id: UInt64,
        hasClientLeft: Bool,
        _ requests: inout Requests,
        _ delegate: inout Delegate,
        _ now: Instant
    ) -> Requests.Pending? {
        guard let request = requests[id], case .awaitingRefill = request.pointee.state else { return nil }
        let isTimeout =
            hasClientLeft && now.milliseconds(since: request.pointee.since) >= AbandonedWrite.overdueMilliseconds
        request.pointee.endWait(isTimeout: isTimeout, now)
        if isTimeout { return request }
        requests.finish(id, ReplyView(ReplyHead(.miss, bound: request.pointee.bound)), .answered, &delegate, now)
        return nil
    }

    /// Tells a key's primary that the client which was to refill it has closed. If that is lost, the readers time out.
    func end(_ refill: AwaitedRefill, _ routes: borrowing RouteTable, _ turn: inout Turn) {
        let primary = routes.primary(of: Slice.index(of: refill.hash))
        guard primary == routes.own || routes.isConnected(to: primary) else { return }
        let isLocal = primary == routes.own
        StoredKey.prefix(of: refill.tenant).withUnsafeBytes { prefix in
            var frame = RequestFrame(id: 0, epoch: 0, verb: .endRefill, key: prefix)
            (frame.refillHash, frame.bound) = (refill.hash, refill.bound)
            if isLocal { serve(frame, &turn) } else { turn.send(to: .peer(primary)) { frame.append(to: &$0) } }
        }
    }

    /// Executes an `endRefill`, which has no response.
    func serve(_ frame: RequestFrame, _ turn: inout Turn) {
        shards?.withShard(of: Slice.index(of: frame.refillHash)) { $0.endRefill(frame, &turn) }
    }
}
