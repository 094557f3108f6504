import ClusterCore
import PeerProtocol

/// Chooses for a primary which reader of a missing key refills it, and wakes the others when that has ended.
///
/// The readers wait at their coordinators (`WaitTable`), so a note lists only whom to wake. The table is fixed, and a key
/// has one place in it. A lost note costs queries, never a stale value. Times are milliseconds of the monotonic clock.
struct RefillNotes: ~Copyable {
    /// What a reader is to do about its miss.
    enum Decision {
        /// The reader refills the key, and others will wait for that.
        case refill
        case wait
        /// The reader gets a plain miss, and nobody waits for its refill.
        case miss
    }

    private enum State {
        /// The next reader refills the key.
        case open
        /// A client has been refilling the key since that time. Its miss has that stamp.
        case refilling(stamp: UInt64, since: UInt64)
        /// Waiting has been in vain. Readers miss at once until the key is stored, or is no longer read.
        case futile(readAt: UInt64)
    }

    private struct Note {
        var hash: UInt64 = 0
        var state = State.open
        /// How many clients in a row have closed while readers waited for their refills.
        var closeCount: UInt8 = 0
        /// Whether `listeners` may have an entry.
        var hasListeners = false
        /// The key's tenant. A gateway may end only the refills of its own tenants.
        var tenant: UInt32 = 0
    }

    static let noteBytes = MemoryLayout<Note>.stride
    /// A script that opens a connection for each page and never stores the key would otherwise make its readers queue up.
    private static let closesMax: UInt8 = 3

    private let notes: UnsafeMutablePointer<Note>
    private let mask: Int
    /// By the key's hash: each worker and link that has waiting readers, and when the last of those gives up.
    private var listeners: [UInt64: (origins: [Origin], until: UInt64)] = [:]
    private let stopsFutileWaits: Bool

    /// - Parameter countMax: rounded down to a power of two.
    init(countMax: Int, rules: ReplicationRules) {
        let count = 1 << (Int.bitWidth - 1 - max(1, countMax).leadingZeroBitCount)
        notes = .allocate(capacity: count)
        notes.initialize(repeating: Note(), count: count)
        mask = count - 1
        stopsFutileWaits = rules.stopsFutileWaits
    }

    deinit { notes.deallocate() }

    /// Decides about a read that has missed and may wait.
    mutating func decide(
        _ hash: UInt64,
        tenant: UInt32,
        stamp: UInt64,
        origin: Origin,
        _ settings: borrowing CacheAsideSettings,
        now: UInt64
    ) -> Decision {
        let (note, wait) = (note(of: hash), settings.waitMilliseconds)
        guard take(note, for: hash, waitMilliseconds: wait, now: now) else { return .miss }
        switch note.pointee.state {
        case .futile(let readAt) where now < readAt &+ settings.windowMilliseconds:
            note.pointee.state = .futile(readAt: now)
            return .miss
        case .refilling(_, let since) where now < since &+ wait:
            listen(note, Origin(worker: origin.worker, link: origin.link, id: 0), until: now &+ ClockRates.atMost(wait))
            return .wait
        case .open, .refilling, .futile:
            (note.pointee.state, note.pointee.tenant) = (.refilling(stamp: stamp, since: now), tenant)
            return .refill
        }
    }

    /// A reader has waited in vain. Those that still wait go on, since the refill may only be slow.
    mutating func noteTimeout(_ hash: UInt64, now: UInt64) {
        let note = note(of: hash)
        if note.pointee.hash == hash, stopsFutileWaits { note.pointee.state = .futile(readAt: now) }
    }

    /// Records that the key gets a value, and wakes its readers.
    mutating func noteStored(_ hash: UInt64, _ turn: inout Turn) {
        let note = note(of: hash)
        guard note.pointee.hash == hash else { return }
        wake(note, &turn)
        note.pointee = Note()
    }

    /// A refill was stopped whose miss has that stamp. The awaited one is outdated too, unless it began later.
    mutating func noteStopped(_ hash: UInt64, stamp: UInt64, _ turn: inout Turn) {
        let note = note(of: hash)
        guard case .refilling(let awaited, _) = note.pointee.state, awaited <= stamp else { return }
        noteStored(hash, &turn)
    }

    /// Records that the client whose miss has that stamp has closed.
    mutating func noteClosed(_ hash: UInt64, tenant: UInt32, stamp: UInt64, _ turn: inout Turn) {
        let note = note(of: hash)
        guard note.pointee.hash == hash, note.pointee.tenant == tenant, case .refilling(stamp, _) = note.pointee.state
        else { return }
        if note.pointee.hasListeners { note.pointee.closeCount = min(note.pointee.closeCount + 1, Self.closesMax) }
        let isFutile = note.pointee.closeCount == Self.closesMax && stopsFutileWaits
        note.pointee.state = isFutile ? .futile(readAt: turn.context.monotonicMilliseconds) : .open
        wake(note, &turn)
    }

    /// Forgets the listeners whose readers have given up.
    mutating func expire(now: UInt64) {
        if !listeners.isEmpty { listeners = listeners.filter { $0.value.until > now } }
    }

    private func note(of hash: UInt64) -> UnsafeMutablePointer<Note> { notes + (Int(truncatingIfNeeded: hash) & mask) }

    /// Makes a note this key's, unless it is in use for another that has several readers.
    private func take(
        _ note: UnsafeMutablePointer<Note>,
        for hash: UInt64,
        waitMilliseconds: UInt64,
        now: UInt64
    ) -> Bool {
        if note.pointee.hash == hash { return true }
        switch note.pointee.state {
        case .refilling(_, let since) where note.pointee.hasListeners && now < since &+ waitMilliseconds: return false
        case .futile(let readAt) where now < readAt &+ waitMilliseconds: return false
        case .open, .refilling, .futile:
            // Listeners of the same key may be left from before it lost its place.
            note.pointee = Note(hash: hash, hasListeners: !listeners.isEmpty && listeners[hash] != nil)
            return true
        }
    }

    private mutating func listen(_ note: UnsafeMutablePointer<Note>, _ origin: Origin, until: UInt64) {
        var origins = listeners.removeValue(forKey: note.pointee.hash)?.origins ?? []
        if !origins.contains(origin) { origins.append(origin) }
        listeners[note.pointee.hash] = (origins, until)
        note.pointee.hasListeners = true
    }

    private mutating func wake(_ note: UnsafeMutablePointer<Note>, _ turn: inout Turn) {
        guard exchange(&note.pointee.hasListeners, with: false) else { return }
        let reply = Reply(PeerReply.refillEnded(hash: note.pointee.hash).head)
        for origin in listeners.removeValue(forKey: note.pointee.hash)?.origins ?? [] {
            turn.completions.append(Turn.Completion(origin: origin, reply: reply))
        }
    }
}
