import Accounts
import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// One key of a batch of requests.
///
/// Flat and trivial: a batch is an array in raw memory that is written over and over.
struct BatchKey {
    /// How many keys are in a batch, at most. More hides more of the memory's latency and pushes more out of the
    /// nearest cache; beyond a few dozen the processor has no more lines under way.
    static let countMax = 48

    /// The request as the shard takes it; key and value lie in the client's bytes.
    var frame: RequestFrame
    var hash: UInt64
    /// Where the request starts and ends in the client's bytes, where this key starts, and where the last key ends. Of another
    /// node's request `start` is the address of its frame's body; 0 of an entry, which is only prefetched.
    var start = 0
    var end = 0
    var keyOffset = 0
    var keysEnd = 0
    var slice: Int32 = 0
    /// The shard that is to answer here; -1 where another node is to.
    var shard: Int32 = 0
    /// The next key of the batch in the same shard; -1 at the end.
    var next: Int32 = -1
    /// Whether it is the first key of its request.
    var isFirst = true
    /// Whether it is a read that changes nothing and is answered from the item alone.
    var isPlainRead = false
    /// How the answer is written.
    var format = ReplyFormat(.get)

    /// The longest key with its prefix, and some.
    static let keyRoomBytes = 256
}

/// Requests of several clients, one of each, between their parsing and their execution.
struct GatheredKeys {
    let keys = UnsafeMutablePointer<BatchKey>.allocate(capacity: BatchKey.countMax)
    /// Whose each is.
    let sessions = UnsafeMutablePointer<Unmanaged<ClientSession>>.allocate(capacity: BatchKey.countMax)
    var count = 0

    func deallocate() {
        keys.deallocate()
        sessions.deallocate()
    }
}

extension Request.Command {
    /// What the holder of a key is asked to do; nil for a command that is not about keys.
    @inline(__always)
    var verb: RequestFrame.Verb? {
        switch self {
        case .get, .gets: .get
        case .gat, .gats: .getAndTouch
        case .set: .set
        case .add: .add
        case .replace: .replace
        case .append: .append
        case .prepend: .prepend
        case .cas: .compareAndSet
        case .increment: .increment
        case .decrement: .decrement
        case .touch: .touch
        case .delete: .delete
        case .metaGet: .metaGet
        case .metaDebug: .inspect
        case .flushAll, .version, .verbosity, .stats, .quit, .shutdown, .cacheMemoryLimit, .crawler,
            .refreshCertificates, .noop, .configuration, .mechanisms, .authenticate:
            nil
        }
    }
}

extension DataPlane {
    /// What `fillBatch` found.
    struct Filled {
        /// How many keys are in the batch.
        var count: Int
        /// How many of the client's bytes are done with once the batch is executed.
        var consumed: Int
        /// Where a multi-get goes on that did not fit.
        var remainder: ClientSession.Remainder
        /// What the parser said behind the last request of the batch; nil where the batch is full.
        var step: ParseStep?
    }

    /// Parses requests about keys into the batch, hashes the keys, and says what stands behind them.
    mutating func fillBatch(_ bytes: UnsafeRawBufferPointer, from start: Int, _ session: ClientSession) -> Filled {
        let state = session.state
        let tenant = state.pointee.tenant
        expected = 0..<0
        var filled = Filled(count: 0, consumed: start, remainder: ClientSession.Remainder(), step: nil)
        if state.pointee.remainder.length > 0 {
            enter(state.pointee.remainder, bytes, tenant, isStart: false, &filled)
        }
        while filled.count < BatchKey.countMax {
            let offset = filled.consumed
            let rest = UnsafeRawBufferPointer(rebasing: bytes[offset...])
            let step = state.pointee.parser.next(rest)
            guard case .request(let request, let length) = step, let verb = request.command.verb else {
                filled.step = step
                break
            }
            if request.keyCount > 1 {
                let keys = ClientSession.Remainder(
                    command: request.command,
                    exptime: request.exptime,
                    keyOffset: request.keyOffset,
                    keysEnd: request.keysEnd,
                    length: length
                )
                enter(keys, bytes, tenant, isStart: true, &filled)
                continue
            }
            let key = storedKey(of: request, in: rest, state.pointee.tenant, at: filled.count)
            enter(request, verb, key, rest, at: offset, length: length, batch + filled.count)
            place(batch + filled.count)
            filled.count &+= 1
            filled.consumed = offset &+ length
        }
        return filled
    }

