package import Accounts
import CacheStore
package import ClusterCore
import MemcacheProtocol
package import PeerProtocol

// A worker's part of the node: clients' requests on their way to the slice's holder and back.
//
//   client bytes ─▶ ClientSession ─▶ route by topology ─┬─▶ own shard ──────────────┬─▶ answer in the client's order
//                                                       ├─▶ another node ─▶ response ┤
//                                                       └─▶ parked: nobody serves it ┘   (tried again, then given up)
//
// A request that leaves the call stack lives in one table until it is answered. Being wrong about who holds a slice
// costs a hop: the asked node says who does. While nobody serves a slice (a cut over, a crash that is not yet certain)
// requests wait here; a read that waited too long is a miss, a write an error.

/// Counters of one worker, in memcached's terms: where the client is connected.
package struct CommandCounters: Counts, Hashable {
    package var getHits: UInt64 = 0
    package var getMisses: UInt64 = 0
    package var touchHits: UInt64 = 0
    package var touchMisses: UInt64 = 0
    package var sets: UInt64 = 0
    package var deleteHits: UInt64 = 0
    package var deleteMisses: UInt64 = 0
    package var incrementHits: UInt64 = 0
    package var incrementMisses: UInt64 = 0
    package var decrementHits: UInt64 = 0
    package var decrementMisses: UInt64 = 0
    package var casHits: UInt64 = 0
    package var casMisses: UInt64 = 0
    package var casBadValue: UInt64 = 0
    package var flushes: UInt64 = 0
    /// Inspections by `me`.
    package var metas: UInt64 = 0
    package var tooLarge: UInt64 = 0
    package var noMemory: UInt64 = 0
    package var forwarded: UInt64 = 0
    /// Of `getHits`, those that another node found.
    package var forwardedHits: UInt64 = 0
    package var parked: UInt64 = 0
    package var timedOut: UInt64 = 0
    package var ambiguous: UInt64 = 0
    package var served: UInt64 = 0
    /// Of those, writes that were sent in an epoch that is over, and refused.
    package var outdated: UInt64 = 0
    package var logins: UInt64 = 0
    package var refusedLogins: UInt64 = 0

    package init() {}
}

/// Bounds of a worker.
package struct DataPlaneConfiguration: Sendable {
    package var itemBytesMax = 1024 * 1024
    /// How long a request may wait for a holder before it is given up.
    package var requestMilliseconds: UInt64 = 5000
    /// The same for one that has waited behind another of its session which was given up: a client that sends many at once
    /// does not wait so long for each.
    package var requestBehindMilliseconds: UInt64 = 500
    /// How often parked requests are tried again.
    package var retryMilliseconds: UInt64 = 2
    /// Requests of one worker that wait for other nodes; beyond it sessions stop reading.
    package var requestsMax = 65_536
    /// Whether clients may connect by TLS.
    package var hasCertificates = false
    /// Who may use the cache; nil: everybody.
    package var users: Users?
    /// Only simulations and tests switch a rule off.
    package var rules: ReplicationRules = .all

    package init() {}
}

