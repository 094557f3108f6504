import Accounts
import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

typealias ClientRouter = Router<Responder>

/// Turns the router's results into replies in each client's protocol, and counts them.
struct Responder: ~Copyable, RouterDelegate {
    /// Unmanaged, so that the router's generic code counts no references.
    typealias Caller = Unmanaged<ClientSession>
    typealias Details = KeyDetails

    /// The reply that a pending request owes. It holds a reference to its session, which `finish` releases.
    struct OwedReply {
        let session: Unmanaged<ClientSession>
        /// Nil where the client wants no answer.
        let place: UInt64?
        var format: ReplyFormat
        /// The session's `sentAfter` when the request was taken.
        let sentAfter: Instant
        /// Whether it is counted in the session's `WriteOrder`.
        let isOrdered: Bool
    }

    /// The reply that a flush owes.
    struct OwedFlushReply {
        let session: ClientSession
        let place: UInt64?
        let format: ReplyFormat
        /// What the event will say; nil for the admin port, which records its flushes itself.
        let note: ClientFlush?
    }

    /// Who waits for a flush.
    enum FlushRequester {
        case client(OwedFlushReply)
        case administrator((PrefixFlushResult) -> Void)
    }

    /// Who waits for a part of a key listing.
    enum ListingRequester {
        case client(ClientSession, place: UInt64)
        /// Gets nil if the part is missing.
        case administrator((KeyPage?) -> Void)
    }

    /// Values of at least this size are sent directly from the store. Smaller ones are copied and sent in batches.
    static let sentBytesMin = 16 * 1024
    /// Beyond this size a value is copied out of a shard that other workers use. Sending holds the lock four times as long.
    private static let sharedSentBytesMax = 128 * 1024

    private let inPlace = InPlace()
    var scheduler: SessionScheduler
    var budget: ClientBudget
    var metrics: ClientMetrics
    var abandonment: AbandonmentWatch
    var refills: RefillMatcher
    var recorder = WatchRecorder()
    private let hasShortReadTimeout: Bool
    private let hasShortWriteTimeout: Bool
    private let sharesShards: Bool
    /// Nil where there are no sockets. It outlives the data plane.
    unowned(unsafe) var valueSender: (any ValueSender)?

    init(worker: UInt16, _ configuration: DataPlaneConfiguration, refills: consuming RefillMatcher) {
        self.refills = refills
        abandonment = AbandonmentWatch(configuration.rules)
        let (read, write) = (configuration.readMilliseconds, configuration.writeMilliseconds)
        hasShortReadTimeout = read < max(write, configuration.requestBehindMilliseconds)
        hasShortWriteTimeout = write < max(read, configuration.requestBehindMilliseconds)
        sharesShards = configuration.sharesShards
        scheduler = SessionScheduler(configuration.buffers)
        budget = ClientBudget(configuration)
        metrics = ClientMetrics(worker: worker)
    }

    /// Where a client's requests are counted.
    @inline(__always)
    func counts(of session: ClientSession) -> UnsafeMutablePointer<CommandCounters> {
        counts(in: session.storage)
    }

    @inline(__always)
    private func counts(
        in storage: UnsafeMutablePointer<ClientSession.Storage>
    ) -> UnsafeMutablePointer<CommandCounters> {
        storage.pointee.account.map(ClientAccounts.commands) ?? metrics.counts
    }

    /// Has a session's requests counted for the tenant and the address that it has now.
    mutating func assignAccount(to session: ClientSession) {
        if session.isGone { return }
        session.account?.connections -= 1
        session.account = metrics.accounts.account(tenant: session.tenant, address: session.peer)
        session.account?.connections += 1
        session.storage.pointee.account = session.account?.counters
    }

    // MARK: - Requests that end at once

