package import Accounts
package import CacheStore
package import ClusterCore
package import MemcacheProtocol
package import PeerProtocol

// A worker's part of the node, in three layers. Each names only the types of those after it:
//
//   Sessions/      clients: parsing, logins, statistics, listings, the order and format of replies
//   Routing/       where a request goes: pending requests, retries, flushes, other nodes' requests
//   Replication/   the shards, which all workers share: the store, streams to replicas
//
// Results come back up through `RouterDelegate`, and from shards through the `Turn`.

/// Joins a worker's sessions and its router, and is all that the shell calls of either.
package struct DataPlane: ~Copyable {
    private let inPlace = InPlace()
    package let configuration: DataPlaneConfiguration
    private var sessions: SessionDispatcher
    private var router: ClientRouter
    /// The router keeps the table alive.
    private let shards: LocalShards?

    /// - Parameters:
    ///   - shards: nil on a node without a store, which forwards every request.
    ///   - openMisses: the table that all workers share; nil creates a small private one, for a single worker.
    ///   - keptDeletes: likewise shared, or private if nil.
    package init(
        worker: UInt16,
        shards: ShardTable?,
        openMisses: OpenMisses? = nil,
        keptDeletes: KeptDeletes? = nil,
        configuration: DataPlaneConfiguration,
        topology: Topology
    ) {
        self.init(
            worker: worker,
            shards: shards,
            openMisses: openMisses,
            keptDeletes: keptDeletes,
            configuration: configuration,
            topology: topology,
            firstUse: 1
        )
    }

    /// - Parameter firstUse: see `RequestTable`.
    init(
        worker: UInt16,
        shards: ShardTable?,
        openMisses: OpenMisses? = nil,
        keptDeletes: KeptDeletes? = nil,
        configuration: DataPlaneConfiguration,
        topology: Topology,
        firstUse: UInt32
    ) {
        self.configuration = configuration
        self.shards = shards.map(LocalShards.init)
        let misses = openMisses ?? OpenMisses(countMax: 4096, mayHaveLostMissesAt: nil, locks: nil)
        let refills = RefillMatcher(worker: worker, misses: misses, topology: topology, rules: configuration.rules)
        sessions = SessionDispatcher(worker: worker, configuration: configuration, refills: refills)
        sessions.identifiesReaders = !topology.cacheAside.observed.isEmpty
        router = Router(
            worker: worker,
            shards: shards,
            keptDeletes: keptDeletes,
            configuration: configuration,
            topology: topology,
            firstUse: firstUse
        )
    }

    // MARK: - Clients' requests

    /// Processes as much of a client's input as possible. `bytes` is all input that has not been consumed yet. Returns
    /// the number of bytes consumed. Replies that are ready are in the session's output.
    package mutating func receive(_ bytes: UnsafeRawBufferPointer, session: ClientSession, _ turn: inout Turn) -> Int {
        sessions.receive(bytes, session: session, &router, &turn)
    }

    /// Adds a client's input to the batch for `executeGathered`, if it is exactly one complete single-key request and
    /// the client has no earlier request pending.
    ///
    /// Returns false for other input or if the batch is full; pass the input to `receive` then. `bytes` and the session
    /// must stay valid until `executeGathered`, which `receive` also calls.
    package mutating func gather(_ bytes: UnsafeRawBufferPointer, _ session: ClientSession) -> Bool {
        sessions.gather(bytes, session, router)
    }

    /// How many requests wait for `executeGathered`.
    package var gatheredCount: Int { sessions.gatheredCount }

    /// Executes the gathered requests in order. Replies that are ready are in the sessions' outputs.
    package mutating func executeGathered(_ turn: inout Turn) { sessions.executeGathered(&router, &turn) }

    /// Requests that wait for replicas, other nodes, a primary or their item. A hot restart waits for them.
    package var requestCount: Int { router.pendingCount }

    /// The next record that the shell is to read for this worker's requests. It asks after each iteration, until this is nil.
    ///
    /// - Parameter now: when the device gets it.
    package mutating func takeDiskRead(now: @autoclosure () -> Instant) -> DiskRead? { router.takeDiskRead(now: now) }

    /// Ends such a read, and executes the requests again that have waited for it.
    ///
    /// - Parameter bytes: nil if the read has failed.
    package mutating func finishDiskRead(_ id: UInt64, _ bytes: UnsafeRawBufferPointer?, _ turn: inout Turn) {
        router.finishDiskRead(id, bytes, &sessions.responder, &turn)
    }

    /// Sessions that have new output, or input that can be taken again; the shell takes them after each turn.
    package var touched: [ClientSession] { sessions.responder.scheduler.touched }

    /// The sessions that the shell must look at; each is listed once.
    package mutating func takeTouched() -> [ClientSession] { sessions.responder.scheduler.takeTouched() }

    /// Takes the first of the sessions that the shell must look at; nil where there is none.
    package mutating func takeNextTouched() -> ClientSession? { sessions.responder.scheduler.takeNextTouched() }

    /// Frees the memory of output that has been sent. The shell calls it after each attempt to send.
    package mutating func reclaim(_ session: ClientSession, sentBytes: Int = 0) {
        sessions.responder.scheduler.reclaim(session)
        sessions.responder.budget.noteSent(sentBytes, to: session)
        if sentBytes > 0 { session.storage.pointee.abandonment.noteOutput() }
    }

    /// No reply can reach the client any more, as after a reset. Its input may still have deletes, which must run.
    ///
    /// The shell passes on all input that has arrived, discards the output, and then closes the session. Reads are skipped,
    /// and writes are abandoned.
    ///
    /// - Returns: false if the session is to be closed at once.
    package mutating func discardReplies(of session: ClientSession) -> Bool {
        guard configuration.rules.executesInputAfterReset, !session.isWatching else { return false }
        session.storage.pointee.state.discardReplies()
        sessions.responder.abandonment.abandonWrites(of: session)
        endWait(of: session)
        session.output.removeAll()
        reclaim(session)
        return true
    }

    /// The connection is closed. Its writes still take effect; replies are dropped.
    package mutating func close(_ session: ClientSession) {
        if !session.isGone { session.account?.connections -= 1 }
        session.isGone = true
        sessions.responder.budget.close(session)
        sessions.watchers.remove(session)
        endWait(of: session)
        sessions.responder.refills.endRefills(of: session.storage)
    }

    /// Keeps a session's read from waiting for a refill: the client has closed its side, or the process is about to end.
    package mutating func endWait(of session: ClientSession) {
        sessions.responder.refills.endWait(of: session.storage, hasClientLeft: true)
    }

    /// A pause for a hot restart ends without success. If the session is still busy, it keeps few requests pending from now
    /// on, so that a later pause can complete them. The rest of its pipeline stays input, which the next process inherits.
    package mutating func noteFailedPause(of session: ClientSession) {
        if session.hasRequestsUnderWay { sessions.responder.budget.throttle(session) }
        if session.storage.pointee.order.isFlushing { sessions.defersPrefixFlushes = true }
    }

    /// The last pause for a hot restart begins. Reads that wait until their client takes its replies cannot be passed on. They
    /// miss, so that the connection can.
    package mutating func noteLastPause(of session: ClientSession) {
        sessions.responder.budget.endDeferrals(of: session)
    }

    /// Whether the shell should read little at a time from clients, since it has to keep what is not consumed.
    package var isShortOfMemory: Bool { sessions.responder.budget.isShort }

    /// When `findStalled` has something to do.
    package var nextStallCheck: Instant { sessions.responder.budget.nextCheck }

    /// Returns the sessions that the shell must close because they block memory that others wait for.
    ///
    /// - Parameter open: all of the worker's sessions.
    package mutating func findStalled(among open: [ClientSession], now: Instant) -> [ClientSession] {
        sessions.responder.budget.findStalled(among: open, now: now)
    }

    /// Lends a connection a buffer for partially received requests, if it has none.
    package mutating func equip(_ input: inout ByteBuffer) { sessions.responder.scheduler.buffers.equip(&input) }

    /// Takes an empty buffer of a connection back.
    package mutating func reclaim(_ input: inout ByteBuffer) {
        if input.capacityBytes > 0 { sessions.responder.scheduler.buffers.reclaim(&input) }
    }

    /// Nil where there are no sockets. It is not retained, and must outlive the data plane.
    package var valueSender: (any ValueSender)? {
        get { sessions.responder.valueSender }
        set { sessions.responder.valueSender = newValue }
    }

    /// Nil where there are no sockets. It is not retained, and must outlive the data plane.
    package var closureProbe: (any ClosureProbe)? {
        get { sessions.responder.abandonment.probe }
        set { sessions.responder.abandonment.probe = newValue }
    }

    /// The worker has stalled, so the input of any client may be overdue.
    ///
    /// - Parameter wasFrozen: see `WorkerClock`.
    package mutating func noteStall(now: Instant, wasFrozen: Bool = false) {
        sessions.responder.abandonment.noteStall(now: now, wasFrozen: wasFrozen)
    }

    /// The shell has polled its sockets at that instant or later, and has handled all events.
    package mutating func noteSocketsEmpty(at instant: Instant, now: Instant) {
        sessions.responder.abandonment.noteSocketsEmpty(at: instant, now: now)
    }

    /// The session's socket was empty at the last `noteSocketsEmpty`, and the shell has no input of it left.
    package func noteNoInput(of session: ClientSession, now: Instant) {
        sessions.responder.abandonment.noteNoInput(of: session.storage, now: now)
    }

    /// The client has connected no earlier than `instant`; nil if the kernel does not say.
    package func noteConnected(_ session: ClientSession, at instant: Instant?, now: Instant) {
        sessions.responder.abandonment.noteConnected(session.storage, at: instant, now: now)
        session.storage.pointee.refills.connectedAt = now.nanoseconds / 1_000_000
    }

    /// The client has closed, and input that came with the close is about to be read. It may be a retransmission of a write
    /// that the client has given up, so an empty socket did not show when it was sent.
    package func noteClose(of session: ClientSession, now: Instant) {
        sessions.responder.abandonment.noteClose(of: session.storage, now: now)
    }

    /// A new session's input may be overdue: it has waited in the listener's queue, or through a restart.
    package func noteStall(of session: ClientSession, now: Instant) {
        session.storage.pointee.abandonment.noteStall(now: now)
    }

    // MARK: - Operators' requests

    /// Flushes the matching keys in the whole cluster. `finish` is called once, during this call or a later one.
    package mutating func flush(
        _ filter: FlushFilter,
        _ turn: inout Turn,
        finish: @escaping (PrefixFlushResult) -> Void
    ) {
        guard router.admits(.matching(filter)) else { return finish(.failed) }
        router.flush(.administrator(finish), scope: .matching(filter), exptime: 0, &sessions.responder, &turn)
    }

    /// Fetches the next keys of a tenant in the whole cluster. `finish` is called once, with nil if a primary is silent.
    package mutating func list(
        tenant: UInt32,
        from cursor: KeyPage.Cursor,
        _ turn: inout Turn,
        finish: @escaping (KeyPage?) -> Void
    ) {
        guard router.hasRoomForListing else { return finish(nil) }
        let bytesMax = ListingRequest.partBytesMax
        let query = ListingQuery(cursor: cursor.position, tenant: tenant, bytesMax: bytesMax, isLocal: false)
        router.list(.administrator(finish), query, &sessions.responder, &turn)
    }

    // MARK: - Logins

    /// Has an open session's requests counted for the client's address.
    package mutating func noteAddress(_ address: IPAddress, of session: ClientSession) {
        session.peer = address
        sessions.responder.assignAccount(to: session)
    }

    /// Opens the session of a new client connection.
    ///
    /// - Parameter tenant: that of its listener; 0 is none.
    package mutating func open(_ session: ClientSession, tenant: UInt32 = 0) {
        sessions.authenticator.open(session, tenant: tenant, &sessions.responder)
    }

    /// Opens a session with a verified client certificate. It is logged in as the user of that name, if there is one.
    package mutating func open(_ session: ClientSession, certificate name: String) {
        sessions.authenticator.open(session, certificate: name, &sessions.responder)
    }

    /// Opens a session that the admin port has authorized, for a tenant's keys or, with nil, for keys without a tenant.
    package mutating func open(_ session: ClientSession, administrating tenant: String?) {
        sessions.authenticator.open(session, administrating: tenant, &sessions.responder)
    }

    /// Restores a session from `ClientSession.exportState`, in place of `open`. Call `mayStay` next if the users file
    /// may have changed in between.
    package mutating func restoreSession(_ state: SessionState, token: Int) -> ClientSession {
        let session = ClientSession(token: token, state: state)
        sessions.responder.assignAccount(to: session)
        if session.isWatching, sessions.addWatcher(session, state.watched) != nil { session.isClosing = true }
        return session
    }

    /// The users that may log in; nil if clients need no login.
    package var users: Users? { sessions.authenticator.users }

    /// Applies a new users file.
    package mutating func adopt(_ users: Users) { sessions.authenticator.adopt(users) }

    /// Whether the current users file still admits the client. A session that still needs a login is opened again.
    package mutating func mayStay(_ session: ClientSession) -> Bool {
        if sessions.authenticator.mayStay(session, &sessions.responder) { return true }
        sessions.watchers.remove(session)
        return false
    }

    package var hasJobs: Bool { sessions.authenticator.hasJobs }

    /// Takes the background jobs for the shell, which reports their results with `finishLogin` or `finishRefresh`.
    package mutating func takeJobs() -> [BackgroundJob] { sessions.authenticator.takeJobs() }

    /// The session that waits for a background job.
    package func session(of job: UInt64) -> ClientSession? { sessions.authenticator.session(of: job) }

    /// Delivers the result of a password check: the credential, or nil if the login is refused.
    ///
    /// - Parameter isWrong: see `LoginDesk.Ending`.
    package mutating func finishLogin(_ id: UInt64, _ credential: Credential?, isWrong: Bool = false) {
        sessions.authenticator.finishLogin(id, credential, isWrong: isWrong, &sessions.responder)
    }

    /// Delivers the result of a certificate reload.
    package mutating func finishRefresh(_ id: UInt64, isDone: Bool) {
        sessions.authenticator.finishRefresh(id, isDone: isDone, &sessions.responder.scheduler)
    }

    // MARK: - Watchers

    /// Without it, `watch` is refused.
    package var watchExchange: (any WatchExchange)? {
        get { sessions.watchers.exchange }
        set { sessions.watchers.exchange = newValue }
    }

    /// Records requests of these topics from now on: those of `WatchQueues.topics`.
    package mutating func record(_ topics: WatchTopics) { sessions.responder.recorder.follow(topics) }

    /// Publishes the recorded requests, and writes to this worker's watchers. Call it each turn while there are topics.
    package mutating func advanceWatchers(now: Now) {
        sessions.advanceWatchers(masking: router.topology.sessions, now: now)
    }

    /// Whether `advanceWatchers` has work for which no other worker will wake this one.
    package var areWatchersDue: Bool { !sessions.responder.recorder.isEmpty || sessions.watchers.isDue }

    // MARK: - Other nodes

    package var topology: Topology { router.topology }

    /// Applies a new topology, and reroutes the requests that wait for a node that is no longer their primary.
    package mutating func adopt(_ topology: Topology, _ turn: inout Turn) {
        guard topology.version != router.topology.version else { return }
        executeGathered(&turn)
        if let prefixes = sessions.responder.refills.adopt(topology, now: turn.now.instant) {
            router.doubtWrites(under: prefixes)
        }
        sessions.identifiesReaders = !topology.cacheAside.observed.isEmpty
        router.adopt(topology, &sessions.responder, &turn)
    }

    package mutating func connected(to peer: PeerNumber, _ turn: inout Turn) {
        router.connected(to: peer, &sessions.responder, &turn)
    }

    /// The connection to a member broke, so the outcome of the requests in flight on it is unknown.
    package mutating func disconnected(from peer: PeerNumber, _ turn: inout Turn) {
        router.disconnected(from: peer, &turn)
    }

    package func isConnected(to peer: PeerNumber) -> Bool { router.isConnected(to: peer) }

    /// Whether the requests for a slice fail at once; see `OutageWatch`.
    package func isInOutage(slice: Int) -> Bool { router.isInOutage(slice) }

    /// How many routes this worker has derived from topologies.
    package var visitedSlices: UInt64 { router.visitedSlices }

    /// Bytes have arrived from a member, even if only part of a frame. Writes keep waiting for a replica that sends.
    package mutating func noteProgress(of peer: PeerNumber, now: Instant) { router.noteProgress(of: peer, now: now) }

    /// Prefetches what the next frames of another node will need.
    ///
    /// - Returns: how many bytes were looked at; once they are taken, the rest is worth another call.
    @discardableResult
    package mutating func expect(_ frames: UnsafeRawBufferPointer) -> Int { router.expect(frames) }

    /// A request that another node forwarded, as the body of its frame. `link` is where the response goes.
    package mutating func receive(
        request body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        try router.serve(body, for: RemoteCaller(peer: peer, link: link), &sessions.responder, &turn)
    }

    /// The same from a gateway, which gets `denied` for what its key or this node's settings do not allow.
    mutating func receive(
        request body: UnsafeRawBufferPointer,
        on link: borrowing GatewayLink,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        try router.serve(body, ofGateway: link.access, for: caller(link), &sessions.responder, &turn)
    }

    /// A gateway's `leaseRequest` or `grantRequest` frame.
    mutating func receive(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        on link: borrowing GatewayLink,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        try router.serveLocal(kind, body, link.access, for: caller(link), &turn)
    }

    private func caller(_ link: borrowing GatewayLink) -> RemoteCaller {
        RemoteCaller(
            peer: link.peer,
            link: link.number,
            sampler: sessions.responder.metrics.sampler,
            gateway: link.caller
        )
    }

    /// From now on, this node's responses as a replica go to the link's caller on this link.
    package mutating func open(_ link: GatewayLink) { router.gatewayLinks[link.caller] = link.number }

    package mutating func close(_ link: GatewayLink) {
        if router.gatewayLinks[link.caller] == link.number { router.gatewayLinks[link.caller] = nil }
    }

    /// See `NearCacheConfiguration.awaitsMemory`.
    package mutating func openNearCache() { router.openNearCache() }

    /// Any frame that another node has sent to this worker. `link` is where responses and acknowledgements go.
    package mutating func receive(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        switch kind {
        case .request: try receive(request: body, from: peer, link: link, &turn)
        case .response: receive(try ResponseFrame(body), from: peer, &turn)
        case .lease, .grant: try router.receiveLocal(kind, body, from: peer, &turn)
        case .leaseRequest, .grantRequest:
            let caller = RemoteCaller(peer: peer, link: link, sampler: sessions.responder.metrics.sampler)
            try router.serveLocal(kind, body, GatewayAccess(nil), for: caller, &turn)
        default:
            guard let shards, shards.receive(kind, body, from: peer, link: link, &turn) else { throw MalformedBytes() }
        }
    }

    /// A response from another node.
    package mutating func receive(_ response: ResponseFrame, from peer: PeerNumber, _ turn: inout Turn) {
        router.receive(response, from: peer, &sessions.responder, &turn)
    }

    /// Completes a write that waited for its replicas. It is either replicated, or its outcome is unknown.
    package mutating func complete(_ completion: Turn.Completion, _ turn: inout Turn) {
        router.complete(completion, &sessions.responder, &turn)
    }

    // MARK: - Time

    /// When `advance` has something to do.
    package var nextDeadline: Instant {
        sessions.responder.budget.isDue || sessions.responder.refills.isDue
            ? Instant(nanoseconds: 0) : router.nextDeadline
    }

    package mutating func advance(_ turn: inout Turn) {
        if sessions.responder.budget.isDue { sessions.grantMemory(&router, &turn) }
        if sessions.responder.refills.isDue { sessions.endRefills(&router, &turn) }
        router.advance(&sessions.responder, &turn)
    }

    // MARK: - Metrics

    /// Answers `stats` with what only the shell and the control plane know.
    package var statistics: (any StatisticsSource)? {
        get { sessions.statistics.source }
        set { sessions.statistics.source = newValue }
    }

    /// The request counters of this worker's clients.
    package var counters: CommandCounters {
        var counters = sessions.responder.metrics.counters(tenant: 0)
        counters.routing = router.counters
        return counters
    }

    /// The same, excluding tenants' requests.
    package var plainCounters: CommandCounters {
        var counters = sessions.responder.metrics.counts.pointee
        counters.routing = router.counters
        return counters
    }

    /// What this worker has counted for tenants so far, by number.
    package var tenantCounters: [UInt32: CommandCounters] { sessions.responder.metrics.accounts.commands }

    /// Drops the writes of a session that is about to be closed, unless a node has executed them.
    package func revoke(_ session: ClientSession) { session.storage.pointee.abandonment.isRevoked = true }

    /// See `Authenticator.notePassword`.
    package func notePassword(of session: ClientSession) { sessions.authenticator.notePassword(of: session) }

    /// What tenants' clients have done since the last call.
    package mutating func drainUsage() -> [ClientUsage] {
        let refusals = sessions.authenticator.takeRefusals()
        return sessions.responder.metrics.accounts.drain() + refusals
    }

    package var hasEndedFlushes: Bool { !sessions.responder.metrics.flushes.isEmpty }

    /// The clients' flushes that have ended since the last call. The shell sets their `ended`.
    package mutating func takeEndedFlushes() -> [ClientFlush] { sessions.responder.metrics.takeFlushes() }

    /// Resets the counters of one tenant, or all counters if `tenant` is 0.
    package mutating func resetCounters(tenant: UInt32 = 0) {
        sessions.responder.metrics.resetCounters(tenant: tenant)
        if tenant == 0 { router.resetCounters() }
    }

    package func bufferStatistics(_ turn: borrowing Turn) -> BufferStatistics {
        var statistics = router.buffers
        statistics.clientBytes = sessions.responder.budget.totalBytes + sessions.responder.budget.longLineBytes
        statistics.linkBacklogBytes = turn.backlog.totalBytes
        statistics.memoryWaits = sessions.responder.budget.waitCount
        statistics.stalledClients = sessions.responder.budget.stalledCount
        return statistics
    }

    /// How long requests took so far.
    package var latencyStatistics: Latencies { sessions.responder.metrics.latencies.pointee }

    /// Records the duration of an event-loop iteration as the latency of the requests that it answered immediately.
    package mutating func endTurn(nanoseconds: UInt64) {
        sessions.responder.metrics.accounts.endTurn(nanoseconds: nanoseconds)
        sessions.responder.metrics.latencies.pointee.endTurn(nanoseconds: nanoseconds)
        sessions.responder.metrics.latencies.pointee.nearReads = router.counters.localReads
    }

    /// The requests that were sampled since the last call.
    package func drainSamples(now: Instant) -> RequestSamples {
        sessions.responder.metrics.sampler.pointee.drain(now: now)
    }
}
