package import CacheStore
package import ClusterCore
import MemcacheProtocol
package import PeerProtocol
import SliceTable

// How the writes of a slice reach its copies.
//
// The cluster log names the holder of each slice and its copies (`SliceTable`). The holder decides every write, stamps it,
// and sends the result to the copies; a client is answered when all that the log names have it. To go on without one, its
// removal is recorded first. So any copy that the log names has every acknowledged write, and can take over.
//
// The simple idea that fails is "newest version wins" among copies: absence has no version (evicted, expired and deleted
// look alike), so a copy that was away would bring deleted values back. Here the holder's content is the truth, and a copy's
// content is a function of a prefix of its stream.
//
// The rules follow the family of primary-backup protocols with leases (Gray and Cheriton, "Leases", 1989; Lin et al.,
// "PacificA", 2008).
//
// A shard of a node: a contiguous range of slices, their items, and what this node is for each of them.
//
// The shard is the unit that one lock protects. A write is decided, stamped, stored and put into its slice's streams
// under one hold of that lock, so that the order of a stream is the order of the writes. What a node does for a slice (serve
// it, teach others, learn, let go) follows from the cluster log, and `SliceKeeper` says it; here it is done.

/// What became of a request.
package enum Execution {
    /// Decided; a view in the outcome is valid until the shard changes.
    case done(Outcome)
    /// Taken effect here; the answer follows as a completion when the copies have it.
    case pending
    /// This node does not serve the slice now; it may know who does.
    case elsewhere(PeerNumber)
    /// Too many writes wait for copies.
    case busy
}

/// What became of the flush of a slice.
enum FlushExecution {
    case done
    /// Taken effect here; a completion follows when the copies have it.
    case pending
    /// This node does not serve the slice now, or too many writes wait.
    case elsewhere
}