    @inline(__always)
    func hit(_ item: ItemView, _ entry: Submitted, of caller: Caller, _ now: Now) {
        let storage = caller._withUnsafeGuaranteedRef { $0.storage }
        counts(in: storage).pointee.getHits &+= 1
        if recorder.isOn { record(.hit(item), entry, of: caller) }
        if item.value.count >= Self.sentBytesMin, send(item, entry, caller, now) { return }
        let key = entry.pointee.frame.key
        switch entry.pointee.details.format.style.language {
        case .text:
            Self.writeTextHit(item, entry, to: &storage.pointee.replies.output.buffer)
        case .meta:
            if MetaReplies.plainHit(
                item,
                entry.pointee.details.format.style,
                to: &storage.pointee.replies.output.buffer
            ) {
                return
            }
            MetaReplies.hit(
                item.unique,
                item.flags,
                item.value,
                item.facts(now: now),
                StoredKey.shown(key),
                entry.pointee.details.format,
                to: &storage.pointee.replies.output.buffer
            )
        case .binary:
            BinaryReplies.hit(
                item.unique,
                item.flags,
                item.value,
                StoredKey.shown(key),
                entry.pointee.details.format.style,
                to: &storage.pointee.replies.output.buffer
            )
        }
    }

    /// A function of its own, because in a large caller the compiler stops inlining the appends, which costs more than
    /// this one call.
    @inline(never)
    private static func writeTextHit(_ item: ItemView, _ entry: Submitted, to buffer: inout ByteBuffer) {
        let unique = entry.pointee.details.format.command == .gets ? item.unique : nil
        TextReplies.hit(unique, item.flags, item.value, StoredKey.shown(entry.pointee.frame.key), to: &buffer)
        if entry.pointee.details.format.isLast { ResponseWriter.status(.end, to: &buffer) }
    }

    /// Answers a read with an item whose value is sent from the store. Returns false if it has to be copied.
    @inline(never)
    private func send(_ item: ItemView, _ entry: Submitted, _ caller: Caller, _ now: Now) -> Bool {
        guard let valueSender, !sharesShards || item.value.count <= Self.sharedSentBytesMax else { return false }
        let format = entry.pointee.details.format
        let reply = ReplyView(format.style.language == .meta ? .metaHit(item, item.facts(now: now)) : .hit(item))
        return caller._withUnsafeGuaranteedRef {
            valueSender.answer(with: reply, key: entry.pointee.frame.key, format, $0)
        }
    }

    @inline(__always)
    mutating func miss(_ entry: Submitted, _ head: ReplyHead?, of caller: Caller) {
        guard entry.pointee.details.format.style.language == .text else {
            answer(ReplyView(head ?? PeerReply.miss().head), entry, of: caller)
            return
        }
        let storage = caller._withUnsafeGuaranteedRef { $0.storage }
        if refills.isOn { refills.noteResult(head ?? PeerReply.miss().head, of: entry, storage) }
        counts(in: storage).pointee.getMisses &+= 1
        if recorder.isOn { record(.miss, entry, of: caller) }
        if entry.pointee.details.format.isLast {
            ResponseWriter.status(.end, to: &storage.pointee.replies.output.buffer)
        }
    }

    @inline(__always)
    mutating func stored(_ outcome: Outcome, _ entry: Submitted, of caller: Caller) {
        guard entry.pointee.details.format.style.language == .text else {
            answer(ReplyView(outcome), entry, of: caller)
            return
        }
        let storage = caller._withUnsafeGuaranteedRef { $0.storage }
        if entry.pointee.frame.cacheAside != .none { refills.noteResult(outcome.head, of: entry, storage) }
        let counts = counts(in: storage)
        counts.pointee.sets &+= 1
        if recorder.isOn { record(outcome, entry, of: caller) }
        if entry.pointee.details.format.command == .cas { counts.pointee.casHits &+= 1 }
        guard !entry.pointee.details.format.quiet else { return }
        if storage.pointee.replies.placeCount > 0 {
            storage.pointee.replies.write { ResponseWriter.status(.stored, to: &$0) }
        } else {
            ResponseWriter.status(.stored, to: &storage.pointee.replies.output.buffer)
        }
    }

