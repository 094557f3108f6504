import Accounts
import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// A worker's part in cache-aside: it records its clients' misses, recognizes their refills, and says which reads may wait.
/// `RefillGuard` has the overview.
struct RefillMatcher: ~Copyable {
    typealias Storage = UnsafeMutablePointer<ClientSession.Storage>
    typealias Pending = UnsafeMutablePointer<PendingRequest<Responder.OwedReply>>

    /// A refill that has ended, and whose miss closes when its reply leaves.
    fileprivate struct Refill {
        let hash: UInt64
        let bound: UInt64
        let role: CacheAsideRole
        /// The replies before this place leave first.
        let place: UInt64
    }

    /// A miss whose refill other readers wait for.
    struct AwaitedRefill {
        let hash: UInt64
        let bound: UInt64
        let tenant: UInt32
    }

    /// The cache-aside state of one session.
    struct Record {
        /// See `ClientSession.address`.
        var address: UInt64 = 0
        /// When the connection was accepted, in milliseconds; 0 if an earlier process did that.
        var connectedAt: UInt64 = 0
        /// Identifies the connection in `OpenMisses`; 0 before its first use.
        fileprivate var connection: UInt32 = 0
        /// The reads of one key with which the client's input ends, and the place of the first one's reply. They may wait.
        /// Nil once anything else has come from the client.
        fileprivate var lastReads: (hash: UInt64, place: UInt64)?
        /// The router's id of the last one that has waited. Those behind it follow it; see `ReadOrder`.
        fileprivate var waitingID: UInt64?
        /// Oldest first. In a pool, some may have been refilled through another connection.
        fileprivate var awaited: [AwaitedRefill] = []
        /// The refills whose replies wait behind an earlier reply.
        fileprivate var held: [Refill] = []
        /// The hash of a key whose refill by `add` has just been refused.
        fileprivate var refusedHash: UInt64?
        /// See `OpenMisses.noteClosed`.
        fileprivate var stripes: UInt16 = 0
        fileprivate var doubleChecks = DoubleCheckDetector()
        /// The last read that a `WaitBudget` has kept from waiting, and when its wait would have ended.
        fileprivate var skipped: (hash: UInt64, until: Instant)?
    }

    /// What the router has to do.
    enum Action {
        case interrupt(id: UInt64, hasClientLeft: Bool)
        case endRefill(AwaitedRefill)
    }

    /// Refills nest when cached fragments contain others. The readers of the ones beyond this time out if the client closes.
    private static let awaitedMax = 8
    /// If `Record.held` has this many refills, further ones close their misses at once.
    private static let heldMax = 1024
    /// A write that may have waited this long in its socket has no bound if a miss has expired meanwhile.
    private static let longStallMilliseconds: UInt64 = 1000

    private let misses: OpenMisses
    private let rules: ReplicationRules
    private(set) var isOn = false
    private var allowsWaits = false
    private var windowMilliseconds: UInt64 = 0
    private var prefixes = KeyPrefixes([])
    /// One budget for each prefix, in the order of `prefixes`.
    private var budgets: [WaitBudget] = []
    private var waitMilliseconds: UInt64 = 0
    private var hasHadRoutes = false
    private var lastConnection: UInt64
    /// When `prepare` was last called, for the results that come in the same call.
    private var preparedAt = Instant(nanoseconds: 0)
    private var actions: [Action] = []

    init(worker: UInt16, misses: OpenMisses, topology: Topology, rules: ReplicationRules) {
        self.misses = misses
        self.rules = rules
        lastConnection = UInt64(worker) << 48
        follow(topology)
    }

    /// A gateway takes requests before it has the routes and the settings.
    ///
    /// - Returns: the prefixes, if the writes that have waited for this topology may follow misses of an earlier process.
    mutating func adopt(_ topology: Topology, now: Instant) -> KeyPrefixes? {
        // After a hot restart, a node has the settings from the start, and records its misses without routes too.
        let isStarting =
            !hasHadRoutes && misses.hasPredecessor
            && !(isOn && prefixes == KeyPrefixes(protectedBy: topology))
        if isStarting { misses.noteStart(now: now) }
        follow(topology)
        return isStarting && isOn && rules.doubtsAfterLostMisses ? prefixes : nil
    }