    /// The key of a request as nodes know it. One that came encoded in base64 is decoded, and one that gets a prefix is copied,
    /// into a room of its own.
    @inline(__always)
    func storedKey(
        of request: Request,
        in bytes: UnsafeRawBufferPointer,
        _ tenant: UInt32,
        at room: Int
    ) -> UnsafeRawBufferPointer {
        let key = request.key(in: bytes)
        if request.terms.options.contains(.encodesKey) { return decode(key, tenant, at: room) }
        return storedKey(key, tenant, at: room)
    }

    @inline(__always)
    private func storedKey(_ key: UnsafeRawBufferPointer, _ tenant: UInt32, at room: Int) -> UnsafeRawBufferPointer {
        StoredKey.isPlain(key, tenant: tenant) ? key : StoredKey.write(key, tenant: tenant, to: keyRoom(room))
    }

    private func keyRoom(_ number: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(
            start: keyRooms + number * BatchKey.keyRoomBytes,
            count: BatchKey.keyRoomBytes
        )
    }

    private func decode(_ text: UnsafeRawBufferPointer, _ tenant: UInt32, at room: Int) -> UnsafeRawBufferPointer {
        let room = keyRoom(room)
        let place = UnsafeMutableRawBufferPointer(rebasing: room[StoredKey.prefixBytes...])
        guard let count = Base64Key.decode(text, into: place) else {
            preconditionFailure("the parser let a key pass that cannot be decoded")
        }
        let key = UnsafeRawBufferPointer(rebasing: place[..<count])
        return StoredKey.isPlain(key, tenant: tenant) ? key : StoredKey.write(key, tenant: tenant, to: room)
    }

    /// Writes a request about one key into a place of a batch. `bytes` starts with the request, and is `offset` bytes
    /// behind the start of what the client sent.
    @inline(__always)
    private func enter(
        _ request: Request,
        _ verb: RequestFrame.Verb,
        _ key: UnsafeRawBufferPointer,
        _ bytes: UnsafeRawBufferPointer,
        at offset: Int,
        length: Int,
        _ entry: UnsafeMutablePointer<BatchKey>
    ) {
        entry.initialize(
            to: BatchKey(
                frame: RequestFrame(
                    id: 0,
                    epoch: 0,
                    verb: verb,
                    flags: request.flags,
                    exptime: request.exptime,
                    unique: request.unique,
                    delta: request.delta,
                    terms: request.terms,
                    key: key,
                    value: request.value(in: bytes)
                ),
                hash: KeyHash.hash(key),
                start: offset,
                end: offset &+ length,
                keyOffset: offset &+ request.keyOffset,
                isPlainRead: RequestFrame.isPlainRead(verb, request.terms.options),
                format: ReplyFormat(request, in: bytes)
            )
        )
    }

    /// Puts keys of a multi-get into the batch, as far as there is room. Its request starts at `filled.consumed`.
    private func enter(
        _ keys: ClientSession.Remainder,
        _ bytes: UnsafeRawBufferPointer,
        _ tenant: UInt32,
        isStart: Bool,
        _ filled: inout Filled
    ) {
        let start = filled.consumed
        let base = UnsafeRawBufferPointer(rebasing: bytes[start...])
        var iterator = KeyIterator(UnsafeRawBufferPointer(rebasing: base[keys.keyOffset..<keys.keysEnd]))
        let verb: RequestFrame.Verb = keys.command == .gat || keys.command == .gats ? .getAndTouch : .get
        var isFirst = isStart
        var format = ReplyFormat(keys.command)
        var key = iterator.next()
        while let current = key {
            // The key lies in the bytes.
            let offset = base.baseAddress.map { start &+ (current.baseAddress.unsafelyUnwrapped - $0) } ?? start
            guard filled.count < BatchKey.countMax else {
                filled.remainder = keys
                filled.remainder.keyOffset = offset &- start
                return
            }
            key = iterator.next()
            format.isLast = key == nil
            let entry = batch + filled.count
            let stored = storedKey(current, tenant, at: filled.count)
            entry.initialize(
                to: BatchKey(
                    frame: RequestFrame(
                        id: 0,
                        epoch: 0,
                        verb: verb,
                        exptime: keys.exptime,
                        key: stored
                    ),
                    hash: KeyHash.hash(stored),
                    start: start,
                    end: start &+ keys.length,
                    keyOffset: offset,
                    keysEnd: start &+ keys.keysEnd,
                    isFirst: isFirst,
                    isPlainRead: verb == .get,
                    format: format
                )
            )
            place(entry)
            isFirst = false
            filled.count &+= 1
        }
        filled.consumed = start &+ keys.length
    }