    mutating func answer(_ reply: ReplyView, _ entry: Submitted, of caller: Caller) {
        let storage = caller._withUnsafeGuaranteedRef { $0.storage }
        let (key, format) = (entry.pointee.frame.key, entry.pointee.details.format)
        if refills.isOn { refills.noteResult(reply.head, of: entry, storage) }
        counts(in: storage).pointee.count(reply, format)
        if recorder.isOn { record(reply, entry, of: caller) }
        if reply.isFailure { countError(format.command.isRead ? .localRead : .localWrite, storage) }
        guard format.isPlaced else { return }
        storage.pointee.replies.write { format.write(key, reply, timedOut: false, to: &$0) }
    }

    private func countError(_ kind: Latencies.Kind, _ storage: UnsafeMutablePointer<ClientSession.Storage>) {
        metrics.latencies.pointee.countError(kind)
        storage.pointee.account?.pointee.failures &+= 1
    }

    @inline(never)
    private func record(_ outcome: Outcome, _ entry: Submitted, of caller: Caller) {
        record(ReplyView(outcome), entry, of: caller)
    }

    @inline(never)
    private func record(_ reply: ReplyView, _ entry: Submitted, of caller: Caller) {
        let (frame, format) = (entry.pointee.frame, entry.pointee.details.format)
        let event = WatchEvent(reply, format, exptime: frame.exptime, of: caller.takeUnretainedValue())
        recorder.record(event, key: frame.key)
    }

    // MARK: - Requests that end later

    @inline(__always)
    func suspend(_ entry: Submitted, of caller: Caller, isForwarded: Bool) -> Suspension<OwedReply> {
        let storage = caller._withUnsafeGuaranteedRef { $0.storage }
        metrics.latencies.pointee.take(isRead: entry.pointee.isPlainRead, isLater: true)
        storage.pointee.account?.pointee.answered &-= 1
        let format = entry.pointee.details.format
        let place = storage.pointee.reserve(for: format)
        if entry.pointee.frame.cacheAside == .mayWait { refills.noteSuspended(entry.pointee.hash, at: place, storage) }
        let isOrdered = isForwarded && !entry.pointee.frame.isRead
        if isOrdered { storage.pointee.order.beganWrite() }
        let returnsValue = entry.pointee.frame.returnsValue
        if returnsValue || entry.pointee.frame.isRead {
            storage.pointee.order.beganRead(mayReadCopy: entry.pointee.mayReadCopy)
        }
        storage.pointee.load.begin(returnsValue: returnsValue, valueBytes: entry.pointee.frame.value.count)
        return Suspension(
            tag: OwedReply(
                session: caller.retain(),
                place: place,
                format: format,
                sentAfter: storage.pointee.state.sentAfter,
                isOrdered: isOrdered
            ),
            attachment: format.opaque,
            lastTimeout: storage.pointee.state.gaveUpAt,
            overdueUntil: abandonment.endOfSuspicion(storage),
            waitsSince: storage.pointee.abandonment.startOfWait(isQuiet: format.quiet),
            isAwaited: place != nil
        )
    }