package struct ShardPlane: ~Copyable {
    /// How a slice is served; read first by every request.
    enum Service: UInt8 {
        case none = 0
        case reads = 1
        /// Reads and writes; nobody has to be told.
        case alone = 2
        /// Reads and writes, which go into streams.
        case replicated = 3
    }

    package let slices: Range<Int>
    package let configuration: ReplicationConfiguration
    package var store: Shard
    let states: UnsafeMutablePointer<SliceState>
    // What is read of all slices often, beside the states that it follows from.
    let service: UnsafeMutablePointer<UInt8>
    /// The epoch in which each slice is served; 0: not.
    let servedEpochs: UnsafeMutablePointer<UInt32>
    /// Whose stream is followed, by the member's number; 0: nobody's.
    let sources: UnsafeMutablePointer<UInt32>
    /// To whom the writes of each slice flow that is served here: nobody, one member, or `severalPeers`; and how many have
    /// somebody.
    let listeners: UnsafeMutablePointer<PeerNumber>
    static let severalPeers = PeerNumber(.max)
    var copiedCount = 0
    /// For each slice the only copy that answers wait for, where it follows: its slot plus one, else 0.
    let answerers: UnsafeMutablePointer<NodeSlot>
    /// How many learners each slice teaches.
    let learnerCounts: UnsafeMutablePointer<UInt8>
    package internal(set) var learnerCount = 0
    /// What in a slice the clock's next turn looks at.
    enum Waiting: UInt8 {
        case nothing = 0
        case time = 1
        /// A copy is to learn the slice, and too many learn others.
        case place = 2
    }

    /// For each slice its `Waiting`, and for how many there is some.
    let due: UnsafeMutablePointer<UInt8>
    var dueCount = 0
    /// The clock's next turn looks at all slices: the ring, a member or the node itself changed.
    var areAllDue = false
    /// The clock's last turn.
    var advancedAt = Instant(nanoseconds: 0)
    /// Whether the node had a lease whenever a slice was looked at since the clock's last turn.
    var couldServe = false
    /// When reads that copies were not told of yet are told, however few.
    var accessesDueAt = Instant(nanoseconds: 0)
    /// Rises with all that a census would show.
    package internal(set) var revision: UInt64 = 1
    var lastCensus: (revision: UInt64, topology: UInt64, copiesWanted: Int, census: Census)?
    var peers = PeerDirectory()
    /// Reads at copies: this node's own, and those of what it serves.
    var reading: CopyReading
    var readers: ReaderWatch
    /// Copies take whatever is older for settled.
    var settledVersion: UInt64 = 0
    /// This node's present life.
    var life = Life(node: NodeID(high: 0, low: 0), generation: 0)
    /// The node has applied the log up to here.
    var appliedIndex: UInt64 = 0
    /// Who should have the slices by the ring; nil where this node has heard of none.
    var wish: (own: PeerNumber, copies: Int, owners: [PeerNumber])?
    /// Something is to go on without a copy, as soon as the voters have answered this node once more.
    package internal(set) var wantsLease = false
    /// The node is about to end, and gives away what it has.
    var isStopping = false
    /// What became of writes that other nodes asked for.
    var requests: RequestMemory
    /// Slices whose answers wait for copies; a slice may have left already.
    var waiting: [Int] = []
    /// How many answers wait.
    package internal(set) var pendingCount = 0
    /// For each slice the version of the oldest write that some copy may lack; `max` where there is none.
    let underWay: UnsafeMutablePointer<UInt64>
    /// Entries held back because an earlier one is missing.
    var earlyCount = 0
    /// Slices whose content nobody may see again and which are emptied step by step.
    var dropping: [Int] = []
    package var counters = Counters()
    /// By the slot of the member's life.
    var peerFigures: [PeerFigures] = []
    /// The longest that an answer has waited for copies.
    package private(set) var longestPauseNanoseconds: UInt64 = 0

    package struct Counters: Counts {
        /// Slices that this node let go of to another, began to serve, and gave up.
        package var handedOver: UInt64 = 0
        package var begun: UInt64 = 0
        package var lost: UInt64 = 0
        /// Slices whose items were thrown away, since the log had them begin with nothing.
        package var emptied: UInt64 = 0
        package var learned: UInt64 = 0
        package var snapshotBytes: UInt64 = 0
        package var refusals: UInt64 = 0
        /// Streams that this node refused since it had applied other writes than the holder had sent.
        package var sumMismatches: UInt64 = 0
        package var earlyOverflows: UInt64 = 0
        package var lostWrites: UInt64 = 0
        /// Reads that this node answered as a copy of the slice.
        package var copyReads: UInt64 = 0
        /// Reads that a copy was told of; one for each copy.
        package var accessesSent: UInt64 = 0
        /// Reads that this node was told of as the copy of the slice.
        package var accessesReceived: UInt64 = 0
        /// Reads that this node was told of and is no copy for, or of another holder.
        package var accessesIgnored: UInt64 = 0
        /// Reads that a copy was not told of: it could not be reached, or too much waited on the way to it. The store
        /// counts those of which nobody was told.
        package var accessesDropped: UInt64 = 0

        package init() {}
    }

    package init(
        slices: Range<Int>,
        store: StoreConfiguration,
        memory: any MemorySource,
        configuration: ReplicationConfiguration
    ) {
        func allocate<Value>(_ value: Value) -> UnsafeMutablePointer<Value> {
            let pointer = UnsafeMutablePointer<Value>.allocate(capacity: slices.count)
            pointer.initialize(repeating: value, count: slices.count)
            return pointer
        }
        self.slices = slices
        self.configuration = configuration
        reading = CopyReading(slices: slices.count, configuration)
        readers = ReaderWatch(configuration)
        requests = RequestMemory(entriesMax: configuration.requestsKnownMax)
        self.store = Shard(slices: slices, configuration: store, memory: memory)
        states = allocate(SliceState())
        service = allocate(Service.none.rawValue)
        servedEpochs = allocate(0)
        sources = allocate(0)
        listeners = allocate(.none)
        answerers = allocate(0)
        learnerCounts = allocate(0)
        due = allocate(0)
        underWay = allocate(.max)
    }

    deinit {
        underWay.deallocate()
        due.deallocate()
        learnerCounts.deallocate()
        answerers.deallocate()
        listeners.deallocate()
        sources.deallocate()
        servedEpochs.deallocate()
        service.deallocate()
        states.deinitialize(count: slices.count)
        states.deallocate()
    }

    // MARK: - Requests

    /// Whether a plain read of the slice may be answered from here, whatever it finds.
    @inline(__always)
    func mayRead(_ slice: Int, _ context: Context) -> Bool {
        let local = slice &- slices.lowerBound
        return service[local] != Service.none.rawValue && context.mayServe
            && (pendingCount == 0 || underWay[local] == .max)
    }

    /// Whether an answer about the key would show a write that some copy may lack. Were this node lost then, what a client
    /// has seen would vanish.
    private func showsWriteUnderWay(_ slice: Int, hash: UInt64, key: UnsafeRawBufferPointer, now: Now) -> Bool {
        let oldest = underWay[slice - slices.lowerBound]
        if pendingCount == 0 || oldest == .max { return false }
        if store.row(slice).pointee.flushVersion >= oldest { return true }
        return store.peek(hash: hash, key: key, now: now).map { $0.version >= oldest } ?? false
    }

    /// The epoch in which this node serves the slice, where it does and the request was sent in an earlier one; else 0.
    ///
    /// A write may have lain on a connection through a split, or a pause, while whoever sent it asked another holder
    /// and heard that it was done. Carried out now, it would undo what came after it. Reads that nobody waits for any
    /// more do no harm.
    func laterEpoch(than epoch: UInt32, slice: Int) -> UInt32 {
        let served = servedEpochs[slice - slices.lowerBound]
        return served > epoch && configuration.rules.refusesLateWrites ? served : 0
    }

    /// Runs a request on the slice that it concerns. `frame.key` and `frame.value` need to live for the call only. `peer`: who
    /// asked, if not this node.
    package mutating func execute(
        _ frame: RequestFrame,
        hash: UInt64,
        origin: Origin,
        from peer: PeerNumber = .none,
        _ turn: inout Turn
    ) -> Execution {
        let now = turn.now
        let slice = Slice.index(of: hash)
        let local = slice - slices.lowerBound
        let level = service[local]
        guard level != Service.none.rawValue, turn.mayServe else {
            if configuration.reads == .nearest, let outcome = readCopy(frame, slice, hash: hash, &turn) {
                return .done(outcome)
            }
            return .elsewhere(hint(local))
        }
        if let outcome = read(frame, hash: hash, now) {
            return answer(outcome, frame, slice, hash: hash, origin: origin, &turn)
        }
        guard level != Service.reads.rawValue else { return .elsewhere(.none) }
        guard pendingCount < configuration.pendingWritesMax else { return .busy }
        if frame.ageMilliseconds > 0, let reply = recall(frame, slice, hash: hash, now) {
            reanswer(slice, reply, origin, &turn)
            return .pending
        }
        store.settle(slice: slice, now: now)
        let version = stamp(slice, now)
        let operation = frame.operation(hash: hash, now: now)
        let (decided, change) = store.apply(operation, version: version, now: now)
        let outcome = Self.told(decided, frame)
        guard change != .none else {
            return answer(outcome, frame, slice, hash: hash, origin: origin, &turn)
        }
        let isNoted = frame.ticket != 0 && (frame.isCarriedOutOnce || outcome.isWin)
        let request = isNoted ? CarriedOut(ticket: frame.ticket, outcome.head) : nil
        if let request { requests.note(RequestMemory.Entry(slice: slice, request: request, at: now.instant)) }
        guard level == Service.replicated.rawValue else { return .done(outcome) }
        if case .notFound = outcome, !configuration.rules.replicatesAbsentDeletes {
            return .done(outcome)
        }
        let asker = peer == .none ? nil : asker(frame, outcome.head, slice, origin, peer)
        let isWaited = emit(
            slice,
            hash: hash,
            version: version,
            request: request,
            asker: asker,
            &turn
        ) { store, buffer in
            // A stored item whose expiry is this very second is gone again already.
            if change != .removed, let item = store.peek(hash: hash, key: frame.key, now: now) {
                guard case .altered(let before) = change else {
                    item.append(to: &buffer)
                    return .stored
                }
                buffer.appendInteger(before)
                item.append(to: &buffer, withValue: false)
                return .altered
            }
            buffer.appendInteger(version)
            buffer.append(frame.key)
            return .removed
        }
        guard isWaited, configuration.rules.awaitsReplicas else { return .done(outcome) }
        suspend(
            slice,
            version,
            Reply(outcome.head, value: outcome.value(for: frame)),
            origin,
            now.instant,
            answerer: asker == nil ? nil : answerers[local] - 1
        )
        return .pending
    }

    /// Whom the only copy is to answer in this node's place, as soon as it has the write: that saves a message, and this node
    /// a turn. Nobody where the copy could not say all, or might not reach who asks.
    private func asker(
        _ frame: RequestFrame,
        _ head: ReplyHead,
        _ slice: Int,
        _ origin: Origin,
        _ peer: PeerNumber
    ) -> Asker? {
        guard frame.answerableTo > 0, answerers[slice - slices.lowerBound] > 0, frame.ticket != 0, head.flags == 0,
            frame.isCarriedOutOnce, head.facts == nil, let slot = peers.slot(of: peer)
        else { return nil }
        let place = peers[slot: slot]
        return place.number == peer
            ? Asker(slot: slot, tag: place.tag, worker: frame.answerableTo, id: origin.id) : nil
    }

    /// The answer to a request that may have been carried out already; nil where it was not.
    private func recall(_ frame: RequestFrame, _ slice: Int, hash: UInt64, _ now: Now) -> Reply? {
        guard configuration.rules.executesOnce else { return nil }
        let known = requests.find(frame.ticket, slice: slice)
        guard frame.isCarriedOutOnce else { return known.flatMap { recallWin(frame, $0, hash: hash, now) } }
        guard let known else {
            let since = max(requests.knownSince, states[slice - slices.lowerBound].requestsKnownSince)
            let isKnown = now.instant.milliseconds(since: since) > UInt64(frame.ageMilliseconds)
            return isKnown ? nil : Reply(ReplyHead(.forgotten))
        }
        var head = ReplyHead(known.status, number: known.number, unique: known.unique)
        if known.status == .number { head.facts = store.peek(hash: hash, key: frame.key, now: now)?.facts(now: now) }
        return Reply(head)
    }

    /// Tells the winner once more that it has won; nil where the value has been made meanwhile, or is gone.
    private func recallWin(_ frame: RequestFrame, _ known: CarriedOut, hash: UInt64, _ now: Now) -> Reply? {
        guard let item = store.peek(hash: hash, key: frame.key, now: now), item.unique == known.unique,
            item.marks.contains(.won)
        else { return nil }
        var facts = item.facts(now: now)
        facts.isWinner = true
        facts.marks.remove(.won)
        let outcome = Self.told(.told(item, facts), frame)
        return Reply(outcome.head, value: outcome.value(for: frame))
    }

    /// Answers once more, as soon as copies have what is under way: the write may be among it.
    private mutating func reanswer(_ slice: Int, _ reply: Reply, _ origin: Origin, _ turn: inout Turn) {
        if let oldest = states[slice - slices.lowerBound].answers.first?.version {
            suspend(slice, oldest, reply, origin, turn.now.instant)
        } else {
            turn.completions.append(Turn.Completion(origin: origin, reply: reply))
        }
    }

    /// What has changed nothing is answered at once, or together with the write that it shows.
    private mutating func answer(
        _ outcome: Outcome,
        _ frame: RequestFrame,
        _ slice: Int,
        hash: UInt64,
        origin: Origin,
        _ turn: inout Turn
    ) -> Execution {
        guard showsWriteUnderWay(slice, hash: hash, key: frame.key, now: turn.now) else { return .done(outcome) }
        guard pendingCount < configuration.pendingWritesMax else { return .busy }
        inquire(slice, &turn)
        let reply = Reply(outcome.head, value: outcome.value(for: frame))
        suspend(slice, underWay[slice - slices.lowerBound], reply, origin, turn.now.instant)
        return .pending
    }

    /// What a request finds that changes nothing; nil for one that may change something.
    mutating func read(_ frame: RequestFrame, hash: UInt64, _ now: Now) -> Outcome? {
        switch frame.verb {
        case .get:
            return store.find(hash: hash, key: frame.key, now: now).map { .hit($0) } ?? .miss
        case .inspect:
            guard let item = store.peek(hash: hash, key: frame.key, now: now), !item.isTombstone else {
                return .miss
            }
            return .told(item, item.facts(now: now))
        case .metaGet:
            guard frame.isRead else { return nil }
            let leavesNoTrace = frame.terms.options.contains(.leavesNoTrace)
            let found = store.look(hash: hash, key: frame.key, leavesNoTrace: leavesNoTrace, now: now)
            guard let item = found else { return .miss }
            // Somebody is to be told to make it anew, which is a write, or may have been told.
            if item.awaitsWinner || (frame.ageMilliseconds > 0 && item.marks.contains(.won)) { return nil }
            return Self.told(.told(item, item.facts(now: now)), frame)
        case .getAndTouch, .set, .add, .replace, .append, .prepend, .compareAndSet, .increment, .decrement, .touch,
            .delete, .discard, .flush:
            return nil
        }
    }

    /// A meta get that names the CAS unique of what it has is told so, instead of the value.
    private static func told(_ outcome: Outcome, _ frame: RequestFrame) -> Outcome {
        guard case .told(let item, var facts) = outcome, frame.terms.options.contains(.compares),
            frame.unique == item.unique
        else { return outcome }
        facts.isKnown = true
        return .told(item, facts)
    }

    /// Flushes a slice, at once or at the moment that `exptime` names; or what one tenant has in it, at once. The completion of
    /// one that is pending says `done`.
    mutating func flush(
        _ slice: Int,
        exptime: Int64,
        tenant: UInt32? = nil,
        origin: Origin,
        _ turn: inout Turn
    ) -> FlushExecution {
        let level = service[slice - slices.lowerBound]
        guard level > Service.reads.rawValue, turn.mayServe, pendingCount < configuration.pendingWritesMax else {
            return .elsewhere
        }
        store.settle(slice: slice, now: turn.now)
        let version = stamp(slice, turn.now)
        let expiry = Exptime.absoluteSeconds(exptime, now: turn.now.unixSeconds)
        // A time in the past, or none, flushes at once.
        let deadline: UInt64? = if tenant == nil, case .at(let seconds) = expiry { UInt64(seconds) * 1000 } else { nil }
        // If the slice's versions are ahead of the clock, the boundary between flushed and later versions is ahead by as
        // much. Writes before the deadline stay below it, and the flush raises the slice's versions above it.
        let lead = max(version >> 16, turn.now.unixMilliseconds) - turn.now.unixMilliseconds
        let due = deadline.map { $0 + lead }
        if let tenant {
            store.flush(slice: slice, tenant: tenant, version: version)
        } else if let due, let deadline {
            store.scheduleFlush(slice: slice, atUnixMilliseconds: due, deadline: deadline)
        } else {
            flushNow(slice, version)
        }
        guard level == Service.replicated.rawValue else { return .done }
        let isWaited = emit(slice, hash: 0, version: due ?? version, &turn) { store, buffer in
            buffer.appendInteger(due ?? version)
            if let deadline {
                // Nodes of peer protocol 14 ignore these two fields.
                buffer.appendInteger(deadline)
                buffer.appendInteger(store.row(slice).pointee.flushVersion)
            }
            if let tenant { buffer.appendInteger(tenant) }
            return tenant != nil ? .flushTenant : due == nil ? .flush : .flushAt
        }
        guard isWaited else { return .done }
        suspend(slice, version, Reply(ReplyHead(.done)), origin, turn.now.instant)
        return .pending
    }

    /// Flushes a slice at once. The newest flush counts: one that was to come later does not come any more.
    mutating func flushNow(_ slice: Int, _ version: UInt64) {
        store.scheduleFlush(slice: slice, atUnixMilliseconds: 0)
        store.flush(slice: slice, version: version)
    }

    /// The version of a write: later than everything that the slice has seen, and by the clock where that is later.
    ///
    /// The lowest bits are the epoch's. A holder that was replaced may have made writes that nobody else has; were one of its
    /// versions given again, it would pass for the other value when that node learns what it lacks.
    private func stamp(_ slice: Int, _ now: Now) -> UInt64 {
        let row = store.row(slice)
        let least = max(
            now.unixMilliseconds << 16,
            row.pointee.newest + 1,
            row.pointee.floor + 1,
            row.pointee.flushVersion + 1,
            settledVersion
        )
        let version = least & ~0xff | UInt64(servedEpochs[slice - slices.lowerBound] & 0xff)
        return version < least ? version + 0x100 : version
    }

    /// An answer waits for all writes of the slice so far, of which `version` is one that no copy is known to have.
    private mutating func suspend(
        _ slice: Int,
        _ version: UInt64,
        _ reply: Reply,
        _ origin: Origin,
        _ now: Instant,
        answerer: NodeSlot? = nil
    ) {
        let local = slice - slices.lowerBound
        if let answerer { states[local].taciturn = answerer }
        if states[local].answers.isEmpty {
            waiting.append(slice)
            underWay[local] = configuration.rules.readsAwaitReplicas ? version : .max
        }
        let position = states[local].keeper.mark.position
        states[local].answers.append(
            PendingAnswer(
                position: position,
                version: version,
                origin: origin,
                reply: reply,
                since: now,
                answerer: answerer
            )
        )
        pendingCount += 1
    }

    /// Answers what every copy that counts has. Only under a valid lease: who has none may hear late that a copy has ended,
    /// and would answer what nobody else has. `copy`: whose acknowledgement has come.
    mutating func complete(_ slice: Int, by copy: NodeSlot? = nil, _ turn: inout Turn) {
        let local = slice - slices.lowerBound
        guard !states[local].answers.isEmpty, states[local].mayAnswer,
            turn.mayServe
        else { return }
        let acknowledged = states[local].acknowledgedPosition
        var count = 0
        while let position = states[local].answers.first?.position, position <= acknowledged {
            let first = states[local].answers.removeFirst()
            count += 1
            let waited = turn.now.instant.nanoseconds(since: first.since)
            longestPauseNanoseconds = max(longestPauseNanoseconds, waited)
            if let copy, Int(copy) < peerFigures.count { peerFigures[Int(copy)].waits.record(nanoseconds: waited) }
            // Where the copy that was to answer is gone, it may have said nothing.
            if let answerer = first.answerer, states[local].has(answerer, upTo: first.position) { continue }
            turn.completions.append(Turn.Completion(origin: first.origin, reply: first.reply))
        }
        guard count > 0 else { return }
        pendingCount -= count
        guard configuration.rules.readsAwaitReplicas else { return }
        underWay[local] = states[local].answers.first?.version ?? .max
    }

    /// Whom to ask about a slice that is not served here.
    private func hint(_ local: Int) -> PeerNumber {
        let view = states[local].view
        // Who is to serve it next asks the one before to be patient.
        guard let slot = view.isHolder ? view.row.previous : view.row.holder, slot != view.own else { return .none }
        return peers[slot: slot].number
    }
}
