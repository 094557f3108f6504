import Accounts
import ClusterCore
import MemcacheProtocol
import PeerProtocol

// From a client's bytes to requests, and for what this node holds, to answers in the same call.
//
// The simple way, one request at a time, waits for memory twice a request: for the line of the index, then for the
// item. So requests are taken in batches: parse and hash up to `BatchKey.countMax` keys, ask for all their index lines,
// then for all their items, then execute them in order. Meanwhile the lines arrive side by side (`DataPlane+Batch`).
//
// What one client may take of a turn is bounded, by keys and by bytes of answers; the rest waits for the next turn, so
// that others come in between. A multi-get that meets the bound is answered in part and goes on there.

extension DataPlane {
    /// How many keys of one client are looked up in a turn, at most. More is fewer turns for deep pipelines, and
    /// longer waits for everybody else: a key costs about half a microsecond.
    package static let keysPerTurnMax = 1024

    /// Takes what a client sent, as far as it can be taken now. `bytes` is everything received and not yet taken.
    /// Returns how many bytes are done with; the session's output has the answers that are ready.
    package mutating func receive(_ bytes: UnsafeRawBufferPointer, session: ClientSession, _ turn: inout Turn) -> Int {
        executeGathered(&turn)
        let state = session.state
        state.pointee.wantsResume = false
        state.pointee.waitsForRequest = false
        equip(session)
        if session.dump != nil { advanceDump(session, turn.context) }
        if state.pointee.login != .done, let consumed = receiveLogin(bytes, session, &turn) { return consumed }
        var consumed = 0
        var keysLeft = Self.keysPerTurnMax
        while !state.pointee.isClosing, session.dump == nil, state.pointee.login == .done {
            guard state.pointee.hasRoom, keysLeft > 0 else {
                state.pointee.wantsResume = true
                break
            }
            guard requests.count < configuration.requestsMax else {
                starve(session)
                break
            }
            let filled = fillBatch(bytes, from: consumed, session)
            let executed = filled.count == 0 ? 0 : executeBatch(filled.count, session, &turn)
            keysLeft -= executed
            if executed < filled.count {
                stop(before: executed, state)
                return batch[executed].start
            }
            state.pointee.remainder = filled.remainder
            consumed = filled.consumed
            switch filled.step {
            case nil: break
            case .needMore: return consumed
            case .skip(let count):
                consumed += count
            case .refused(let refusal, let count):
                consumed += count
                if refusal.error == .objectTooLarge { counts(of: session).pointee.tooLarge += 1 }
                if !refusal.quiet { session.write { ErrorReplies.write(refusal.error, refusal.style, to: &$0) } }
                if refusal.closes {
                    state.pointee.isClosing = true
                    return bytes.count
                }
            case .refusedStore(let request, let count):
                let rest = UnsafeRawBufferPointer(rebasing: bytes[consumed...])
                let key = storedKey(of: request, in: rest, state.pointee.tenant, at: 2 * BatchKey.countMax)
                var format = ReplyFormat(request, in: rest)
                format.refusal = request.refusal.error
                let frame = RequestFrame(id: 0, epoch: 0, verb: .discard, key: key)
                batch.initialize(to: BatchKey(frame: frame, hash: KeyHash.hash(key), format: format))
                place(batch)
                guard executeBatch(1, session, &turn) == 1 else {
                    state.pointee.parser.rewind()
                    return consumed
                }
                consumed += count
                counts(of: session).pointee.tooLarge += 1
            case .request(let request, let count):
                if request.command == .flushAll, flushes.count >= Self.flushesMax {
                    state.pointee.parser.rewind()
                    starve(session)
                    return consumed
                }
                if mustWait(request.command, session) {
                    state.pointee.parser.rewind()
                    state.pointee.waitsForRequest = true
                    return consumed
                }
                let rest = UnsafeRawBufferPointer(rebasing: bytes[consumed...])
                consumed += count
                run(request, rest, session, &turn)
                if session.dump != nil { advanceDump(session, turn.context) }
            case .close:
                state.pointee.isClosing = true
                return bytes.count
            }
        }
        return consumed
    }

    /// The session goes on when one of the requests under way has ended, whoever's it is.
    mutating func starve(_ session: ClientSession) {
        session.waitsForRequest = true
        starved.append(session)
    }

    /// Leaves the batch at one of its keys; the session's next call begins there.
    private func stop(before index: Int, _ state: UnsafeMutablePointer<ClientSession.State>) {
        let key = batch + index
        state.pointee.parser.rewind()
        if key.pointee.isFirst {
            state.pointee.remainder = ClientSession.Remainder()
        } else {
            state.pointee.remainder = ClientSession.Remainder(
                command: key.pointee.format.command,
                exptime: key.pointee.frame.exptime,
                keyOffset: key.pointee.keyOffset - key.pointee.start,
                keysEnd: key.pointee.keysEnd - key.pointee.start,
                length: key.pointee.end - key.pointee.start
            )
        }
    }

