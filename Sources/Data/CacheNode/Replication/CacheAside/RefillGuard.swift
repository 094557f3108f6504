import CacheStore
import ClusterCore
import PeerProtocol

// Cache-aside: a client misses, queries its database, and stores the result.
//
// If another client changes the database and deletes the key in between, that *refill* would store an old value. So the
// primary gives each miss a *bound*. The coordinator keeps it (`RefillMatcher`), and sends it with the client's next `set` or
// `add` of the key. The refill is *outdated* if the key was invalidated after the bound, or if that cannot be ruled out.
//
// These are the leases of Nishtala et al., "Scaling Memcache at Facebook", 2013, with the coordinator holding the token in
// the client's place.

/// A shard's part in cache-aside: it gives misses their bounds and judges refills.
struct RefillGuard: ~Copyable {
    /// The key of a request, and how its slice is served.
    struct Key {
        let hash: UInt64
        let bytes: UnsafeRawBufferPointer
        let local: LocalSlice
        /// A bound is a stamp plus this. It differs between nodes, generations and epochs, so that another primary's bound is
        /// no stamp of this one.
        let offset: UInt64
        /// The store's flush version, with a delayed flush counted in if it is due.
        let flushVersion: UInt64

        var tenant: UInt32 { StoredKey.tenant(of: bytes) }
    }

    /// The usual size of a node's invalidations, which is 9 s of 50,000 a second; see `HistorySize`.
    static let invalidationBytes = 4 << 20
    /// A node's notes take a 256th of its memory, at most this.
    private static let noteBytesMax = 1 << 20

    private var settings = CacheAsideSettings()
    private var prefixes = KeyPrefixes([])
    private var noWaitKeys = NoWaitKeys([])
    private var invalidations: Invalidations
    /// Its moments are stamps of `invalidations`.
    private var prefixFlushes = FlushTimes()
    private var notes: RefillNotes
    /// The counts of each prefix, in the order of `prefixes`.
    private var counts: [CacheAsideCounts] = []
    private let rules: ReplicationRules

    /// - Parameter memoryBytes: the whole node's memory.
    init(slices: Int, memoryBytes: Int, rules: ReplicationRules) {
        let shardCount = Slice.count / slices
        invalidations = Invalidations(
            slices: slices,
            bytesMax: HistorySize.bytes(usualBytes: Self.invalidationBytes, slices: slices, memoryBytes: memoryBytes)
        )
        let noteBytes = min(Self.noteBytesMax, memoryBytes / 256) / shardCount
        notes = RefillNotes(countMax: noteBytes / RefillNotes.noteBytes, rules: rules)
        self.rules = rules
    }

    /// The counts by prefix.
    var statistics: [String: CacheAsideCounts] { Dictionary(zip(prefixes.names, counts)) { first, _ in first } }

    /// Returns whether the covered keys have changed. `forget` must follow for all slices then.
    mutating func adopt(_ topology: Topology) -> Bool {
        let old = exchange(&settings, with: topology.cacheAside)
        noWaitKeys = NoWaitKeys(settings.noWaitPrefixes)
        guard
            old.prefixes != settings.prefixes || old.exceptions != settings.exceptions
                || old.tenants != settings.tenants
                || prefixes.sessions != topology.sessions
        else { return false }
        let before = statistics
        prefixes = KeyPrefixes(protectedBy: topology)
        counts = prefixes.names.map { before[$0] ?? CacheAsideCounts() }
        return true
    }

    /// See `Invalidations.forget`.
    mutating func forget(_ local: LocalSlice, flushVersion: UInt64, now: UInt64) {
        invalidations.forget(local, flushVersion: flushVersion, now: now)
    }

    /// - Parameter tenant: nil for all.
    mutating func noteFlush(_ local: LocalSlice, tenant: UInt32?, flushVersion: UInt64, now: UInt64) {
        guard rules.flushesOutdateRefills else { return }
        if let tenant { return invalidations.noteFlush(local, tenant: tenant, now: now) }
        invalidations.noteFlush(local, flushVersion: flushVersion, now: now)
    }