package struct DataPlane: ~Copyable {
    private let inPlace = InPlace()
    package let worker: UInt16
    package let shards: ShardTable
    package let configuration: DataPlaneConfiguration
    package private(set) var topology: Topology
    /// What this node is for each slice by the topology: what every request looks at.
    let roles: UnsafeMutablePointer<UInt8>
    /// Every request is sent on; plain reads are answered here where its holder lets that be; all are answered here.
    enum Role: UInt8 {
        case none = 0
        case copy = 1
        case holder = 2
    }

    /// Where a request that is sent on goes, for each slice: the topology's two words, in one line of memory.
    let routes: UnsafeMutablePointer<(holder: PeerNumber, epoch: UInt32)>

    /// The keys of a batch of requests between their parsing and their execution.
    let batch: UnsafeMutablePointer<BatchKey>
    /// Of the batch, requests of another node that were read and not taken yet.
    var expected = 0..<0
    /// In memory of its own, as in `ClientSession.State`.
    let gathered: UnsafeMutablePointer<GatheredKeys>
    /// Room for keys that came encoded, or get a prefix: one for each place of the batch, one for each that is gathered, and one.
    let keyRooms: UnsafeMutableRawPointer
    /// For each shard, the first key of the batch in it; -1 where there is none.
    let batchHeads: UnsafeMutablePointer<Int32>
    /// Buffers for sessions that have something to say.
    private var buffers = BufferPool()
    /// Members to which this worker has a connection that works.
    private var connected = PeerMarks()
    /// Whether these are all that the topology names: then copies may answer in a holder's place, whichever they are.
    private var areAllConnected = false
    /// Not before this moment, since one was silent.
    private var answerableFrom = Instant(nanoseconds: 0)
    /// How long no copy is to answer then: until the connection with it works again, or its end is noticed.
    private static let silenceMilliseconds: UInt64 = 5000
    var requests = RequestTable()
    private var parked: [UInt64] = []
    /// The last ticket of a request; other workers and nodes begin elsewhere.
    private var lastTicket: UInt64 = 0
    private var retryAt = Instant.distantFuture
    private var timeoutCheckAt = Instant.distantFuture
    /// Oldest first. Each knows its sessions and nodes.
    var flushes: [Flush] = []
    var flushCounter: UInt64 = 0
    var inquiryCounter: UInt64 = 0
    var flushRetryAt = Instant.distantFuture
    /// Counts of this worker, but for tenants' requests, in memory of its own; see `ClientSession.State`.
    let counts: UnsafeMutablePointer<CommandCounters>
    /// How long requests took; in memory of its own, too.
    let latencies: UnsafeMutablePointer<Latencies>
    /// In memory of its own as well.
    let sampler: UnsafeMutablePointer<RequestSampler>
    /// Counts for each tenant, by number; they stay, since sessions point to them.
    var accounts: [UInt32: UnsafeMutablePointer<CommandCounters>] = [:]
    package internal(set) var users: Users?
    var errands: [Errand] = []
    var openErrands: [UInt64: OpenErrand] = [:]
    var errandCounter: UInt64 = 0
    /// Sessions that wait because too many requests are under way.
    var starved: [ClientSession] = []
    /// Sessions that have new output, or input that can be taken again; the shell empties it after each turn.
    package var touched: [ClientSession] = []
    /// Nil where there are no sockets. It outlives the data plane.
    package unowned(unsafe) var valueSender: (any ValueSender)?
    /// Answers `stats` with what only the shell and the control plane know.
    package var statistics: (any StatisticsSource)?

    package init(worker: UInt16, shards: ShardTable, configuration: DataPlaneConfiguration, topology: Topology) {
        self.worker = worker
        self.shards = shards
        self.configuration = configuration
        self.topology = topology
        roles = .allocate(capacity: Slice.count)
        roles.initialize(repeating: 0, count: Slice.count)
        routes = .allocate(capacity: Slice.count)
        batch = .allocate(capacity: BatchKey.countMax)
        gathered = .allocate(capacity: 1)
        gathered.initialize(to: GatheredKeys())
        keyRooms = .allocate(byteCount: (2 * BatchKey.countMax + 1) * BatchKey.keyRoomBytes, alignment: 8)
        batchHeads = .allocate(capacity: shards.count)
        batchHeads.initialize(repeating: -1, count: shards.count)
        counts = .allocate(capacity: 1)
        counts.initialize(to: CommandCounters())
        latencies = .allocate(capacity: 1)
        latencies.initialize(to: Latencies())
        sampler = .allocate(capacity: 1)
        sampler.initialize(to: RequestSampler(seed: KeyHash.mix(UInt64(worker) + 1)))
        users = configuration.users
        refreshRoles()
    }

    deinit {
        counts.deallocate()
        latencies.deallocate()
        sampler.deinitialize(count: 1)
        sampler.deallocate()
        for account in accounts.values { account.deallocate() }
        keyRooms.deallocate()
        batchHeads.deallocate()
        gathered.pointee.deallocate()
        gathered.deallocate()
        batch.deallocate()
        routes.deallocate()
        roles.deallocate()
    }

    /// How long requests took so far.
    package var latencyFigures: Latencies { latencies.pointee }

    /// The requests that were sampled since the last call.
    package func drainSamples(now: Instant) -> RequestSamples { sampler.pointee.drain(now: now) }

    /// What was answered at once in this turn took so long.
    package func endTurn(nanoseconds: UInt64) { latencies.pointee.endTurn(nanoseconds: nanoseconds) }

    /// The same, but for what tenants asked for.
    package var plainCounters: CommandCounters { counts.pointee }

    /// What clients of this worker asked for so far.
    package var counters: CommandCounters {
        var sum = counts.pointee
        for account in accounts.values { sum.add(account.pointee) }
        return sum
    }

    /// Where a client's requests are counted.
    @inline(__always)
    func counts(of session: ClientSession) -> UnsafeMutablePointer<CommandCounters> {
        session.state.pointee.account ?? counts
    }

    private func refreshRoles() {
        let own = topology.own
        for slice in 0..<Slice.count {
            roles[slice] = (topology.holders[slice] == own ? Role.holder : Role.none).rawValue
            routes[slice] = (topology.holders[slice], topology.epochs[slice])
        }
        guard shards.reads == .nearest else { return }
        for (place, owner) in topology.wanted.enumerated() where owner == own {
            let slice = place / topology.copies
            if roles[slice] == Role.none.rawValue { roles[slice] = Role.copy.rawValue }
        }
    }

    /// Lends a session room for its answers.
    mutating func equip(_ session: ClientSession) {
        buffers.equip(&session.state.pointee.output.buffer)
    }

    /// Takes back the room of a session that has said all. The shell calls it after it has sent.
    package mutating func reclaim(_ session: ClientSession) {
        guard session.state.pointee.output.isEmpty, session.state.pointee.output.buffer.capacityBytes > 0 else {
            return
        }
        buffers.reclaim(&session.state.pointee.output.buffer)
    }

    /// Lends a connection a buffer for requests that have come in part, if it has none.
    package mutating func equip(_ input: inout ByteBuffer) { buffers.equip(&input) }

    /// Takes an empty buffer of a connection back.
    package mutating func reclaim(_ input: inout ByteBuffer) {
        if input.capacityBytes > 0 { buffers.reclaim(&input) }
    }

    // MARK: - The shell's news

    /// A new topology: whoever waits for a node that holds the slice no longer is sent on.
    package mutating func adopt(_ topology: Topology, _ turn: inout Turn) {
        guard topology.version != self.topology.version else { return }
        executeGathered(&turn)
        if self.topology.ownLife != topology.ownLife, let life = topology.ownLife {
            lastTicket = KeyHash.mix(life.node.low ^ KeyHash.mix(life.generation ^ KeyHash.mix(UInt64(worker) + 1)))
        }
        self.topology = topology
        refreshRoles()
        refreshConnected()
        retry(&turn)
        for id in requests.identifiers {
            guard let request = requests[id], case .forwarded(let peer) = request.pointee.state else { continue }
            let holder = topology.holders[request.pointee.slice]
            guard holder != peer, holder != .none else { continue }
            // The node that was asked lost the slice and has not said so: it is gone, or it sleeps. One that left the cluster
            // in order still answers.
            guard !connected.contains(peer) || request.pointee.isOverdue(turn.now.instant) else { continue }
            lost(id, &turn)
        }
        if !flushes.isEmpty { reassignFlushes(context: turn.context) }
    }

    package mutating func connected(to peer: PeerNumber, _ turn: inout Turn) {
        connected.insert(peer)
        refreshConnected()
        retry(&turn)
    }

    private mutating func refreshConnected() {
        areAllConnected = topology.peers.allSatisfy { $0.number == topology.own || connected.contains($0.number) }
    }

    /// The connection to a member broke: what was on it has an unknown fate.
    package mutating func disconnected(from peer: PeerNumber, _ turn: inout Turn) {
        connected.remove(peer)
        refreshConnected()
        for id in requests.identifiers {
            guard let request = requests[id], case .forwarded(let asked) = request.pointee.state else { continue }
            // It may have been the copy that was to answer.
            guard asked == peer || request.pointee.isAnswerable else { continue }
            lost(id, &turn)
        }
        loseFlushes(to: peer, context: turn.context)
    }

    package func isConnected(to peer: PeerNumber) -> Bool { connected.contains(peer) }

    /// Requests that wait for copies, other nodes or a holder.
    package var requestCount: Int { requests.count }

    // MARK: - Requests from clients

    /// Sends a request that another node is to answer on its way to that one.
    mutating func sendAway(
        _ entry: UnsafeMutablePointer<BatchKey>,
        to peer: PeerNumber,
        _ session: ClientSession,
        _ turn: inout Turn
    ) {
        let id = add(entry, session, .parked, turn.now.instant)
        began(id)
        forward(id, to: peer, &turn)
    }

    /// Keeps a request until it is answered. The answer is written by its format into the session's row.
    mutating func add(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ state: RequestState,
        _ now: Instant
    ) -> UInt64 {
        latencies.pointee.take(isRead: entry.pointee.isPlainRead, isLater: true)
        let (frame, format) = (entry.pointee.frame, entry.pointee.format)
        let place = session.reserve(for: format)
        if timeoutCheckAt == .distantFuture { timeoutCheckAt = now.advanced(byMilliseconds: 100) }
        let isBehind = now.milliseconds(since: session.state.pointee.gaveUpAt) < configuration.requestBehindMilliseconds
        let patience = isBehind ? configuration.requestBehindMilliseconds : configuration.requestMilliseconds
        let request = PendingRequest(
            session: session,
            place: place,
            format: format,
            slice: Int(entry.pointee.slice),
            frame: frame,
            state: state,
            since: now,
            deadline: now.advanced(byMilliseconds: patience)
        )
        if case .executing = state, !format.command.isRead {
            // The answer needs the key at most; only a read is asked for again where this node loses the slice meanwhile.
            return requests.insert(request, frame: RequestFrame(id: 0, epoch: 0, verb: frame.verb, key: frame.key))
        }
        return requests.insert(request, frame: frame)
    }

    /// Counts a write that leaves this node, for the order of its session.
    private mutating func began(_ id: UInt64) {
        guard let request = requests[id], !request.pointee.isRead else { return }
        request.pointee.session._withUnsafeGuaranteedRef { $0.began(request.pointee.slice) }
        request.pointee.isOrdered = true
    }

    /// Sends a request to the node that is said to hold its slice, or parks it.
    mutating func forward(_ id: UInt64, to peer: PeerNumber, _ turn: inout Turn) {
        guard let request = requests[id] else { return }
        guard peer != .none, peer != topology.own, connected.contains(peer) else {
            park(id, turn.now.instant)
            return
        }
        // A new number for every try: a late answer to an earlier one finds nothing.
        let fresh = requests.renumber(id)
        request.pointee.state = .forwarded(to: peer)
        request.pointee.sentAt = turn.now.instant
        let isAnswerable =
            areAllConnected && request.pointee.isCarriedOutOnce && !request.pointee.mayBeDone
            && worker < UInt16(UInt8.max)
            && answerableFrom <= turn.now.instant
        request.pointee.isAnswerable = isAnswerable
        let bytes = request.pointee.bytes
        bytes.storeBytes(of: fresh.littleEndian, toByteOffset: RequestFrame.idOffset, as: UInt64.self)
        bytes[RequestFrame.answerableOffset] = isAnswerable ? UInt8(worker) + 1 : 0
        bytes.storeBytes(
            of: max(routes[request.pointee.slice].epoch, request.pointee.epoch).littleEndian,
            toByteOffset: RequestFrame.epochOffset,
            as: UInt32.self
        )
        if request.pointee.isRemembered { sign(request, turn.now.instant) }
        counts.pointee.forwarded += 1
        turn.send(to: .peer(peer)) { $0.append(UnsafeRawBufferPointer(bytes)) }
    }

    /// Writes into a request's frame by what holders know it, and whether some may.
    private mutating func sign(_ request: UnsafeMutablePointer<PendingRequest>, _ now: Instant) {
        if request.pointee.bytes.loadUnaligned(fromByteOffset: RequestFrame.ticketOffset, as: UInt64.self) == 0 {
            // 0 stands for none.
            lastTicket = max(lastTicket &+ 1, 1)
            request.pointee.bytes.storeBytes(
                of: lastTicket.littleEndian,
                toByteOffset: RequestFrame.ticketOffset,
                as: UInt64.self
            )
        }
        guard request.pointee.mayBeDone else { return }
        let age = UInt32(clamping: now.milliseconds(since: request.pointee.since) + 1)
        request.pointee.bytes.storeBytes(of: age.littleEndian, toByteOffset: RequestFrame.ageOffset, as: UInt32.self)
    }

    private mutating func park(_ id: UInt64, _ now: Instant) {
        requests[id]?.pointee.state = .parked
        requests[id]?.pointee.attempts = 0
        parked.append(id)
        counts.pointee.parked += 1
        retryAt = min(retryAt, now.advanced(byMilliseconds: configuration.retryMilliseconds))
    }

    /// What was asked may or may not have happened: whoever holds the slice next knows, and does it once.
    private mutating func lost(_ id: UInt64, _ turn: inout Turn) {
        guard let request = requests[id] else { return }
        request.pointee.mayBeDone = true
        park(id, turn.now.instant)
    }

    /// Tries every parked request again, oldest first.
    private mutating func retry(_ turn: inout Turn) {
        let waiting = parked
        parked.removeAll(keepingCapacity: true)
        retryAt = .distantFuture
        for id in waiting {
            guard let request = requests[id], case .parked = request.pointee.state else { continue }
            if request.pointee.deadline <= turn.now.instant {
                giveUp(id, request, turn.context, isParked: true)
                continue
            }
            dispatch(id, request, &turn)
        }
    }

    private mutating func giveUp(
        _ id: UInt64,
        _ request: UnsafeMutablePointer<PendingRequest>,
        _ context: Context,
        isParked: Bool
    ) {
        counts.pointee.timedOut += 1
        latencies.pointee.gaveUpAt = context.now.instant
        request.pointee.session._withUnsafeGuaranteedRef { $0.state.pointee.gaveUpAt = context.now.instant }
        let isUnclear = request.pointee.mayBeDone && request.pointee.isCarriedOutOnce
        if isUnclear { counts.pointee.ambiguous += 1 }
        finish(id, ReplyView(ReplyHead(.unknown)), context.now.instant, timedOut: isParked && !isUnclear)
    }

    /// One try of a request that is in the table.
    private mutating func dispatch(_ id: UInt64, _ request: UnsafeMutablePointer<PendingRequest>, _ turn: inout Turn) {
        let holder = topology.holders[request.pointee.slice]
        guard holder == topology.own else {
            forward(id, to: holder, &turn)
            return
        }
        executeHere(id, request, &turn)
    }

    private mutating func executeHere(_ id: UInt64, _ request: UnsafeMutablePointer<PendingRequest>, _ turn: inout Turn)
    {
        if request.pointee.mayBeDone, request.pointee.isRemembered { sign(request, turn.now.instant) }
        let body = UnsafeRawBufferPointer(rebasing: request.pointee.bytes[Frame.headerBytes...])
        guard let frame = try? RequestFrame(body) else {
            preconditionFailure("an own request cannot be read back")
        }
        let hash = KeyHash.hash(frame.key)
        let index = shards.index(of: request.pointee.slice)
        let shard = shards.lock(index)
        let execution = shard.pointee.execute(frame, hash: hash, origin: Origin(worker: worker, link: 0, id: id), &turn)
        switch execution {
        case .done(let outcome):
            finish(id, ReplyView(outcome), turn.now.instant)
            shards.unlock(index)
        case .busy:
            shards.unlock(index)
            finish(id, ReplyView(ReplyHead(.busy)), turn.now.instant)
        case .pending:
            shards.unlock(index)
            request.pointee.state = .executing
        case .elsewhere(let hint):
            shards.unlock(index)
            forward(id, to: hint, &turn)
        }
    }

    // MARK: - Answers

    /// A write that waited for its copies is through, or lost.
    package mutating func complete(_ completion: Turn.Completion, _ turn: inout Turn) {
        if completion.origin.link == 0, Self.isFlush(completion.origin.id) {
            completeFlush(completion.origin.id, completion.reply.head.status, &turn)
            return
        }
        let origin = completion.origin
        if origin.link != 0 || origin.peer != .none {
            let target: Turn.Target =
                origin.peer == .none ? .link(origin.link) : .caller(origin.peer, worker: UInt8(origin.worker))
            turn.send(to: target) { buffer in
                completion.reply.withValue { value in
                    ResponseFrame(id: completion.origin.id, completion.reply.head, value: value).append(to: &buffer)
                }
            }
            return
        }
        if completion.reply.head.status == .unknown,
            requests[completion.origin.id]?.pointee.format.command.isRead == true
        {
            // The item lives on with another holder: a miss would be a lie.
            lost(completion.origin.id, &turn)
            return
        }
        completion.reply.withValue { value in
            finish(completion.origin.id, ReplyView(completion.reply.head, value: value), turn.now.instant)
        }
    }

    /// A response from another node.
    package mutating func receive(_ response: ResponseFrame, from peer: PeerNumber, _ turn: inout Turn) {
        if Self.isFlush(response.id) {
            receiveFlushed(response, from: peer, &turn)
            return
        }
        guard let request = requests[response.id], case .forwarded(let asked) = request.pointee.state,
            asked == peer || request.pointee.isAnswerable
        else { return }
        switch response.head.status {
        case .notHolder:
            let attempts = request.pointee.attempts
            request.pointee.attempts += 1
            let hint = holder(namedIn: response.value)
            let number = response.head.number
            if hint == peer, number > UInt64(request.pointee.epoch), let epoch = UInt32(exactly: number) {
                // It serves the slice, in an epoch that this node did not know.
                request.pointee.epoch = epoch
                forward(response.id, to: peer, &turn)
            } else if attempts == 0, hint != .none, hint != peer {
                if hint == topology.own {
                    executeHere(response.id, request, &turn)
                } else {
                    forward(response.id, to: hint, &turn)
                }
            } else {
                park(response.id, turn.now.instant)
            }
        case .unknown:
            lost(response.id, &turn)
        case .forgotten:
            counts.pointee.ambiguous += 1
            finish(response.id, ReplyView(ReplyHead(.unknown)), turn.now.instant)
        default:
            finish(response.id, ReplyView(response.head, value: response.value), turn.now.instant)
        }
    }

    private func holder(namedIn value: UnsafeRawBufferPointer) -> PeerNumber {
        var reader = ByteReader(value)
        guard let life = try? reader.life() else { return .none }
        return topology.number(of: life) ?? .none
    }

    /// Answers a request of the table and forgets it.
    private mutating func finish(_ id: UInt64, _ reply: ReplyView, _ now: Instant, timedOut: Bool = false) {
        guard let request = requests.remove(id) else { return }
        request.pointee.session._withUnsafeGuaranteedRef { session in
            measure(request, reply, of: session, now)
            count(reply, request.pointee.format, of: session)
            if request.pointee.isOrdered { session.ended(request.pointee.slice) }
            if request.pointee.place != nil, !session.isGone { equip(session) }
            session.fill(request.pointee.place) {
                request.pointee.format.write(request.pointee.key, reply, timedOut: timedOut, to: &$0)
            }
            resume(session)
        }
        request.pointee.session.release()
        resumeStarved()
    }

    /// Notes how long a request of the table took, and how it ended.
    @inline(__always)
    private func measure(
        _ request: UnsafeMutablePointer<PendingRequest>,
        _ reply: ReplyView,
        of session: ClientSession,
        _ now: Instant
    ) {
        let isHere = if case .executing = request.pointee.state { true } else { false }
        let kind = Latencies.Kind.of(isRead: request.pointee.isRead, isForwarded: !isHere)
        latencies.pointee.record(kind, nanoseconds: now.nanoseconds(since: request.pointee.since))
        if reply.isFailure { latencies.pointee.countError(kind) }
        if isHere { return }
        let isHit = reply.status == .hit
        if isHit, request.pointee.format.command != .metaDebug { counts(of: session).pointee.forwardedHits &+= 1 }
        if request.pointee.format.command.isRead, sampler.pointee.isDue() {
            sampler.pointee.note(request.pointee.key, isHit ? .hit : .miss, valueBytes: reply.value.count)
        }
    }

    mutating func resumeStarved() {
        while requests.count < configuration.requestsMax, let waiting = starved.popLast() { resume(waiting) }
    }

    /// Has the shell look at a session: there may be output, or input that can be taken now.
    mutating func resume(_ session: ClientSession) {
        if session.waitsForRequest {
            session.waitsForRequest = false
            session.wantsResume = true
        }
        touch(session)
    }

    mutating func respond(
        _ key: UnsafeRawBufferPointer,
        _ reply: ReplyView,
        _ format: ReplyFormat,
        _ session: ClientSession
    ) {
        count(reply, format, of: session)
        if reply.isFailure { latencies.pointee.countError(format.command.isRead ? .localRead : .localWrite) }
        guard format.isPlaced else { return }
        session.write { format.write(key, reply, timedOut: false, to: &$0) }
    }

    mutating func touch(_ session: ClientSession) {
        guard !session.state.pointee.isListed else { return }
        session.state.pointee.isListed = true
        touched.append(session)
    }

    /// The sessions that the shell must look at; each is listed once.
    package mutating func takeTouched() -> [ClientSession] {
        guard !touched.isEmpty else { return [] }
        for session in touched { session.state.pointee.isListed = false }
        defer { touched = [] }
        return touched
    }

    /// Takes the first of the sessions that the shell must look at; nil where there is none.
    package mutating func takeNextTouched() -> ClientSession? {
        guard let session = touched.popLast() else { return nil }
        session.state.pointee.isListed = false
        return session
    }

    // MARK: - Requests from other nodes

    /// A request that another node forwarded, as the body of its frame. `link` is where the response goes.
    package mutating func receive(
        request body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        if let entry = takeExpected(body) {
            receive(entry.pointee.frame, hash: entry.pointee.hash, from: peer, link: link, &turn)
        } else {
            let frame = try RequestFrame(body)
            receive(frame, hash: KeyHash.hash(frame.key), from: peer, link: link, &turn)
        }
    }

    mutating func receive(
        _ frame: RequestFrame,
        hash: UInt64,
        from peer: PeerNumber,
        link: UInt32,
        _ turn: inout Turn
    ) {
        counts.pointee.served += 1
        if frame.verb == .flush {
            flush(frame, link: link, &turn)
            return
        }
        let slice = Slice.index(of: hash)
        let index = shards.index(of: slice)
        let shard = shards.lock(index)
        defer { shards.unlock(index) }
        if frame.verb == .get, shard.pointee.mayRead(slice, turn.context) {
            // Most of what nodes ask each other.
            let found = shard.pointee.store.find(hash: hash, key: frame.key, now: turn.now)
            turn.send(to: .link(link)) { buffer in
                guard let item = found else {
                    ResponseFrame(id: frame.id, ReplyHead(.miss)).append(to: &buffer)
                    return
                }
                let head = ReplyHead(.hit, unique: item.unique, flags: item.flags)
                if let value = item.value.whole {
                    ResponseFrame(id: frame.id, head, value: value).append(to: &buffer)
                } else {
                    item.value.withBytes { ResponseFrame(id: frame.id, head, value: $0).append(to: &buffer) }
                }
            }
            return
        }
        let later = frame.isRead ? 0 : shard.pointee.laterEpoch(than: frame.epoch, slice: slice)
        if later > 0 {
            counts.pointee.outdated += 1
            refuse(frame, link, named: topology.own, epoch: later, &turn)
            return
        }
        let execution = shard.pointee.execute(
            frame,
            hash: hash,
            origin: Origin(worker: worker, link: link, id: frame.id),
            from: peer,
            &turn
        )
        switch execution {
        case .done(let outcome):
            turn.send(to: .link(link)) { buffer in
                outcome.value(for: frame).withBytes {
                    ResponseFrame(id: frame.id, outcome.head, value: $0).append(to: &buffer)
                }
            }
        case .busy:
            turn.send(to: .link(link)) { ResponseFrame(id: frame.id, ReplyHead(.busy)).append(to: &$0) }
        case .pending: break
        case .elsewhere(let hint):
            let known = hint == .none ? topology.holders[slice] : hint
            refuse(frame, link, named: known == topology.own ? .none : known, epoch: topology.epochs[slice], &turn)
        }
    }

    /// Tells another node whom to ask, and in which epoch: this node itself, where the request is of an earlier one.
    private func refuse(
        _ frame: RequestFrame,
        _ link: UInt32,
        named peer: PeerNumber,
        epoch: UInt32,
        _ turn: inout Turn
    ) {
        var name = ByteBuffer(capacity: 32)
        if peer != .none, let peer = topology.peer(peer) { name.append(peer.life) }
        turn.send(to: .link(link)) {
            let head = ReplyHead(.notHolder, number: UInt64(epoch))
            ResponseFrame(id: frame.id, head, value: name.bytes).append(to: &$0)
        }
    }

    // MARK: - Time

    /// When `advance` has something to do.
    package var nextDeadline: Instant { min(retryAt, timeoutCheckAt, flushRetryAt) }

    package mutating func advance(_ turn: inout Turn) {
        if retryAt <= turn.now.instant { retry(&turn) }
        if flushRetryAt <= turn.now.instant { advanceFlushes(&turn) }
        guard timeoutCheckAt <= turn.now.instant else { return }
        for id in requests.identifiers {
            guard let request = requests[id] else { continue }
            if request.pointee.deadline <= turn.now.instant {
                // What was executed here, or asked elsewhere, may have taken effect: a late answer finds nothing.
                let isParked = if case .parked = request.pointee.state { true } else { false }
                giveUp(id, request, turn.context, isParked: isParked)
            } else if case .forwarded(let peer) = request.pointee.state, request.pointee.isOverdue(turn.now.instant),
                topology.holders[request.pointee.slice] != peer
            {
                lost(id, &turn)
            } else if case .forwarded = request.pointee.state, request.pointee.isUnanswered(turn.now.instant) {
                answerableFrom = turn.now.instant.advanced(byMilliseconds: Self.silenceMilliseconds)
                lost(id, &turn)
            }
        }
        timeoutCheckAt = requests.isEmpty ? .distantFuture : turn.now.instant.advanced(byMilliseconds: 100)
    }
}