    /// Finds out where a key of the batch belongs.
    @inline(__always)
    func place(_ entry: UnsafeMutablePointer<BatchKey>) {
        let slice = Slice.index(of: entry.pointee.hash)
        entry.pointee.slice = Int32(truncatingIfNeeded: slice)
        let role = roles[slice]
        let isHere = role == Role.holder.rawValue || (role == Role.copy.rawValue && entry.pointee.isPlainRead)
        entry.pointee.shard = isHere ? Int32(truncatingIfNeeded: shards.index(of: slice)) : -1
    }

    /// Asks for the memory that the batch will read: the pages' headers first, then all index lines, then all items, so
    /// that the lines of different keys arrive side by side. One hold of a lock for each shard and pass.
    private func prefetch(_ keys: UnsafeMutablePointer<BatchKey>, _ count: Int) {
        var used: UInt64 = 0
        for index in (0..<count).reversed() {
            let entry = keys + index
            let shard = Int(entry.pointee.shard)
            guard shard >= 0 else {
                Prefetch.read(routes + Int(entry.pointee.slice))
                continue
            }
            entry.pointee.next = batchHeads[shard]
            batchHeads[shard] = Int32(truncatingIfNeeded: index)
            used |= 1 &<< UInt64(truncatingIfNeeded: shard)
        }
        if used == 0 { return }
        pass(keys, used) {
            $0.store.prefetchPage(hash: $1.pointee.hash)
            $0.prefetchSlice(Int($1.pointee.slice), isWrite: !$1.pointee.isPlainRead)
        }
        pass(keys, used) {
            $0.store.prefetchIndex(hash: $1.pointee.hash)
            if !$1.pointee.isPlainRead { $0.store.prefetchWrite(hash: $1.pointee.hash, words: $0.servedEpochs) }
        }
        pass(keys, used) {
            $0.store.prefetchItem(hash: $1.pointee.hash)
            if !$1.pointee.isPlainRead { $0.prefetchStreams(Int($1.pointee.slice)) }
        }
        for index in 0..<count where keys[index].shard >= 0 { batchHeads[Int(keys[index].shard)] = -1 }
    }

    /// Calls `body` for each key of each of the used shards, under the shard's lock.
    @inline(__always)
    private func pass(
        _ keys: UnsafeMutablePointer<BatchKey>,
        _ used: UInt64,
        _ body: (inout ShardPlane, UnsafeMutablePointer<BatchKey>) -> Void
    ) {
        // Shards beyond 64 share a bit; whoever has no keys is passed over.
        for shard in 0..<shards.count where used & (1 &<< UInt64(truncatingIfNeeded: shard)) != 0 {
            var index = batchHeads[shard]
            guard index >= 0 else { continue }
            let plane = shards.lock(shard)
            while index >= 0 {
                body(&plane.pointee, keys + Int(index))
                index = keys[Int(index)].next
            }
            shards.unlock(shard)
        }
    }

    /// Looks at frames of another node as they came, as many as a batch has, and asks for the memory that they will need. What is
    /// malformed or cut short is left to whoever takes them.
    ///
    /// - Returns: how many bytes that was; once they are taken, the rest is worth another call.
    @discardableResult
    package mutating func expect(_ frames: UnsafeRawBufferPointer) -> Int {
        withUnsafeTemporaryAllocation(of: Answered.self, capacity: BatchKey.countMax) { answers in
            var (count, answerCount) = (0, 0)
            var rest = frames
            while count &+ answerCount < BatchKey.countMax, let (kind, body, consumed) = try? Frame.next(in: rest) {
                rest = UnsafeRawBufferPointer(rebasing: rest[consumed...])
                if let answered = expectAnswer(kind, body) {
                    answers.initializeElement(at: answerCount, to: answered)
                    answerCount &+= 1
                } else if expectRequest(kind, body, at: batch + count) {
                    count &+= 1
                }
            }
            expected = 0..<count
            if count > 0, count &+ answerCount > 1 { prefetch(batch, count) }
            for answered in answers[..<answerCount] { prefetchParts(of: answered) }
            return frames.count - rest.count
        }
    }