    mutating func noteFlush(_ filter: FlushFilter, now: UInt64) {
        if rules.prefixFlushesOutdateRefills { prefixFlushes.note(filter, at: invalidations.stamp(now: now)) }
    }

    mutating func expire(now: UInt64) {
        notes.expire(now: now)
        let reach = settings.windowMilliseconds + settings.holdOffMilliseconds + HoldOff.roundingMilliseconds
        prefixFlushes.forget(before: Self.stamp(reach, before: now))
    }

    // MARK: - Reads

    func covers(_ key: UnsafeRawBufferPointer) -> Bool { prefixes.index(of: key) != nil }

    /// The reply to a read that has found nothing; nil if the key has none of the prefixes.
    mutating func miss(_ key: Key, role: CacheAsideRole, origin: Origin, now: UInt64) -> ReplyHead? {
        guard let prefix = prefixes.index(of: key.bytes) else { return nil }
        counts[prefix].matches += 1
        compareFlush(key, now: now)
        let stamp = invalidations.stamp(now: now)
        if role == .hasTimedOut {
            counts[prefix].waitTimeouts += 1
            notes.noteTimeout(key.hash, now: now)
        }
        var decision = RefillNotes.Decision.miss
        if role == .mayWait || role == .hasWaited, !noWaitKeys.contains(key.bytes) {
            decision = notes.decide(key.hash, tenant: key.tenant, stamp: stamp, origin: origin, settings, now: now)
        }
        let bound = MissBound(
            stamp &+ key.offset,
            slack: stamp &- max(lastInvalidation(key), invalidations.takeover(key.local)),
            isRefillAwaited: decision == .refill
        )
        return (decision == .wait ? PeerReply.refilling(bound) : .miss(bound)).head
    }

    mutating func noteHitAfterWait(_ key: UnsafeRawBufferPointer) {
        if let prefix = prefixes.index(of: key) { counts[prefix].queriesSaved += 1 }
    }

    /// Handles an `endRefill`: the client that was to refill the key has closed.
    mutating func noteClosed(_ frame: RequestFrame, offset: UInt64, _ turn: inout Turn) {
        notes.noteClosed(frame.refillHash, tenant: StoredKey.tenant(of: frame.key), stamp: frame.bound &- offset, &turn)
    }

    // MARK: - Writes

    /// Records an operation that is about to be applied, and changes it if its value may be stale.
    ///
    /// - Parameter itemExpiry: the expiry time of the key's item, if the operation is a touch.
    /// - Returns: false if it must not be applied.
    mutating func admit(
        _ operation: inout Operation,
        _ frame: RequestFrame,
        _ key: Key,
        itemExpiry: UInt32,
        isClockAhead: Bool,
        _ turn: inout Turn
    ) -> Bool {
        guard let prefix = prefixes.index(of: key.bytes) else {
            // The coordinator has other settings for the moment.
            return !frame.cacheAside.isWrite || prefixes.sessions.matches(key.bytes) || Self.stop(&operation, rules)
        }
        let now = turn.context.monotonicMilliseconds
        counts[prefix].matches += 1
        compareFlush(key, now: now)
        // The hold-off is looked up before the write is recorded, so that no write shortens itself.
        let holdOff = lastHoldOff(key, now: now)
        // With an expiry in the past, it is a delete.
        if frame.cacheAside.isWrite, !operation.isExpired {
            guard admitRefill(&operation, frame, key, prefix: prefix, isClockAhead: isClockAhead, &turn) else {
                return Self.stop(&operation, rules)
            }
        } else {
            admitOther(&operation, frame, key, prefix: prefix, &turn)
        }
        guard let holdOff, !operation.isExpired else { return true }
        if operation.storesWholeValue {
            let limit = holdOff.expiry(isRefill: frame.cacheAside.isWrite && frame.bound != 0, turn.now)
            guard let limit else { return true }
            if operation.expire(by: limit) { counts[prefix].heldSets += 1 }
            // See `admitRefill`.
            if isClockAhead, !holdOff.isAssumed, frame.mayBeRefill { return Self.stop(&operation, rules) }
        } else if rules.holdOffsResistTouches, holdOff.mayHaveSet(expiry: itemExpiry, turn.now) {
            operation.expire(by: itemExpiry)
        }
        return true
    }

