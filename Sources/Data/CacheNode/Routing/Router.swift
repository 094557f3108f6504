import CacheStore
import ClusterCore
import PeerProtocol

// Requests on their way to the slice's primary and back.
//
//   submit ─▶ route by topology ─┬─▶ own shard ───────────────┬─▶ delegate
//                                ├─▶ another node ─▶ response ┤
//                                └─▶ parked: nobody serves it ┘   (tried again, then given up)
//
// A request that leaves the call stack lives in one table until it is answered. Being wrong about who is the primary of
// a slice costs a hop: the asked node says who does. While nobody serves a slice (a handoff, a crash that is not yet
// certain) requests wait here. Plain reads also try the replicas then (`FailoverReads`).
//
// Large values first wait for the window to their primary (`TransferWindows`). A read whose value fits neither the link nor
// its caller is deferred: only the value's size is kept, and the read is repeated when the caller has reserved room for it.

/// A worker's routing. It works without a local store, too: then every request is forwarded.
struct Router<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    typealias Submitted = UnsafeMutablePointer<RoutedRequest<Delegate.Details>>
    private typealias Pending = UnsafeMutablePointer<PendingRequest<Delegate.Tag>>
    private typealias Flushes = FlushCoordinator<Delegate.FlushTag>
    private typealias Listings = ListingCoordinator<Delegate.ListingTag>

    /// How long no replica is to answer after one was silent: until the connection with it works again, or its end is
    /// noticed.
    private static var silenceMilliseconds: UInt64 { 5000 }

    private let inPlace = InPlace()
    private let worker: UInt16
    private let configuration: DataPlaneConfiguration
    /// Keeps `shards` alive.
    private let table: ShardTable?
    private let shards: LocalShards?
    private let prefetcher: BatchPrefetcher
    private let server: PeerRequestServer
    private var routes: RouteTable
    private var requests: RequestTable<Delegate.Tag>
    private var expected = ExpectedRequests()
    private var flushes: Flushes
    private var listings: Listings
    private var parked: [UInt64] = []
    private var silent = SilentPeers()
    private var clocks = PrimaryClocks()
    private var failover = FailoverReads()
    private var windows: TransferWindows
    private var deferredCount = 0
    private var progress = ProgressReporter()
    /// Only its counts of deferred reads and of waits for a window.
    private(set) var buffers = BufferStatistics()
    /// The last request id of a request; other workers and nodes begin elsewhere.
    private var lastRequestID: UInt64 = 0
    /// What the last `drawWriter` was derived from; 0 while this node has no generation.
    private var lastWriter: UInt64 = 0
    /// Until then no replica is asked for a read, or responds to a write, because one was silent.
    private var answerableFrom = Instant(nanoseconds: 0)
    private var retryAt = Instant.distantFuture
    private var timeoutCheckAt = Instant.distantFuture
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
        windows = TransferWindows(bytesMax: configuration.buffers.windowBytes)
        routes = RouteTable(topology, reads: table?.reads ?? configuration.gatewayReads)
        requests = RequestTable(firstUse: firstUse)
        flushes = Flushes(worker: worker, shards: shards, timeoutMilliseconds: configuration.requestMilliseconds)
        listings = Listings(shards: shards, timeoutMilliseconds: configuration.requestMilliseconds)
        restartRequestIDs(topology)
    }

    deinit {
        for id in requests.identifiers {
            if let request = requests[id], !request.pointee.isDetached { Delegate.discard(request.pointee.tag) }
        }
    }

    var topology: Topology { routes.topology }

    /// Requests that wait for replicas, other nodes or a primary.
    @inline(__always)
    var pendingCount: Int { requests.count }

    /// How many more requests may be submitted while all of them wait. Deferred reads do not count, or a client that does not
    /// read could stop the others.
    @inline(__always)
    var freeCount: Int { configuration.requestsMax &- requests.count &+ deferredCount }

    @inline(__always)
    var hasRoom: Bool { freeCount > 0 }

    var hasRoomForFlush: Bool { flushes.hasRoom }

    var hasRoomForListing: Bool { listings.hasRoom }

    func isConnected(to peer: PeerNumber) -> Bool { routes.isConnected(to: peer) }

    mutating func resetCounters() { counters = RoutingCounters() }

    // MARK: - Topology and connections

    /// Request ids must differ between the workers of all nodes and gateways, and between their generations.
    private mutating func restartRequestIDs(_ topology: Topology) {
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

    /// A new topology: whoever waits for a node that is no longer the primary is sent on.
    mutating func adopt(_ topology: Topology, _ delegate: inout Delegate, _ turn: inout Turn) {
        if routes.topology.ownNodeGeneration != topology.ownNodeGeneration { restartRequestIDs(topology) }
        routes.adopt(topology)
        retry(&delegate, &turn)
        for id in requests.identifiers {
            guard let request = requests[id], case .forwarded(let peer) = request.pointee.state else { continue }
            let primary = routes.primary(of: request.pointee.slice)
            guard primary != peer, primary != .none else { continue }
            // The node that was asked lost the slice and has not said so: it is gone, or it sleeps. One that left the cluster
            // in order still answers.
            guard !routes.isConnected(to: peer) || request.pointee.isOverdue(turn.now.instant) else { continue }
            lost(id, &turn)
        }
        flushes.reassign(by: topology, context: turn.context)
    }

    mutating func connected(to peer: PeerNumber, _ delegate: inout Delegate, _ turn: inout Turn) {
        routes.connect(peer)
        clocks.connect(peer)
        retry(&delegate, &turn)
    }

    /// The connection to a member broke: what was on it has an unknown fate.
    mutating func disconnected(from peer: PeerNumber, _ turn: inout Turn) {
        routes.disconnect(peer)
        silent.forget(peer)
        for id in requests.identifiers {
            guard let request = requests[id], case .forwarded(let asked) = request.pointee.state else { continue }
            // It may have been the replica that was to answer.
            guard asked == peer || request.pointee.isAnswerable else { continue }
            lost(id, &turn)
        }
        flushes.disconnected(from: peer, context: turn.context)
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
            enqueue(entry, caller, &delegate, turn.now.instant)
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
        if entry.pointee.frame.value.count > configuration.buffers.smallBytes, enqueue(entry, caller, &delegate, now) {
            return
        }
        let id = add(entry, caller, isForwarded: true, &delegate, now)
        guard let request = requests[id] else { return }
        dispatch(id, request, to: routes.primary(of: request.pointee.slice), &delegate, &turn)
    }

    /// The node to ask first. Retries go to the primary.
    @inline(__always)
    private func destination(_ slice: Int, isPlainRead: Bool, _ now: Instant) -> PeerNumber {
        isPlainRead && answerableFrom <= now ? routes.nearestNode(for: slice) : routes.primary(of: slice)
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
        let index = Int(entry.pointee.shard)
        let shard = shards.lock(index)
        guard shard.pointee.mayRead(Int(entry.pointee.slice), turn.context) else {
            let primary = routes.primary(of: Int(entry.pointee.slice))
            let isReplica = primary != routes.own && mayReadReplica
            let isAnswered = isReplica ? Self.readAsReplica(shard, entry, caller, &delegate, &turn) : false
            shards.unlock(index)
            if isAnswered { return }
            if isReplica {
                sendAway(entry, to: primary, caller, &delegate, &turn)
            } else {
                executeHere(entry, shards, caller, &delegate, &turn)
            }
            return
        }
        turn.usedLease = true
        let (hash, key) = (entry.pointee.hash, entry.pointee.frame.key)
        let found: ItemView?
        if entry.pointee.frame.verb == .get {
            found = shard.pointee.store.find(hash: hash, key: key, now: turn.now)
        } else {
            let leavesNoTrace = entry.pointee.frame.parameters.options.contains(.leavesNoTrace)
            found = shard.pointee.store.look(hash: hash, key: key, leavesNoTrace: leavesNoTrace, now: turn.now)
            if let found, found.awaitsWinner {
                // Who makes it anew is decided as a write is.
                shards.unlock(index)
                executeHere(entry, shards, caller, &delegate, &turn)
                return
            }
        }
        if let found {
            delegate.hit(found, isReplica: false, entry, of: caller, turn.now)
            shards.unlock(index)
        } else {
            shards.unlock(index)
            delegate.miss(entry, of: caller)
        }
    }

    /// Answers with an item that this node has as a replica; false where its primary is to be asked.
    private static func readAsReplica(
        _ shard: UnsafeMutablePointer<ShardPlane>,
        _ entry: Submitted,
        _ caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) -> Bool {
        let (slice, key) = (Int(entry.pointee.slice), entry.pointee.frame.key)
        guard let item = shard.pointee.findAsReplica(slice, hash: entry.pointee.hash, key: key, &turn) else {
            return false
        }
        delegate.hit(item, isReplica: true, entry, of: caller, turn.now)
        return true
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
        case .busy:
            shards.unlock(index)
            delegate.answer(ReplyView(ReplyHead(.busy)), entry, of: caller)
        case .pending:
            shards.unlock(index)
            let added = add(entry, caller, isForwarded: false, &delegate, turn.now.instant)
            precondition(added == id, "request \(added) was executed as \(id)")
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
        let id = add(entry, caller, isForwarded: true, &delegate, turn.now.instant)
        forward(id, to: peer, &turn)
    }

    /// Keeps a request until it is answered.
    private mutating func add(
        _ entry: Submitted,
        _ caller: Delegate.Caller,
        isForwarded: Bool,
        isQueued: Bool = false,
        _ delegate: inout Delegate,
        _ now: Instant
    ) -> UInt64 {
        let suspension = delegate.suspend(entry, of: caller, isForwarded: isForwarded)
        var frame = entry.pointee.frame
        if frame.returnsValue { frame.allowanceBytes = UInt64(truncatingIfNeeded: configuration.buffers.tinyBytes) }
        // Makes room in the frame; each attempt sets the time.
        if AbandonedWrite.concerns(frame.verb) { frame.abandonableAt = .max }
        if frame.writer != 0, !routes.checksAbandonedKeys { frame.writer = 0 }
        if timeoutCheckAt == .distantFuture {
            timeoutCheckAt = now.advanced(byMilliseconds: configuration.checkMilliseconds)
        }
        let isBehind = now.milliseconds(since: suspension.lastTimeout) < configuration.requestBehindMilliseconds
        let timeout =
            suspension.isAwaited
            ? configuration.timeoutMilliseconds(isRead: frame.isRead) : configuration.requestMilliseconds
        let patience = isBehind ? min(timeout, configuration.requestBehindMilliseconds) : timeout
        var request = PendingRequest(
            suspension.tag,
            slice: Int(entry.pointee.slice),
            frame: frame,
            state: isForwarded ? .parked : .executing,
            since: now,
            deadline: now.advanced(byMilliseconds: patience)
        )
        if now < suspension.overdueUntil, configuration.rules.forwardsWritesAsOverdue { request.markOverdue() }
        if frame.value.count > configuration.buffers.smallBytes, !isQueued {
            let primary = routes.primary(of: request.slice)
            request.occupyWindow(of: primary)
            windows.occupy(request.transferBytes, of: primary)
        }
        if !isForwarded, frame.isCarriedOutOnce {
            // Only a read is asked for again where this node loses the slice meanwhile, so the value is not needed.
            let bare = RequestFrame(id: 0, epoch: 0, verb: frame.verb, exptime: frame.exptime, key: frame.key)
            return requests.insert(request, frame: bare, attachment: suspension.attachment)
        }
        return requests.insert(request, frame: frame, attachment: suspension.attachment)
    }

    // MARK: - Large values

    /// Queues a large write if the window to its primary is full. Returns whether it did.
    @inline(never)
    private mutating func enqueue(
        _ entry: Submitted,
        _ caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ now: Instant
    ) -> Bool {
        let primary = routes.primary(of: Int(entry.pointee.slice))
        if windows.hasRoom(for: primary) { return false }
        enqueue(add(entry, caller, isForwarded: true, isQueued: true, &delegate, now), for: primary)
        return true
    }

    private mutating func enqueue(_ id: UInt64, for primary: PeerNumber) {
        requests[id]?.pointee.enqueue(for: primary)
        windows.enqueue(id, for: primary)
        buffers.windowWaits += 1
    }

    /// Sends the queued requests for which there is room.
    private mutating func sendQueued(_ delegate: inout Delegate, _ turn: inout Turn) {
        while let id = windows.takeReady() {
            guard let request = requests[id], let window = request.pointee.window else { continue }
            extendQueued(request)
            windows.occupy(request.pointee.transferBytes, of: window)
            request.pointee.park()
            let peer = destination(request.pointee.slice, isPlainRead: request.pointee.isPlainRead, turn.now.instant)
            dispatch(id, request, to: peer, &delegate, &turn)
        }
    }

    /// A queued request does not time out as long as its primary answers those before it.
    private func extendQueued(_ request: Pending) {
        guard let answeredAt = request.pointee.window.flatMap(windows.lastAnswer) else { return }
        let timeout = configuration.timeoutMilliseconds(isRead: request.pointee.isRead)
        let deadline = answeredAt.advanced(byMilliseconds: timeout)
        request.pointee.restart(until: max(request.pointee.deadline, deadline))
    }

    private mutating func leaveWindow(_ request: Pending, answeredAt: Instant?) {
        guard let primary = request.pointee.window else { return }
        if case .queued = request.pointee.state { return }
        windows.release(request.pointee.transferBytes, of: primary, answeredAt: answeredAt)
    }

    /// Defers a prepared read instead of submitting it, because its caller has no room for the value.
    mutating func deferValue(
        of entry: Submitted,
        valueBytes: Int,
        of caller: Delegate.Caller,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        let id = add(entry, caller, isForwarded: true, &delegate, now)
        if let request = requests[id] { deferValue(id, request, valueBytes: valueBytes, &delegate, now) }
    }

    private mutating func deferValue(
        _ id: UInt64,
        _ request: Pending,
        valueBytes: Int,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        leaveWindow(request, answeredAt: now)
        delegate.deferValue(of: request, id: id, valueBytes: valueBytes)
        request.pointee.deferValue(of: valueBytes)
        deferredCount += 1
        buffers.deferredReads += 1
    }

    /// Drops a value that its caller has no room for, and defers the read. Returns whether it did.
    @inline(never)
    private mutating func dropValue(
        _ id: UInt64,
        _ reply: ReplyView,
        _ delegate: inout Delegate,
        _ now: Instant
    ) -> Bool {
        guard let request = requests[id], request.pointee.isRepeatable,
            reply.value.count > request.pointee.transferBytes,
            !delegate.admits(valueBytes: reply.value.count, for: request.pointee.tag)
        else { return false }
        // The primary remembers the win, and reports it again.
        if reply.head.facts?.isWinner == true { request.pointee.loseAnswer() }
        deferValue(id, request, valueBytes: reply.value.count, &delegate, now)
        return true
    }

    /// Repeats a deferred read, for whose value the caller has reserved room.
    mutating func fetch(_ id: UInt64, _ delegate: inout Delegate, _ turn: inout Turn) {
        guard let request = requests[id] else { preconditionFailure("request \(id) is not deferred") }
        deferredCount -= 1
        let timeout = configuration.timeoutMilliseconds(isRead: request.pointee.isRead)
        request.pointee.restart(until: turn.now.instant.advanced(byMilliseconds: timeout))
        request.pointee.park()
        let peer = destination(request.pointee.slice, isPlainRead: request.pointee.isPlainRead, turn.now.instant)
        if request.pointee.transferBytes > configuration.buffers.smallBytes {
            guard windows.hasRoom(for: peer) else { return enqueue(id, for: peer) }
            request.pointee.occupyWindow(of: peer)
            windows.occupy(request.pointee.transferBytes, of: peer)
        }
        dispatch(id, request, to: peer, &delegate, &turn)
    }

    /// Forgets a deferred read.
    mutating func cancel(_ id: UInt64) {
        guard let request = requests.remove(id) else { preconditionFailure("request \(id) is not deferred") }
        deferredCount -= 1
        Delegate.discard(request.pointee.tag)
    }

    // MARK: - Pending requests

    /// Sends a request to the node that is said to be its primary, or parks it.
    private mutating func forward(_ id: UInt64, to peer: PeerNumber, _ turn: inout Turn) {
        guard let request = requests[id] else { return }
        guard peer != .none, peer != routes.own, routes.isConnected(to: peer), !routes.isCutOff else {
            park(id, turn.now.instant)
            return
        }
        // What is sent to a silent node piles up on its link, while the replicas let the clients go on.
        if silent.contains(peer), failOver(id, request, turn.now.instant), turn.backlog.bytes(for: peer) > 0 {
            return park(id, turn.now.instant)
        }
        let isAnswerable =
            routes.mayReplicasRespond && request.pointee.isCarriedOutOnce && !request.pointee.mayBeDone
            && worker < UInt16(UInt8.max)
            && answerableFrom <= turn.now.instant
        // A new number for every try: a late answer to an earlier one finds nothing.
        let fresh = requests.renumber(id)
        let epoch = routes.epoch(of: request.pointee.slice)
        request.pointee.address(
            to: peer,
            id: fresh,
            epoch: epoch,
            replyWorker: isAnswerable ? UInt8(worker) : nil,
            turn.now.instant
        )
        if request.pointee.isRemembered { request.pointee.sign(after: &lastRequestID, turn.context) }
        if request.pointee.isAbandonable {
            let endsByTimeout = configuration.rules.writesAreOverdueAtTimeout
            request.pointee.setAbandonableTime(at: peer, &clocks, endsByTimeout: endsByTimeout, turn.now.instant)
        }
        counters.forwarded += 1
        if request.pointee.needsCurrentFrame { return sendCurrentFrame(of: request, to: peer, &turn) }
        let frame = request.pointee.frame
        turn.send(to: .peer(peer)) { $0.append(frame) }
    }

    @inline(never)
    private func sendCurrentFrame(of request: Pending, to peer: PeerNumber, _ turn: inout Turn) {
        let sentAt = max(1, clocks.milliseconds(of: peer, now: turn.context.latestInstant))
        let frame = request.pointee.currentFrame(sentAt: sentAt, turn.context)
        turn.send(to: .peer(peer)) { frame.append(to: &$0) }
    }

    private mutating func park(_ id: UInt64, _ now: Instant) {
        requests[id]?.pointee.park()
        parked.append(id)
        counters.parked += 1
        retryAt = min(retryAt, now.advanced(byMilliseconds: configuration.retryMilliseconds))
    }

    /// What was asked may or may not have happened: whoever is the primary next knows, and does it once.
    private mutating func lost(_ id: UInt64, _ turn: inout Turn) {
        guard let request = requests[id] else { return }
        request.pointee.loseAnswer()
        park(id, turn.now.instant)
    }

    /// Tries every parked request again, oldest first.
    private mutating func retry(_ delegate: inout Delegate, _ turn: inout Turn) {
        let waiting = parked
        parked.removeAll(keepingCapacity: true)
        retryAt = .distantFuture
        for id in waiting {
            guard let request = requests[id], case .parked = request.pointee.state else { continue }
            if request.pointee.deadline <= turn.now.instant || routes.isCutOff {
                giveUp(id, request, &delegate, turn.now.instant)
                if requests[id] == nil { continue }
            }
            if turn.now.instant.milliseconds(since: request.pointee.since) >= FailoverReads.parkedMilliseconds {
                failOver(id, request, turn.now.instant)
            }
            if request.pointee.isBackingOff(turn.now.instant) {
                parked.append(id)
                retryAt = min(retryAt, turn.now.instant.advanced(byMilliseconds: configuration.retryMilliseconds))
                continue
            }
            dispatch(id, request, to: routes.primary(of: request.pointee.slice), &delegate, &turn)
        }
    }

    /// Reports a timeout. A removal that the write timeout has cut short stays in the table, and is still carried out.
    private mutating func giveUp(
        _ id: UInt64,
        _ request: Pending,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        let reply = ReplyView(ReplyHead(.unknown))
        if request.pointee.isDetached { return finish(id, reply, .timedOut, &delegate, now) }
        counters.timedOut += 1
        let isUnclear = request.pointee.mayBeDone && request.pointee.isCarriedOutOnce
        if isUnclear { counters.ambiguous += 1 }
        guard request.pointee.isRemoval, configuration.writeMilliseconds < configuration.requestMilliseconds else {
            return finish(id, reply, request.pointee.isUnsent && !isUnclear ? .unserved : .timedOut, &delegate, now)
        }
        delegate.finish(request, reply, .timedOut, hasRoom: hasRoom, now)
        request.pointee.detach(until: request.pointee.since.advanced(byMilliseconds: configuration.requestMilliseconds))
    }

    /// One try of a request that is in the table, at this node or another.
    private mutating func dispatch(
        _ id: UInt64,
        _ request: Pending,
        to primary: PeerNumber,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        if request.pointee.isAbandonable, primary == routes.own || routes.isConnected(to: primary),
            let abandonment = delegate.abandonment(of: request, turn.now.instant)
        {
            request.pointee.abandon(abandonment, checksKey: routes.checksAbandonedKeys, configuration.rules)
            if request.pointee.substitute == .drop {
                return finish(id, ReplyView(ReplyHead(.notStored)), .answered, &delegate, turn.now.instant)
            }
        }
        guard primary == routes.own, let shards else {
            forward(id, to: primary, &turn)
            return
        }
        if request.pointee.mayBeDone, request.pointee.isRemembered {
            request.pointee.sign(after: &lastRequestID, turn.context)
        }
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
            request.pointee.executeHere()
            finish(id, ReplyView(outcome), .answered, &delegate, turn.now.instant)
            shards.unlock(index)
        case .busy:
            shards.unlock(index)
            finish(id, ReplyView(ReplyHead(.busy)), .answered, &delegate, turn.now.instant)
        case .pending:
            shards.unlock(index)
            request.pointee.executeHere()
        case .elsewhere(let hint):
            shards.unlock(index)
            forward(id, to: hint, &turn)
        }
    }

    // MARK: - Reads at replicas

    /// Has the replicas asked too, if it is a plain read. Returns whether they are.
    @discardableResult
    private mutating func failOver(_ id: UInt64, _ request: Pending, _ now: Instant) -> Bool {
        guard request.pointee.isPlainRead, routes.hasFailoverReads, configuration.rules.readsFailOver else {
            return false
        }
        if request.pointee.failoverSerial == 0 {
            request.pointee.failoverSerial = failover.begin(for: id, slice: request.pointee.slice, now: now)
        }
        return true
    }

    /// The read that an attempt belongs to. If that has ended, so does the attempt.
    private mutating func read(of attempt: UInt64) -> (id: UInt64, request: Pending)? {
        let (row, serial) = FailoverReads.origin(of: attempt)
        guard let id = requests.identifier(ofRow: row), let request = requests[id],
            request.pointee.failoverSerial == serial
        else {
            failover.end(attempt)
            return nil
        }
        return (id, request)
    }

    @inline(never)
    private mutating func askReplicas(_ delegate: inout Delegate, _ turn: inout Turn) {
        let now = turn.now.instant
        for attempt in failover.takeDue(now: now) {
            guard let (id, request) = read(of: attempt),
                let (peer, check) = failover.nextStep(attempt, routes, silent, now: now)
            else { continue }
            let frame = request.pointee.decodedFrame
            guard peer == routes.own, let shards else {
                if shards?.withShard(of: request.pointee.slice, { $0.serves(request.pointee.slice) }) == true {
                    // The client's earlier write may be pending here.
                    failover.restart(attempt, now: now)
                } else {
                    FailoverReads.send(frame, as: attempt, check, to: peer, &turn)
                }
                continue
            }
            let index = shards.index(of: request.pointee.slice)
            switch shards.lock(index).pointee.readInFailover(frame, hash: KeyHash.hash(frame.key), check, &turn) {
            case .done(let outcome):
                counters.failoverReads += 1
                failover.end(attempt)
                finish(id, ReplyView(outcome), .answered, &delegate, now)
            case .ask(let next, let check): failover.proceed(attempt, to: next, check, now: now)
            case .unavailable: failover.restart(attempt, now: now)
            }
            shards.unlock(index)
        }
    }

    @inline(never)
    private mutating func receive(
        ofReplica response: ResponseFrame,
        from peer: PeerNumber,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        guard let (id, request) = read(of: response.id) else { return }
        switch response.head.status {
        case .hit, .miss:
            counters.failoverReads += 1
            finish(id, ReplyView(response.head, value: response.value), .answered, &delegate, now)
        case .deferred where response.isValueSize && request.pointee.returnsValue:
            deferValue(id, request, valueBytes: Int(response.head.number), &delegate, now)
        default: return failover.receive(response, from: peer, routes.topology, now: now)
        }
        failover.end(response.id)
    }

    // MARK: - Answers

    /// A write that waited for its replicas is through, or lost.
    mutating func complete(_ completion: Turn.Completion, _ delegate: inout Delegate, _ turn: inout Turn) {
        let origin = completion.origin
        if origin.link == 0, Flushes.isFlush(origin.id) {
            let status = completion.reply.head.status
            withFlushes(&delegate) { flushes, _, finish in flushes.complete(origin.id, status, &turn, finish: finish) }
            return
        }
        if origin.link != 0 || origin.peer != .none {
            server.complete(completion, &turn)
            return
        }
        if completion.reply.head.status == .unknown, requests[origin.id]?.pointee.isCarriedOutOnce == false {
            // A read, whose item lives on with another primary: a miss would be a lie.
            lost(origin.id, &turn)
            return
        }
        completion.reply.withValue { value in
            finish(origin.id, ReplyView(completion.reply.head, value: value), .answered, &delegate, turn.now.instant)
        }
    }

    /// A response from another node.
    mutating func receive(
        _ response: ResponseFrame,
        from peer: PeerNumber,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        if Flushes.isFlush(response.id) {
            if Listings.isListing(response.id) {
                let now = turn.now.instant
                withListings(&delegate) { listings, _, finish in listings.receive(response, now: now, finish: finish) }
            } else {
                withFlushes(&delegate) { flushes, _, finish in
                    flushes.receive(response, from: peer, &turn, finish: finish)
                }
            }
            return
        }
        if FailoverReads.isAttempt(response.id) {
            return receive(ofReplica: response, from: peer, &delegate, turn.now.instant)
        }
        if response.head.status == .overtaken {
            clocks.receive(response.head.number, from: peer, now: turn.context.latestInstant)
        }
        guard let request = requests[response.id], case .forwarded(let asked) = request.pointee.state,
            asked == peer || request.pointee.isAnswerable
        else { return }
        switch response.head.status {
        case .notPrimary:
            let isFirst = request.pointee.countRedirect()
            let hint = primary(namedIn: response.value)
            if hint == peer, request.pointee.learn(epoch: response.head.number) {
                // It serves the slice, in an epoch that this node did not know.
                dispatch(response.id, request, to: peer, &delegate, &turn)
            } else if isFirst, hint != .none, hint != peer {
                dispatch(response.id, request, to: hint, &delegate, &turn)
            } else {
                park(response.id, turn.now.instant)
            }
        case .overtaken:
            request.pointee.countRefusal()
            dispatch(response.id, request, to: asked, &delegate, &turn)
        case .superseded:
            request.pointee.supersede()
            dispatch(response.id, request, to: asked, &delegate, &turn)
        case .unknown:
            lost(response.id, &turn)
        case .deferred where request.pointee.returnsValue && response.isValueSize:
            deferValue(response.id, request, valueBytes: Int(response.head.number), &delegate, turn.now.instant)
        case .forgotten:
            counters.ambiguous += 1
            finish(response.id, ReplyView(ReplyHead(.unknown)), .answered, &delegate, turn.now.instant)
        default:
            finish(response.id, ReplyView(response.head, value: response.value), .answered, &delegate, turn.now.instant)
        }
    }

    private func primary(namedIn value: UnsafeRawBufferPointer) -> PeerNumber {
        var reader = ByteReader(value)
        guard let nodeGeneration = try? reader.nodeGeneration() else { return .none }
        return routes.topology.number(of: nodeGeneration) ?? .none
    }

    /// Answers a request of the table and forgets it.
    private mutating func finish(
        _ id: UInt64,
        _ reply: ReplyView,
        _ ending: RequestEnding,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        if reply.value.count > configuration.buffers.tinyBytes, dropValue(id, reply, &delegate, now) { return }
        guard let request = requests.remove(id) else { return }
        if request.pointee.window != nil { leaveWindow(request, answeredAt: ending == .answered ? now : nil) }
        if !request.pointee.isDetached { delegate.finish(request, reply, ending, hasRoom: hasRoom, now) }
        if request.pointee.transferBytes > RequestTable<Delegate.Tag>.frameBytesKept { requests.releaseFrame(of: id) }
    }

    // MARK: - Flushes

    /// Flushes all slices, on whichever nodes they are; see `FlushCoordinator.begin`.
    mutating func flush(
        _ tag: Delegate.FlushTag,
        tenant: UInt32?,
        exptime: Int64,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        withFlushes(&delegate) { $0.begin(tag, tenant: tenant, exptime: exptime, $1, &turn, finish: $2) }
    }

    /// Runs `body` on the flushes; those that it ends are reported to the delegate.
    @inline(never)
    private mutating func withFlushes(
        _ delegate: inout Delegate,
        _ body: (inout Flushes, borrowing RouteTable, Flushes.Finish) -> Void
    ) {
        let hasRoom = hasRoom
        body(&flushes, routes) { delegate.finishFlush($0, $1, hasRoom: hasRoom) }
    }

    // MARK: - Key listings

    /// Fetches the next part of a listing; see `ListingCoordinator.begin`.
    mutating func list(
        _ tag: Delegate.ListingTag,
        _ query: ListingQuery,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        withListings(&delegate) { $0.begin(tag, query, $1, &turn, finish: $2) }
    }

    @inline(never)
    private mutating func withListings(
        _ delegate: inout Delegate,
        _ body: (inout Listings, borrowing RouteTable, Listings.Finish) -> Void
    ) {
        let hasRoom = hasRoom
        body(&listings, routes) { delegate.finishListing($0, $1, hasRoom: hasRoom) }
    }

    // MARK: - Requests from other nodes

    /// Bytes have come from a member's worker.
    mutating func noteProgress(of peer: PeerNumber, now: Instant) {
        silent.hear(peer, now: now)
        // Only a primary needs it. After a hot restart, the shards are locked while this node already forwards.
        if routes.hasBeenPrimary, let table { progress.note(peer, to: table, now: now) }
    }

    /// What a response or an acknowledgement is about. Hundreds of other requests have passed the processor's caches since.
    private enum Answered {
        case request(Pending)
        case slice(Int)
    }

    /// Looks at frames of another node as they came, as many as a batch has, and asks for the memory that they will need. What is
    /// malformed or cut short is left to whoever takes them.
    ///
    /// - Returns: how many bytes that was; once they are taken, the rest is worth another call.
    mutating func expect(_ frames: UnsafeRawBufferPointer) -> Int {
        let countMax = ExpectedRequests.Expected.countMax
        return withUnsafeTemporaryAllocation(of: Answered.self, capacity: countMax) { answers in
            var answerCount = 0
            var rest = frames
            expected.removeAll()
            while expected.count &+ answerCount < countMax, let (kind, body, consumed) = try? Frame.next(in: rest) {
                rest = UnsafeRawBufferPointer(rebasing: rest[consumed...])
                if let answered = expectAnswer(kind, body) {
                    answers.initializeElement(at: answerCount, to: answered)
                    answerCount &+= 1
                } else if let shards {
                    expected.append(kind, body, shards)
                }
            }
            let count = expected.count
            if count > 0, count &+ answerCount > 1 { prefetcher.prefetch(expected.keys, count, routes) }
            for answered in answers[..<answerCount] { prefetchParts(of: answered) }
            return frames.count - rest.count
        }
    }

    /// Asks for what a frame answers; nil for other frames.
    @inline(__always)
    private func expectAnswer(_ kind: Frame.Kind, _ body: UnsafeRawBufferPointer) -> Answered? {
        if kind == .response, let id = try? ResponseFrame.id(in: body), let request = requests[id] {
            Prefetch.read(whole: request)
            return .request(request)
        }
        guard kind == .acknowledgement, let slice = try? AcknowledgementFrame(body).slice else { return nil }
        shards?.withShard(of: slice) { $0.prefetchSlice(slice, isWrite: true) }
        return .slice(slice)
    }

    /// Asks for what that points to; best some time after `expectAnswer`.
    @inline(__always)
    private func prefetchParts(of answered: Answered) {
        switch answered {
        case .request(let request):
            if let frame = request.pointee.frame.baseAddress {
                Prefetch.read(frame)
                Prefetch.read(frame + 64)
            }
            if !request.pointee.isDetached { Delegate.prefetch(request.pointee.tag) }
        case .slice(let slice): shards?.withShard(of: slice) { $0.prefetchStreams(slice) }
        }
    }

    /// A request that another node forwarded, as the body of its frame. `link` is where the response goes.
    mutating func serve(
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        if let entry = expected.take(body) {
            serve(entry.pointee.frame, hash: entry.pointee.hash, from: peer, link: link, &delegate, &turn)
        } else {
            let frame = try RequestFrame(body)
            serve(frame, hash: KeyHash.hash(frame.key), from: peer, link: link, &delegate, &turn)
        }
    }

    /// The same for a gateway's request. It is counted and sampled here, because the gateway is no member.
    mutating func serve(
        _ body: UnsafeRawBufferPointer,
        ofGateway access: GatewayAccess,
        sampler: UnsafeMutablePointer<RequestSampler>,
        from peer: PeerNumber,
        link: UInt32,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        let entry = expected.take(body)
        var frame = if let entry { entry.pointee.frame } else { try RequestFrame(body) }
        guard access.admit(&frame) else { return deny(frame.id, .key, link, &turn) }
        if frame.verb == .flush ? !configuration.allowsFlush : frame.verb == .list && configuration.listings == .none {
            return deny(frame.id, .setting, link, &turn)
        }
        let hash = entry?.pointee.hash ?? KeyHash.hash(frame.key)
        // A repetition may have been counted already, here or at the previous primary.
        guard let served = serve(frame, hash: hash, from: peer, link: link, &delegate, &turn),
            frame.ageMilliseconds == 0
        else { return }
        switch served.outcome {
        case .hit: counters.gatewayHits &+= 1
        case .miss: counters.gatewayMisses &+= 1
        case .write: counters.gatewayWrites &+= 1
        }
        if sampler.pointee.isDue() { sampler.pointee.note(frame.key, served.outcome, valueBytes: served.valueBytes) }
    }

    @inline(never)
    private mutating func deny(_ id: UInt64, _ denial: Denial, _ link: UInt32, _ turn: inout Turn) {
        counters.denied += 1
        turn.send(to: .link(link)) { ResponseFrame(id: id, denial.head).append(to: &$0) }
    }

    @discardableResult
    private mutating func serve(
        _ frame: RequestFrame,
        hash: UInt64,
        from peer: PeerNumber,
        link: UInt32,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) -> ServedRequest? {
        counters.served += 1
        if frame.verb == .flush {
            withFlushes(&delegate) { $0.serve(frame, link: link, $1, &turn, finish: $2) }
        } else if frame.verb == .list {
            withListings(&delegate) { listings, _, _ in listings.serve(frame, link: link, &turn) }
        } else {
            return server.serve(frame, hash: hash, from: peer, link: link, routes, &counters, &turn)
        }
        return nil
    }

    // MARK: - The local store

    /// What a prepared read would find on this node, without a trace. Nil if another node has to tell.
    func peek(_ entry: Submitted, _ now: Now) -> (isHit: Bool, valueBytes: Int)? {
        let index = Int(entry.pointee.shard)
        guard index >= 0, let shards else { return nil }
        let item = shards.lock(index).pointee.store.peek(
            hash: entry.pointee.hash,
            key: entry.pointee.frame.key,
            now: now
        )
        shards.unlock(index)
        let isHit = item?.isTombstone == false
        // What a replica lacks is asked of the primary.
        guard isHit || routes.role(in: Int(entry.pointee.slice)) == .primary else { return nil }
        return (isHit, item?.value.count ?? 0)
    }

    /// What this node's store holds, for one tenant or, where that is 0, for everybody. Of a tenant's items only number and
    /// size are counted apart.
    func storeStatistics(tenant: UInt32) -> StoreStatistics {
        guard let table else { return StoreStatistics() }
        var statistics = table.storeStatistics()
        if tenant == 0 { return statistics }
        let share = table.share(of: tenant)
        statistics.items = share.items
        statistics.bytes = share.bytes
        return statistics
    }

    // MARK: - Time

    /// When `advance` has something to do.
    var nextDeadline: Instant {
        if windows.isDue { return Instant(nanoseconds: 0) }
        let others = min(min(flushes.nextDeadline, listings.nextDeadline), failover.nextDeadline)
        return min(min(retryAt, timeoutCheckAt), others)
    }

    mutating func advance(_ delegate: inout Delegate, _ turn: inout Turn) {
        let now = turn.now.instant
        if windows.isDue { sendQueued(&delegate, &turn) }
        if retryAt <= now { retry(&delegate, &turn) }
        if flushes.nextDeadline <= now { withFlushes(&delegate) { $0.advance($1, &turn, finish: $2) } }
        if listings.nextDeadline <= now { withListings(&delegate) { $0.advance($1, &turn, finish: $2) } }
        if timeoutCheckAt <= now { checkPending(&delegate, &turn) }
        if failover.nextDeadline <= now { askReplicas(&delegate, &turn) }
    }

    /// Looks for requests that have waited too long.
    private mutating func checkPending(_ delegate: inout Delegate, _ turn: inout Turn) {
        let now = turn.now.instant
        for id in requests.identifiers {
            guard let request = requests[id] else { continue }
            if case .queued = request.pointee.state { extendQueued(request) }
            if request.pointee.isPlainRead, case .forwarded(let peer) = request.pointee.state,
                silent.check(peer, sentAt: request.pointee.sentAt, now: now)
            {
                failOver(id, request, now)
            }
            if request.pointee.deadline <= now || (routes.isCutOff && !request.pointee.isUnsent) {
                // What was executed here, or asked elsewhere, may have taken effect: a late answer finds nothing.
                giveUp(id, request, &delegate, now)
            } else if case .forwarded(let peer) = request.pointee.state, request.pointee.isOverdue(now),
                routes.primary(of: request.pointee.slice) != peer
            {
                if request.pointee.isPlainRead, routes.nearestNode(for: request.pointee.slice) == peer {
                    answerableFrom = now.advanced(byMilliseconds: Self.silenceMilliseconds)
                }
                lost(id, &turn)
            } else if case .forwarded = request.pointee.state, request.pointee.isUnanswered(now) {
                answerableFrom = now.advanced(byMilliseconds: Self.silenceMilliseconds)
                lost(id, &turn)
            }
        }
        timeoutCheckAt =
            requests.isEmpty ? .distantFuture : now.advanced(byMilliseconds: configuration.checkMilliseconds)
    }
}

extension ResponseFrame {
    /// Whether the number of a `deferred` response can be the length of a value.
    fileprivate var isValueSize: Bool { (1...UInt64(Frame.bodyBytesMax)).contains(head.number) }
}