    mutating func finish(
        _ request: UnsafeMutablePointer<PendingRequest<OwedReply>>,
        _ reply: ReplyView,
        _ ending: RequestEnding,
        hasRoom: Bool,
        _ now: Instant
    ) {
        let attachment = request.pointee.attachment
        request.pointee.tag.format.opaqueStart = attachment
        if request.pointee.substitute.isRefusal { request.pointee.tag.format.refusal = .abandoned }
        if recorder.isOn { record(reply, of: request, now) }
        request.pointee.tag.session._withUnsafeGuaranteedRef { session in
            if ending != .answered {
                metrics.latencies.pointee.gaveUpAt = now
                // A request with a short timeout must not shorten the longer ones of the requests behind it.
                let isShort = request.pointee.isRead ? hasShortReadTimeout : hasShortWriteTimeout
                if !isShort { session.storage.pointee.state.gaveUpAt = now }
                if budget.hasWaiting { budget.noteTimeout(now) }
            }
            measure(request, reply, of: session, now)
            if refills.isOn { refills.noteResult(reply.head, of: request, session, abandonment, now) }
            let isNext = session.storage.pointee.replies.isNext(request.pointee.tag.place)
            session.storage.pointee.abandonment.noteProgress(
                waitingSince: request.pointee.since,
                isBehindReply: !isNext,
                now: now
            )
            counts(of: session).pointee.count(reply, request.pointee.tag.format)
            if request.pointee.tag.isOrdered { session.storage.pointee.order.endedWrite() }
            if request.pointee.returnsValue || request.pointee.isRead { session.storage.pointee.order.endedRead() }
            session.storage.pointee.load.end(
                returnsValue: request.pointee.returnsValue,
                transferBytes: request.pointee.transferBytes,
                valueBytes: reply.value.count
            )
            if request.pointee.tag.place != nil, !session.isGone { scheduler.equip(session) }
            let needsNoCopy =
                reply.value.count >= Self.sentBytesMin
                && (session.discardsReplies || send(reply, of: request, to: session))
            session.fill(request.pointee.tag.place) {
                guard !needsNoCopy else { return }
                let shown = ending == .refused ? ReplyView(reply: .notStored) : reply
                request.pointee.tag.format.write(request.pointee.key, shown, timedOut: ending == .unserved, to: &$0)
            }
            if refills.isOn, isNext { refills.noteReplies(after: request, session, abandonment, now) }
            budget.updateCharge(session)
            scheduler.resume(session)
        }
        request.pointee.tag.session.release()
        if hasRoom { scheduler.resumeStarved() }
    }

    @inline(never)
    private func record(_ reply: ReplyView, of request: UnsafeMutablePointer<PendingRequest<OwedReply>>, _ now: Instant)
    {
        let (frame, owed): (_, OwedReply) = (request.pointee.decodedFrame, request.pointee.tag)
        var event = WatchEvent(reply, owed.format, exptime: frame.exptime, of: owed.session.takeUnretainedValue())
        event?.microseconds = now.nanoseconds(since: request.pointee.measuredSince) / 1000
        switch request.pointee.state {
        case .executing, .readFromDisk: break
        case .forwarded, .ready, .waiting: event?.isLocal = false
        }
        recorder.record(event, key: frame.key)
    }

    /// Sends a value directly from another node's response or a disk record. Returns false if it has to be copied.
    @inline(never)
    private func send(
        _ reply: ReplyView,
        of request: UnsafeMutablePointer<PendingRequest<OwedReply>>,
        to session: ClientSession
    ) -> Bool {
        guard request.pointee.maySendAtOnce, let valueSender, !session.isGone,
            let place = request.pointee.tag.place, session.storage.pointee.replies.isNext(place)
        else { return false }
        return valueSender.answer(with: reply, key: request.pointee.key, request.pointee.tag.format, session)
    }

    func abandonment(of request: UnsafeMutablePointer<PendingRequest<OwedReply>>, _ now: Instant) -> Abandonment? {
        let (session, isQuiet) = (request.pointee.tag.session.takeUnretainedValue(), request.pointee.tag.format.quiet)
        if session.storage.pointee.abandonment.isRevoked { return Abandonment(isQuiet: isQuiet, isRevoked: true) }
        guard abandonment.isAbandoned(since: request.pointee.waitsSince, isQuiet: isQuiet, session, now: now) else {
            return nil
        }
        return Abandonment(isQuiet: isQuiet, sentAfter: abandonment.known(request.pointee.tag.sentAfter))
    }

    func admits(valueBytes: Int, for owed: OwedReply) -> Bool {
        owed.session._withUnsafeGuaranteedRef {
            $0.isGone || $0.discardsReplies || budget.admits(valueBytes, at: owed.place, of: $0)
        }
    }

    mutating func reserve(valueBytes: Int, for owed: OwedReply) -> Bool {
        guard admits(valueBytes: valueBytes, for: owed) else { return false }
        let session = owed.session.takeUnretainedValue()
        session.storage.pointee.load.reserve(valueBytes)
        budget.updateCharge(session)
        return true
    }