    private mutating func admitOther(
        _ operation: inout Operation,
        _ frame: RequestFrame,
        _ key: Key,
        prefix: Int,
        _ turn: inout Turn
    ) {
        let now = turn.context.monotonicMilliseconds
        // The coordinator has turned it into a delete, because an update has taken its miss.
        if frame.cacheAside == .refill, frame.bound == 0 { counts[prefix].staleSets += 1 }
        if frame.mayBeRefill, !operation.isExpired { shortenAfterRefill(&operation, key, prefix: prefix, turn.context) }
        if operation.isExpired || (frame.isNonIdempotent && frame.verb != .touch) {
            invalidations.note(key.hash, now: now)
        }
        if frame.verb == .set || frame.verb == .add || frame.parameters.options.contains(.creates) {
            notes.noteStored(key.hash, &turn)
        }
    }

    /// Returns false if the refill is outdated.
    private mutating func admitRefill(
        _ operation: inout Operation,
        _ frame: RequestFrame,
        _ key: Key,
        prefix: Int,
        isClockAhead: Bool,
        _ turn: inout Turn
    ) -> Bool {
        let now = turn.context.monotonicMilliseconds
        let isMatched = frame.cacheAside != .unmatched
        var answer = isMatched ? isInvalidated(key, since: frame.bound) : isInvalidatedInWindow(key, now: now)
        var isShortened = false
        if answer == .no, isMatched {
            let doubts = frame.cacheAside == .refillInDoubt && rules.shortensOverlappedRefills
            let recent = doubts ? isInvalidatedInWindow(key, now: now) : Invalidations.Answer.no
            let isRaced = detectRace(frame, key, now: now)
            isShortened = isRaced || recent != .no || mayBeSwapped(frame, key)
            // One second by this node's time would be more at a replica that takes over.
            if isShortened, isClockAhead { answer = .unknown }
        }
        let isAdmitted = answer == .no || !rules.dropsOutdatedRefills
        defer { if frame.verb == .set { markSet(frame, key, isAdmitted: isAdmitted, now: now) } }
        guard isAdmitted else {
            if answer == .yes, isMatched { counts[prefix].staleSets += 1 } else { counts[prefix].unverifiedSets += 1 }
            // This is no invalidation. If it were, overlapping refills would keep a hot key from ever being stored.
            if frame.bound != 0 { notes.noteStopped(key.hash, stamp: frame.bound &- key.offset, &turn) }
            return false
        }
        notes.noteStored(key.hash, &turn)
        if isMatched {
            counts[prefix].refills += 1
        } else {
            shortenAfterRefill(&operation, key, prefix: prefix, turn.context)
            if frame.bound == 0 { invalidations.note(key.hash, now: now) }
        }
        if isShortened {
            counts[prefix].shortenedRefills += 1
            operation.expire(by: turn.now.unixSeconds + 1)
        }
        return true
    }

    /// An outdated `set` deletes its key, because its client may really be an updater. An outdated `add` does nothing,
    /// because the item may be another client's lock.
    static func stop(_ operation: inout Operation, _ rules: ReplicationRules) -> Bool {
        operation.isExpired = true
        return operation.kind == .set && rules.outdatedSetsDelete
    }

    // MARK: - Updates by `set`

    /// Records a `set` that was taken for a refill, because it may have been an update.
    private mutating func markSet(_ frame: RequestFrame, _ key: Key, isAdmitted: Bool, now: UInt64) {
        if frame.cacheAside == .refillByAddress || (frame.cacheAside == .unmatched && frame.bound != 0) {
            invalidations.note(.setByAddress, key.hash, now: now)
        }
        guard hasHoldOff else { return }
        if frame.bound != 0 {
            invalidations.note(.refill, key.hash, now: now)
        } else if !isAdmitted {
            invalidations.note(.race, key.hash, now: now)
        }
    }