    private mutating func follow(_ topology: Topology) {
        let settings = topology.cacheAside
        hasHadRoutes = hasHadRoutes || topology.primaries.contains { $0 != .none }
        (isOn, windowMilliseconds) = (settings.isProtecting, settings.windowMilliseconds)
        allowsWaits = settings.waitMilliseconds > 0 && rules.readsAwaitRefills
        let old = exchange(&prefixes, with: KeyPrefixes(protectedBy: topology))
        if old.names != prefixes.names || waitMilliseconds != settings.waitMilliseconds {
            budgets = Array(repeating: WaitBudget(), count: prefixes.names.count)
        }
        waitMilliseconds = settings.waitMilliseconds
    }

    var isDue: Bool { !actions.isEmpty }

    func covers(_ key: UnsafeRawBufferPointer) -> Bool { isOn && prefixes.index(of: key) != nil }

    mutating func takeActions() -> [Action] { exchange(&actions, with: []) }

    // MARK: - Requests

    /// Gives a request its role. The prefix of a read's key matters only if it misses.
    ///
    /// - Parameters:
    ///   - isLastInput: nothing follows it in the client's input, except reads of its key and a binary no-op.
    ///   - isSuspect: see `AbandonmentWatch`.
    @inline(__always)
    mutating func prepare(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ storage: Storage,
        isLastInput: Bool,
        isSuspect: Bool,
        now: Instant
    ) {
        preparedAt = now
        let verb = entry.pointee.frame.verb
        if verb == .get || Self.opensMiss(verb, entry.pointee.frame.parameters.options) {
            // Django reads the key back after its `add`, and will not refill it again.
            let isReadBack = storage.pointee.refills.refusedHash.take() == entry.pointee.hash
            // If a multi-get waited, two clients could wait for each other.
            let isSingle = entry.pointee.details.isSingleRead
            if allowsWaits, isSingle, isLastInput || !rules.requestsEndWaits, !isReadBack,
                !entry.pointee.frame.parameters.options.contains(.omitsValue),
                !storage.pointee.state.isAdministrator
            {
                entry.pointee.frame.cacheAside = .mayWait
            }
        } else if entry.pointee.frame.mayBeRefill || (verb == .delete && !rules.deletesLeaveMissesOpen) {
            prepareWrite(entry, storage, isSuspect: isSuspect)
        }
    }

    /// A delete closes no miss, because a pool may have lent the reader's connection to the updater.
    @inline(never)
    private mutating func prepareWrite(
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ storage: Storage,
        isSuspect: Bool
    ) {
        guard covers(entry.pointee.frame.key, storage) else { return }
        let (hash, isStore) = (entry.pointee.hash, entry.pointee.frame.mayBeRefill)
        let (group, connection) = identify(hash, storage)
        // A client that gets no reply will not repeat the write.
        let closesNow = !entry.pointee.details.format.isPlaced || !rules.keepsMissesUntilAnswered || !isStore
        let sentAfter = storage.pointee.state.sentAfter
        let hasStalled = isSuspect && preparedAt.milliseconds(since: sentAfter) >= Self.longStallMilliseconds
        let (sentAt, doubts) = (hasStalled ? sentAfter.nanoseconds / 1_000_000 : .max, rules.doubtsAfterLostMisses)
        let (tenant, isSet) = (storage.pointee.state.tenant, entry.pointee.frame.verb == .set)
        let checksTaken = isStore && rules.checksTakenMisses
        let id =
            closesNow || !rules.recognizesRepeatedRefills
            ? nil : RecentRefills.id(group: group, value: entry.pointee.frame.value)
        var (isTaken, isRepeated) = (false, false)
        func classify(_ table: inout MissTable) -> (role: CacheAsideRole, match: MissTable.Match?) {
            var match = table.match(group, connection: connection, connectedAt: storage.pointee.refills.connectedAt)
            if match == nil, checksTaken, table.isTaken(group, from: connection) {
                isTaken = true
                if closesNow { table.close(group, connection: connection, bound: 0) }
                return (.refill, nil)
            }
            let earlier = id.map { table.refills[$0] } ?? .none
            let isInDoubt = doubts && table.isInDoubt(group, tenant: tenant)
            if case .found(let refill) = earlier, refill.connection != connection {
                isRepeated = true
                guard let open = match else {
                    let repeated = MissTable.Match(bound: refill.bound, oldestBound: refill.bound, isOwn: false)
                    return (isInDoubt ? .refillInDoubt : .refill, repeated)
                }
                match = table.match(repeating: refill, or: open, group, tenant: tenant)
            }
            // Another connection's miss proves nothing if this one's own may be gone, and was older.
            if match?.isOwn != true, doubts {
                if table.expiredAt > sentAt { return (.refill, nil) }
                if isInDoubt || earlier == .unknown || (match == nil && table.hasMarker(group)) {
                    return (.unmatched, match)
                }
            }
            guard let match else { return (.none, nil) }
            if closesNow { table.close(group, connection: connection, bound: match.bound, mayBeUpdate: isSet) }
            if isSet, !match.isOwn { return (.refillByAddress, match) }
            return (isInDoubt ? .refillInDoubt : .refill, match)
        }
        let (role, match) = misses.withTable(of: group, windowMilliseconds: windowMilliseconds, now: preparedAt) {
            let (role, match) = classify(&$0)
            // A repetition does not renew the entry, or a value that is refilled often would keep its oldest bound for ever.
            if let id, !isRepeated, role != .none, role != .unmatched {
                let oldest = match?.oldestBound ?? 0
                $0.note(RecentRefills.Refill(connection: connection, bound: oldest), id: id, group: group)
            }
            return (role, match)
        }
        guard isStore, role != .none else { return }
        entry.pointee.frame.cacheAside = role
        (entry.pointee.frame.bound, entry.pointee.frame.oldestBound) = (match?.bound ?? 0, match?.oldestBound ?? 0)
        // Either this `set` or the one that took its miss is an update. As a delete, it is right in both cases.
        if isTaken, isSet { entry.pointee.frame.exptime = -1 }
        if let bound = storage.pointee.refills.doubleChecks.noteRefill(hash, isOwnSet: isSet && match?.isOwn == true),
            rules.recognizesDoubleChecks, !isRepeated
        {
            entry.pointee.frame.oldestBound = bound
        }
        if let skipped = storage.pointee.refills.skipped, skipped.hash == hash {
            storage.pointee.refills.skipped = nil
            if preparedAt < skipped.until, let prefix = prefixes.index(of: entry.pointee.frame.key) {
                budgets[prefix].earn()
            }
        }
        if let index = storage.pointee.refills.awaited.lastIndex(where: { $0.hash == hash }) {
            storage.pointee.refills.awaited.remove(at: index)
        }
    }

