import CacheStore
import ClusterCore
import PeerProtocol

// Requests on their way to the slice's primary and back.
//
//   submit ─▶ route by topology ─┬─▶ own shard ───┬─▶ delegate
//                                └─▶ Coordinator ─┘
//
// What this node's shard answers at once never leaves the call stack. `Coordinator` sees to all other requests of clients,
// and `PeerRequestServer` to those of other processes. Being wrong about a slice's primary costs a hop: the asked node
// names the right one. Whatever has to wait does so in one `WaitTable`, and `runWoken` continues it.

/// A worker's routing. It works without a local store, too: then every request is forwarded.
struct Router<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    typealias Submitted = UnsafeMutablePointer<RoutedRequest<Delegate.Details>>
    private typealias Pending = UnsafeMutablePointer<PendingRequest<Delegate.Tag>>
    private typealias Sweeps = SweepCoordinator<Delegate>

    private let inPlace = InPlace()
    private let worker: UInt16
    private let configuration: DataPlaneConfiguration
    /// Keeps `shards` alive.
    private let table: ShardTable?
    private let shards: LocalShards?
    private let prefetcher: BatchPrefetcher
    private let server: PeerRequestServer
    /// Nil without a store.
    private let grants: GrantServer?
    /// Whether `readLocally` may answer.
    let readsLocally: Bool
    /// The number of each gateway's link to this worker.
    var gatewayLinks: [GatewayCaller: UInt32] = [:]
    private var frames: FramePrefetcher<Delegate>
    private var coordinator: Coordinator<Delegate>
    private var sweeps: Sweeps
    private var progress = ProgressReporter()

    /// - Parameters:
    ///   - table: nil on a node without a store.
    ///   - keptDeletes: the list that all workers share; nil creates a private one, for a single worker.
    ///   - firstUse: see `RequestTable`.
    init(
        worker: UInt16,
        shards table: ShardTable?,
        keptDeletes: KeptDeletes? = nil,
        configuration: DataPlaneConfiguration,
        topology: Topology,
        firstUse: UInt32 = 1
    ) {
        let shards = table.map(LocalShards.init)
        self.worker = worker
        self.configuration = configuration
        self.table = table
        self.shards = shards
        prefetcher = BatchPrefetcher(shards)
        server = PeerRequestServer(worker: worker, shards: shards, configuration: configuration)
        grants = shards.map { GrantServer(worker: worker, shards: $0, buffers: configuration.buffers) }
        readsLocally = configuration.near.localAfterMilliseconds != nil
        frames = FramePrefetcher(shards)
        coordinator = Coordinator(
            worker: worker,
            shards: shards,
            routes: RouteTable(topology, reads: table?.reads ?? configuration.gatewayReads),
            keptDeletes: keptDeletes
                ?? KeptDeletes(bytesMax: KeptDeletes.bytesMax(workers: 1, configuration.buffers), lock: nil),
            configuration,
            firstUse: firstUse
        )
        sweeps = Sweeps(worker: worker, shards: shards, timeoutMilliseconds: configuration.requestMilliseconds)
    }

    var topology: Topology { coordinator.routes.topology }
    var visitedSlices: UInt64 { coordinator.routes.visitedSlices }
    var counters: RoutingCounters { coordinator.counters }

    /// The clients' requests that have no result yet, and other processes' reads that wait for their items.
    @inline(__always)
    var pendingCount: Int {
        coordinator.requests.count &- coordinator.deletes.claimCount &+ coordinator.requests.waits.remote.count
    }

    /// See `OpenRequests.freeCount`.
    @inline(__always)
    var freeCount: Int { coordinator.requests.freeCount }

    @inline(__always)
    var hasRoom: Bool { freeCount > 0 }

    /// Whether there is room for such a flush.
    func admits(_ scope: FlushScope) -> Bool { sweeps.admits(scope) }

    var hasRoomForListing: Bool { sweeps.hasRoomForListing }

    /// Only its counts of waits and of false misses, and the size of the near cache.
    var buffers: BufferStatistics { coordinator.buffers }

    func isConnected(to peer: PeerNumber) -> Bool { coordinator.routes.isConnected(to: peer) }

    func isInOutage(_ slice: Int) -> Bool { coordinator.routes.isInOutage(slice) }

    mutating func resetCounters() { coordinator.counters = RoutingCounters() }

    /// A read has missed because its user lacks a right.
    mutating func countDeniedRead() { coordinator.requests.statistics.falseMisses.denied += 1 }

    /// A new value for `RequestFrame.writer`.
    mutating func drawWriter() -> UInt32 { coordinator.drawWriter() }

    // MARK: - Topology and connections

    /// Applies a new topology, and reroutes the requests that wait for a node that is no longer their primary.
    mutating func adopt(_ topology: Topology, _ delegate: inout Delegate, _ turn: inout Turn) {
        coordinator.adopt(topology, turn.now.instant)
        runWoken(&delegate, &turn)
        sweeps.adopt(topology, turn.context)
    }

    mutating func connected(to peer: PeerNumber, _ delegate: inout Delegate, _ turn: inout Turn) {
        coordinator.connected(to: peer, turn.now.instant)
        runWoken(&delegate, &turn)
    }

    /// The connection to a member broke, so the outcome of the requests in flight on it is unknown.
    mutating func disconnected(from peer: PeerNumber, _ turn: inout Turn) {
        coordinator.disconnected(from: peer, turn.now.instant)
        sweeps.disconnected(from: peer, turn.context)
    }

    // MARK: - Requests from clients

    /// Finds out where the keys of a batch belong, and prefetches what they need. Call it before they are submitted.
    @inline(__always)
    mutating func prepare(_ keys: Submitted, count: Int) {
        coordinator.deletes.refresh()
        if let shards {
            for index in 0..<count {
                let entry = keys + index
                let slice = Int(entry.pointee.slice)
                let role = coordinator.routes.role(in: slice)
                let isHere = role == .primary || (role == .replica && entry.pointee.mayReadCopy)
                entry.pointee.shard = isHere ? Int32(truncatingIfNeeded: shards.index(of: slice)) : -1
            }
        }
        if count > 1 { prefetcher.prefetch(keys, count, coordinator.routes) }
    }

    /// Executes or forwards a prepared request; there must be room. The delegate gets its result, or suspends it.
    ///
    /// - Parameter takesItem: whether the delegate can take a plain read's result by `hit` and `miss`, which is fastest.
    @inline(__always)
    mutating func submit(
        _ entry: Submitted,
        of caller: Delegate.Caller,
        takesItem: Bool,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        if entry.pointee.frame.value.count > configuration.buffers.smallBytes || coordinator.deletes.mayHoldBack,
            mustWait(entry)
        {
            return submit(delayed: entry, of: caller, &delegate, &turn)
        }
        guard entry.pointee.shard >= 0, let shards else {
            let (slice, now) = (Int(entry.pointee.slice), turn.now.instant)
            let peer = coordinator.destination(slice, mayReadCopy: entry.pointee.mayReadCopy, now)
            sendAway(entry, to: peer, caller, &delegate, &turn)
            return
        }
        if entry.pointee.isPlainRead, takesItem {
            read(entry, shards, caller, &delegate, &turn)
        } else {
            executeHere(entry, shards, caller, &delegate, &turn)
        }
    }

    /// The same for a request that has to wait first, or whose caller may have given up on it already.
    @inline(never)
    mutating func submit(
        delayed entry: Submitted,
        of caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let (id, request) = add(entry, caller, &delegate, turn.context)
        guard request.pointee.row == nil else { return }
        coordinator.attempt(id, request, at: coordinator.routes.primary(of: request.pointee.slice), &delegate, &turn)
    }

    /// The same for a read whose caller has pending reads of the key, and no writes; see `ReadOrder`.
    @inline(never)
    mutating func submit(
        behindRead entry: Submitted,
        of caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        guard entry.pointee.mayReadCopy else { return submit(delayed: entry, of: caller, &delegate, &turn) }
        let (id, request) = add(entry, caller, &delegate, turn.context)
        coordinator.attempt(read: id, request, &delegate, &turn)
    }

    /// See `KeyOrder.earlierRequests`. A request with an obstacle is submitted as delayed.
    @inline(__always)
    func earlierRequests(than entry: Submitted, of caller: Delegate.Caller) -> EarlierRequests? {
        let (identity, isWrite) = (Delegate.identity(of: caller), !entry.pointee.frame.isRead)
        return coordinator.requests.order.earlierRequests(entry.pointee.hash, of: identity, isWrite: isWrite)
    }

    /// Whether a kept delete has to go first, or the window for a large value is full.
    @inline(never)
    private mutating func mustWait(_ entry: Submitted) -> Bool {
        if coordinator.deletes.holdsBack(entry.pointee.frame.key) { return true }
        let primary = coordinator.routes.primary(of: Int(entry.pointee.slice))
        return entry.pointee.frame.value.count > configuration.buffers.smallBytes
            && !coordinator.requests.hasRoom(inWindowOf: primary)
    }

    /// See `OpenRequests.add`.
    @inline(__always)
    private mutating func add(
        _ entry: Submitted,
        _ caller: Delegate.Caller,
        isExecuted: Bool = false,
        _ delegate: inout Delegate,
        _ context: Context
    ) -> (id: UInt64, request: Pending) {
        let now = context.now.instant
        let added = coordinator.requests.add(entry, caller, isExecuted: isExecuted, coordinator.routes, &delegate, now)
        if entry.pointee.frame.requestID != 0 { added.request.pointee.noteSigned(context) }
        return added
    }

    /// A plain read of a slice that this node has: the answer goes from the item to the delegate.
    @inline(__always)
    private mutating func read(
        _ entry: Submitted,
        _ shards: LocalShards,
        _ caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let (index, slice, now) = (Int(entry.pointee.shard), Int(entry.pointee.slice), turn.now)
        let shard = shards.lock(index)
        let lookup = shard.pointee.lookUp(
            KeyRead(entry.pointee.frame, hash: entry.pointee.hash, slice: slice),
            as: .settledPrimary,
            mayUsePermit: coordinator.routes.role(in: slice) == .replica,
            &turn
        ) { item, _ in delegate.hit(item, entry, of: caller, now) }
        switch lookup {
        case .hit:
            shards.unlock(index)
        case .miss:
            let origin = Origin(worker: worker, link: 0, id: 0)
            let head = shard.pointee.cacheAsideMiss(
                entry.pointee.frame,
                hash: entry.pointee.hash,
                origin: origin,
                turn.context
            )
            shards.unlock(index)
            if let head, head.status == .refilling { return suspend(entry, .missed(head), caller, &delegate, &turn) }
            delegate.miss(entry, head, of: caller)
        case .awaitsItem:
            shards.unlock(index)
            suspend(entry, .awaitsItem, caller, &delegate, &turn)
        case .elsewhere:
            shards.unlock(index)
            if coordinator.routes.role(in: slice) == .replica {
                sendAway(entry, to: coordinator.routes.primary(of: slice), caller, &delegate, &turn)
            } else {
                executeHere(entry, shards, caller, &delegate, &turn)
            }
        }
    }

    /// A request about a slice that this node is the primary of by its topology.
    private mutating func executeHere(
        _ entry: Submitted,
        _ shards: LocalShards,
        _ caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let index = Int(entry.pointee.shard)
        let id = coordinator.requests.nextIdentifier
        // If this node loses the slice before it has answered, the next primary must report a win again.
        if entry.pointee.frame.verb == .metaGet { entry.pointee.frame.requestID = coordinator.drawRequestID() }
        let shard = shards.lock(index, for: entry.pointee.frame, hash: entry.pointee.hash, turn)
        let execution = shard.pointee.execute(
            entry.pointee.frame,
            hash: entry.pointee.hash,
            origin: Origin(worker: worker, link: 0, id: id),
            &turn
        )
        shard.pointee.endWrite(ofBytes: entry.pointee.frame.value.count)
        switch execution {
        case .done(let outcome):
            coordinator.deletes.noteAcknowledged(turn.writtenVersion, in: Int(entry.pointee.slice))
            if case .stored = outcome {
                shards.unlock(index)
                delegate.stored(outcome, entry, of: caller)
            } else {
                // The outcome may point into the shard.
                delegate.answer(ReplyView(outcome), entry, of: caller)
                shards.unlock(index)
            }
        case .missed(let head) where head.status != .refilling:
            shards.unlock(index)
            delegate.answer(ReplyView(head), entry, of: caller)
        case .awaitsReplicas:
            shards.unlock(index)
            let added = add(entry, caller, isExecuted: true, &delegate, turn.context).id
            precondition(added == id, "request \(added) was executed as \(id)")
        case .missed, .later, .awaitsItem, .awaitsHolders, .elsewhere:
            shards.unlock(index)
            suspend(entry, execution, caller, &delegate, &turn)
        }
    }

    /// Leaves a request to the coordinator that this node's shard cannot answer now.
    @inline(never)
    private mutating func suspend(
        _ entry: Submitted,
        _ execution: Execution,
        _ caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let (id, request) = add(entry, caller, &delegate, turn.context)
        coordinator.follow(execution, id, request, hash: entry.pointee.hash, &delegate, &turn)
    }

    /// Forwards a request to the node that serves it.
    private mutating func sendAway(
        _ entry: Submitted,
        to peer: PeerNumber,
        _ caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let (id, request) = add(entry, caller, &delegate, turn.context)
        coordinator.forward(id, request, to: peer, &delegate, &turn)
    }

    /// What a prepared read would find on this node, without counting an access. Nil if only another node knows.
    func peek(_ entry: Submitted, _ now: Now) -> (isHit: Bool, valueBytes: Int)? {
        guard entry.pointee.shard >= 0, let shards else { return nil }
        let bytes = shards.valueBytes(entry.pointee.hash, entry.pointee.frame.key, now)
        // A miss at a replica is not final: the read goes to the primary.
        guard bytes != nil || coordinator.routes.role(in: Int(entry.pointee.slice)) == .primary else { return nil }
        return (bytes != nil, bytes ?? 0)
    }

    /// See `LocalShards.statistics`.
    func storeStatistics(tenant: UInt32) -> StoreStatistics { shards?.statistics(tenant: tenant) ?? StoreStatistics() }

    // MARK: - Local reads

    mutating func openNearCache() { coordinator.near.open() }

    /// Answers a prepared plain read from the near cache, if it may. Returns whether it did.
    ///
    /// - Parameter isShort: the caller has memory for tiny values only.
    @inline(never)
    mutating func readLocally(
        _ entry: Submitted,
        of caller: Delegate.Caller,
        isShort: Bool,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) -> Bool {
        let (hash, bytesMax) = (entry.pointee.hash, isShort ? configuration.buffers.tinyBytes : .max)
        guard let reply = coordinator.readLocally(entry.pointee.frame, hash: hash, valueBytesMax: bytesMax, &turn)
        else {
            return false
        }
        delegate.answer(reply, entry, of: caller)
        return true
    }

    /// A node's `lease` or `grant` frame.
    mutating func receiveLocal(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        guard readsLocally else { throw MalformedBytes() }
        if kind == .lease {
            let frame = try LeaseFrame(body)
            coordinator.near.local?.receive(frame, from: peer, &turn)
        } else {
            let frame = try GrantFrame(body)
            coordinator.near.local?.receive(frame, from: peer, turn.now)
        }
    }

    /// A holder's `leaseRequest` or `grantRequest` frame.
    mutating func serveLocal(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        _ access: GatewayAccess,
        for caller: RemoteCaller,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        guard let grants else { throw MalformedBytes() }
        if kind == .leaseRequest {
            grants.serve(try LeaseRequest(body), access, for: caller, &coordinator.counters, &turn)
        } else {
            grants.serve(try GrantRequest(body), access, for: caller, &turn)
        }
    }

    @inline(never)
    private mutating func take(_ notice: HolderNotice, _ delegate: inout Delegate, _ turn: inout Turn) {
        switch notice {
        case .revocations(let link): grants?.sendRevocations(to: link, &turn)
        case .confirmed(let hash):
            coordinator.requests.waits.wake(.holders(hash: hash))
            runWoken(&delegate, &turn)
        }
    }

    // MARK: - Waits

    /// Continues whatever has been woken.
    @inline(never)
    private mutating func runWoken(_ delegate: inout Delegate, _ turn: inout Turn) {
        let now = turn.now.instant
        while let wait = coordinator.requests.takeWoken() {
            var (isDiskBusy, isDiskLate) = (false, false)
            if case .record(let hash) = wait.reason, wait.until <= now {
                (isDiskBusy, isDiskLate) = (true, coordinator.records.isLate(with: hash, now))
            }
            switch wait.waiter {
            case .request(let id): coordinator.resume(id, after: wait, isDiskLate: isDiskLate, &delegate, &turn)
            case .failover(let attempt):
                if !isDiskLate { coordinator.resumeFailover(attempt, after: wait.reason, &delegate, &turn) }
            case .remote(let caller, let id, nil): server.askToResend(id, atOnce: !isDiskBusy, link: caller.link, &turn)
            case .remote(let caller, _, let bytes?):
                bytes.withUnsafeBytes {
                    let frame = RequestFrame(ownFrame: $0)
                    execute(frame, hash: KeyHash.hash(frame.key), for: caller, isDiskLate: isDiskLate, &turn)
                }
            }
        }
    }

    @inline(__always)
    mutating func takeDiskRead(now: () -> Instant) -> DiskRead? { coordinator.records.takeRead(now: now) }

    /// See `DataPlane.finishDiskRead`.
    mutating func finishDiskRead(
        _ hash: UInt64,
        _ bytes: UnsafeRawBufferPointer?,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let (slice, reason, now) = (Slice.index(of: hash), WaitReason.record(hash: hash), turn.now)
        if let item = coordinator.records.finish(hash), let shards {
            turn.diskRecord = bytes.flatMap { DiskRecord(item, verifying: $0) }
            let waiting = coordinator.requests.count(waitingFor: reason)
            if let record = turn.diskRecord {
                if waiting.returnedWrites > 0 { shards.withShard(of: slice) { $0.promote(record, now: now) } }
            } else if shards.withShard(of: slice, { $0.discard(unreadable: item, now: now) }) {
                coordinator.requests.statistics.falseMisses.diskError += UInt64(waiting.reads)
            }
        }
        coordinator.requests.waits.wake(reason)
        runWoken(&delegate, &turn)
        turn.diskRecord = nil
    }

    // MARK: - Refills

    /// Ends a read's wait for a refill early, with a miss.
    ///
    /// - Parameter hasClientLeft: if its own timeout may be the reason, a last attempt has the primary count the timeout.
    mutating func interrupt(_ id: UInt64, hasClientLeft: Bool, _ delegate: inout Delegate, _ turn: inout Turn) {
        guard let request = coordinator.requests[id], case .refill = coordinator.requests.reason(of: request) else {
            return
        }
        let waited = turn.now.instant.milliseconds(since: request.pointee.since)
        let isTimeout = hasClientLeft && waited >= AbandonedWrite.overdueMilliseconds
        coordinator.requests.endWait(of: request)
        request.pointee.endRefillWait(isTimeout: isTimeout, turn.now.instant)
        let miss = ReplyView(reply: .miss(MissBound(request.pointee.bound)))
        let primary = coordinator.routes.primary(of: request.pointee.slice)
        coordinator.follow(isTimeout ? .attempt(at: primary) : .reply(miss), id, request, &delegate, &turn)
    }

    /// Makes the pending writes of such keys `unmatched`, if they could be refills.
    mutating func doubtWrites(under prefixes: KeyPrefixes) {
        for id in coordinator.requests.identifiers {
            if let request = coordinator.requests[id], prefixes.index(of: request.pointee.key) != nil {
                request.pointee.doubt()
            }
        }
    }

    /// Tells a key's primary that the client which was to refill it has closed. If that is lost, the readers time out.
    func endRefill(hash: UInt64, bound: UInt64, tenant: UInt32, _ turn: inout Turn) {
        let primary = coordinator.routes.primary(of: Slice.index(of: hash))
        let isLocal = primary == coordinator.routes.own
        guard isLocal || coordinator.routes.isConnected(to: primary) else { return }
        StoredKey.prefix(of: tenant).withUnsafeBytes { prefix in
            var frame = RequestFrame(id: 0, epoch: 0, verb: .endRefill, key: prefix)
            (frame.refillHash, frame.bound) = (hash, bound)
            if isLocal { endRefill(frame, &turn) } else { turn.send(to: .peer(primary)) { frame.append(to: &$0) } }
        }
    }

    private func endRefill(_ frame: RequestFrame, _ turn: inout Turn) {
        shards?.withShard(of: Slice.index(of: frame.refillHash)) { $0.endRefill(frame, &turn) }
    }

    // MARK: - Deferred reads

    /// Defers a prepared read instead of submitting it, because its caller has no room for the value.
    mutating func deferValue(
        of entry: Submitted,
        valueBytes: Int,
        of caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        let (id, request) = coordinator.requests.add(
            entry,
            caller,
            isExecuted: false,
            coordinator.routes,
            &delegate,
            now
        )
        coordinator.requests.deferValue(id, request, valueBytes: valueBytes, &delegate, now)
    }

    /// Repeats a deferred read, for whose value the caller has reserved room.
    ///
    /// - Parameter lastTimeout: see `Suspension`.
    mutating func fetch(_ id: UInt64, lastTimeout: Instant, _ delegate: inout Delegate, _ turn: inout Turn) {
        guard let request = coordinator.requests[id] else { preconditionFailure("request \(id) is not deferred") }
        let now = turn.now.instant
        let peer = coordinator.destination(request.pointee.slice, mayReadCopy: request.pointee.mayReadCopy, now)
        coordinator.requests.resume(id, request, at: peer, lastTimeout: lastTimeout, now)
        if request.pointee.row == nil { coordinator.attempt(id, request, at: peer, &delegate, &turn) }
    }

    /// Ends a deferred read as a miss.
    mutating func miss(_ id: UInt64, _ delegate: inout Delegate, _ turn: inout Turn) {
        guard let request = coordinator.requests[id] else { preconditionFailure("request \(id) is not deferred") }
        coordinator.follow(.reply(ReplyView(reply: .miss())), id, request, &delegate, &turn)
    }

    /// Ends a deferred read as a timeout.
    mutating func expire(_ id: UInt64, _ delegate: inout Delegate, _ now: Now) {
        guard let request = coordinator.requests[id] else { preconditionFailure("request \(id) is not deferred") }
        coordinator.expire(id, request, &delegate, now)
    }

    /// Forgets a deferred read.
    mutating func cancel(_ id: UInt64) { coordinator.requests.cancel(id) }

    // MARK: - Answers

    /// Completes a write that waited for its replicas. It is either replicated, or its outcome is unknown.
    mutating func complete(_ completion: Turn.Completion, _ delegate: inout Delegate, _ turn: inout Turn) {
        if let gateway = completion.gateway {
            return server.complete(completion, onGatewayLink: gatewayLinks[gateway], &coordinator.counters, &turn)
        }
        let origin = completion.origin
        if origin.link == 0, Sweeps.isSweep(origin.id) {
            if let notice = HolderNotice(completion) { return take(notice, &delegate, &turn) }
            return sweeps.complete(completion, &delegate, &turn)
        }
        if origin.link != 0 || origin.peer != .none {
            server.complete(completion, &turn)
            return
        }
        coordinator.complete(origin.id, completion.reply, &delegate, turn.now)
        if coordinator.requests.waits.count > 0 { runWoken(&delegate, &turn) }
    }

    /// A response from another node.
    mutating func receive(
        _ response: ResponseFrame,
        from peer: PeerNumber,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        if Sweeps.isSweep(response.id) {
            return sweeps.receive(response, from: peer, &delegate, &turn)
        }
        coordinator.receive(response, from: peer, &delegate, &turn)
        if coordinator.requests.waits.count > 0 { runWoken(&delegate, &turn) }
    }

    // MARK: - Flushes and key listings

    /// Flushes all slices, on whichever nodes they are; see `FlushCoordinator.begin`.
    mutating func flush(
        _ tag: Delegate.FlushTag,
        scope: FlushScope,
        exptime: Int64,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        sweeps.flush(tag, scope: scope, exptime: exptime, coordinator.routes, &delegate, &turn)
    }

    /// Fetches the next part of a listing; see `ListingCoordinator.begin`.
    mutating func list(
        _ tag: Delegate.ListingTag,
        _ query: ListingQuery,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        sweeps.list(tag, query, coordinator.routes, &delegate, &turn)
    }

    // MARK: - Requests from other nodes

    /// Bytes have come from a member's worker.
    mutating func noteProgress(of peer: PeerNumber, now: Instant) {
        coordinator.hear(peer, now: now)
        // Only a primary needs it. After a hot restart, the shards are locked while this node already forwards.
        guard coordinator.routes.hasBeenPrimary, progress.takeReport(of: peer, now: now) else { return }
        table?.recordProgress(of: peer, by: worker, now: now)
    }

    /// See `FramePrefetcher.expect`.
    mutating func expect(_ bytes: UnsafeRawBufferPointer) -> Int {
        frames.expect(bytes, coordinator.requests, coordinator.routes)
    }

    /// A request that another node forwarded, as the body of its frame.
    mutating func serve(
        _ body: UnsafeRawBufferPointer,
        for caller: RemoteCaller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        if let entry = frames.take(body) {
            serve(entry.pointee.frame, hash: entry.pointee.hash, for: caller, &delegate, &turn)
        } else {
            let frame = try RequestFrame(body)
            serve(frame, hash: KeyHash.hash(frame.key), for: caller, &delegate, &turn)
        }
    }

    /// The same for a gateway's request.
    mutating func serve(
        _ body: UnsafeRawBufferPointer,
        ofGateway access: GatewayAccess,
        for caller: RemoteCaller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        let entry = frames.take(body)
        var frame = if let entry { entry.pointee.frame } else { try RequestFrame(body) }
        guard server.admit(&frame, access, link: caller.link, &turn) else {
            coordinator.counters.denied += 1
            return
        }
        if frame.isDeleteSummary { return serve(summary: frame, tenants: access.tenants, for: caller, &turn) }
        serve(frame, hash: entry?.pointee.hash ?? KeyHash.hash(frame.key), for: caller, &delegate, &turn)
    }

    @inline(never)
    private mutating func serve(
        summary frame: RequestFrame,
        tenants: [UInt32]?,
        for caller: RemoteCaller,
        _ turn: inout Turn
    ) {
        guard let hash = server.serve(summary: frame, tenants: tenants, for: caller, coordinator.routes, &turn) else {
            return
        }
        wait(for: .item, frame, hash: hash, for: caller, isDiskLate: false, &turn)
    }

    private mutating func serve(
        _ frame: RequestFrame,
        hash: UInt64,
        for caller: RemoteCaller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        coordinator.counters.served += 1
        if frame.verb == .flush || frame.verb == .list {
            sweeps.serve(frame, link: caller.link, coordinator.routes, &delegate, &turn)
        } else if frame.verb == .endRefill {
            endRefill(frame, &turn)
        } else if frame.isDeleteSummary {
            serve(summary: frame, tenants: nil, for: caller, &turn)
        } else {
            execute(frame, hash: hash, for: caller, isDiskLate: false, &turn)
        }
    }

    @inline(__always)
    private mutating func execute(
        _ frame: RequestFrame,
        hash: UInt64,
        for caller: RemoteCaller,
        isDiskLate: Bool,
        _ turn: inout Turn
    ) {
        guard
            let obstacle = server.serve(
                frame,
                hash: hash,
                for: caller,
                coordinator.routes,
                &coordinator.counters,
                &turn
            )
        else { return }
        wait(for: obstacle, frame, hash: hash, for: caller, isDiskLate: isDiskLate, &turn)
    }

    /// Lets another process's request wait, or responds why it does not.
    @inline(never)
    private mutating func wait(
        for obstacle: PeerRequestServer.Obstacle,
        _ frame: RequestFrame,
        hash: UInt64,
        for caller: RemoteCaller,
        isDiskLate: Bool,
        _ turn: inout Turn
    ) {
        let reply =
            switch obstacle {
            case .item: coordinator.awaitRecord(frame, hash: hash, for: caller, isDiskLate: isDiskLate, turn.now)
            case .holders(let until):
                coordinator.awaitHolders(frame, hash: hash, for: caller, until: until, turn.now.instant)
            }
        if let reply { server.respond(to: frame, reply, caller, &coordinator.counters, &turn) }
    }

    // MARK: - Time

    /// When `advance` has something to do.
    var nextDeadline: Instant {
        if coordinator.records.hasLocal { return Instant(nanoseconds: 0) }
        return min(coordinator.requests.waits.nextDeadline, min(coordinator.nextDeadline, sweeps.nextDeadline))
    }

    mutating func advance(_ delegate: inout Delegate, _ turn: inout Turn) {
        while let disk = shards?.disk, let (hash, bytes) = coordinator.records.takeLocal(from: disk) {
            (bytes ?? []).withUnsafeBytes { finishDiskRead(hash, $0, &delegate, &turn) }
        }
        coordinator.advance(&delegate, &turn)
        coordinator.requests.waits.wakeDue(now: turn.now.instant)
        runWoken(&delegate, &turn)
        if sweeps.nextDeadline <= turn.now.instant { sweeps.advance(coordinator.routes, &delegate, &turn) }
    }
}