    /// Whether a request that is not about keys must wait for earlier ones of its connection. Those that have a place are
    /// answered before it anyway.
    private func mustWait(_ command: Request.Command, _ session: ClientSession) -> Bool {
        let state = session.state
        return switch command {
        case .flushAll: state.pointee.outstandingCount > 0
        case .noop, .quit: state.pointee.silentCount > 0
        // Who asked is another from then on.
        case .authenticate: session.hasPlaces || state.pointee.outstandingCount > 0 || state.pointee.silentCount > 0
        default: false
        }
    }

    /// Runs a request that is not about keys.
    mutating func run(
        _ request: Request,
        _ bytes: UnsafeRawBufferPointer,
        _ session: ClientSession,
        _ turn: inout Turn
    ) {
        let format = ReplyFormat(request, in: bytes)
        switch request.command {
        case .get, .gets, .gat, .gats, .set, .add, .replace, .append, .prepend, .cas, .increment, .decrement, .touch,
            .delete, .metaGet, .metaDebug:
            preconditionFailure("\(request.command) goes by the batch")
        case .flushAll:
            if let refusal = refusalOfFlush(request, session) {
                session.write { format.write(refusal, to: &$0) }
            } else {
                flush(request, format, session, &turn)
            }
        case .version, .noop: finish(format, session)
        case .verbosity, .cacheMemoryLimit:
            // Accepted and without effect: the log's level and the memory are the operator's.
            finish(format, session)
        case .stats:
            let query = StatsQuery(arguments: request.arguments(in: bytes), dumpsAllowed: mayList(session))
            answerStatistics(query, format, session, turn.context)
        case .crawler:
            answerCrawler(
                CrawlerQuery(
                    arguments: request.arguments(in: bytes),
                    dumpsAllowed: mayList(session),
                    answersPending: session.hasPlaces
                ),
                session,
                turn.context
            )
        case .configuration: answerConfiguration(request, session)
        case .shutdown:
            if case .refused(let error) = ShutdownMode(arguments: request.arguments(in: bytes), enabled: false) {
                session.write { format.write(error, to: &$0) }
            }
        case .refreshCertificates: refreshCertificates(format, session)
        case .mechanisms: answerMechanisms(format, session)
        case .authenticate: authenticate(request, bytes, format, session)
        case .quit:
            finish(format, session)
            session.isClosing = true
        }
    }

    private func mayList(_ session: ClientSession) -> Bool { session.state.pointee.rights.contains(.list) }

    /// Answers a command without a key.
    private func finish(_ format: ReplyFormat, _ session: ClientSession) {
        session.write {
            let noKey = UnsafeRawBufferPointer(start: nil, count: 0)
            format.write(noKey, ReplyView(ReplyHead(.done)), timedOut: false, to: &$0)
        }
    }

    // MARK: - Counting

    /// Counts a request about a key, as memcached does.
    func count(_ reply: ReplyView, _ format: ReplyFormat, of session: ClientSession) {
        if format.refusal != nil { return }
        let counts = counts(of: session)
        switch format.command {
        case .get, .gets, .metaGet:
            if reply.status == .hit {
                counts.pointee.getHits += 1
                if format.options.contains(.touches) { counts.pointee.touchHits += 1 }
            } else {
                counts.pointee.getMisses += 1
            }
        case .gat, .gats:
            if reply.status == .hit {
                counts.pointee.getHits += 1
                counts.pointee.touchHits += 1
            } else {
                counts.pointee.getMisses += 1
                counts.pointee.touchMisses += 1
            }
        case .metaDebug: counts.pointee.metas += 1
        case .set, .add, .replace, .append, .prepend:
            counts.pointee.sets += 1
            if reply.status == .outOfMemory { counts.pointee.noMemory += 1 }
        case .cas:
            counts.pointee.sets += 1
            switch reply.status {
            case .stored: counts.pointee.casHits += 1
            case .exists: counts.pointee.casBadValue += 1
            case .notFound: counts.pointee.casMisses += 1
            case .outOfMemory: counts.pointee.noMemory += 1
            default: break
            }
        case .delete:
            // What marks an item stale removes nothing.
            if reply.status == .deleted, format.options.contains(.invalidates) { return }
            if reply.status == .deleted { counts.pointee.deleteHits += 1 } else { counts.pointee.deleteMisses += 1 }
        case .touch:
            if reply.status == .touched { counts.pointee.touchHits += 1 } else { counts.pointee.touchMisses += 1 }
        case .increment:
            if reply.status == .number, reply.head.facts?.isCreated != true { counts.pointee.incrementHits += 1 }
            if reply.status == .notFound { counts.pointee.incrementMisses += 1 }
        case .decrement:
            if reply.status == .number, reply.head.facts?.isCreated != true { counts.pointee.decrementHits += 1 }
            if reply.status == .notFound { counts.pointee.decrementMisses += 1 }
        case .flushAll, .version, .verbosity, .stats, .quit, .shutdown, .cacheMemoryLimit, .crawler,
            .refreshCertificates, .noop, .configuration, .mechanisms, .authenticate:
            preconditionFailure("\(format.command) is not about a key")
        }
    }
}