    // MARK: - Results

    /// A request has ended in the call that has prepared it.
    @inline(never)
    mutating func noteResult(_ head: ReplyHead, of entry: UnsafeMutablePointer<BatchKey>, _ storage: Storage) {
        let frame = entry.pointee.frame
        if frame.cacheAside.isWrite {
            guard entry.pointee.details.format.isPlaced else { return }
            let refill = Refill(
                hash: entry.pointee.hash,
                bound: frame.bound,
                role: frame.cacheAside,
                place: storage.pointee.replies.nextPlace
            )
            end(refill, head.status, storage, preparedAt)
        } else if head.status != .hit, opensMiss(entry.pointee.details.format, frame.key, storage) {
            open(entry.pointee.hash, head.missBound, storage, preparedAt)
        }
    }

    /// A pending request has ended.
    @inline(__always)
    mutating func noteResult(
        _ head: ReplyHead,
        of request: Pending,
        _ session: ClientSession,
        _ abandonment: AbandonmentWatch,
        _ now: Instant
    ) {
        if request.pointee.cacheAside.isAfterWait { noteWait(of: request, isHit: head.status == .hit, now) }
        if head.status == .hit, now.milliseconds(since: request.pointee.since) < AbandonedWrite.overdueMilliseconds {
            return
        }
        let (role, storage) = (request.pointee.cacheAside, session.storage)
        if role.isWrite {
            guard let place = request.pointee.tag.place, !abandonment.hasClientGivenUp(on: request, session, now) else {
                return
            }
            end(
                Refill(hash: KeyHash.hash(request.pointee.key), bound: request.pointee.bound, role: role, place: place),
                head.status,
                storage,
                now
            )
        } else if opensMiss(request.pointee.tag.format, request.pointee.key, storage), head.status != .denied,
            // Applications take a read that has timed out for a miss.
            head.status != .hit || abandonment.hasClientGivenUp(on: request, session, now)
        {
            let arrivalBound = rules.waitersKeepBounds ? request.pointee.arrivalBound : 0
            open(KeyHash.hash(request.pointee.key), head.missBound, arrivalBound: arrivalBound, storage, now)
            if session.isGone { endRefills(of: storage) }
        }
    }

