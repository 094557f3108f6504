package import Accounts
package import ClusterCore

// Takes over one server of a memcached pool, with its items.
//
// Applications cannot all change their cache's address at one moment, and while some use each cache, both serve stale
// values. But clients send all requests for a key to one server, so a proxy under that server's name sees them all. It can
// change sides at once, without knowing the clients' hashing and without agreement with other bridges.
//
// While there is a source, each key moves to the target before a request for it is forwarded. The invariant: a key is on at
// most one side, or has the same value on both. So a deleted or evicted key has no copy that could return, and the bridge
// keeps no record of keys.
//
//     client ─▶ Session ─▶ Link ─────────────────▶ target
//                  └─ Batch ─▶ Mover ─▶ Channel ─▶ source and target

/// A bridge without its I/O. The host passes it events, and then calls `advance`.
package final class BridgeCore {
    private enum CrashFlush {
        case notNeeded, due, sent
    }

    package private(set) var state: SavedState
    package private(set) var nextDeadline: Instant
    let context: BridgeContext
    let old: Upstream
    let henge: Upstream
    let watch: DirectClientWatch
    let limits: LimitWatch
    /// Nil in a phase without a source.
    private(set) var mover: Mover?
    private(set) var progress = RecentProgress()
    private(set) var sessions: [Session] = []
    /// The place of each session in `sessions`, by its id.
    private var places: [UInt64: Int] = [:]
    private var lastSessionID: UInt64 = 0
    private var scheduled: [Session] = []
    private var change: PhaseChange?
    private var listing: KeyListing?
    private var crashFlush = CrashFlush.notNeeded
    private var nextProbe: Instant
    private let start: Instant
    private var hasDirectClients = false

    /// - Parameter isNew: whether the operator allows a start without a saved state.
    package init(
        _ configuration: BridgeConfiguration,
        saved: SavedState?,
        isNew: Bool,
        host: any BridgeHost,
        now: Now
    ) throws(BridgeError) {
        guard saved != nil || isNew || !configuration.rules.requiresSavedPhase else {
            throw BridgeError(
                .phase,
                "the data directory has no saved phase; check --data-dir, or pass --new if this server was never switched"
            )
        }
        state = saved ?? SavedState(phase: .old, unixMilliseconds: now.unixMilliseconds, ignoredHosts: [])
        context = BridgeContext(configuration, host: host, now: now)
        old = Upstream(.old, context: context)
        henge = Upstream(.henge, context: context)
        watch = DirectClientWatch(old, context: context)
        limits = LimitWatch(old: old, henge: henge, context: context)
        (nextDeadline, nextProbe, start) = (now.instant, now.instant, now.instant)
        try host.save(state)
        if saved != nil, configuration.flushesAfterCrash, configuration.rules.flushesAfterCrash { crashFlush = .due }
        beginPhase()
    }

    var target: Upstream { state.phase.target == .old ? old : henge }
    var holdsRequests: Bool { crashFlush != .notNeeded || change?.holdsRequests == true || awaitsIdentity }
    var acceptsClients: Bool { !lacksCrashFlush && target.identity.verdict != .foreign }
    /// Clients wait for the flush after a crash only while it can be expected to succeed.
    var lacksCrashFlush: Bool { crashFlush == .due || (crashFlush == .sent && old.problem != nil) }

    private var awaitsIdentity: Bool {
        henge.identity.verdict == .unknown && state.phase != .old && !context.hasElapsed(Limits.identity, since: start)
    }

    // MARK: - Events

    /// To be called before each group of events.
    package func setTime(_ now: Now) { context.now = now }

    package func handle(_ event: Connection.Event, on connection: Connection) { connection.handle(event) }

    package func accept(_ client: Connection) {
        guard acceptsClients, sessions.count < context.configuration.connectionsMax else {
            context.counts.refusedConnections += 1
            if acceptsClients { context.host.log(.refusedClient) }
            return client.close()
        }
        lastSessionID += 1
        places[lastSessionID] = sessions.count
        sessions.append(Session(id: lastSessionID, client: client, bridge: self))
    }

    /// - Parameter credential: nil if the login is refused.
    package func finishLogin(_ id: UInt64, _ credential: Credential?) {
        if let place = places[id] { sessions[place].finishLogin(credential) }
    }

    /// Applies a changed users file, and disconnects the clients that it no longer admits.
    package func adopt(_ users: Users) {
        context.adopt(users)
        for session in sessions { session.end(unlessAdmittedBy: users) }
    }

    /// Does the work that the events and the time have made possible.
    package func advance() {
        if nextDeadline <= context.now.instant { tick() }
        repeat {
            var index = 0
            while index < scheduled.count {
                let session = scheduled[index]
                session.advance()
                index += 1
            }
            scheduled.removeAll(keepingCapacity: true)
            change?.advance()
        } while !scheduled.isEmpty
        // Items are fetched no faster than the target takes them.
        mover?.source.setReading(!target.isCongested)
    }

    func schedule(_ session: Session) { scheduled.append(session) }

    func remove(_ session: Session) {
        guard let place = places.removeValue(forKey: session.id) else { return }
        sessions.swapAt(place, sessions.count - 1)
        sessions.removeLast()
        if place < sessions.count { places[sessions[place].id] = place }
    }

    private func tick() {
        nextDeadline = context.now.instant.advanced(byMilliseconds: Limits.tick)
        for session in sessions { session.checkDeadlines() }
        listing?.tick()
        watch.surveyIfDue()
        guard nextProbe <= context.now.instant else { return }
        nextProbe = context.now.instant.advanced(byMilliseconds: Limits.probe)
        progress.sample(context)
        old.probe(with: .version)
        // Reads keep the marker from being evicted while this bridge still needs it.
        henge.probe(with: state.phase == .old ? .fetch(EmptinessCheck.markerKey) : .version)
        limits.surveyIfDue()
        mover?.testSample()
        if crashFlush == .due { flushAfterCrash() }
        let direct = state.phase == .old ? [] : watch.clients(ignoring: state.ignoredHosts) ?? []
        if !direct.isEmpty, !hasDirectClients { context.host.log(.directClients(DirectClientWatch.summary(direct))) }
        hasDirectClients = !direct.isEmpty
    }

    /// While the bridge was away, clients with failover sent this server's deletes elsewhere.
    private func flushAfterCrash() {
        crashFlush = .sent
        old.send(.flush) { [self] reply in
            guard crashFlush == .sent else { return }
            guard case .done = reply else {
                crashFlush = .due
                return
            }
            crashFlush = .notNeeded
            context.host.log(.flushedOldServer)
        }
    }

    // MARK: - The operator's requests

    /// - Parameter completion: gets nil once the new phase is in force.
    package func changePhase(_ request: PhaseRequest, completion: @escaping (BridgeError?) -> Void) {
        guard change == nil else { return completion(BridgeError(.busy, "another step is in progress; try again")) }
        guard let next = state.phase.after(request.step, hasGoneBack: state.hasGoneBack == true) else {
            return completion(BridgeError(.phase, "the bridge is in the phase old, where only 'switch' is possible"))
        }
        if next == state.phase { return completion(nil) }
        change = PhaseChange(request, to: next, bridge: self) { [self] error in
            change = nil
            for session in sessions { session.wake() }
            completion(error)
        }
        change?.begin()
    }

    func enter(_ next: SavedState) throws(BridgeError) {
        do {
            if context.rules.savesPhase { try context.host.save(next) }
        } catch {
            // The failed write may have replaced the file.
            try? context.host.save(state)
            throw error
        }
        for session in sessions { session.enterPhase(changesTarget: next.phase.target != state.phase.target) }
        state = next
        beginPhase()
        watch.recountItems()
        context.host.log(.entered(next.phase))
    }

    private func beginPhase() {
        mover?.source.setReading(true)
        mover = state.phase.source.map { Mover(from: $0 == .old ? old : henge, to: target, context: context) }
        progress = RecentProgress()
        progress.sample(context)
        if state.phase == .henge { crashFlush = .notNeeded }
    }

    /// Lists the keys at the source. One listing runs at a time.
    package func listKeys(cursor: Int?, completion: @escaping (Result<KeyPage, BridgeError>) -> Void) {
        guard let source = mover?.source else {
            let text = "no keys move in the phase \(state.phase.rawValue); list them after 'switch' or 'back'"
            return completion(.failure(BridgeError(.phase, text)))
        }
        var cursor = cursor
        if cursor == nil, listing?.isOver != false {
            listing = KeyListing(of: source, cursor: (listing?.cursor ?? 0) + 1, context: context)
            cursor = listing?.cursor
        }
        guard let listing, listing.cursor == cursor, !listing.isOver, !listing.isWaiting else {
            return completion(
                .failure(BridgeError(.busy, "another listing is running, or this one has expired; try again"))
            )
        }
        listing.nextPage(then: completion)
    }
}
