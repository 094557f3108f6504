import CacheStore
import ClusterCore
import PeerProtocol

// Requests on their way to the slice's primary and back.
//
//   submit ─▶ route by topology ─┬─▶ own shard ───────────────┬─▶ delegate
//                                ├─▶ another node ─▶ response ┤
//                                └─▶ parked: nobody serves it ┘   (tried again, then given up)
//
// A request that leaves the call stack lives in `OpenRequests` until it is answered. Being wrong about who is the
// primary of a slice costs a hop: the asked node says who does. While nobody serves a slice (a handoff, a crash that
// is not yet certain) requests are parked. Plain reads also try the replicas then (`FailoverCoordinator`). A request whose
// item is on disk, or is being refilled (`RefillWaits`), waits in `PendingLookups` and is executed again.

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
    private var frames: FramePrefetcher<Delegate>
    private var routes: RouteTable
    private var requests: OpenRequests<Delegate>
    private var forwarder: Forwarder<Delegate>
    private var near: NearCache<Delegate>
    private var lookups: PendingLookups
    private let refills: RefillWaits<Delegate>
    private var failover: FailoverCoordinator<Delegate>
    private var sweeps: Sweeps
    private var progress = ProgressReporter()
    private(set) var counters = RoutingCounters()

    /// - Parameters:
    ///   - table: nil on a node without a store.
    ///   - firstUse: see `RequestTable`.
    init(
        worker: UInt16,
        shards table: ShardTable?,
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
        frames = FramePrefetcher(shards)
        routes = RouteTable(topology, reads: table?.reads ?? configuration.gatewayReads)
        requests = OpenRequests(configuration, firstUse: firstUse)
        forwarder = Forwarder(worker: worker, rules: configuration.rules, topology: topology)
        near = NearCache(configuration)
        lookups = PendingLookups(shards: shards, configuration: configuration)
        refills = RefillWaits(shards: shards)
        failover = FailoverCoordinator(shards: shards, rules: configuration.rules)
        sweeps = Sweeps(worker: worker, shards: shards, timeoutMilliseconds: configuration.requestMilliseconds)
    }

    var topology: Topology { routes.topology }
    var visitedSlices: UInt64 { routes.visitedSlices }

    /// The clients' requests that have no result yet, and other processes' reads that wait for their items.
    @inline(__always)
    var pendingCount: Int { requests.count &+ lookups.remoteCount }

    /// See `OpenRequests.freeCount`.
    @inline(__always)
    var freeCount: Int { requests.freeCount }

    @inline(__always)
    var hasRoom: Bool { requests.hasRoom }

    var hasRoomForFlush: Bool { sweeps.hasRoomForFlush }

    var hasRoomForListing: Bool { sweeps.hasRoomForListing }

    /// Only its counts of deferred reads, of waits for a window and of lookups, and the size of the near cache.
    var buffers: BufferStatistics {
        var buffers = lookups.statistics
        (buffers.deferredReads, buffers.windowWaits) = (requests.buffers.deferredReads, requests.buffers.windowWaits)
        buffers.nearBytes = near.usedBytes
        return buffers
    }

    func isConnected(to peer: PeerNumber) -> Bool { routes.isConnected(to: peer) }

    mutating func resetCounters() { counters = RoutingCounters() }

    /// A new value for `RequestFrame.writer`.
    mutating func drawWriter() -> UInt32 { forwarder.drawWriter() }

    // MARK: - Topology and connections

    /// A new topology: whoever waits for a node that is no longer the primary is sent on.
    mutating func adopt(_ topology: Topology, _ delegate: inout Delegate, _ turn: inout Turn) {
        if routes.topology.ownNodeGeneration != topology.ownNodeGeneration { forwarder.restartRequestIDs(topology) }
        routes.adopt(topology)
        retry(&delegate, &turn)
        forwarder.recallMoved(&requests, routes, &counters, turn.now.instant)
        executeAgain(lookups.takeMoved(routes), &delegate, &turn)
        sweeps.adopt(topology, turn.context)
    }

    mutating func connected(to peer: PeerNumber, _ delegate: inout Delegate, _ turn: inout Turn) {
        routes.connect(peer)
        forwarder.connect(peer)
        retry(&delegate, &turn)
    }

    /// The connection to a member broke: what was on it has an unknown fate.
    mutating func disconnected(from peer: PeerNumber, _ turn: inout Turn) {
        routes.disconnect(peer)
        failover.disconnected(from: peer)
        forwarder.disconnected(from: peer, &requests, &counters, turn.now.instant)
        sweeps.disconnected(from: peer, turn.context)
    }

    // MARK: - Requests from clients

    /// Finds out where the keys of a batch belong, and prefetches what they need. Call it before they are submitted.
    @inline(__always)
    func prepare(_ keys: Submitted, count: Int) {
        if let shards {
            for index in 0..<count {
                let entry = keys + index
                let slice = Int(entry.pointee.slice)
                let role = routes.role(in: slice)
                let isHere = role == .primary || (role == .replica && entry.pointee.isPlainRead)
                entry.pointee.shard = isHere ? Int32(truncatingIfNeeded: shards.index(of: slice)) : -1
            }
        }
        if count > 1 { prefetcher.prefetch(keys, count, routes) }
    }

    /// Executes or forwards a prepared request; there must be room. The delegate gets its result, or suspends it.
    ///
    /// - Parameters:
    ///   - takesItem: whether the delegate can take a plain read's result by `hit` and `miss`, which is fastest.
    ///   - mayReadReplica: whether such a read may be served from this node's replica.
    @inline(__always)
    mutating func submit(
        _ entry: Submitted,
        of caller: Delegate.Caller,
        takesItem: Bool,
        mayReadReplica: Bool,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        if entry.pointee.frame.value.count > configuration.buffers.smallBytes,
            requests.enqueue(entry, caller, routes, &delegate, turn.now.instant)
        {
            return
        }
        guard entry.pointee.shard >= 0, let shards else {
            let peer = destination(Int(entry.pointee.slice), isPlainRead: entry.pointee.isPlainRead, turn.now.instant)
            sendAway(entry, to: peer, caller, &delegate, &turn)
            return
        }
        if entry.pointee.isPlainRead, takesItem {
            read(entry, shards, caller, mayReadReplica: mayReadReplica, &delegate, &turn)
        } else {
            executeHere(entry, shards, caller, &delegate, &turn)
        }
    }

    /// The same for a write whose caller may have given up on it already.
    @inline(never)
    mutating func submit(
        overdue entry: Submitted,
        of caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let now = turn.now.instant
        if entry.pointee.frame.value.count > configuration.buffers.smallBytes,
            requests.enqueue(entry, caller, routes, &delegate, now)
        {
            return
        }
        let id = requests.add(entry, caller, isForwarded: true, routes, &delegate, now)
        guard let request = requests[id] else { return }
        dispatch(id, request, to: routes.primary(of: request.pointee.slice), &delegate, &turn)
    }

    @inline(__always)
    private func destination(_ slice: Int, isPlainRead: Bool, _ now: Instant) -> PeerNumber {
        forwarder.destination(slice, isPlainRead: isPlainRead, routes, now)
    }

    /// A plain read of a slice that this node is the primary of: the answer goes from the item to the delegate.
    @inline(__always)
    private mutating func read(
        _ entry: Submitted,
        _ shards: LocalShards,
        _ caller: Delegate.Caller,
        mayReadReplica: Bool,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let (index, slice, now) = (Int(entry.pointee.shard), Int(entry.pointee.slice), turn.now)
        let shard = shards.lock(index)
        let lookup = shard.pointee.lookUp(
            KeyRead(entry.pointee.frame, hash: entry.pointee.hash, slice: slice),
            as: .settledPrimary,
            mayUsePermit: mayReadReplica && routes.role(in: slice) == .replica,
            &turn
        ) { delegate.hit($0, isReplica: $1, entry, of: caller, now) }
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
            if let head, head.status == .refilling { return awaitRefill(entry, head, caller, &delegate, now.instant) }
            delegate.miss(entry, head, of: caller)
        case .pending:
            shards.unlock(index)
            awaitItem(entry, caller, &delegate, turn.now)
        case .elsewhere:
            shards.unlock(index)
            if mayReadReplica, routes.role(in: slice) == .replica {
                sendAway(entry, to: routes.primary(of: slice), caller, &delegate, &turn)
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
        let id = requests.nextIdentifier
        let shard = shards.lock(index)
        let execution = shard.pointee.execute(
            entry.pointee.frame,
            hash: entry.pointee.hash,
            origin: Origin(worker: worker, link: 0, id: id),
            &turn
        )
        switch execution {
        case .done(let outcome):
            if case .stored = outcome {
                shards.unlock(index)
                delegate.stored(outcome, entry, of: caller)
            } else {
                // The outcome may point into the shard.
                delegate.answer(ReplyView(outcome), entry, of: caller)
                shards.unlock(index)
            }
        case .missed(let head):
            shards.unlock(index)
            if head.status == .refilling { return awaitRefill(entry, head, caller, &delegate, turn.now.instant) }
            delegate.answer(ReplyView(head), entry, of: caller)
        case .busy:
            shards.unlock(index)
            delegate.answer(ReplyView(ReplyHead(.busy)), entry, of: caller)
        case .pending:
            shards.unlock(index)
            let added = requests.add(entry, caller, isForwarded: false, routes, &delegate, turn.now.instant)
            precondition(added == id, "request \(added) was executed as \(id)")
        case .awaitsItem:
            shards.unlock(index)
            awaitItem(entry, caller, &delegate, turn.now)
        case .elsewhere(let hint):
            shards.unlock(index)
            sendAway(entry, to: hint, caller, &delegate, &turn)
        }
    }

    /// Sends a request that another node is to answer on its way to that one.
    private mutating func sendAway(
        _ entry: Submitted,
        to peer: PeerNumber,
        _ caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let id = requests.add(entry, caller, isForwarded: true, routes, &delegate, turn.now.instant)
        forward(id, to: peer, &turn)
    }

    /// What a prepared read would find on this node, without a trace. Nil if another node has to tell.
    func peek(_ entry: Submitted, _ now: Now) -> (isHit: Bool, valueBytes: Int)? {
        guard entry.pointee.shard >= 0, let shards else { return nil }
        let (slice, hash, key) = (Int(entry.pointee.slice), entry.pointee.hash, entry.pointee.frame.key)
        let bytes = shards.withShard(of: slice) { $0.valueBytes(hash: hash, key: key, now: now) }
        // What a replica lacks is asked of the primary.
        guard bytes != nil || routes.role(in: slice) == .primary else { return nil }
        return (bytes != nil, bytes ?? 0)
    }

    /// See `LocalShards.statistics`.
    func storeStatistics(tenant: UInt32) -> StoreStatistics { shards?.statistics(tenant: tenant) ?? StoreStatistics() }

    // MARK: - Pending lookups

    /// Lets a new request wait for its item.
    @inline(never)
    private mutating func awaitItem(
        _ entry: Submitted,
        _ caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ now: Now
    ) {
        let id = requests.add(entry, caller, isForwarded: true, routes, &delegate, now.instant)
        if let request = requests[id] { awaitItem(id, request, hash: entry.pointee.hash, until: nil, &delegate, now) }
    }

    /// A read that may not wait misses. A write is tried again until its own deadline.
    private mutating func awaitItem(
        _ id: UInt64,
        _ request: Pending,
        hash: UInt64,
        until deadline: Instant?,
        _ delegate: inout Delegate,
        _ now: Now
    ) {
        if lookups.add(.client(id: id), hash: hash, until: deadline, now) { return request.pointee.awaitItem() }
        guard request.pointee.isRead else { return requests.park(id, &counters, now.instant) }
        request.pointee.executeHere()
        requests.finish(id, ReplyView(ReplyHead(.miss)), .answered, &delegate, now.instant)
    }

    @inline(__always)
    mutating func takeDiskRead() -> DiskRead? { lookups.takeRead() }

    /// See `DataPlane.finishDiskRead`.
    mutating func finishDiskRead(
        _ hash: UInt64,
        _ bytes: UnsafeRawBufferPointer?,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        turn.diskRecord = lookups.finishRead(hash, bytes, turn.now)
        wake(hash: hash, &delegate, &turn)
        turn.diskRecord = nil
    }

    private mutating func advanceLookups(_ delegate: inout Delegate, _ turn: inout Turn) {
        while let (hash, bytes) = lookups.takeLocalRead() {
            (bytes ?? []).withUnsafeBytes { finishDiskRead(hash, $0, &delegate, &turn) }
        }
        executeAgain(lookups.takeOverdue(now: turn.now.instant), &delegate, &turn)
    }

    /// Executes the requests that wait for a key again.
    private mutating func wake(hash: UInt64, _ delegate: inout Delegate, _ turn: inout Turn) {
        executeAgain(lookups.take(hash: hash), &delegate, &turn)
    }

    private mutating func executeAgain(
        _ waiters: [PendingLookups.Waiter],
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let now = turn.now.instant
        for waiter in waiters {
            switch waiter.reader {
            case .client(let id):
                guard let request = requests[id], case .awaitingItem = request.pointee.state else { continue }
                dispatch(id, request, to: routes.own, lookupDeadline: waiter.deadline, &delegate, &turn)
            case .refill(let id, _):
                guard let request = requests[id], case .awaitingRefill = request.pointee.state else { continue }
                request.pointee.endWait(isTimeout: waiter.deadline <= now, now)
                dispatch(id, request, to: routes.primary(of: request.pointee.slice), &delegate, &turn)
            case .failover(let attempt): failover.wake(attempt, routes, now: now)
            case .write(let caller, let id): server.returnWrite(id, to: caller, &turn)
            case .remote(let caller, let frame):
                frame.withUnsafeBytes {
                    server.serve(waiter, frame: $0, for: caller, routes, &lookups, &counters, &turn)
                }
            }
        }
        if failover.nextDeadline <= now { failover.advance(&requests, &lookups, routes, &counters, &delegate, &turn) }
    }

    // MARK: - Waits for refills

    @inline(never)
    private mutating func awaitRefill(
        _ entry: Submitted,
        _ head: ReplyHead,
        _ caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        let id = requests.add(entry, caller, isForwarded: true, routes, &delegate, now)
        requests[id]?.pointee.executeHere()
        refills.begin(id, head, &requests, &lookups, routes, &delegate, now)
    }

    /// See `RefillWaits.interrupt`.
    mutating func interrupt(_ id: UInt64, hasClientLeft: Bool, _ delegate: inout Delegate, _ turn: inout Turn) {
        guard let request = refills.interrupt(id, hasClientLeft: hasClientLeft, &requests, &delegate, turn.now.instant)
        else { return }
        dispatch(id, request, to: routes.primary(of: request.pointee.slice), &delegate, &turn)
    }

    /// Makes the pending writes of such keys `unmatched`, if they could be refills.
    mutating func doubtWrites(under prefixes: KeyPrefixes) {
        for id in requests.identifiers {
            if let request = requests[id], prefixes.index(of: request.pointee.key) != nil { request.pointee.doubt() }
        }
    }

    /// See `RefillWaits.end`.
    func end(_ refill: AwaitedRefill, _ turn: inout Turn) { refills.end(refill, routes, &turn) }

    // MARK: - Deferred reads

    /// Defers a prepared read instead of submitting it, because its caller has no room for the value.
    mutating func deferValue(
        of entry: Submitted,
        valueBytes: Int,
        of caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        let id = requests.add(entry, caller, isForwarded: true, routes, &delegate, now)
        if let request = requests[id] { requests.deferValue(id, request, valueBytes: valueBytes, &delegate, now) }
    }

    /// Repeats a deferred read, for whose value the caller has reserved room.
    mutating func fetch(_ id: UInt64, _ delegate: inout Delegate, _ turn: inout Turn) {
        guard let request = requests[id] else { preconditionFailure("request \(id) is not deferred") }
        let peer = destination(request.pointee.slice, isPlainRead: request.pointee.isPlainRead, turn.now.instant)
        if requests.resume(id, request, at: peer, turn.now.instant) {
            dispatch(id, request, to: peer, &delegate, &turn)
        }
    }

    /// Forgets a deferred read.
    mutating func cancel(_ id: UInt64) { requests.cancel(id) }

    // MARK: - Attempts

    private mutating func forward(_ id: UInt64, to peer: PeerNumber, _ turn: inout Turn) {
        if near.isOn, let request = requests[id], near.covers(request),
            !near.prepare(id, request, requests, &counters, turn.now)
        {
            return
        }
        forwarder.forward(id, to: peer, &requests, &failover, routes, &counters, &turn)
    }

    /// Sends the reads that have waited for another read's value.
    @inline(never)
    private mutating func sendFollowers(
        _ ids: [UInt64],
        after response: ResponseFrame?,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        let now = turn.now.instant
        for id in ids {
            guard let request = requests[id], case .awaitingFetch = request.pointee.state else { continue }
            if !configuration.rules.validatesAfterFetches, let response, response.head.status == .hit {
                requests.finish(id, ReplyView(response.head, value: response.value), .answered, &delegate, now)
            } else {
                forward(id, to: destination(request.pointee.slice, isPlainRead: true, now), &turn)
            }
        }
    }

    /// Tries every parked request again, oldest first.
    private mutating func retry(_ delegate: inout Delegate, _ turn: inout Turn) {
        let now = turn.now.instant
        for id in requests.takeParked() {
            guard let request = requests[id], case .parked = request.pointee.state else { continue }
            if request.pointee.deadline <= now || routes.isCutOff {
                requests.giveUp(id, request, &counters, &delegate, now)
                if requests[id] == nil { continue }
            }
            if now.milliseconds(since: request.pointee.since) >= FailoverReads.parkedMilliseconds {
                failover.begin(id, request, routes, now)
            }
            if request.pointee.isBackingOff(now) {
                requests.keepParked(id, now)
                continue
            }
            dispatch(id, request, to: routes.primary(of: request.pointee.slice), &delegate, &turn)
        }
    }

    /// One try of a request that is in the table, at this node or another.
    ///
    /// - Parameter lookupDeadline: see `PendingLookups.add`.
    private mutating func dispatch(
        _ id: UInt64,
        _ request: Pending,
        to primary: PeerNumber,
        lookupDeadline: Instant? = nil,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        if request.pointee.isAbandonable, primary == routes.own || routes.isConnected(to: primary),
            let abandonment = delegate.abandonment(of: request, turn.now.instant)
        {
            request.pointee.abandon(abandonment, checksKey: routes.checksAbandonedKeys, configuration.rules)
            if request.pointee.substitute == .drop {
                return requests.finish(id, ReplyView(ReplyHead(.notStored)), .answered, &delegate, turn.now.instant)
            }
        }
        guard primary == routes.own, let shards else {
            forward(id, to: primary, &turn)
            return
        }
        if request.pointee.mayBeDone, request.pointee.isRemembered { forwarder.sign(request, turn.context) }
        let frame = request.pointee.currentFrame(sentAt: nil, turn.context)
        let hash = KeyHash.hash(frame.key)
        let index = shards.index(of: request.pointee.slice)
        let shard = shards.lock(index)
        if shard.pointee.refusal(of: frame, hash: hash, turn.context) == .superseded {
            shards.unlock(index)
            request.pointee.supersede()
            return dispatch(id, request, to: primary, &delegate, &turn)
        }
        let execution = shard.pointee.execute(frame, hash: hash, origin: Origin(worker: worker, link: 0, id: id), &turn)
        switch execution {
        case .done(let outcome):
            request.pointee.executeHere(isFromDisk: turn.diskRecord != nil && turn.permittedUntil == .distantFuture)
            requests.finish(id, ReplyView(outcome), .answered, &delegate, turn.now.instant)
            shards.unlock(index)
        case .missed(let head):
            shards.unlock(index)
            request.pointee.executeHere()
            if head.status == .refilling {
                return refills.begin(id, head, &requests, &lookups, routes, &delegate, turn.now.instant)
            }
            requests.finish(id, ReplyView(head), .answered, &delegate, turn.now.instant)
        case .busy:
            shards.unlock(index)
            requests.finish(id, ReplyView(ReplyHead(.busy)), .answered, &delegate, turn.now.instant)
        case .pending:
            shards.unlock(index)
            request.pointee.executeHere()
        case .awaitsItem:
            shards.unlock(index)
            awaitItem(id, request, hash: hash, until: lookupDeadline, &delegate, turn.now)
        case .elsewhere(let hint):
            shards.unlock(index)
            forward(id, to: hint, &turn)
        }
    }

    // MARK: - Answers

    /// A write that waited for its replicas is through, or lost.
    mutating func complete(_ completion: Turn.Completion, _ delegate: inout Delegate, _ turn: inout Turn) {
        let origin = completion.origin
        if origin.link == 0, Sweeps.isSweep(origin.id) {
            return sweeps.complete(completion, hasRoom: requests.hasRoom, &delegate, &turn)
        }
        if origin.link != 0 || origin.peer != .none {
            server.complete(completion, &turn)
            return
        }
        if completion.reply.head.status == .refillEnded {
            return wake(hash: completion.reply.head.number, &delegate, &turn)
        }
        if completion.reply.head.status == .unknown, requests[origin.id]?.pointee.isCarriedOutOnce == false {
            // A read, whose item lives on with another primary: a miss would be a lie.
            requests.lost(origin.id, &counters, turn.now.instant)
            return
        }
        completion.reply.withValue { value in
            let reply = ReplyView(completion.reply.head, value: value)
            requests.finish(origin.id, reply, .answered, &delegate, turn.now.instant)
        }
    }

    /// A response from another node.
    mutating func receive(
        _ response: ResponseFrame,
        from peer: PeerNumber,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        if Sweeps.isSweep(response.id) {
            return sweeps.receive(response, from: peer, hasRoom: requests.hasRoom, &delegate, &turn)
        }
        if FailoverReads.isAttempt(response.id) {
            return failover.receive(response, from: peer, &requests, &near, routes, &counters, &delegate, turn.context)
        }
        defer {
            if near.hasWaits { sendFollowers(near.takeFollowers(of: response.id), after: response, &delegate, &turn) }
        }
        if response.head.status == .refillEnded { return wake(hash: response.head.number, &delegate, &turn) }
        if response.head.status == .refilling {
            guard case .forwarded(peer) = requests[response.id]?.pointee.state else { return }
            return refills.begin(response.id, response.head, &requests, &lookups, routes, &delegate, turn.now.instant)
        }
        let next = forwarder.receive(response, from: peer, &requests, &near, routes, &counters, &delegate, turn.context)
        guard let next, let request = requests[response.id] else { return }
        dispatch(response.id, request, to: next, &delegate, &turn)
    }

    // MARK: - Flushes and key listings

    /// Flushes all slices, on whichever nodes they are; see `FlushCoordinator.begin`.
    mutating func flush(
        _ tag: Delegate.FlushTag,
        tenant: UInt32?,
        exptime: Int64,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        sweeps.flush(tag, tenant: tenant, exptime: exptime, hasRoom: requests.hasRoom, routes, &delegate, &turn)
    }

    /// Fetches the next part of a listing; see `ListingCoordinator.begin`.
    mutating func list(
        _ tag: Delegate.ListingTag,
        _ query: ListingQuery,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        sweeps.list(tag, query, hasRoom: requests.hasRoom, routes, &delegate, &turn)
    }

    // MARK: - Requests from other nodes

    /// Bytes have come from a member's worker.
    mutating func noteProgress(of peer: PeerNumber, now: Instant) {
        failover.hear(peer, now: now)
        // Only a primary needs it. After a hot restart, the shards are locked while this node already forwards.
        if routes.hasBeenPrimary, let table { progress.note(peer, by: worker, to: table, now: now) }
    }

    /// See `FramePrefetcher.expect`.
    mutating func expect(_ bytes: UnsafeRawBufferPointer) -> Int { frames.expect(bytes, requests, routes) }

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
            counters.denied += 1
            return
        }
        serve(frame, hash: entry?.pointee.hash ?? KeyHash.hash(frame.key), for: caller, &delegate, &turn)
    }

    private mutating func serve(
        _ frame: RequestFrame,
        hash: UInt64,
        for caller: RemoteCaller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        counters.served += 1
        if frame.verb == .flush || frame.verb == .list {
            sweeps.serve(frame, link: caller.link, hasRoom: requests.hasRoom, routes, &delegate, &turn)
        } else if frame.verb == .endRefill {
            refills.serve(frame, &turn)
        } else {
            server.serve(frame, hash: hash, for: caller, routes, &lookups, &counters, &turn)
        }
    }

    // MARK: - Time

    /// When `advance` has something to do.
    var nextDeadline: Instant {
        if requests.isWindowDue { return Instant(nanoseconds: 0) }
        let others = min(min(sweeps.nextDeadline, lookups.nextDeadline), min(failover.nextDeadline, near.nextDeadline))
        return min(min(requests.retryAt, requests.timeoutCheckAt), others)
    }

    mutating func advance(_ delegate: inout Delegate, _ turn: inout Turn) {
        let now = turn.now.instant
        while requests.isWindowDue, let (id, request) = requests.takeQueued() {
            let peer = destination(request.pointee.slice, isPlainRead: request.pointee.isPlainRead, now)
            dispatch(id, request, to: peer, &delegate, &turn)
        }
        if requests.retryAt <= now { retry(&delegate, &turn) }
        if sweeps.nextDeadline <= now { sweeps.advance(hasRoom: requests.hasRoom, routes, &delegate, &turn) }
        if lookups.nextDeadline <= now { advanceLookups(&delegate, &turn) }
        if near.nextDeadline <= now { sendFollowers(near.takeOverdue(now: now), after: nil, &delegate, &turn) }
        if requests.timeoutCheckAt <= now {
            forwarder.checkPending(&requests, &failover, routes, &counters, &delegate, now)
        }
        if failover.nextDeadline <= now { failover.advance(&requests, &lookups, routes, &counters, &delegate, &turn) }
    }
}