    /// The reply to that request has become output, and with it those that were ready behind it.
    @inline(__always)
    mutating func noteReplies(
        after request: Pending,
        _ session: ClientSession,
        _ abandonment: AbandonmentWatch,
        _ now: Instant
    ) {
        let storage = session.storage
        guard !storage.pointee.refills.held.isEmpty else { return }
        let hasGivenUp = session.isGone || abandonment.hasClientGivenUp(on: request, session, now)
        for refill in exchange(&storage.pointee.refills.held, with: []) where !hasGivenUp {
            close(refill, storage, now)
        }
    }

    /// `mg` with `N` or `R` selects a winner instead, which refills the key.
    @inline(__always)
    private static func opensMiss(_ verb: RequestFrame.Verb?, _ options: OperationParameters.Options) -> Bool {
        verb == .get || verb == .getAndTouch || (verb == .metaGet && options.isDisjoint(with: [.creates, .recaches]))
    }

    private func opensMiss(_ format: ReplyFormat, _ key: UnsafeRawBufferPointer, _ storage: Storage) -> Bool {
        Self.opensMiss(format.command.verb, format.options) && covers(key, storage)
            && storage.pointee.state.rights.contains(.read)
    }

    private mutating func open(
        _ hash: UInt64,
        _ bound: MissBound,
        arrivalBound: UInt64 = 0,
        _ storage: Storage,
        _ now: Instant
    ) {
        let (group, connection) = identify(hash, storage)
        let tenant = storage.pointee.state.tenant
        storage.pointee.refills.stripes |= UInt16(1) << OpenMisses.stripe(of: group)
        storage.pointee.refills.doubleChecks.noteMiss(hash, bound: bound.value)
        misses.withTable(of: group, windowMilliseconds: windowMilliseconds, now: now) {
            $0.open(
                group,
                connection: connection,
                tenant: tenant,
                bound: bound.value,
                slack: bound.slack,
                arrivalBound: arrivalBound
            )
        }
        guard bound.isRefillAwaited else { return }
        // An earlier read of the key that waits would keep this miss from its client.
        if storage.pointee.refills.lastReads?.hash == hash { endWait(of: storage, hasClientLeft: false) }
        if storage.pointee.refills.awaited.count == Self.awaitedMax { storage.pointee.refills.awaited.removeFirst() }
        let refill = AwaitedRefill(hash: hash, bound: bound.value, tenant: tenant)
        storage.pointee.refills.awaited.append(refill)
    }

    /// The miss stays open after an error, or if the client gets no reply: a library may repeat the write on a new connection.
    private mutating func end(
        _ refill: Refill,
        _ status: ReplyStatus,
        _ storage: Storage,
        _ now: Instant
    ) {
        if status == .notStored { storage.pointee.refills.refusedHash = refill.hash }
        guard status == .stored || status == .notStored, refill.role != .unmatched, rules.keepsMissesUntilAnswered
        else {
            return
        }
        close(refill, storage, now)
    }

    private mutating func close(_ refill: Refill, _ storage: Storage, _ now: Instant) {
        if !storage.pointee.replies.hasReached(refill.place), storage.pointee.refills.held.count < Self.heldMax {
            return storage.pointee.refills.held.append(refill)
        }
        let (group, connection) = identify(refill.hash, storage)
        misses.withTable(of: group, windowMilliseconds: windowMilliseconds, now: now) {
            $0.close(group, connection: connection, bound: refill.bound, mayBeUpdate: refill.role == .refillByAddress)
        }
    }

    private func covers(_ key: UnsafeRawBufferPointer, _ storage: Storage) -> Bool {
        !storage.pointee.state.isAdministrator && prefixes.index(of: key) != nil
    }

    private mutating func identify(_ hash: UInt64, _ storage: Storage) -> (group: UInt64, connection: UInt32) {
        while storage.pointee.refills.connection == 0
            || storage.pointee.refills.connection == MissTable.closedConnection
        {
            lastConnection += 1
            storage.pointee.refills.connection = UInt32(truncatingIfNeeded: KeyHash.mix(lastConnection))
        }
        let group = MissTable.group(hash: hash, client: storage.pointee.refills.address)
        return (group, storage.pointee.refills.connection)
    }

    // MARK: - Waits

    /// A read that may wait has left the call stack.
    @inline(__always)
    func noteSuspended(_ hash: UInt64, at place: UInt64?, _ storage: Storage) {
        guard let place, storage.pointee.refills.lastReads?.hash != hash else { return }
        storage.pointee.refills.lastReads = (hash, place)
    }

