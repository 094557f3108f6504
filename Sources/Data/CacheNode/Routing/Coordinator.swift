import CacheStore
import ClusterCore
import PeerProtocol

// A request that has left the call stack goes round this loop until it has a reply:
//
//   attempt ─┬─▶ own shard ────────────────┬─▶ next step ─┬─▶ reply
//      ▲     └─▶ another node ─▶ response ─┘              │
//      └──────────────── resume ◀──────── WaitTable ◀─────┘
//
// A limit only delays a request. `expire` turns one into a miss or an error at its deadline, or in a known outage. A request
// also ends without its result if the disk is late with a read (`giveUpOnDisk`, `awaitRecord`), if it is an abandoned write
// that is dropped, or if the primary replies `forgotten` or `denied`. `FalseMisses` has the reasons for such misses.

/// What follows from an attempt.
enum NextStep {
    case reply(ReplyView)
    case attempt(at: PeerNumber)
    case awaitPrimary
    case awaitPrimaryRoom(PeerNumber)
    case awaitClientRoom(valueBytes: Int)
    case awaitRecord(hash: UInt64)
    /// The read gets `miss` if it may not wait.
    case awaitRefill(miss: ReplyHead)
}

/// Makes the attempts of a worker's open requests. Its helpers each decide one thing, and know nothing of each other.
struct Coordinator<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    typealias Pending = OpenRequests<Delegate>.Pending

    /// Requests that a node has refused at a limit are repeated at this rate, besides one for each that it answers.
    private static var repeatsPerMillisecond: Int { 16 }
    private static var repeatMillisecondsMax: UInt64 { 250 }
    /// Another process's request that waits for the holders of its key is returned after this long, so that this node does
    /// not look silent.
    private static var holderMillisecondsMax: UInt64 { 10 }
    /// The same for a write that waits for the disk. A coordinator that repeats it by itself cannot tell whether it has run.
    private static var diskWriteMillisecondsMax: UInt64 { 100 }

    private let inPlace = InPlace()
    private let worker: UInt16
    private let configuration: DataPlaneConfiguration
    private let shards: LocalShards?
    private(set) var routes: RouteTable
    var requests: OpenRequests<Delegate>
    var records: RecordReads
    var deletes: DeleteKeeper
    var counters = RoutingCounters()
    private var forwarder: Forwarder<Delegate.Tag>
    var near: NearCache<Delegate>
    private var failover = FailoverReads()
    private var silent = SilentPeers()
    private var outages: OutageWatch

    init(
        worker: UInt16,
        shards: LocalShards?,
        routes: consuming RouteTable,
        keptDeletes: KeptDeletes,
        _ configuration: DataPlaneConfiguration,
        firstUse: UInt32
    ) {
        self.worker = worker
        self.shards = shards
        self.configuration = configuration
        requests = OpenRequests(configuration, firstUse: firstUse)
        records = RecordReads(configuration)
        deletes = DeleteKeeper(keptDeletes, topology: routes.topology, rules: configuration.rules)
        forwarder = Forwarder(
            worker: worker,
            isGateway: shards == nil,
            rules: configuration.rules,
            topology: routes.topology
        )
        near = NearCache(configuration)
        outages = OutageWatch(rules: configuration.rules)
        self.routes = routes
    }

    /// See `Router.buffers`.
    var buffers: BufferStatistics {
        var buffers = requests.statistics
        (buffers.pendingLookupBytes, buffers.nearBytes) = (requests.waits.bytes, near.usedBytes)
        return buffers
    }

    mutating func drawWriter() -> UInt32 { forwarder.drawWriter() }
    mutating func drawRequestID() -> UInt64 { forwarder.drawRequestID() }

    /// The node to ask first. Retries go to the primary.
    @inline(__always)
    func destination(_ slice: Int, mayReadCopy: Bool, _ now: Instant) -> PeerNumber {
        mayReadCopy && forwarder.trustsReplicas(now) ? routes.nearestNode(for: slice) : routes.primary(of: slice)
    }

    // MARK: - Topology and connections

    mutating func adopt(_ topology: Topology, _ now: Instant) {
        let old = routes.topology
        if old.ownNodeGeneration != topology.ownNodeGeneration { forwarder.restartRequestIDs(topology) }
        routes.adopt(topology)
        deletes.adopt(topology)
        outages.adopt(routes, after: old, now)
        routes.failed = outages.failed
        requests.waits.wake(.primary)
        for id in requests.identifiers {
            guard let request = requests[id] else { continue }
            let slice = request.pointee.slice
            if forwarder.hasMoved(request, routes, now) {
                repeatLost(id, request, now)
            } else if let reason = requests.reason(of: request), case .refill = reason,
                old.epochs[slice] != topology.epochs[slice]
            {
                // The new primary does not know that these requests are waiting.
                requests.waits.wake(reason)
            }
        }
    }

    mutating func connected(to peer: PeerNumber, _ now: Instant) {
        routes.connect(peer)
        forwarder.connect(peer)
        near.local?.linkChanged(to: peer)
        outages.connected(to: peer, routes, now)
        requests.waits.wake(.primary)
    }

    mutating func disconnected(from peer: PeerNumber, _ now: Instant) {
        routes.disconnect(peer)
        silent.forget(peer)
        near.local?.linkChanged(to: peer)
        outages.suspect(peer, routes, now)
        for id in requests.identifiers {
            guard let request = requests[id], case .forwarded(let asked) = request.pointee.state else { continue }
            // It may have been the replica that was to answer. If that was no owner, `isUnanswered` causes the retry.
            let isReplica = routes.topology.desiredOwners(of: request.pointee.slice).contains(peer)
            if asked == peer || (isReplica && request.pointee.isAnswerable) { repeatLost(id, request, now) }
        }
    }

    /// Bytes have come from a member.
    @inline(__always)
    mutating func hear(_ peer: PeerNumber, now: Instant) { silent.hear(peer, now: now) }

    // MARK: - Attempts

    /// Executes a request here, sends it to another node, or lets it wait.
    ///
    /// - Parameter isDiskLate: it has waited for its record until the disk's timeout.
    mutating func attempt(
        _ id: UInt64,
        _ request: Pending,
        at peer: PeerNumber,
        isDiskLate: Bool = false,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let now = turn.now.instant
        var peer = peer
        switch requests.order.clearance(of: request) {
        case .free: request.pointee.predecessor = 0
        case .behind(let write, at: let asked): (request.pointee.predecessor, peer) = (write.pointee.requestID, asked)
        case .wait: return requests.awaitEarlierRequest(id, request, &delegate, now)
        }
        if !request.pointee.isDetached, deletes.holdsBack(request.pointee.key) {
            if routes.isInOutage(request.pointee.slice) { return expire(id, request, &delegate, turn.now) }
            request.pointee.failoverSerial = 0
            return requests.wait(id, request, for: .keptDelete, until: retryTime(for: .keptDelete, now))
        }
        if request.pointee.isAbandonable, peer == routes.own || routes.isConnected(to: peer),
            let abandonment = delegate.abandonment(of: request, now)
        {
            request.pointee.abandon(abandonment, configuration.rules)
            if request.pointee.substitute == .drop {
                return finish(id, request, ReplyView(reply: .notStored), &delegate, turn.now)
            }
        }
        if request.pointee.order.later != nil, request.pointee.isNonIdempotent {
            ReadsBehindWrite.attach(to: request, &requests, &delegate)
        }
        guard peer == routes.own, let shards else { return forward(id, request, to: peer, &delegate, &turn) }
        if request.pointee.isRemembered, request.pointee.mayBeDone || !request.pointee.isNonIdempotent {
            forwarder.sign(request, turn.context)
        }
        ReadOrder.noteAttempt(of: request, at: nil)
        let frame = request.pointee.currentFrame(sentAt: nil, turn.context)
        var hash = KeyHash.hash(frame.key)
        let (index, origin) = (shards.index(of: request.pointee.slice), Origin(worker: worker, link: 0, id: id))
        let shard = shards.lock(index, for: frame, hash: hash, turn)
        if shard.pointee.refusal(of: frame, hash: hash, turn.context) == .superseded {
            shard.pointee.endWrite(ofBytes: frame.value.count)
            shards.unlock(index)
            request.pointee.supersede()
            return attempt(id, request, at: peer, &delegate, &turn)
        }
        let execution =
            frame.isDeleteSummary
            ? shard.pointee.execute(summary: frame, hash: &hash, tenants: nil, origin: origin, &turn)
            : shard.pointee.execute(frame, hash: hash, origin: origin, &turn)
        shard.pointee.endWrite(ofBytes: frame.value.count)
        if case .done(let outcome) = execution {
            request.pointee.executeHere(isFromDisk: turn.diskRecord?.item.hash == hash)
            if !frame.isDeleteSummary { deletes.noteAcknowledged(turn.writtenVersion, in: request.pointee.slice) }
            // The outcome may point into the shard.
            finish(id, request, ReplyView(outcome), from: .attempt, &delegate, turn.now)
        }
        shards.unlock(index)
        if isDiskLate, case .awaitsItem = execution { return giveUpOnDisk(id, request, &delegate, &turn) }
        follow(execution, id, request, hash: hash, &delegate, &turn)
    }

    /// The same for a read that is or was behind another one. It goes where a new read would, to the near cache first.
    @inline(never)
    mutating func attempt(read id: UInt64, _ request: Pending, _ delegate: inout Delegate, _ turn: inout Turn) {
        let mayReadCopy = request.pointee.mayReadCopy
        if mayReadCopy, configuration.near.localAfterMilliseconds != nil,
            case .free = requests.order.clearance(of: request), case let frame = request.pointee.decodedFrame,
            let reply = readLocally(frame, hash: KeyHash.hash(frame.key), valueBytesMax: .max, &turn)
        {
            ReadOrder.noteAttempt(of: request, at: nil)
            request.pointee.executeHere()
            return finish(id, request, reply, from: .attempt, &delegate, turn.now)
        }
        let slice = request.pointee.slice
        let isHere = mayReadCopy && routes.role(in: slice) == .replica
        let peer = isHere ? routes.own : destination(slice, mayReadCopy: mayReadCopy, turn.now.instant)
        attempt(id, request, at: peer, &delegate, &turn)
    }

    /// The reply to a plain read, if the near cache may give it; see `LocalReads.read`.
    @inline(__always)
    mutating func readLocally(_ frame: RequestFrame, hash: UInt64, valueBytesMax: Int, _ turn: inout Turn) -> ReplyView?
    {
        let slice = Slice.index(of: hash)
        guard routes.role(in: slice) != .primary, mayHoldKeys(of: slice, turn.context) else { return nil }
        if deletes.mayHoldBack, configuration.rules.localReadsAwaitKeptDeletes, deletes.holdsBack(frame.key) {
            return nil
        }
        return near.local?.read(frame, hash: hash, valueBytesMax: valueBytesMax, routes, &counters, &turn)
    }

    /// Whether the near cache is on, and the clock is good enough for a lease from the slice's primary.
    @inline(__always)
    private func mayHoldKeys(of slice: Int, _ context: Context) -> Bool {
        near.isOn && !context.hasHostClockFailed
            && (!configuration.near.needsLoopback || routes.isOnLoopback(routes.primary(of: slice)))
    }

    /// Continues a request that this node's shard has not answered with an outcome.
    @inline(never)
    mutating func follow(
        _ execution: Execution,
        _ id: UInt64,
        _ request: Pending,
        hash: UInt64,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        switch execution {
        case .done: break
        case .awaitsReplicas:
            request.pointee.executeHere()
            // Such a write is not attempted again.
            if request.pointee.order.endsReads {
                requests.wakeFollowers(of: request)
            } else if request.pointee.isNonIdempotent {
                requests.leaveOrder(request)
            }
        case .missed(let head):
            request.pointee.executeHere()
            guard head.status == .refilling else {
                return finish(id, request, ReplyView(head), from: .attempt, &delegate, turn.now)
            }
            follow(.awaitRefill(miss: head.missWithoutWait), id, request, &delegate, &turn)
        case .later: follow(.awaitPrimaryRoom(.none), id, request, &delegate, &turn)
        case .awaitsItem: follow(.awaitRecord(hash: hash), id, request, &delegate, &turn)
        case .awaitsHolders(let until): requests.wait(id, request, for: .holders(hash: hash), until: until)
        case .elsewhere(let hint): forward(id, request, to: hint, &delegate, &turn)
        }
    }

    /// Sends a request to the node that is said to serve it, if that can be reached.
    mutating func forward(
        _ id: UInt64,
        _ request: Pending,
        to peer: PeerNumber,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let now = turn.now.instant
        // What is sent to a silent node piles up on its link, while the replicas let the clients go on.
        guard routes.canAsk(peer),
            !(silent.contains(peer) && beginFailover(id, request, now) && turn.backlog.bytes(for: peer) > 0)
        else { return follow(.awaitPrimary, id, request, &delegate, &turn) }
        if near.isOn, near.covers(request), let leader = near.prepare(id, request, requests, turn.now) {
            counters.nearWaits &+= 1
            let until = now.advanced(byMilliseconds: near.waitMilliseconds)
            return requests.wait(id, request, for: .fetch(leader: leader), until: until)
        }
        counters.forwarded += 1
        // Each attempt gets a new id, so that a late response to an earlier one is ignored.
        let attempt = requests.renumber(id)
        // A write must end its key's grant in any case.
        if near.isOn, !request.pointee.isRead || mayHoldKeys(of: request.pointee.slice, turn.context) {
            near.local?.willSend(request, as: attempt, to: peer, routes, &counters, &turn)
        }
        if routes.role(in: request.pointee.slice) == .replica, !request.pointee.mayReadCopy {
            reportReads(before: request, to: peer, &turn)
        }
        ReadOrder.noteAttempt(of: request, at: peer)
        forwarder.send(request, as: attempt, to: peer, routes, &turn)
        requests.wakeFollowers(of: request)
    }

    /// See `AccessReports.sendReads`. This comes last, because the request may have waited for a read of its key.
    @inline(never)
    private func reportReads(before request: Pending, to peer: PeerNumber, _ turn: inout Turn) {
        guard routes.isConnected(to: peer) else { return }
        let hash = KeyHash.hash(request.pointee.key)
        shards?.withShard(of: request.pointee.slice) { $0.features.willForward(hash, to: peer, &$0.core, &turn) }
    }

    /// Takes a response from another node.
    @inline(__always)
    mutating func receive(
        _ response: ResponseFrame,
        from peer: PeerNumber,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        if FailoverReads.isAttempt(response.id) { return receiveFailover(response, from: peer, &delegate, turn.now) }
        let reply = response.reply
        if outages.hasSuspects {
            outages.receive(reply, id: response.id, from: peer, routes)
            routes.failed = outages.failed
        }
        switch reply {
        case .clockReading(let time), .resend(let time): forwarder.noteTime(time, of: peer, turn.context)
        default: break
        }
        if let request = requests[response.id], case .forwarded(let asked) = request.pointee.state,
            asked == peer || request.pointee.isAnswerable
        {
            deletes.noteAcknowledged(response.head.version, in: request.pointee.slice)
            if let step = forwarder.step(after: reply, in: response, from: asked, to: request, routes) {
                if case .forgotten = reply { counters.ambiguous += 1 }
                follow(step, response.id, request, &delegate, &turn)
            } else if let result = near.result(of: request, reply, in: response, &counters, turn.now) {
                finish(response.id, request, result, from: .attempt, &delegate, turn.now)
            } else {
                attempt(response.id, request, at: asked, &delegate, &turn)
            }
        }
        if requests.waits.count > 0 { wakeReaders(by: reply, in: response) }
    }

    @inline(never)
    private mutating func wakeReaders(by reply: PeerReply, in response: ResponseFrame) {
        if case .refillEnded(let hash) = reply { return requests.waits.wake(.refill(hash: hash)) }
        if near.isOn { requests.waits.wake(.fetch(leader: response.id)) }
    }

    /// Takes a reply that this node's shard has held back.
    @inline(__always)
    mutating func complete(_ id: UInt64, _ reply: Reply, _ delegate: inout Delegate, _ now: Now) {
        let decoded = PeerReply(reply.head)
        if case .refillEnded(let hash) = decoded { return requests.waits.wake(.refill(hash: hash)) }
        guard let request = requests[id] else { return }
        // A read can be retried, because the next primary has the item.
        if case .unknown = decoded, !request.pointee.isNonIdempotent {
            return repeatLost(id, request, now.instant)
        }
        // This node has become the primary of a retry. The request fails as at any other primary, so its delete is kept.
        if case .forgotten = decoded {
            counters.ambiguous += 1
            return finish(id, request, ReplyView(reply: .unknown), &delegate, now)
        }
        deletes.noteAcknowledged(reply.head.version, in: request.pointee.slice)
        reply.withValue { finish(id, request, ReplyView(reply.head, value: $0), from: .attempt, &delegate, now) }
    }

    // MARK: - Waits

    @inline(never)
    mutating func follow(
        _ step: NextStep,
        _ id: UInt64,
        _ request: Pending,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let now = turn.now.instant
        switch step {
        case .reply(let reply): finish(id, request, reply, &delegate, turn.now)
        case .attempt(let peer): attempt(id, request, at: peer, &delegate, &turn)
        case .awaitPrimary:
            park(id, request, now)
            guard routes.isInOutage(request.pointee.slice) else { return }
            // If only the primary is out of reach, its replicas still answer reads.
            if routes.canAskReplica(of: request.pointee.slice), beginFailover(id, request, now),
                failover.failureCount(of: id, serial: request.pointee.failoverSerial) < routes.topology.ownerCount
            {
                return
            }
            expire(id, request, &delegate, turn.now)
        case .awaitPrimaryRoom(let peer):
            let queued = UInt64(requests.waits.count(of: .primaryRoom(peer)) / Self.repeatsPerMillisecond)
            let pause = min(configuration.retryMilliseconds + queued, Self.repeatMillisecondsMax)
            requests.yieldWindow(request)
            requests.wait(id, request, for: .primaryRoom(peer), until: now.advanced(byMilliseconds: pause))
            counters.parked += 1
        case .awaitClientRoom(let bytes): requests.deferValue(id, request, valueBytes: bytes, &delegate, now)
        case .awaitRecord(let hash):
            if records.isStalled(for: hash, now) { return giveUpOnDisk(id, request, &delegate, &turn) }
            if request.pointee.returnsValue, let bytes = shards?.valueBytes(hash, request.pointee.key, turn.now),
                !requests.reserve(id, request, valueBytes: bytes, &delegate, now)
            {
                return
            }
            let until = readRecord(hash, turn.now)
            requests.wait(id, request, for: .record(hash: hash), until: until, bytes: WaitTable.waiterBytes)
        case .awaitRefill(let miss): awaitRefill(id, request, miss: miss, &delegate, turn.now)
        }
    }

    /// Continues a request that has been woken.
    mutating func resume(
        _ id: UInt64,
        after wait: WaitTable.Wait,
        isDiskLate: Bool,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        guard let request = requests[id] else { preconditionFailure("request \(id) has ended, but still waits") }
        let (slice, now) = (request.pointee.slice, turn.now.instant)
        var peer = routes.primary(of: slice)
        switch wait.reason {
        case .primary, .primaryRoom, .keptDelete:
            if request.pointee.deadline <= now {
                expire(id, request, &delegate, turn.now)
                if requests[id] == nil { return }
            }
            if wait.reason == .primary,
                now.milliseconds(since: request.pointee.since) >= FailoverReads.parkedMilliseconds
            {
                beginFailover(id, request, now)
            }
            let resendAt = request.pointee.resendAt
            if now < resendAt { return requests.wait(id, request, for: wait.reason, until: resendAt) }
            if case .primaryRoom = wait.reason, !requests.reenterWindow(of: peer, id, request) { return }
        case .record: peer = routes.own
        case .holders: break
        case .earlierRequest:
            requests.resumeInOrder(id, request, at: peer, now)
            if request.pointee.row != nil { return }
            if request.pointee.reads.wasHeld { return attempt(read: id, request, &delegate, &turn) }
        case .refill: request.pointee.endRefillWait(isTimeout: wait.until <= now, now)
        case .window, .windowAgain, .fetch, .clientRoom, .replicaStep:
            peer = destination(slice, mayReadCopy: request.pointee.mayReadCopy, now)
        }
        attempt(id, request, at: peer, isDiskLate: isDiskLate, &delegate, &turn)
    }

    private mutating func park(_ id: UInt64, _ request: Pending, _ now: Instant) {
        request.pointee.notePrimaryWait()
        requests.wait(id, request, for: .primary, until: retryTime(for: .primary, now))
        counters.parked += 1
    }

    /// The last attempt may or may not have taken effect. The next primary knows, and executes the request once.
    private mutating func repeatLost(_ id: UInt64, _ request: Pending, _ now: Instant) {
        request.pointee.loseAnswer()
        park(id, request, now)
    }

    /// Requests that wait for the same reason are repeated together.
    private func retryTime(for reason: WaitReason, _ now: Instant) -> Instant {
        let next = now.advanced(byMilliseconds: configuration.retryMilliseconds)
        guard let first = requests.waits.first(of: reason) else { return next }
        return min(next, requests.waits[first].until)
    }

    /// Lets another process's request wait for its item, which is on disk. Returns the reply if it does not wait.
    ///
    /// Unlike a request of this worker's clients, it has no row in `requests`: its own coordinator repeats it.
    mutating func awaitRecord(
        _ frame: RequestFrame,
        hash: UInt64,
        for caller: RemoteCaller,
        isDiskLate: Bool,
        _ now: Now
    ) -> PeerReply? {
        let (buffers, rules) = (configuration.buffers, configuration.rules)
        let valueBytes = frame.returnsValue ? shards?.valueBytes(hash, frame.key, now) ?? 0 : 0
        if isDiskLate || records.isStalled(for: hash, now.instant) {
            guard frame.isRead else { return .later }
            requests.statistics.lookupTimeouts += 1
            guard routes.role(in: Slice.index(of: hash)) == .primary else { return .later }
            requests.statistics.falseMisses.diskTimeout += 1
            return .miss()
        }
        // The request's coordinator has reserved memory for the allowance.
        let unreserved = valueBytes > frame.allowanceBytes ? valueBytes : 0
        if unreserved > buffers.smallBytes, frame.allowanceBytes > 0 { return .deferred(valueBytes: valueBytes) }
        guard requests.waits.remote.bytes < buffers.pendingLookupBytes else {
            requests.statistics.lookupOverflows += 1
            return .later
        }
        // If this node kept a write, it could run after its own retry and after later writes.
        let kept = frame.isRead || !rules.returnsDiskWrites ? frame.encoded : nil
        var wait = WaitTable.Wait(waiter: .remote(caller, id: frame.id, frame: kept), reason: .record(hash: hash))
        wait.until = readRecord(hash, now)
        if kept == nil {
            wait.until = min(wait.until, now.instant.advanced(byMilliseconds: Self.diskWriteMillisecondsMax))
        }
        wait.bytes = WaitTable.waiterBytes + (kept?.count ?? 0) + unreserved
        requests.waits.add(wait)
        return nil
    }

    /// The same for one whose key holders may still read locally.
    mutating func awaitHolders(
        _ frame: RequestFrame,
        hash: UInt64,
        for caller: RemoteCaller,
        until: Instant,
        _ now: Instant
    ) -> PeerReply? {
        // No coordinator repeats the removal that follows a refused value.
        let kept = frame.id == 0 && frame.verb == .discard ? frame.encoded : nil
        guard requests.waits.remote.bytes < configuration.buffers.pendingLookupBytes || kept != nil else {
            return .later
        }
        var wait = WaitTable.Wait(waiter: .remote(caller, id: frame.id, frame: kept), reason: .holders(hash: hash))
        wait.until = min(until, now.advanced(byMilliseconds: Self.holderMillisecondsMax))
        wait.bytes = WaitTable.waiterBytes
        requests.waits.add(wait)
        return nil
    }

    /// Begins to read a record, and returns when the disk can first be late with it. The key's shard must not be locked.
    private mutating func readRecord(_ hash: UInt64, _ now: Now) -> Instant {
        records.add(hash: hash, requests.waits) { [shards] in
            shards?.withShard(of: Slice.index(of: hash)) { $0.diskItem(hash: hash, now: now) }
        }
        requests.statistics.lookupWaits += 1
        return records.checkTime(of: hash, now.instant)
    }

    /// The primary has answered `refilling` at once, and sends `refillEnded` later. So the coordinator can end the wait by
    /// itself, and a waiting read is not mistaken for a silent primary.
    private mutating func awaitRefill(
        _ id: UInt64,
        _ request: Pending,
        miss: ReplyHead,
        _ delegate: inout Delegate,
        _ now: Now
    ) {
        // The last attempt needs time before the read itself times out.
        let timeout = request.pointee.deadline.milliseconds(since: request.pointee.since)
        let wait = min(routes.topology.cacheAside.waitMilliseconds, timeout / 4 * 3)
        let until = request.pointee.since.advanced(byMilliseconds: wait)
        // The miss of a read behind another is out of order, so that read is held until the earlier one has ended.
        guard now.instant < until, ReadOrder.read(before: request) == nil,
            delegate.beginWait(of: request, id: id, now.instant)
        else {
            return finish(id, request, ReplyView(miss), from: .attempt, &delegate, now)
        }
        request.pointee.beginRefillWait(bound: miss.missBound.value)
        let reason = WaitReason.refill(hash: KeyHash.hash(request.pointee.key))
        requests.wait(id, request, for: reason, until: until, bytes: WaitTable.waiterBytes)
        requests.statistics.lookupWaits += 1
    }

    // MARK: - Ends

    /// - Parameter source: nil unless the reply is what a node has found. Such a reply may be dropped; see `ReadOrder`.
    @inline(__always)
    private mutating func finish(
        _ id: UInt64,
        _ request: Pending,
        _ reply: ReplyView,
        from source: ResultSource? = nil,
        as ending: RequestEnding = .answered,
        _ delegate: inout Delegate,
        _ now: Now
    ) {
        if let source, ReadOrder.concerns(request),
            !requests.admit(reply, from: source, id, request, &delegate, now.instant)
        {
            return
        }
        if reply.status == .unknown || request.pointee.isKept { deletes.noteEnd(of: request, reply.status, now) }
        if reply.status == .denied, !request.pointee.isNonIdempotent { requests.statistics.falseMisses.denied += 1 }
        finishReads(behind: request, reply, &delegate, now.instant)
        requests.finish(id, reply, ending, &delegate, now.instant)
    }

    @inline(__always)
    private mutating func finishReads(
        behind write: Pending,
        _ reply: ReplyView,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        guard write.pointee.order.endsReads else { return }
        let isOutage = routes.isInOutage(write.pointee.slice)
        ReadsBehindWrite.finish(behind: write, reply, isOutage: isOutage, &requests, &delegate, now)
    }

    /// Ends a request that has no result: a read misses, and a write fails. A removal that the write timeout has cut short
    /// stays in the table without its caller.
    mutating func expire(_ id: UInt64, _ request: Pending, _ delegate: inout Delegate, _ now: Now) {
        let (reply, isOutage) = (ReplyView(reply: .unknown), routes.isInOutage(request.pointee.slice))
        if request.pointee.isDetached { return finish(id, request, reply, as: .timedOut, &delegate, now) }
        counters.timedOut += 1
        let isUnclear = request.pointee.mayBeDone && request.pointee.isNonIdempotent
        if isUnclear { counters.ambiguous += 1 }
        if !request.pointee.isNonIdempotent { requests.statistics.falseMisses.countExpiry(isOutage: isOutage) }
        guard request.pointee.isRemoval, !isOutage, configuration.writeMilliseconds < configuration.requestMilliseconds
        else {
            var ending: RequestEnding = request.pointee.isUnsent && !isUnclear ? .unserved : .timedOut
            if ending == .unserved, isOutage,
                OutageRefusal.applies(to: request.pointee.decodedFrame, deletes, routes.topology)
            {
                ending = .refused
            }
            return finish(id, request, reply, as: ending, &delegate, now)
        }
        deletes.keep(request, now)
        finishReads(behind: request, reply, &delegate, now.instant)
        requests.leaveOrder(request, hasTimedOut: true)
        delegate.finish(request, reply, .timedOut, hasRoom: requests.freeCount > 0, now.instant)
        request.pointee.detach(until: request.pointee.since.advanced(byMilliseconds: configuration.requestMilliseconds))
    }

    /// The disk has missed its deadline. A read at the primary misses, and all else is attempted again.
    private mutating func giveUpOnDisk(_ id: UInt64, _ request: Pending, _ delegate: inout Delegate, _ turn: inout Turn)
    {
        guard request.pointee.isRead else { return follow(.awaitPrimaryRoom(.none), id, request, &delegate, &turn) }
        requests.statistics.lookupTimeouts += 1
        guard routes.role(in: request.pointee.slice) == .primary else { return park(id, request, turn.now.instant) }
        requests.statistics.falseMisses.diskTimeout += 1
        request.pointee.executeHere()
        finish(id, request, ReplyView(reply: .miss()), &delegate, turn.now)
    }

    // MARK: - Reads at the replicas

    /// Starts a second attempt at the replicas, if it is a plain read. Returns whether the replicas are being tried.
    @discardableResult
    private mutating func beginFailover(_ id: UInt64, _ request: Pending, _ now: Instant) -> Bool {
        guard request.pointee.isPlainRead, request.pointee.order.earlierWrite == nil, routes.hasFailoverReads,
            configuration.rules.readsFailOver
        else { return false }
        guard request.pointee.failoverSerial == 0 else { return true }
        let attempt = failover.begin(for: id, slice: request.pointee.slice)
        request.pointee.failoverSerial = FailoverReads.origin(of: attempt).serial
        ReadOrder.noteFailover(of: request)
        schedule(attempt, after: 0, now)
        return true
    }

    private mutating func schedule(_ attempt: UInt64, after milliseconds: UInt64, _ now: Instant) {
        let (reason, until) = (WaitReason.replicaStep(attempt: attempt), now.advanced(byMilliseconds: milliseconds))
        if let row = requests.waits.first(of: reason) { requests.waits.remove(row) }
        let row = requests.waits.add(WaitTable.Wait(waiter: .failover(attempt: attempt), reason: reason, until: until))
        if milliseconds == 0 { requests.waits.wake(row) }
    }

    /// Makes the next step of an attempt that has been woken.
    mutating func resumeFailover(
        _ attempt: UInt64,
        after reason: WaitReason,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        guard let (id, request) = read(of: attempt) else { return }
        if case .record = reason, !failover.repeatStep(attempt, at: routes.own) { return }
        let (frame, slice, now) = (request.pointee.decodedFrame, request.pointee.slice, turn.now.instant)
        // If this node serves the slice, the client's earlier write may be pending here.
        guard let (peer, check) = failover.nextStep(attempt, routes, silent),
            peer == routes.own || shards?.withShard(of: slice, { $0.serves(slice) }) != true
        else { return schedule(attempt, after: failover.restart(attempt), now) }
        schedule(attempt, after: FailoverReads.responseMilliseconds, now)
        guard peer == routes.own, let shards else {
            return FailoverReads.send(frame, as: attempt, check, to: peer, &turn)
        }
        let (index, hash) = (shards.index(of: slice), KeyHash.hash(frame.key))
        let answer = shards.lock(index).pointee.readInFailover(frame, hash: hash, check, &turn)
        // The outcome points into the shard.
        if case .done(let outcome) = answer {
            finish(id, request, ReplyView(outcome), from: .failover, &delegate, turn.now)
        }
        shards.unlock(index)
        switch answer {
        case .done: counters.failoverReads += 1
        case .ask(let next, let check): schedule(attempt, after: failover.proceed(attempt, to: next, check), now)
        case .unavailable: schedule(attempt, after: failover.restart(attempt), now)
        case .awaitsItem:
            let until = readRecord(hash, turn.now)
            requests.waits.add(.init(waiter: .failover(attempt: attempt), reason: .record(hash: hash), until: until))
        }
    }

    @inline(never)
    private mutating func receiveFailover(
        _ response: ResponseFrame,
        from peer: PeerNumber,
        _ delegate: inout Delegate,
        _ now: Now
    ) {
        guard let (id, request) = read(of: response.id) else { return }
        let reply = response.reply
        switch reply {
        case .hit, .miss, .unchanged:
            guard let result = near.result(of: request, reply, in: response, &counters, now) else {
                return schedule(response.id, after: failover.restart(response.id), now.instant)
            }
            counters.failoverReads += 1
            finish(id, request, result, from: .failover, &delegate, now)
        case .deferred(let valueBytes?) where request.pointee.returnsValue:
            requests.deferValue(id, request, valueBytes: valueBytes, &delegate, now.instant)
        default:
            guard let pause = failover.receive(reply, in: response, from: peer, routes.topology) else { return }
            schedule(response.id, after: pause, now.instant)
        }
    }

    /// The read that an attempt belongs to. If that has ended, so does the attempt.
    private mutating func read(of attempt: UInt64) -> (UInt64, Pending)? {
        let (row, serial) = FailoverReads.origin(of: attempt)
        if let id = requests.identifier(ofRow: row), let read = requests[id], read.pointee.failoverSerial == serial {
            return (id, read)
        }
        failover.end(attempt)
        return nil
    }

    // MARK: - Time

    /// When `advance` has something to do.
    @inline(__always)
    var nextDeadline: Instant { min(requests.timeoutCheckAt, min(outages.nextDeadline, deletes.nextDeadline)) }

    mutating func advance(_ delegate: inout Delegate, _ turn: inout Turn) {
        let now = turn.now.instant
        if outages.nextDeadline <= now {
            outages.advance(routes, &turn)
            routes.failed = outages.failed
        }
        if deletes.nextDeadline <= now {
            for delete in deletes.takeDue(routes, turn.context) {
                let (id, request) = requests.add(delete, now)
                attempt(id, request, at: routes.primary(of: request.pointee.slice), &delegate, &turn)
            }
        }
        guard requests.timeoutCheckAt <= now else { return }
        for id in requests.identifiers {
            guard let request = requests[id] else { continue }
            if case .forwarded(let peer) = request.pointee.state,
                silent.takeReport(of: peer, sentAt: request.pointee.sentAt, now: now), shards != nil
            {
                turn.signals.append(.silent(peer))
            }
            check(id, request, &delegate, turn.now)
        }
        requests.noteChecked(now: now)
    }

    /// Notices that a request has waited too long, or that its response will not come.
    private mutating func check(_ id: UInt64, _ request: Pending, _ delegate: inout Delegate, _ time: Now) {
        let (slice, now) = (request.pointee.slice, time.instant)
        requests.extendDeadline(of: request)
        if request.pointee.deadline <= now { return expire(id, request, &delegate, time) }
        switch request.pointee.state {
        case .forwarded(let peer):
            if request.pointee.isPlainRead, silent.check(peer, sentAt: request.pointee.sentAt, now: now) {
                beginFailover(id, request, now)
            }
            if request.pointee.isOverdue(now) { outages.suspect(peer, routes, now) }
            if !routes.canAsk(peer) || forwarder.isLost(request, at: peer, routes, now) { repeatLost(id, request, now) }
        case .executing: if routes.hasFailed(routes.own) { expire(id, request, &delegate, time) }
        case .waiting:
            if requests.reason(of: request) == .primary { outages.suspect(routes.primary(of: slice), routes, now) }
        case .ready, .readFromDisk: break
        }
    }
}