    /// Writes a request, which is kept for `takeExpected`, or a stored item into a place of the batch; false for other frames.
    @inline(__always)
    private func expectRequest(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        at entry: UnsafeMutablePointer<BatchKey>
    ) -> Bool {
        guard let frame = Self.request(kind, body) else { return false }
        let hash = KeyHash.hash(frame.key)
        let slice = Slice.index(of: hash)
        entry.initialize(
            to: BatchKey(
                frame: frame,
                hash: hash,
                start: kind == .request ? Int(bitPattern: body.baseAddress) : 0,
                slice: Int32(truncatingIfNeeded: slice),
                shard: Int32(truncatingIfNeeded: shards.index(of: slice)),
                isPlainRead: frame.verb == .get
            )
        )
        return true
    }

    /// What a response or an acknowledgement is about. Hundreds of other requests have passed the processor's caches since.
    private enum Answered {
        case request(UnsafeMutablePointer<PendingRequest>)
        case slice(Int)
    }

    /// Asks for what a frame answers; nil for other frames.
    @inline(__always)
    private func expectAnswer(_ kind: Frame.Kind, _ body: UnsafeRawBufferPointer) -> Answered? {
        if kind == .response, let id = try? ResponseFrame.id(in: body), let request = requests[id] {
            Prefetch.read(whole: request)
            return .request(request)
        }
        guard kind == .acknowledgement, let slice = try? AcknowledgementFrame(body).slice else { return nil }
        shards.withShard(shards.index(of: slice)) { $0.prefetchSlice(slice, isWrite: true) }
        return .slice(slice)
    }

    /// Asks for what that points to; best some time after `expectAnswer`.
    @inline(__always)
    private func prefetchParts(of answered: Answered) {
        switch answered {
        case .request(let request):
            if let frame = request.pointee.bytes.baseAddress {
                Prefetch.read(frame)
                Prefetch.read(frame + 64)
            }
            request.pointee.session._withUnsafeGuaranteedRef {
                Prefetch.read(whole: $0.state)
                Prefetch.read(storageOf: &$0.state.pointee.places)
            }
        case .slice(let slice): shards.withShard(shards.index(of: slice)) { $0.prefetchStreams(slice) }
        }
    }

    /// The request about one key that a frame is, or that needs the same memory.
    @inline(__always)
    private static func request(_ kind: Frame.Kind, _ body: UnsafeRawBufferPointer) -> RequestFrame? {
        if kind == .request, let frame = try? RequestFrame(body), frame.verb != .flush { return frame }
        guard kind == .entry, let entry = try? EntryFrame(body), entry.kind == .stored else { return nil }
        var reader = ByteReader(entry.payload)
        return (try? WireItem(&reader)).map { RequestFrame(id: 0, epoch: 0, verb: .set, key: $0.key) }
    }

    /// The request in a frame's body, if it is the next of those that are expected: it is read and hashed already.
    mutating func takeExpected(_ body: UnsafeRawBufferPointer) -> UnsafeMutablePointer<BatchKey>? {
        var next = expected.lowerBound
        while next < expected.upperBound, batch[next].start == 0 { next &+= 1 }
        guard next < expected.upperBound, batch[next].start == Int(bitPattern: body.baseAddress) else { return nil }
        expected = (next + 1)..<expected.upperBound
        return batch + next
    }

    /// Runs the keys of the batch in order and writes their answers. Returns how many; where it stops before the end,
    /// the session says what it waits for.
    mutating func executeBatch(_ count: Int, _ session: ClientSession, _ turn: inout Turn) -> Int {
        if count > 1 { prefetch(batch, count) }
        for index in 0..<count where !execute(batch + index, session, &turn) { return index }
        return count
    }

    /// Runs one key and writes its answer. False where the session must wait first; it says for what.
    @inline(__always)
    private mutating func execute(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ turn: inout Turn
    ) -> Bool {
        let state = session.state
        guard state.pointee.hasRoom else {
            state.pointee.wantsResume = true
            return false
        }
        guard requests.count < configuration.requestsMax else {
            starve(session)
            return false
        }
        if state.pointee.outstandingCount > 0, session.mustWait(for: Int(entry.pointee.slice)) {
            state.pointee.waitsForRequest = true
            return false
        }
        if state.pointee.isRestricted, refuse(entry, session) { return true }
        latencies.pointee.take(isRead: entry.pointee.isPlainRead)
        if sampler.pointee.isDue() { sample(entry, turn.now) }
        if entry.pointee.shard < 0 {
            sendAway(entry, to: routes[Int(entry.pointee.slice)].holder, session, &turn)
        } else if entry.pointee.isPlainRead, !session.hasPlaces {
            read(entry, session, &turn)
        } else {
            executeHere(entry, session, &turn)
        }
        return true
    }

