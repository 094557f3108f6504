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

    /// - Parameters:
    ///   - shards: nil on a node without a store, which forwards every request.
    ///   - openMisses: those of all workers; nil gives a worker that is alone a small table of its own.
    ///   - keptDeletes: the same.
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

    /// Takes what a client sent, as far as it can be taken now. `bytes` is everything received and not yet taken.
    /// Returns how many bytes are done with; the session's output has the answers that are ready.
    package mutating func receive(_ bytes: UnsafeRawBufferPointer, session: ClientSession, _ turn: inout Turn) -> Int {
        sessions.receive(bytes, session: session, &router, &turn)
    }

    /// Takes what a client sent if that is one whole request about one key with nothing of the client's before it, to
    /// be executed with other clients' in `executeGathered`.
    ///
    /// False where it is something else, or where no more can be gathered: then it is for `receive`. Until
    /// `executeGathered`, which `receive` calls too, `bytes` must stay where they are and the session must not go.
    package mutating func gather(_ bytes: UnsafeRawBufferPointer, _ session: ClientSession) -> Bool {
        sessions.gather(bytes, session, router)
    }

    /// How many requests wait for `executeGathered`.
    package var gatheredCount: Int { sessions.gatheredCount }

    /// Executes what was gathered, in that order; the sessions' outputs have the answers that are ready.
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

    /// Frees the memory of output that has left. The shell calls it after each attempt to send.
    package mutating func reclaim(_ session: ClientSession, sentBytes: Int = 0) {
        sessions.responder.scheduler.reclaim(session)
        sessions.responder.budget.noteSent(sentBytes, to: session)
        if sentBytes > 0 { session.storage.pointee.abandonment.noteOutput() }
    }

    /// The connection is closed. Its writes still take effect; replies are dropped.
    package mutating func close(_ session: ClientSession) {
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

    /// Lends a connection a buffer for requests that have come in part, if it has none.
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
    }

    /// A new session's input may be overdue: it has waited in the listener's queue, or through a restart.
    package func noteStall(of session: ClientSession, now: Instant) {
        session.storage.pointee.abandonment.noteStall(now: now)
    }

    // MARK: - Logins

    /// A client has come.
    package mutating func open(_ session: ClientSession) { sessions.authenticator.open(session, &sessions.responder) }

    /// A client has shown a valid certificate of that name. It is let in as the user of the same name, if there is one.
    package mutating func open(_ session: ClientSession, certificate name: String) {
        sessions.authenticator.open(session, certificate: name, &sessions.responder)
    }

    /// Somebody whom the admin port has let in acts on a tenant's keys, or on nobody's.
    package mutating func open(_ session: ClientSession, administrating tenant: String?) {
        sessions.authenticator.open(session, administrating: tenant, &sessions.responder)
    }

    /// Continues a conversation from `ClientSession.exportState`, in place of `open`. Ask `mayStay` next if the users file
    /// may have changed in between.
    package mutating func restoreSession(_ state: SessionState, token: Int) -> ClientSession {
        let session = ClientSession(token: token, state: state)
        sessions.responder.assignAccount(to: session)
        if session.isWatching, sessions.addWatcher(session, state.watched) != nil { session.isClosing = true }
        return session
    }

    /// Who may use the cache; nil: everybody.
    package var users: Users? { sessions.authenticator.users }

    /// Follows a new users file.
    package mutating func adopt(_ users: Users) { sessions.authenticator.adopt(users) }

    /// Whether a client may stay by the users file as it is now; who has not logged in begins anew.
    package mutating func mayStay(_ session: ClientSession) -> Bool {
        if sessions.authenticator.mayStay(session, &sessions.responder) { return true }
        sessions.watchers.remove(session)
        return false
    }

    package var hasJobs: Bool { sessions.authenticator.hasJobs }

    /// What the shell is to do; it answers with `finishLogin` or `finishRefresh`.
    package mutating func takeJobs() -> [BackgroundJob] { sessions.authenticator.takeJobs() }

    /// Whose job it is.
    package func session(of job: UInt64) -> ClientSession? { sessions.authenticator.session(of: job) }

    /// What became of a login: who it is, or nil.
    package mutating func finishLogin(_ id: UInt64, _ credential: Credential?) {
        sessions.authenticator.finishLogin(id, credential, &sessions.responder)
    }

    /// What became of new certificates.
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
    package mutating func advanceWatchers(now: Now) { sessions.advanceWatchers(now: now) }

    /// Whether `advanceWatchers` has work for which no other worker will wake this one.
    package var areWatchersDue: Bool { !sessions.responder.recorder.isEmpty || sessions.watchers.isDue }

    // MARK: - Other nodes

    package var topology: Topology { router.topology }

    /// A new topology: whoever waits for a node that is no longer the primary is sent on.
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

    /// The connection to a member broke: what was on it has an unknown fate.
    package mutating func disconnected(from peer: PeerNumber, _ turn: inout Turn) {
        router.disconnected(from: peer, &turn)
    }

    package func isConnected(to peer: PeerNumber) -> Bool { router.isConnected(to: peer) }

    /// Whether the requests for a slice fail at once; see `OutageWatch`.
    package func isInOutage(slice: Int) -> Bool { router.isInOutage(slice) }

    /// How many routes this worker has derived from topologies.
    package var visitedSlices: UInt64 { router.visitedSlices }

    /// Bytes have come from a member, even if they are only part of a frame. Writes do not give up on a replica that sends.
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
        ofGateway access: GatewayAccess,
        from peer: PeerNumber,
        link: UInt32,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        let caller = RemoteCaller(peer: peer, link: link, sampler: sessions.responder.metrics.sampler)
        try router.serve(body, ofGateway: access, for: caller, &sessions.responder, &turn)
    }

    /// A response from another node.
    package mutating func receive(_ response: ResponseFrame, from peer: PeerNumber, _ turn: inout Turn) {
        router.receive(response, from: peer, &sessions.responder, &turn)
    }

    /// A write that waited for its replicas is through, or lost.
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

    /// What clients of this worker asked for so far.
    package var counters: CommandCounters {
        var counters = sessions.responder.metrics.counters(tenant: 0)
        counters.add(routing: router.counters)
        return counters
    }

    /// The same, but for what tenants asked for.
    package var plainCounters: CommandCounters {
        var counters = sessions.responder.metrics.counts.pointee
        counters.add(routing: router.counters)
        return counters
    }

    /// What this worker has counted for tenants so far, by number.
    package var tenantCounters: [UInt32: CommandCounters] { sessions.responder.metrics.tenantCounters }

    /// Begins to count anew, for one tenant or, where that is 0, for everybody.
    package mutating func resetCounters(tenant: UInt32 = 0) {
        sessions.responder.metrics.resetCounters(tenant: tenant)
        if tenant == 0 { router.resetCounters() }
    }

    package func bufferStatistics(_ turn: borrowing Turn) -> BufferStatistics {
        var statistics = router.buffers
        statistics.clientBytes = sessions.responder.budget.totalBytes
        statistics.linkBacklogBytes = turn.backlog.totalBytes
        statistics.memoryWaits = sessions.responder.budget.waitCount
        statistics.stalledClients = sessions.responder.budget.stalledCount
        return statistics
    }

    /// How long requests took so far.
    package var latencyStatistics: Latencies { sessions.responder.metrics.latencies.pointee }

    /// What was answered at once in this turn took so long.
    package func endTurn(nanoseconds: UInt64) {
        sessions.responder.metrics.latencies.pointee.endTurn(nanoseconds: nanoseconds)
    }

    /// The requests that were sampled since the last call.
    package func drainSamples(now: Instant) -> RequestSamples {
        sessions.responder.metrics.sampler.pointee.drain(now: now)
    }
}