    mutating func release(valueBytes: Int, for owed: OwedReply) {
        let session = owed.session.takeUnretainedValue()
        session.storage.pointee.load.release(valueBytes)
        budget.updateCharge(session)
    }

    mutating func deferValue(of request: UnsafeMutablePointer<PendingRequest<OwedReply>>, id: UInt64, valueBytes: Int) {
        guard let place = request.pointee.tag.place else {
            preconditionFailure("read \(id) has no place for its reply")
        }
        let session = request.pointee.tag.session.takeUnretainedValue()
        let read = SessionLoad.DeferredRead(place: place, id: id, valueBytes: valueBytes, since: request.pointee.since)
        session.storage.pointee.load.add(read, transferBytes: request.pointee.transferBytes)
        budget.updateCharge(session)
    }

    mutating func beginWait(
        of request: UnsafeMutablePointer<PendingRequest<OwedReply>>,
        id: UInt64,
        _ now: Instant
    ) -> Bool {
        let storage = request.pointee.tag.session._withUnsafeGuaranteedRef { $0.storage }
        return refills.beginWait(for: request.pointee.key, id: id, at: request.pointee.tag.place, storage, now)
    }

    /// Notes how long a request of the table took, and how it ended.
    @inline(__always)
    private func measure(
        _ request: UnsafeMutablePointer<PendingRequest<OwedReply>>,
        _ reply: ReplyView,
        of session: ClientSession,
        _ now: Instant
    ) {
        let isHere = if case .executing = request.pointee.state { true } else { false }
        let kind = Latencies.Kind.of(isRead: request.pointee.isRead, isForwarded: !isHere)
        let nanoseconds = now.nanoseconds(since: request.pointee.measuredSince)
        metrics.latencies.pointee.record(kind, nanoseconds: nanoseconds, also: session.storage.pointee.account)
        if reply.isFailure { countError(kind, session.storage) }
        if isHere { return }
        let isHit = reply.status == .hit
        let command = request.pointee.tag.format.command
        if isHit, command != .metaDebug { counts(of: session).pointee.forwardedHits &+= 1 }
        if command.isRead, metrics.sampler.pointee.isDue() {
            metrics.sampler.pointee.note(request.pointee.key, isHit ? .hit : .miss, valueBytes: reply.value.count)
        }
    }

    /// Counts a flush that begins, and keeps a place for its reply.
    ///
    /// - Parameter exptime: as the router gets it.
    func suspendFlush(
        _ format: ReplyFormat,
        _ scope: FlushScope,
        exptime: Int64,
        of session: ClientSession,
        _ now: Now
    ) -> OwedFlushReply {
        counts(of: session).pointee.flushes += 1
        session.storage.pointee.order.beganFlush()
        var note = ClientFlush(
            tenant: session.tenant,
            user: session.storage.pointee.state.credential?.user.name ?? "",
            address: session.peer?.description ?? "",
            began: now.unixMilliseconds
        )
        note.reach = scope == .all ? .allTenants : scope == .allButTenants ? .allThatKeyAllows : .ownTenant
        if case .prefix(let prefix, _) = scope { note.prefix = prefix }
        if exptime > Int64(now.unixSeconds) { note.dueUnixSeconds = UInt32(clamping: exptime) }
        return OwedFlushReply(
            session: session,
            place: session.reserve(for: format),
            format: format,
            note: session.storage.pointee.state.isAdministrator ? nil : note
        )
    }

    mutating func finishFlush(_ requester: FlushRequester, _ failure: SweepFailure?) {
        switch requester {
        case .client(let owed): reply(owed, failure)
        case .administrator(let finish):
            finish(failure == nil ? .done : failure == .awaitsSweep ? .awaitsSweep : .failed)
        }
        scheduler.resumeStarved()
    }

