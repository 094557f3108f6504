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
        let local: Int
        /// A bound is a stamp plus this. It differs between nodes, generations and epochs, so that another primary's bound is
        /// no stamp of this one.
        let offset: UInt64
        /// The store's, with a delayed flush counted in if it is due.
        let flushVersion: UInt64
    }

    /// A node's table of invalidations takes a 64th of its memory, at most this. That is 9 s of 50,000 a second.
    private static let invalidationBytesMax = 4 << 20
    /// The same for its notes, with a 256th.
    private static let noteBytesMax = 1 << 20

    private var settings = CacheAsideSettings()
    private var prefixes = KeyPrefixes([])
    private var invalidations: Invalidations
    private var notes: RefillNotes
    /// In the order of `prefixes`.
    private var counts: [CacheAsideCounts] = []
    private let rules: ReplicationRules

    /// - Parameter memoryBytes: the node's.
    init(slices: Int, memoryBytes: Int, rules: ReplicationRules) {
        let shardCount = Slice.count / slices
        invalidations = Invalidations(
            slices: slices,
            bytesMax: min(Self.invalidationBytesMax, memoryBytes / 64) / shardCount
        )
        let noteBytes = min(Self.noteBytesMax, memoryBytes / 256) / shardCount
        notes = RefillNotes(countMax: noteBytes / RefillNotes.noteBytes, rules: rules)
        self.rules = rules
    }

    /// By prefix.
    var statistics: [String: CacheAsideCounts] { Dictionary(zip(prefixes.names, counts)) { first, _ in first } }

    /// Returns whether the prefixes have changed. `forget` must follow for all slices then.
    mutating func adopt(_ settings: CacheAsideSettings) -> Bool {
        guard exchange(&self.settings, with: settings).prefixes != settings.prefixes else { return false }
        let before = statistics
        prefixes = KeyPrefixes(settings.prefixes)
        counts = prefixes.names.map { before[$0] ?? CacheAsideCounts() }
        return true
    }

    /// See `Invalidations.forget`.
    mutating func forget(_ local: Int, flushVersion: UInt64, now: UInt64) {
        invalidations.forget(local, flushVersion: flushVersion, now: now)
    }

    mutating func noteFlush(_ local: Int, flushVersion: UInt64, now: UInt64) {
        if rules.flushesOutdateRefills { invalidations.noteFlush(local, flushVersion: flushVersion, now: now) }
    }

    mutating func expire(now: UInt64) { notes.expire(now: now) }

    // MARK: - Reads

    /// The reply to a read that has found nothing; nil if the key has none of the prefixes.
    mutating func miss(_ key: Key, role: CacheAsideRole, origin: Origin, now: UInt64) -> ReplyHead? {
        guard let prefix = prefixes.index(of: key.bytes) else { return nil }
        compareFlush(key, now: now)
        let stamp = invalidations.stamp(now: now)
        if role == .hasTimedOut {
            counts[prefix].waitTimeouts += 1
            notes.noteTimeout(key.hash, now: now)
        }
        var decision = RefillNotes.Decision.miss
        if role == .mayWait || role == .hasWaited {
            let tenant = StoredKey.tenant(of: key.bytes)
            decision = notes.decide(key.hash, tenant: tenant, stamp: stamp, origin: origin, settings, now: now)
        }
        return ReplyHead(
            decision == .wait ? .refilling : .miss,
            bound: stamp &+ key.offset,
            slack: stamp &- invalidations.validSince(key.hash, key.local),
            isAwaited: decision == .refill
        )
    }

    mutating func noteHitAfterWait(_ key: UnsafeRawBufferPointer) {
        if let prefix = prefixes.index(of: key) { counts[prefix].queriesSaved += 1 }
    }

    /// Takes an `endRefill`.
    mutating func noteClosed(_ frame: RequestFrame, offset: UInt64, _ turn: inout Turn) {
        notes.noteClosed(frame.refillHash, tenant: StoredKey.tenant(of: frame.key), stamp: frame.bound &- offset, &turn)
    }

    // MARK: - Writes

    /// Records an operation that is about to be applied, and changes it if it is a refill that may be stale.
    ///
    /// - Returns: false if it must not be applied.
    mutating func admit(
        _ operation: inout Operation,
        _ frame: RequestFrame,
        _ key: Key,
        isClockAhead: Bool,
        _ turn: inout Turn
    ) -> Bool {
        guard let prefix = prefixes.index(of: key.bytes) else {
            // The coordinator has other settings for the moment.
            return !frame.cacheAside.isWrite || Self.stop(&operation, rules)
        }
        let now = turn.context.monotonicMilliseconds
        // With an expiry in the past, it is a delete.
        guard frame.cacheAside.isWrite, !operation.isExpired else {
            if operation.isExpired || (frame.isCarriedOutOnce && frame.verb != .touch) {
                invalidations.note(key.hash, now: now)
            }
            if frame.verb == .set || frame.verb == .add || frame.parameters.options.contains(.creates) {
                notes.noteStored(key.hash, &turn)
            }
            return true
        }
        compareFlush(key, now: now)
        let isMatched = frame.cacheAside != .unmatched
        var answer = isMatched ? isInvalidated(key, since: frame.bound) : isInvalidatedInWindow(key, now: now)
        // One second by this node's time would be more at a replica that takes over.
        if answer == .no, isClockAhead, isMatched, mayBeSwapped(frame, key, now: now) { answer = .unknown }
        guard answer == .no || !rules.dropsOutdatedRefills else {
            if answer == .yes, isMatched { counts[prefix].staleSets += 1 } else { counts[prefix].unverifiedSets += 1 }
            // This is no invalidation. If it were, overlapping refills would keep a hot key from ever being stored.
            if frame.bound != 0 { notes.noteStopped(key.hash, stamp: frame.bound &- key.offset, &turn) }
            return Self.stop(&operation, rules)
        }
        notes.noteStored(key.hash, &turn)
        if isMatched {
            counts[prefix].refills += 1
            if mayBeSwapped(frame, key, now: now) {
                counts[prefix].shortenedRefills += 1
                let expiry = turn.now.unixSeconds + 1
                operation.expiry = operation.expiry == 0 ? expiry : min(operation.expiry, expiry)
            }
        } else if frame.bound == 0 {
            invalidations.note(key.hash, now: now)
        }
        return true
    }

    /// An outdated `set` deletes its key, because its client may really be an updater. An outdated `add` does nothing,
    /// because the item may be another client's lock.
    static func stop(_ operation: inout Operation, _ rules: ReplicationRules) -> Bool {
        operation.isExpired = true
        return operation.kind == .set && rules.outdatedSetsDelete
    }

    /// Whether the refill may belong to an older miss that is outdated: two threads of a pool can swap their connections.
    private func mayBeSwapped(_ frame: RequestFrame, _ key: Key, now: UInt64) -> Bool {
        guard rules.shortensOverlappedRefills else { return false }
        if frame.oldestBound != frame.bound, isInvalidated(key, since: frame.oldestBound) != .no { return true }
        return frame.cacheAside == .refillInDoubt && isInvalidatedInWindow(key, now: now) != .no
    }

    private func isInvalidated(_ key: Key, since bound: UInt64) -> Invalidations.Answer {
        guard bound != 0 else { return rules.refillsNeedBounds ? .unknown : .no }
        let stamp = bound &- key.offset
        guard invalidations.isFromService(stamp, key.local) else {
            return rules.refillsNeedSameService ? .unknown : .no
        }
        return invalidations.isInvalidated(key.hash, key.local, after: stamp)
    }

    private func isInvalidatedInWindow(_ key: Key, now: UInt64) -> Invalidations.Answer {
        let stamp = Invalidations.firstStamp(at: now - min(now, settings.windowMilliseconds))
        guard invalidations.isKnown(since: stamp, key.local) else { return .unknown }
        return invalidations.isInvalidated(key.hash, key.local, after: stamp)
    }

    private mutating func compareFlush(_ key: Key, now: UInt64) {
        if rules.flushesOutdateRefills {
            invalidations.compareFlush(key.local, flushVersion: key.flushVersion, now: now)
        }
    }
}