    /// Notes a request before it is executed. Reads that other nodes answer have another chance when they have (`measure`).
    @inline(never)
    private func sample(_ entry: UnsafeMutablePointer<BatchKey>, _ now: Now) {
        let (key, index) = (entry.pointee.frame.key, Int(entry.pointee.shard))
        guard entry.pointee.format.command.isRead else {
            sampler.pointee.note(key, .write, valueBytes: entry.pointee.frame.value.count)
            return
        }
        if index < 0 { return }
        let item = shards.lock(index).pointee.store.peek(hash: entry.pointee.hash, key: key, now: now)
        shards.unlock(index)
        let isHit = item?.isTombstone == false
        // What a copy lacks is asked of the holder.
        guard isHit || roles[Int(entry.pointee.slice)] == Role.holder.rawValue else { return }
        sampler.pointee.note(key, isHit ? .hit : .miss, valueBytes: item?.value.count ?? 0)
    }

    // MARK: - One request of each of several clients

    /// Takes what a client sent if that is one whole request about one key with nothing of the client's before it, to
    /// be executed with other clients' in `executeGathered`: with one request in flight a client's own batch is one
    /// key, and every line of memory would be waited for.
    ///
    /// False where it is something else, or where no more can be gathered: then it is for `receive`. Until
    /// `executeGathered`, which `receive` calls too, `bytes` must stay where they are and the session must not go.
    package mutating func gather(_ bytes: UnsafeRawBufferPointer, _ session: ClientSession) -> Bool {
        let state = session.state
        guard gathered.pointee.count < BatchKey.countMax, state.pointee.isAtRest, session.dump == nil,
            // Each may become a request that waits for another node.
            requests.count &+ gathered.pointee.count < configuration.requestsMax
        else { return false }
        // What is not taken is parsed again by `receive`, so the parser must not have seen it.
        var parser = state.pointee.parser
        guard case .request(let request, let length) = parser.next(bytes), length == bytes.count,
            request.keyCount <= 1, let verb = request.command.verb
        else { return false }
        state.pointee.parser = parser
        let index = gathered.pointee.count
        let key = storedKey(of: request, in: bytes, state.pointee.tenant, at: BatchKey.countMax + index)
        enter(request, verb, key, bytes, at: 0, length: length, gathered.pointee.keys + index)
        gathered.pointee.sessions[index] = .passUnretained(session)
        gathered.pointee.count = index &+ 1
        return true
    }

    /// How many requests wait for `executeGathered`.
    package var gatheredCount: Int { gathered.pointee.count }

    /// Executes what was gathered, in that order; the sessions' outputs have the answers that are ready.
    package mutating func executeGathered(_ turn: inout Turn) {
        let count = gathered.pointee.count
        if count == 0 { return }
        gathered.pointee.count = 0
        // Here and not as they came: in one loop the lines of `roles` arrive side by side.
        for index in 0..<count { place(gathered.pointee.keys + index) }
        if count > 1 { prefetch(gathered.pointee.keys, count) }
        for index in 0..<count {
            gathered.pointee.sessions[index]._withUnsafeGuaranteedRef { session in
                if session.isGone { return }
                equip(session)
                let isExecuted = execute(gathered.pointee.keys + index, session, &turn)
                precondition(isExecuted, "a session at rest had to wait")
            }
        }
    }

