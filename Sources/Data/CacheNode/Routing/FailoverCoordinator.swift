import ClusterCore
import PeerProtocol

/// Decides which reads are also asked of the replicas, makes those attempts, and ends the reads that a replica answers.
/// `FailoverReads` has the state and the schedule of each attempt.
struct FailoverCoordinator<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    typealias Requests = OpenRequests<Delegate>

    private let inPlace = InPlace()
    private let shards: LocalShards?
    private let isEnabled: Bool
    private var attempts = FailoverReads()
    private var silent = SilentPeers()

    init(shards: LocalShards?, rules: ReplicationRules) {
        self.shards = shards
        isEnabled = rules.readsFailOver
    }

    /// When `advance` has something to do.
    @inline(__always)
    var nextDeadline: Instant { attempts.nextDeadline }

    @inline(__always)
    func isSilent(_ peer: PeerNumber) -> Bool { silent.contains(peer) }

    /// Bytes have come from a member.
    @inline(__always)
    mutating func hear(_ peer: PeerNumber, now: Instant) { silent.hear(peer, now: now) }

    mutating func disconnected(from peer: PeerNumber) { silent.forget(peer) }

    /// Has the replicas asked too, if it is a plain read. Returns whether they are.
    @discardableResult
    mutating func begin(
        _ id: UInt64,
        _ request: Requests.Pending,
        _ routes: borrowing RouteTable,
        _ now: Instant
    ) -> Bool {
        guard request.pointee.isPlainRead, routes.hasFailoverReads, isEnabled else { return false }
        if request.pointee.failoverSerial == 0 {
            request.pointee.failoverSerial = attempts.begin(for: id, slice: request.pointee.slice, now: now)
        }
        return true
    }

    /// The same if the read was sent to a node that has been silent since.
    mutating func beginIfSilent(
        _ id: UInt64,
        _ request: Requests.Pending,
        _ routes: borrowing RouteTable,
        _ now: Instant
    ) {
        guard request.pointee.isPlainRead, case .forwarded(let peer) = request.pointee.state,
            silent.check(peer, sentAt: request.pointee.sentAt, now: now)
        else { return }
        begin(id, request, routes, now)
    }

    /// Makes an attempt due again that has waited for its item at this node's replica.
    mutating func wake(_ attempt: UInt64, _ routes: borrowing RouteTable, now: Instant) {
        attempts.repeatStep(attempt, at: routes.own, now: now)
    }

    /// Makes the attempts that are due.
    @inline(never)
    mutating func advance(
        _ requests: inout Requests,
        _ lookups: inout PendingLookups,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let now = turn.now.instant
        for attempt in attempts.takeDue(now: now) {
            guard let (id, request) = read(of: attempt, in: requests),
                let (peer, check) = attempts.nextStep(attempt, routes, silent, now: now)
            else { continue }
            let (frame, slice) = (request.pointee.decodedFrame, request.pointee.slice)
            guard peer == routes.own, let shards else {
                if shards?.withShard(of: slice, { $0.serves(slice) }) == true {
                    // The client's earlier write may be pending here.
                    attempts.restart(attempt, now: now)
                } else {
                    FailoverReads.send(frame, as: attempt, check, to: peer, &turn)
                }
                continue
            }
            let (index, hash) = (shards.index(of: slice), KeyHash.hash(frame.key))
            let answer = shards.lock(index).pointee.readInFailover(frame, hash: hash, check, &turn)
            // The outcome points into the shard.
            if case .done(let outcome) = answer { requests.finish(id, ReplyView(outcome), .answered, &delegate, now) }
            shards.unlock(index)
            switch answer {
            case .done:
                counters.failoverReads += 1
                attempts.end(attempt)
            case .ask(let next, let check): attempts.proceed(attempt, to: next, check, now: now)
            case .awaitsItem:
                let reader = PendingLookups.Reader.failover(attempt: attempt)
                if lookups.add(reader, hash: hash, until: nil, turn.now) { continue }
                attempts.end(attempt)
                requests.finish(id, ReplyView(ReplyHead(.miss)), .answered, &delegate, now)
            case .unavailable: attempts.restart(attempt, now: now)
            }
        }
    }

    /// Takes a response whose id is an attempt's.
    @inline(never)
    mutating func receive(
        _ response: ResponseFrame,
        from peer: PeerNumber,
        _ requests: inout Requests,
        _ near: inout NearCache<Delegate>,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ delegate: inout Delegate,
        _ context: Context
    ) {
        let now = context.now.instant
        guard let (id, request) = read(of: response.id, in: requests) else { return }
        switch response.head.status {
        case .hit, .miss, .unchanged:
            guard let reply = near.reply(to: request, response, &counters, context.now) else {
                return attempts.restart(response.id, now: now)
            }
            counters.failoverReads += 1
            requests.finish(id, reply, .answered, &delegate, now)
        case .deferred where response.isValueSize && request.pointee.returnsValue:
            requests.deferValue(id, request, valueBytes: Int(response.head.number), &delegate, now)
        default: return attempts.receive(response, from: peer, routes.topology, now: now)
        }
        attempts.end(response.id)
    }

    /// The read that an attempt belongs to. If that has ended, so does the attempt.
    private mutating func read(of attempt: UInt64, in requests: borrowing Requests) -> (UInt64, Requests.Pending)? {
        let (row, serial) = FailoverReads.origin(of: attempt)
        guard let id = requests.identifier(ofRow: row), let request = requests[id],
            request.pointee.failoverSerial == serial
        else {
            attempts.end(attempt)
            return nil
        }
        return (id, request)
    }
}