    /// Whether a read may wait for another client's refill. With an open miss of the key, a connection could wait for itself.
    mutating func beginWait(
        for key: UnsafeRawBufferPointer,
        id: UInt64,
        at place: UInt64?,
        _ storage: Storage,
        _ now: Instant
    ) -> Bool {
        guard let place, let first = storage.pointee.refills.lastReads?.place, first <= place else { return false }
        let (group, connection) = identify(KeyHash.hash(key), storage)
        let match = misses.withTable(of: group, windowMilliseconds: windowMilliseconds, now: now) {
            $0.match(group, connection: connection)
        }
        guard match?.isOwn != true || !rules.ownMissesSkipWaits else { return false }
        if rules.budgetsWaits, let prefix = prefixes.index(of: key), !budgets[prefix].allowsWait(now) {
            storage.pointee.refills.skipped = (KeyHash.hash(key), now.advanced(byMilliseconds: waitMilliseconds))
            misses.withTable(of: group, windowMilliseconds: windowMilliseconds, now: now) { $0.countSkippedWait() }
            return false
        }
        storage.pointee.refills.waitingID = id
        return true
    }

    @inline(never)
    private mutating func noteWait(of request: Pending, isHit: Bool, _ now: Instant) {
        guard let prefix = prefixes.index(of: request.pointee.key) else { return }
        if isHit {
            budgets[prefix].earn()
        } else if request.pointee.cacheAside == .hasTimedOut {
            budgets[prefix].noteTimeout(now)
        }
    }

    /// Whether all the input from that offset on is one binary no-op, which only asks for the replies before it.
    static func isNoop(_ input: UnsafeRawBufferPointer, from offset: Int = 0) -> Bool {
        input.count &- offset == BinaryHeader.byteCount && input[offset] == BinaryHeader.requestMagic
            && input[offset &+ 1] == BinaryOpcode.noop.rawValue
    }

    /// Input has come that is in no batch. Replies keep their order, and it may be the refill that the connection waits for.
    @inline(__always)
    mutating func noteInput(_ input: UnsafeRawBufferPointer, from offset: Int, of storage: Storage) {
        if offset < input.count, storage.pointee.refills.lastReads != nil, rules.requestsEndWaits,
            !Self.isNoop(input, from: offset)
        {
            endWait(of: storage, hasClientLeft: false)
        }
    }

    /// Ends the connection's wait, unless the batch only has more reads of its key, which need the same refill.
    ///
    /// - Returns: the index of the first of the single reads of one key with which the input ends; `count` if there is none.
    mutating func noteBatch(
        _ keys: UnsafeMutablePointer<BatchKey>,
        count: Int,
        inputBytes: Int,
        of storage: Storage
    ) -> Int {
        let hash = keys[count &- 1].hash
        var first = count
        if keys[count &- 1].details.end == inputBytes {
            while first > 0, keys[first &- 1].hash == hash, keys[first &- 1].isPlainRead,
                keys[first &- 1].details.isSingleRead
            {
                first &-= 1
            }
        }
        if let awaited = storage.pointee.refills.lastReads?.hash, first > 0 || awaited != hash, rules.requestsEndWaits {
            endWait(of: storage, hasClientLeft: false)
        }
        return first
    }

    mutating func endWait(of storage: Storage, hasClientLeft: Bool) {
        storage.pointee.refills.lastReads = nil
        guard let id = storage.pointee.refills.waitingID.take() else { return }
        actions.append(.interrupt(id: id, hasClientLeft: hasClientLeft))
    }

    /// The client has closed. Its misses stay open, since a refill may come through another connection.
    mutating func endRefills(of storage: Storage) {
        let stripes = exchange(&storage.pointee.refills.stripes, with: 0)
        misses.noteClosed(storage.pointee.refills.connection, stripes: stripes)
        let awaited = exchange(&storage.pointee.refills.awaited, with: [])
        if rules.closesEndRefills { actions += awaited.map(Action.endRefill) }
    }
}

extension KeyDetails {
    /// A binary multi-get is a series of quiet reads and a no-op. libmemcached sends a single get in the same way.
    fileprivate var isSingleRead: Bool {
        format.quiet ? format.style.language == .binary && start == 0 : isFirst && format.isLast
    }
}

extension AbandonmentWatch {
    fileprivate func hasClientGivenUp(
        on request: RefillMatcher.Pending,
        _ session: ClientSession,
        _ now: Instant
    ) -> Bool {
        isAbandoned(since: request.pointee.waitsSince, isQuiet: false, session, now: now)
    }
}