    /// Whether a `set` has come since the refill's miss, and one of the two may be an update.
    ///
    /// The concurrent refills of a pool look the same, and recur whenever a hot key expires. So a key has one race in a window.
    private mutating func detectRace(_ frame: RequestFrame, _ key: Key, now: UInt64) -> Bool {
        let missed = frame.bound &- key.offset
        let rival: Invalidations.Mark = hasHoldOff && frame.cacheAside == .refillByAddress ? .refill : .setByAddress
        guard rules.shortensRacedRefills, invalidations.mayHave(rival, key.hash, after: missed) else { return false }
        let last = invalidations.last(.race, key.hash)
        let since = Self.stamp(settings.windowMilliseconds + settings.holdOffMilliseconds, before: now)
        if last.isOfKey, last.stamp > since, rules.limitsRacesPerKey { return missed < last.stamp }
        invalidations.note(.race, key.hash, now: now)
        return true
    }

    /// If an update was taken for a refill, the real refill follows without a miss.
    private mutating func shortenAfterRefill(_ operation: inout Operation, _ key: Key, prefix: Int, _ context: Context)
    {
        guard hasHoldOff, rules.shortensSetsAfterRefills else { return }
        let since = Self.stamp(settings.holdOffMilliseconds, before: context.monotonicMilliseconds)
        if invalidations.mayHave(.refill, key.hash, after: since), operation.expire(by: context.now.unixSeconds + 1) {
            counts[prefix].heldSets += 1
        }
    }

    // MARK: - A key's past

    private var hasHoldOff: Bool { settings.holdOffMilliseconds > 0 && rules.holdsOff }

    /// The key's last hold-off, which may be over. Nil if the key has had none.
    private func lastHoldOff(_ key: Key, now: UInt64) -> HoldOff? {
        guard hasHoldOff else { return nil }
        let known = max(lastInvalidation(key), invalidations.last(.race, key.hash).stamp)
        let start = max(known, rules.holdsOffAfterTakeover ? invalidations.takeover(key.local) : 0)
        guard start > 0 else { return nil }
        return HoldOff(
            milliseconds: settings.holdOffMilliseconds,
            elapsedMilliseconds: now - min(now, Invalidations.milliseconds(of: start)),
            isAssumed: start > known
        )
    }

    private func lastInvalidation(_ key: Key) -> UInt64 {
        max(invalidations.lastInvalidation(key.hash, key.local, tenant: key.tenant), prefixFlushes.last(of: key.bytes))
    }

    private static func stamp(_ milliseconds: UInt64, before now: UInt64) -> UInt64 {
        Invalidations.firstStamp(at: now - min(now, milliseconds))
    }

    /// Whether the refill may belong to an older miss that is outdated: two threads of a pool can swap their connections.
    private func mayBeSwapped(_ frame: RequestFrame, _ key: Key) -> Bool {
        rules.shortensOverlappedRefills && frame.oldestBound != frame.bound
            && isInvalidated(key, since: frame.oldestBound) != .no
    }

    private func isInvalidated(_ key: Key, since bound: UInt64) -> Invalidations.Answer {
        guard bound != 0 else { return rules.refillsNeedBounds ? .unknown : .no }
        let stamp = bound &- key.offset
        guard invalidations.isFromService(stamp, key.local) else {
            return rules.refillsNeedSameService ? .unknown : .no
        }
        return isInvalidated(key, after: stamp)
    }

    private func isInvalidated(_ key: Key, after stamp: UInt64) -> Invalidations.Answer {
        if prefixFlushes.last(of: key.bytes) > stamp { return .yes }
        return invalidations.isInvalidated(key.hash, key.local, tenant: key.tenant, after: stamp)
    }

    private func isInvalidatedInWindow(_ key: Key, now: UInt64) -> Invalidations.Answer {
        let stamp = Self.stamp(settings.windowMilliseconds, before: now)
        let answer = isInvalidated(key, after: stamp)
        return answer == .no && !invalidations.isKnown(since: stamp, key.local) ? .unknown : answer
    }

    private mutating func compareFlush(_ key: Key, now: UInt64) {
        if rules.flushesOutdateRefills {
            invalidations.compareFlush(key.local, flushVersion: key.flushVersion, now: now)
        }
    }
}