    private mutating func reply(_ owed: OwedFlushReply, _ failure: SweepFailure?) {
        owed.session.storage.pointee.order.endedFlush()
        if var note = owed.note, failure == nil || failure == .timedOut || failure == .awaitsSweep {
            note.isComplete = failure == nil
            metrics.note(note)
        }
        if owed.place != nil, !owed.session.isGone { scheduler.equip(owed.session) }
        owed.session.fill(owed.place) { buffer in
            switch failure {
            case nil: owed.format.writeDone(to: &buffer)
            case .timedOut, .awaitsSweep: owed.format.write(.flushFailed, to: &buffer)
            case .denied(.key): owed.format.write(.gatewayDenied, to: &buffer)
            case .denied(.setting): owed.format.write(.flushNotAllowed, to: &buffer)
            }
        }
        budget.updateCharge(owed.session)
        scheduler.resume(owed.session)
    }

    mutating func finishListing(_ requester: ListingRequester, _ part: Result<ListingPart, SweepFailure>) {
        switch requester {
        case .client(let session, let place): write(part, at: place, of: session)
        case .administrator(let finish): finish(try? KeyPage(part.get()))
        }
        scheduler.resumeStarved()
    }

    private mutating func write(_ part: Result<ListingPart, SweepFailure>, at place: UInt64, of session: ClientSession)
    {
        if !session.isGone { scheduler.equip(session) }
        var listing = session.storage.pointee.state.listing.take()
        session.fill(place) { if listing?.write(part, to: &$0) == true { listing = nil } }
        session.storage.pointee.state.listing = listing
        budget.updateCharge(session)
        scheduler.resume(session)
    }

    @inline(__always)
    static func prefetch(_ owed: OwedReply) {
        let storage = owed.session._withUnsafeGuaranteedRef { $0.storage }
        Prefetch.read(whole: storage)
        storage.pointee.replies.prefetchPlaces()
    }

    @inline(__always)
    static func identity(of caller: Caller) -> UInt { UInt(bitPattern: caller.toOpaque()) }

    static func discard(_ owed: OwedReply) { owed.session.release() }
}

extension CommandCounters {
    /// Counts a request about a key, as memcached does.
    fileprivate mutating func count(_ reply: ReplyView, _ format: ReplyFormat) {
        if let refusal = format.refusal {
            if refusal == .abandoned { abandonedWrites += 1 }
            return
        }
        if reply.status == .tooLarge { tooLarge += 1 }
        switch format.command {
        case .get, .gets, .metaGet:
            if reply.status == .hit {
                getHits += 1
                if format.options.contains(.touches) { touchHits += 1 }
            } else {
                getMisses += 1
            }
        case .gat, .gats:
            if reply.status == .hit {
                getHits += 1
                touchHits += 1
            } else {
                getMisses += 1
                touchMisses += 1
            }
        case .metaDebug: metas += 1
        case .set, .add, .replace, .append, .prepend:
            sets += 1
            if reply.status == .outOfMemory { noMemory += 1 }
        case .cas:
            sets += 1
            switch reply.status {
            case .stored: casHits += 1
            case .exists: casBadValue += 1
            case .notFound: casMisses += 1
            case .outOfMemory: noMemory += 1
            default: break
            }
        case .delete:
            // An invalidation only marks the item as stale, so it does not count as a delete.
            if reply.status == .deleted, format.options.contains(.invalidates) { return }
            if reply.status == .deleted { deleteHits += 1 } else { deleteMisses += 1 }
        case .touch:
            if reply.status == .touched { touchHits += 1 } else { touchMisses += 1 }
        case .increment:
            if reply.status == .number, reply.head.facts?.isCreated != true { incrementHits += 1 }
            if reply.status == .notFound { incrementMisses += 1 }
        case .decrement:
            if reply.status == .number, reply.head.facts?.isCreated != true { decrementHits += 1 }
            if reply.status == .notFound { decrementMisses += 1 }
        case .flushAll, .version, .verbosity, .stats, .quit, .shutdown, .cacheMemoryLimit, .crawler,
            .refreshCertificates, .noop, .configuration, .mechanisms, .authenticate, .watch, .flushPrefix:
            preconditionFailure("\(format.command) is not about a key")
        }
    }
}
