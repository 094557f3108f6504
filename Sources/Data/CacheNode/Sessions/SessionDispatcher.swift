import Accounts
import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

// Turns a client's bytes into requests, and replies in the same call to those that this node can serve.
//
// One request at a time would cost two cache misses each: the index line, then the item. So requests run in batches:
// parse and hash up to `BatchKey.countMax` keys, prefetch all their index lines, then all their items, and execute them
// in order. The cache misses then overlap (`BatchPrefetcher`).
//
// For fairness, one client's share of an event-loop iteration is limited in keys and in reply bytes, and the rest waits
// for the next iteration. A multi-get that reaches the limit is answered in part and resumed later.

/// Parses what a worker's clients send. Requests about keys go to the router; the other commands are answered here.
struct SessionDispatcher: ~Copyable {
    /// The most keys of one client per event-loop iteration. A higher limit means fewer iterations for deep pipelines,
    /// and longer waits for other clients: a key costs about half a microsecond.
    static let keysPerTurnMax = 1024
    /// How many parts of a key listing one client gets from this node's store in a turn, at most.
    private static let listingPartsPerTurnMax = 16
    /// How many round trips in a row the requests for one key may need in the router. A hot restart waits for them, while it
    /// passes unread input on.
    private static let readWaitsMax = 8

    private let inPlace = InPlace()
    private let batch = KeyBatch()
    private var gathered = GatheredRequests()
    var responder: Responder
    var authenticator: Authenticator
    var statistics: StatisticsReporter
    var watchers: Watchers
    /// Whether reads name their connection too, as `RefillObserver` needs.
    var identifiesReaders = false
    /// Whether `flush_prefix` stays in the input, for the process that follows in a hot restart. It can outlast any pause.
    var defersPrefixFlushes = false
    private let smallBytes: Int
    private let queuesQuietWrites: Bool
    private let listings: ListingScope
    private let allowsFlush: Bool
    private let allowsWatch: Bool
    private let hasTenantListeners: Bool
    private let isGateway: Bool

    init(worker: UInt16, configuration: DataPlaneConfiguration, refills: consuming RefillMatcher) {
        responder = Responder(worker: worker, configuration, refills: refills)
        smallBytes = configuration.buffers.smallBytes
        queuesQuietWrites = configuration.rules.queuesQuietWrites
        listings = configuration.listings
        allowsFlush = configuration.allowsFlush
        authenticator = Authenticator(
            worker: worker,
            users: configuration.users,
            hasCertificates: configuration.hasCertificates,
            isGateway: configuration.isGateway
        )
        statistics = StatisticsReporter(worker: worker, configuration)
        watchers = Watchers(worker: worker)
        allowsWatch = configuration.allowsWatch
        hasTenantListeners = !configuration.listenerTenants.isEmpty
        isGateway = configuration.isGateway
    }

    /// See `DataPlane.receive`.
    mutating func receive(
        _ bytes: UnsafeRawBufferPointer,
        session: ClientSession,
        _ router: inout ClientRouter,
        _ turn: inout Turn
    ) -> Int {
        executeGathered(&router, &turn)
        responder.budget.limit(session)
        var wanted = ClientBudget.InputNeed()
        let consumed = take(bytes, session, wanted: &wanted, &router, &turn)
        if responder.refills.isOn { responder.refills.noteInput(bytes, from: consumed, of: session.storage) }
        let left = bytes.count &- consumed
        responder.budget.noteInput(left: left, consumed: consumed, wanted: wanted, of: session)
        responder.abandonment.noteInput(left: left, consumed: consumed, of: session.storage, now: turn.now.instant)
        return consumed
    }