    /// A plain read of a slice that this node holds, with nothing before it that waits: the answer goes from the item to
    /// the output.
    @inline(__always)
    private mutating func read(_ entry: UnsafeMutablePointer<BatchKey>, _ session: ClientSession, _ turn: inout Turn) {
        let index = Int(entry.pointee.shard)
        let shard = shards.lock(index)
        guard shard.pointee.mayRead(Int(entry.pointee.slice), turn.context) else {
            let holder = routes[Int(entry.pointee.slice)].holder
            let isCopy = holder != topology.own && entry.pointee.format.style.language == .text
            let isAnswered = isCopy && readCopy(&shard.pointee, entry, session, &turn)
            shards.unlock(index)
            if isAnswered { return }
            if isCopy {
                sendAway(entry, to: holder, session, &turn)
            } else {
                executeHere(entry, session, &turn)
            }
            return
        }
        let key = entry.pointee.frame.key
        let output = session.state
        switch entry.pointee.format.style.language {
        case .text:
            if let item = shard.pointee.store.find(hash: entry.pointee.hash, key: key, now: turn.now) {
                if item.value.count >= Self.sentBytesMin, send(item, entry, session, turn.now) {
                    shards.unlock(index)
                    return
                }
                let unique = entry.pointee.format.command == .gets ? item.unique : nil
                let shown = StoredKey.shown(key)
                TextReplies.hit(unique, item.flags, item.value, shown, to: &output.pointee.output.buffer)
                shards.unlock(index)
                counts(of: session).pointee.getHits &+= 1
            } else {
                shards.unlock(index)
                counts(of: session).pointee.getMisses &+= 1
            }
            if entry.pointee.format.isLast { ResponseWriter.status(.end, to: &output.pointee.output.buffer) }
        case .meta:
            let leavesNoTrace = entry.pointee.frame.terms.options.contains(.leavesNoTrace)
            let found = shard.pointee.store.look(
                hash: entry.pointee.hash,
                key: key,
                leavesNoTrace: leavesNoTrace,
                now: turn.now
            )
            guard let item = found else {
                shards.unlock(index)
                respond(key, ReplyView(ReplyHead(.miss)), entry.pointee.format, session)
                return
            }
            guard !item.awaitsWinner else {
                // Who makes it anew is decided as a write is.
                shards.unlock(index)
                executeHere(entry, session, &turn)
                return
            }
            if item.value.count >= Self.sentBytesMin, send(item, entry, session, turn.now) {
                shards.unlock(index)
                return
            }
            if !MetaReplies.plainHit(item, entry.pointee.format.style, to: &output.pointee.output.buffer) {
                MetaReplies.hit(
                    item.unique,
                    item.flags,
                    item.value,
                    item.facts(now: turn.now),
                    StoredKey.shown(key),
                    entry.pointee.format,
                    to: &output.pointee.output.buffer
                )
            }
            shards.unlock(index)
            counts(of: session).pointee.getHits &+= 1
        case .binary:
            guard let item = shard.pointee.store.find(hash: entry.pointee.hash, key: key, now: turn.now) else {
                shards.unlock(index)
                respond(key, ReplyView(ReplyHead(.miss)), entry.pointee.format, session)
                return
            }
            if item.value.count >= Self.sentBytesMin, send(item, entry, session, turn.now) {
                shards.unlock(index)
                return
            }
            BinaryReplies.hit(
                item.unique,
                item.flags,
                item.value,
                StoredKey.shown(key),
                entry.pointee.format.style,
                to: &output.pointee.output.buffer
            )
            shards.unlock(index)
            counts(of: session).pointee.getHits &+= 1
        }
    }

    /// Answers a text client with an item that this node has as a copy; false where its holder is to be asked.
    private mutating func readCopy(
        _ shard: inout ShardPlane,
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ turn: inout Turn
    ) -> Bool {
        let (slice, key) = (Int(entry.pointee.slice), entry.pointee.frame.key)
        guard let item = shard.findInCopy(slice, hash: entry.pointee.hash, key: key, &turn) else { return false }
        let unique = entry.pointee.format.command == .gets ? item.unique : nil
        let shown = StoredKey.shown(key)
        TextReplies.hit(unique, item.flags, item.value, shown, to: &session.state.pointee.output.buffer)
        if entry.pointee.format.isLast { ResponseWriter.status(.end, to: &session.state.pointee.output.buffer) }
        counts(of: session).pointee.getHits &+= 1
        return true
    }

    /// A request about a slice that this node holds by its topology.
    private mutating func executeHere(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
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
        case .done(.stored) where entry.pointee.format.style.language == .text:
            shards.unlock(index)
            counts(of: session).pointee.sets &+= 1
            if entry.pointee.format.command == .cas { counts(of: session).pointee.casHits &+= 1 }
            guard !entry.pointee.format.quiet else { return }
            if session.hasPlaces {
                session.write { ResponseWriter.status(.stored, to: &$0) }
            } else {
                ResponseWriter.status(.stored, to: &session.state.pointee.output.buffer)
            }
        case .done(let outcome):
            // The outcome may point into the shard.
            respond(entry.pointee.frame.key, ReplyView(outcome), entry.pointee.format, session)
            shards.unlock(index)
        case .busy:
            shards.unlock(index)
            respond(entry.pointee.frame.key, ReplyView(ReplyHead(.busy)), entry.pointee.format, session)
        case .pending:
            shards.unlock(index)
            let added = add(entry, session, .executing, turn.now.instant)
            precondition(added == id, "request \(added) was executed as \(id)")
        case .elsewhere(let hint):
            shards.unlock(index)
            sendAway(entry, to: hint, session, &turn)
        }
    }
}