    /// - Parameter wanted: set to the memory that an incomplete request at the end needs.
    @inline(__always)
    private mutating func take(
        _ bytes: UnsafeRawBufferPointer,
        _ session: ClientSession,
        wanted: inout ClientBudget.InputNeed,
        _ router: inout ClientRouter,
        _ turn: inout Turn
    ) -> Int {
        let storage = session.storage
        let hasWaited = storage.pointee.state.wantsResume || storage.pointee.waitsForRequest
        storage.pointee.abandonment.noteInput(
            hasWaited: hasWaited,
            isBehindReply: session.hasPlaces,
            now: turn.now.instant
        )
        storage.pointee.state.wantsResume = false
        storage.pointee.waitsForRequest = false
        responder.scheduler.equip(session)
        if session.isListing { advanceListing(session, &router, &turn) }
        if storage.pointee.state.login != .done, let consumed = receiveLogin(bytes, session, &router, &turn) {
            return consumed
        }
        var consumed = 0
        var keysLeft = Self.keysPerTurnMax
        while !storage.pointee.state.isClosing, !session.isListing, storage.pointee.state.login == .done {
            guard session.hasRoom, keysLeft > 0 else {
                if keysLeft <= 0 { responder.counts(of: session).pointee.yields &+= 1 }
                storage.pointee.state.wantsResume = true
                break
            }
            guard router.hasRoom else {
                responder.scheduler.starve(session)
                break
            }
            let filled = batch.fill(bytes, from: consumed, session)
            if responder.refills.isOn, filled.count == 0 {
                responder.refills.noteInput(bytes, from: consumed, of: storage)
            }
            let endsInNoop = responder.refills.isOn && RefillMatcher.isNoop(bytes, from: filled.consumed)
            let inputBytes = endsInNoop ? filled.consumed : bytes.count
            let executed =
                filled.count == 0 ? 0 : executeBatch(filled.count, inputBytes: inputBytes, session, &router, &turn)
            keysLeft -= executed
            if executed < filled.count {
                // The session's next call begins at that key.
                storage.pointee.state.parser.rewind()
                storage.pointee.state.remainder = batch.remainder(from: executed)
                return batch.keys[executed].details.start
            }
            storage.pointee.state.remainder = filled.remainder
            consumed = filled.consumed
            switch filled.step {
            case nil: break
            case .needMore(let hint):
                wanted = ClientBudget.InputNeed(hint: hint, received: bytes.count &- consumed)
                return consumed
            case .skip(let count):
                consumed += count
            case .refused(let refusal, let count):
                consumed += count
                if refusal.error == .objectTooLarge { responder.counts(of: session).pointee.tooLarge += 1 }
                if !refusal.quiet { session.write { ErrorReplies.write(refusal.error, refusal.style, to: &$0) } }
                if refusal.closes {
                    session.closeWithinRequest()
                    return bytes.count
                }
            case .refusedStore(let request, let count):
                let rest = UnsafeRawBufferPointer(rebasing: bytes[consumed...])
                batch.enterDiscard(request, rest, tenant: session.tenant, error: request.refusal.error)
                guard executeBatch(1, inputBytes: bytes.count, session, &router, &turn) == 1 else {
                    storage.pointee.state.parser.rewind()
                    return consumed
                }
                consumed += count
                responder.counts(of: session).pointee.tooLarge += 1
            case .request(let request, let count):
                let rest = UnsafeRawBufferPointer(rebasing: bytes[consumed...])
                if let scope = flushScope(of: request, in: rest, session),
                    !router.admits(scope) || (defersPrefixFlushes && request.command == .flushPrefix)
                {
                    storage.pointee.state.parser.rewind()
                    responder.scheduler.starve(session)
                    return consumed
                }
                if mustWait(request.command, session) {
                    storage.pointee.state.parser.rewind()
                    storage.pointee.waitsForRequest = true
                    return consumed
                }
                consumed += count
                run(request, rest, session, &router, &turn)
                if session.isListing { advanceListing(session, &router, &turn) }
            case .close:
                storage.pointee.state.isClosing = true
                return bytes.count
            }
        }
        return consumed
    }

    /// Processes the input of a client that is unauthenticated, or whose first line may be a login. Returns the number
    /// of bytes consumed; nil if the client is logged in and nothing was consumed.
    @inline(never)
    private mutating func receiveLogin(
        _ bytes: UnsafeRawBufferPointer,
        _ session: ClientSession,
        _ router: inout ClientRouter,
        _ turn: inout Turn
    ) -> Int? {
        let storage = session.storage
        if storage.pointee.state.login == .unchecked { return refuseUncheckedSet(bytes, session, &router, &turn) }
        var consumed = 0
        input: while storage.pointee.state.login == .needed || storage.pointee.state.login == .offered,
            !session.isClosing
        {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[consumed...])
            if rest.isEmpty { break }
            guard session.hasRoom else {
                session.wantsResume = true
                break
            }
            if storage.pointee.state.login == .offered {
                if let count = authenticator.takeOffer(rest, session, responder.metrics) { return count }
                storage.pointee.state.login = .done
                return nil
            }
            switch authenticator.take(rest, session, responder.metrics) {
            case .needMore: break input
            case .consumed(let count): consumed += count
            case .request(let request, let count):
                run(request, rest, session, &router, &turn)
                consumed += count
            }
        }
        return session.isClosing ? bytes.count : consumed
    }

    /// Refuses a `set` whose value may be a password, and removes the value that it may have been meant to replace.
    /// Returns as `receiveLogin`.
    private mutating func refuseUncheckedSet(
        _ bytes: UnsafeRawBufferPointer,
        _ session: ClientSession,
        _ router: inout ClientRouter,
        _ turn: inout Turn
    ) -> Int? {
        var parser = session.storage.pointee.state.parser
        guard case .request(let request, let count) = parser.next(bytes) else {
            // The parser refuses it anyway.
            session.storage.pointee.state.login = .done
            return nil
        }
        batch.enterDiscard(request, bytes, tenant: session.tenant, error: .passwordUnchecked)
        guard executeBatch(1, inputBytes: bytes.count, session, &router, &turn) == 1 else { return 0 }
        // A client that tries again must not store the password either.
        session.storage.pointee.state.login = .offered
        if count < bytes.count { session.wantsResume = true }
        return count
    }

    // MARK: - Requests about keys

    /// Executes the batch's keys in order, writes their replies, and returns their number. If it stops early, the
    /// session records what it waits for.
    private mutating func executeBatch(
        _ count: Int,
        inputBytes: Int,
        _ session: ClientSession,
        _ router: inout ClientRouter,
        _ turn: inout Turn
    ) -> Int {
        let keys = batch.keys
        router.prepare(keys, count: count)
        let lastReads =
            responder.refills.isOn
            ? responder.refills.noteBatch(keys, count: count, inputBytes: inputBytes, of: session.storage) : count
        for index in 0..<count {
            let end = index < lastReads ? inputBytes : keys[index].details.end
            guard execute(keys + index, inputBytes: end, session, &router, &turn) else { return index }
        }
        return count
    }

    /// Executes one key and writes its reply. Returns false if the session must wait, and records the reason there.
    @inline(__always)
    private mutating func execute(
        _ entry: UnsafeMutablePointer<BatchKey>,
        inputBytes: Int,
        _ session: ClientSession,
        _ router: inout ClientRouter,
        _ turn: inout Turn
    ) -> Bool {
        let standing = admit(entry, session, router)
        if standing == .blocked { return false }
        guard checkRights(entry, session, &router) else { return true }
        measure(entry, session, router, turn.now)
        let isAbandoned = isAbandonedWrite(entry, session, now: turn.now.instant)
        prepareCacheAside(entry, inputBytes: inputBytes, session, now: turn.now.instant)
        identifyWriter(entry, session, &router)
        if standing == .queued || isAbandoned {
            router.submit(delayed: entry, of: .passUnretained(session), &responder, &turn)
            return true
        }
        if standing == .behindRead {
            router.submit(behindRead: entry, of: .passUnretained(session), &responder, &turn)
            return true
        }
        if readLocally(entry, session, &router, &turn) { return true }
        if responder.budget.isShort, deferLocalValue(entry, session, &router, turn.now) { return true }
        router.submit(entry, of: .passUnretained(session), takesItem: !session.hasPlaces, &responder, &turn)
        return true
    }

    /// Checks that the session and the router have room for a request, and that no earlier request holds it up. If the
    /// result is `blocked`, the session has recorded what it waits for.
    @inline(__always)
    private mutating func admit(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ router: borrowing ClientRouter
    ) -> Standing {
        let storage = session.storage
        guard session.hasRoom else {
            storage.pointee.state.wantsResume = true
            return .blocked
        }
        guard router.hasRoom else {
            responder.scheduler.starve(session)
            return .blocked
        }
        let standing = storage.pointee.order.isEmpty ? Standing.free : standing(of: entry, session, router)
        if standing == .blocked { storage.pointee.waitsForRequest = true }
        return standing
    }

    /// Returns whether the request is to be executed. If not, it has been answered or needs no reply.
    @inline(__always)
    private mutating func checkRights(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ router: inout ClientRouter
    ) -> Bool {
        guard session.storage.pointee.state.isRestricted else { return true }
        if session.discardsReplies, !entry.pointee.frame.isNonIdempotent { return false }
        guard refuse(entry, session) else { return true }
        if entry.pointee.details.format.command.isRead { router.countDeniedRead() }
        return false
    }

    /// Counts a request for the latencies and its client's account, and samples it if a sample is due.
    @inline(__always)
    private mutating func measure(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ router: borrowing ClientRouter,
        _ now: Now
    ) {
        responder.metrics.latencies.pointee.take(isRead: entry.pointee.isPlainRead)
        if let account = session.storage.pointee.account { responder.metrics.accounts.take(in: account) }
        if responder.metrics.sampler.pointee.isDue() { sample(entry, router, now) }
    }

    /// Whether the request is a write that may be overdue, and whose client has left; see `AbandonedWrite`.
    @inline(__always)
    private mutating func isAbandonedWrite(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        now: Instant
    ) -> Bool {
        !entry.pointee.isPlainRead
            && responder.abandonment.mayBeOverdue(
                isQuiet: entry.pointee.details.format.quiet,
                session.storage,
                now: now
            )
            && AbandonedWrite.concerns(entry.pointee.frame.verb)
            && responder.abandonment.hasClientLeft(session, now: now)
    }

    /// Matches the request with its client's earlier misses; see `RefillMatcher`.
    @inline(__always)
    private mutating func prepareCacheAside(
        _ entry: UnsafeMutablePointer<BatchKey>,
        inputBytes: Int,
        _ session: ClientSession,
        now: Instant
    ) {
        guard responder.refills.isOn else { return }
        responder.refills.prepare(
            entry,
            session.storage,
            isLastInput: entry.pointee.details.end == inputBytes,
            isSuspect: responder.abandonment.isSuspect(session.storage, now: now),
            now: now
        )
    }

    /// Names the connection in the request's frame. A plain read names it only with `identifiesReaders`.
    @inline(__always)
    private mutating func identifyWriter(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ router: inout ClientRouter
    ) {
        guard !entry.pointee.isPlainRead || identifiesReaders else { return }
        session.storage.pointee.state.assignWriter(router.drawWriter())
        entry.pointee.frame.writer = session.storage.pointee.state.writer
    }

    /// Offers a read to the near cache. Returns false if the request still has to be submitted.
    @inline(__always)
    private mutating func readLocally(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ router: inout ClientRouter,
        _ turn: inout Turn
    ) -> Bool {
        guard router.readsLocally, entry.pointee.mayReadCopy else { return false }
        let isShort = responder.budget.isShort
        return router.readLocally(entry, of: .passUnretained(session), isShort: isShort, &responder, &turn)
    }

    /// How a request stands to the pending ones of its session.
    private enum Standing {
        case free
        /// It follows one of them in the router, and the session goes on.
        case queued
        /// It is a read, and so are all pending requests for its key. The router checks the order of their results.
        case behindRead
        /// The session waits.
        case blocked
    }

    @inline(__always)
    private func standing(
        of entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ router: borrowing ClientRouter
    ) -> Standing {
        let (order, isRead) = (session.storage.pointee.order, entry.pointee.frame.isRead)
        if order.isFlushing { return .blocked }
        guard let earlier = router.earlierRequests(than: entry, of: .passUnretained(session)) else { return .free }
        if isRead, order.hasCopyReads, !entry.pointee.mayReadCopy, earlier.endsWithRead { return .blocked }
        // It reports or omits an access. Behind a write it could be refused and repeated, and a later read would pass it.
        if earlier.isObstacle, entry.pointee.isPlainRead, !entry.pointee.mayReadCopy { return .blocked }
        guard earlier.isObstacle else { return isRead ? .behindRead : .free }
        return mayQueue(entry, behind: earlier) ? .queued : .blocked
    }

    @inline(never)
    private func mayQueue(_ entry: UnsafeMutablePointer<BatchKey>, behind earlier: EarlierRequests) -> Bool {
        if !entry.pointee.details.format.isPlaced, !entry.pointee.frame.isRead {
            guard queuesQuietWrites else { return false }
            if earlier.hasOnlyWrites { return true }
        }
        // It must not take the memory for which an earlier read waits. And a refill is told by the results before it.
        return earlier.readWaits < Self.readWaitsMax && !responder.budget.isShort
            && entry.pointee.frame.value.count <= smallBytes && !responder.refills.covers(entry.pointee.frame.key)
    }

    /// Defers a read whose value is on this node and does not fit the budget. Returns whether it did.
    @inline(never)
    private mutating func deferLocalValue(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ router: inout ClientRouter,
        _ now: Now
    ) -> Bool {
        guard entry.pointee.frame.returnsValue, let bytes = router.peek(entry, now)?.valueBytes,
            !responder.budget.admits(bytes, at: nil, of: session)
        else { return false }
        router.deferValue(of: entry, valueBytes: bytes, of: .passUnretained(session), &responder, now.instant)
        return true
    }

    /// Lets the sessions go on for which there is memory now.
    mutating func grantMemory(_ router: inout ClientRouter, _ turn: inout Turn) {
        for grant in responder.budget.grant() {
            switch grant {
            case .fetch(let id, let lastTimeout): router.fetch(id, lastTimeout: lastTimeout, &responder, &turn)
            case .cancel(let id): router.cancel(id)
            case .miss(let id): router.miss(id, &responder, &turn)
            case .expire(let id): router.expire(id, &responder, turn.now)
            case .receive(let session): responder.scheduler.resume(session)
            }
        }
    }

    /// Ends the waits and the refills of clients that have moved on or closed.
    mutating func endRefills(_ router: inout ClientRouter, _ turn: inout Turn) {
        for action in responder.refills.takeActions() {
            switch action {
            case .interrupt(let id, let hasClientLeft):
                router.interrupt(id, hasClientLeft: hasClientLeft, &responder, &turn)
            case .endRefill(let refill):
                router.endRefill(hash: refill.hash, bound: refill.bound, tenant: refill.tenant, &turn)
            }
        }
    }

    /// Answers a request about a key for which the client lacks a right: a write is not stored, a read is a miss. False where it
    /// lacks none.
    @inline(never)
    private mutating func refuse(_ entry: UnsafeMutablePointer<BatchKey>, _ session: ClientSession) -> Bool {
        let rights = session.storage.pointee.state.rights
        let format = entry.pointee.details.format
        let frame = entry.pointee.frame
        if format.command.isRead {
            // A read that also touches or creates the item needs both rights.
            let needed: Rights = frame.isRead ? .read : [.read, .write]
            if rights.isSuperset(of: needed) { return false }
            responder.answer(ReplyView(reply: .miss()), entry, of: .passUnretained(session))
            return true
        }
        // The reply to `incr` and `decr` shows the value.
        let isCounter = format.command == .increment || format.command == .decrement
        if rights.isSuperset(of: isCounter ? [.read, .write] : .write) { return false }
        guard format.isPlaced else { return true }
        session.write { buffer in
            if format.style.language == .binary {
                BinaryResponse.error(format.style, .notStored, to: &buffer)
            } else {
                format.write(frame.key, ReplyView(reply: .notStored), timedOut: false, to: &buffer)
            }
        }
        return true
    }

    /// Samples a request before its execution. `Responder` samples forwarded reads when their responses arrive.
    @inline(never)
    private func sample(_ entry: UnsafeMutablePointer<BatchKey>, _ router: borrowing ClientRouter, _ now: Now) {
        let (key, sampler) = (entry.pointee.frame.key, responder.metrics.sampler)
        if !entry.pointee.details.format.command.isRead {
            sampler.pointee.note(key, .write, valueBytes: entry.pointee.frame.value.count)
        } else if let found = router.peek(entry, now) {
            sampler.pointee.note(key, found.isHit ? .hit : .miss, valueBytes: found.valueBytes)
        }
    }

    // MARK: - One request of each of several clients

    /// See `DataPlane.gather`.
    @inline(__always)
    mutating func gather(
        _ bytes: UnsafeRawBufferPointer,
        _ session: ClientSession,
        _ router: borrowing ClientRouter
    ) -> Bool {
        // Each may become a request that waits for another node.
        guard gathered.count < router.freeCount else { return false }
        return gathered.add(bytes, session)
    }

    var gatheredCount: Int { gathered.count }

    /// Executes the gathered requests in order. Replies that are ready are in the sessions' outputs.
    mutating func executeGathered(_ router: inout ClientRouter, _ turn: inout Turn) {
        let count = gathered.count
        if count == 0 { return }
        gathered.removeAll()
        let keys = gathered.keys
        router.prepare(keys, count: count)
        for index in 0..<count {
            gathered.session(at: index)._withUnsafeGuaranteedRef { session in
                if session.isGone { return }
                session.storage.pointee.abandonment.noteOnlyRequest(now: turn.now.instant)
                responder.scheduler.equip(session)
                let isExecuted = execute(keys + index, inputBytes: keys[index].details.end, session, &router, &turn)
                precondition(isExecuted, "a session at rest had to wait")
                responder.budget.updateCharge(session)
            }
        }
    }

    // MARK: - Other commands

    /// Whether a request without keys must wait for earlier ones of its connection. Those with a slot in the reply
    /// queue are answered before it anyway.
    private func mustWait(_ command: Request.Command, _ session: ClientSession) -> Bool {
        let storage = session.storage
        return switch command {
        case .flushAll, .flushPrefix: !storage.pointee.order.isEmpty
        case .noop, .quit: storage.pointee.replies.silentCount > 0
        // Earlier requests must end under the user who sent them.
        case .authenticate: session.hasRequestsUnderWay
        case .watch: session.hasRequestsUnderWay
        default: false
        }
    }

    /// Runs a request that is not about keys.
    private mutating func run(
        _ request: Request,
        _ bytes: UnsafeRawBufferPointer,
        _ session: ClientSession,
        _ router: inout ClientRouter,
        _ turn: inout Turn
    ) {
        let format = ReplyFormat(request, in: bytes)
        switch request.command {
        case .get, .gets, .gat, .gats, .set, .add, .replace, .append, .prepend, .cas, .increment, .decrement, .touch,
            .delete, .metaGet, .metaDebug:
            preconditionFailure("\(request.command) goes by the batch")
        case .flushAll, .flushPrefix: flush(request, bytes, format, session, &router, &turn)
        case .version, .noop: finish(format, session)
        case .verbosity, .cacheMemoryLimit:
            // Accepted without effect: only the operator sets the log level and the memory limit.
            finish(format, session)
        case .stats:
            let query = StatsQuery(arguments: request.arguments(in: bytes), dumpsAllowed: mayList(session))
            let hasUsers = authenticator.users != nil
            statistics.answer(query, format, session, hasUsers: hasUsers, responder.metrics, &router, turn.context)
        case .crawler:
            let query = CrawlerQuery(
                arguments: request.arguments(in: bytes),
                dumpsAllowed: mayList(session),
                answersPending: session.hasPlaces
            )
            let isLocal = listings != .cluster
            session.storage.pointee.state.listing = KeyListing.answer(query, isLocal: isLocal, session)
        case .configuration: statistics.answerConfiguration(request, session, router.topology.clients, turn.now)
        case .shutdown:
            if case .refused(let error) = ShutdownMode(arguments: request.arguments(in: bytes), enabled: false) {
                session.write { format.write(error, to: &$0) }
            }
        case .refreshCertificates: authenticator.refreshCertificates(format, session)
        case .mechanisms: authenticator.answerMechanisms(format, session)
        case .authenticate: authenticator.authenticate(request, bytes, format, session, responder.metrics)
        case .watch:
            switch WatchQuery(arguments: request.arguments(in: bytes)) {
            case .refused(let error): session.write { format.write(error, to: &$0) }
            case .topics(let topics) where isGateway && mayWatch(session):
                session.storage.pointee.state.listing = KeyListing(trialFor: topics)
            case .topics(let topics): beginWatch(session, topics)
            }
        case .quit:
            finish(format, session)
            session.isClosing = true
        }
    }

    /// Keys can be session ids, which are worth as much as values.
    private func mayList(_ session: ClientSession) -> Bool {
        listings != .none && session.storage.pointee.state.rights.isSuperset(of: [.list, .read])
    }

    /// A gateway shows only the requests of its own host, so there the right to read is enough.
    private func mayWatch(_ session: ClientSession) -> Bool {
        let needed: Rights = isGateway ? .read : [.list, .read]
        return allowsWatch && listings != .none && session.storage.pointee.state.rights.isSuperset(of: needed)
    }

    private mutating func beginWatch(_ session: ClientSession, _ topics: WatchTopics) {
        if let error = addWatcher(session, topics) { return session.write { ResponseWriter.error(error, to: &$0) } }
        session.write { ResponseWriter.status(.ok, to: &$0) }
    }

    /// Makes a session a watcher, or returns why not.
    mutating func addWatcher(_ session: ClientSession, _ topics: WatchTopics) -> ErrorReply? {
        mayWatch(session) ? watchers.add(session, topics) : .watchNotAllowed
    }

    /// See `DataPlane.advanceWatchers`.
    mutating func advanceWatchers(masking sessions: SessionPrefixes, now: Now) {
        watchers.advance(&responder, sessions: sessions, now: now)
    }

    /// Answers a command without a key.
    private func finish(_ format: ReplyFormat, _ session: ClientSession) {
        session.write { format.writeDone(to: &$0) }
    }

    /// Begins a client's flush, or refuses it.
    private mutating func flush(
        _ request: Request,
        _ bytes: UnsafeRawBufferPointer,
        _ format: ReplyFormat,
        _ session: ClientSession,
        _ router: inout ClientRouter,
        _ turn: inout Turn
    ) {
        guard let scope = flushScope(of: request, in: bytes, session),
            session.storage.pointee.state.rights.contains(.flush),
            allowsFlush || session.storage.pointee.state.isAdministrator
        else {
            session.write { format.write(.flushNotAllowed, to: &$0) }
            return
        }
        if scope.awaitsUpgrade(in: router.topology) {
            session.write { format.write(.flushNotFinalized, to: &$0) }
            return
        }
        guard request.exptime == 0 || scope == .all else {
            session.write { format.write(.flushDelayNotAllowed, to: &$0) }
            return
        }
        var exptime = request.exptime
        if case .at(let seconds) = Exptime.absoluteSeconds(exptime, now: turn.now.unixSeconds) {
            exptime = Int64(seconds)
        }
        let owed = responder.suspendFlush(format, scope, exptime: exptime, of: session, turn.now)
        router.flush(.client(owed), scope: scope, exptime: exptime, &responder, &turn)
    }

    /// A client flushes only its own tenant's items, or those without a tenant if it has none. Nil for other commands.
    private func flushScope(
        of request: Request,
        in bytes: UnsafeRawBufferPointer,
        _ session: ClientSession
    ) -> FlushScope? {
        if request.command == .flushPrefix {
            return .prefix(Array(request.arguments(in: bytes)), tenant: session.tenant)
        }
        guard request.command == .flushAll else { return nil }
        if session.tenant != 0 { return .tenant(session.tenant) }
        if session.storage.pointee.state.isAdministrator { return .all }
        if hasTenantListeners || authenticator.users?.tenants.isEmpty == false { return .tenant(0) }
        return request.exptime != 0 ? .all : .allButTenants
    }

    /// Fetches the next parts of a session's key listing, once no earlier answer waits.
    @inline(never)
    private mutating func advanceListing(_ session: ClientSession, _ router: inout ClientRouter, _ turn: inout Turn) {
        if session.discardsReplies { session.storage.pointee.state.listing = nil }
        for _ in 0..<Self.listingPartsPerTurnMax {
            guard !session.hasPlaces, session.hasRoom, let listing = session.storage.pointee.state.listing else {
                break
            }
            if let topics = listing.allowedWatch {
                session.storage.pointee.state.listing = nil
                return beginWatch(session, topics)
            }
            guard router.hasRoomForListing else { return responder.scheduler.starve(session) }
            let query = listing.nextQuery(of: session)
            let place = session.storage.pointee.replies.reserve()
            router.list(.client(session, place: place), query, &responder, &turn)
        }
        guard session.isListing else { return }
        if session.hasPlaces { session.waitsForRequest = true } else { session.wantsResume = true }
    }
}
