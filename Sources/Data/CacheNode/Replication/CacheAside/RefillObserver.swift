import ClusterCore
import PeerProtocol

/// A shard's part in `cache-aside.observe`: it pairs misses with their refills, and counts what protection would change.
///
/// The primary sees all misses and writes of a key, each with its client's connection. The observer is told of a request
/// after it was decided and returns nothing, so it cannot change a reply.
struct RefillObserver: ~Copyable {
    struct Flush {
        /// The flush came after the misses with lower numbers.
        var end = 0
        /// Nil for all tenants.
        var tenant: UInt32?
    }

    /// A node's misses take a 64th of its memory, at most this. That is 131,072 misses.
    private static let missBytesMax = 4 << 20

    private var settings = CacheAsideSettings()
    private var prefixes = KeyPrefixes([])
    private var misses: ObservedMisses
    private var refreshes = EarlyRefreshes()
    private let firstSlice: Int
    private var lastFlushes: SliceColumn<Flush>
    /// Its moments are the numbers of the next misses.
    private var prefixFlushes = FlushTimes()
    /// The counts of each prefix, in the order of `prefixes`.
    private var counts: [ObservedCounts] = []

    /// - Parameter memoryBytes: the whole node's memory.
    init(slices: Range<Int>, memoryBytes: Int) {
        misses = ObservedMisses(bytesMax: min(Self.missBytesMax, memoryBytes / 64) / (Slice.count / slices.count))
        firstSlice = slices.lowerBound
        lastFlushes = SliceColumn(repeating: Flush(), count: slices.count)
    }

    /// The counts by prefix.
    var statistics: [String: ObservedCounts] { Dictionary(zip(prefixes.names, counts)) { first, _ in first } }

    func covers(_ key: UnsafeRawBufferPointer) -> Bool { prefixes.index(of: key) != nil }

    mutating func adopt(_ settings: CacheAsideSettings, sessions: SessionPrefixes) {
        guard exchange(&self.settings, with: settings) != settings || prefixes.sessions != sessions else { return }
        let before = statistics
        prefixes = KeyPrefixes(observedBy: settings, sessions: sessions)
        counts = prefixes.names.map { before[$0] ?? ObservedCounts() }
        misses.removeAll()
    }

    mutating func expire(now: Instant) {
        while let miss = misses.oldest,
            miss.state == .closed || miss.at.advanced(byMilliseconds: settings.windowMilliseconds) <= now
        {
            if miss.state == .open { counts[Int(miss.prefix)].unrefilledMisses += 1 }
            misses.removeOldest()
        }
    }

    @inline(never)
    mutating func noteMiss(_ frame: RequestFrame, hash: UInt64, now: Instant) {
        guard frame.verb != .inspect, let prefix = prefixes.index(of: frame.key) else { return }
        counts[prefix].misses += 1
        if misses.isFull, let oldest = misses.oldest {
            if oldest.state == .open { counts[Int(oldest.prefix)].droppedMisses += 1 }
            misses.removeOldest()
        }
        misses.append(hash, connection: frame.writer, prefix: UInt8(prefix), at: now)
    }

    /// - Parameters:
    ///   - isExpired: its expiry is in the past, which makes it a delete.
    ///   - isApplied: it has changed the store.
    @inline(never)
    mutating func noteWrite(_ frame: RequestFrame, hash: UInt64, isExpired: Bool, isApplied: Bool, now: Instant) {
        guard isExpired || (frame.isNonIdempotent && frame.verb != .touch), let prefix = prefixes.index(of: frame.key)
        else {
            return
        }
        if frame.mayBeRefill, !isExpired, let number = match(hash, connection: frame.writer) {
            return noteRefill(of: number, frame, isStored: isApplied, now: now)
        }
        switch isExpired ? .delete : frame.verb {
        case .delete, .discard: counts[prefix].deletes += 1
        case .add: counts[prefix].adds += 1
        case .increment, .decrement: counts[prefix].increments += 1
        default: counts[prefix].updates += 1
        }
        if frame.verb == .set, !isExpired,
            refreshes.noteSet(frame, hash: hash, windowMilliseconds: settings.windowMilliseconds, now: now)
        {
            counts[prefix].earlyRefreshes += 1
        }
        misses.forEach(of: hash) { _, miss in
            if miss.invalidations < .max { miss.invalidations += 1 }
        }
    }

    mutating func noteFlush(of slice: Int, tenant: UInt32?) {
        lastFlushes[LocalSlice(slice, first: firstSlice)] = Flush(end: misses.end, tenant: tenant)
    }

    mutating func noteFlush(_ filter: FlushFilter) { prefixFlushes.note(filter, at: UInt64(misses.end)) }

    /// The number of the miss that a write refills: the newest one of the most likely kind.
    private func match(_ hash: UInt64, connection: UInt32) -> Int? {
        var best: (number: Int?, rank: Int) = (nil, 0)
        misses.forEach(of: hash) { number, miss in
            let rank =
                switch miss.state {
                case .open: miss.connection == connection ? 4 : 3
                case .repeated: 2
                case .claimed: miss.connection == connection ? 1 : 0
                case .closed: 0
                }
            if rank > best.rank { best = (number, rank) }
        }
        return best.number
    }

    private mutating func noteRefill(of number: Int, _ frame: RequestFrame, isStored: Bool, now: Instant) {
        let refilled = misses[number].pointee
        let (prefix, flush) = (
            Int(refilled.prefix), lastFlushes[LocalSlice(Slice.index(of: refilled.hash), first: firstSlice)]
        )
        let isFlushed =
            (number < flush.end && (flush.tenant == nil || flush.tenant == StoredKey.tenant(of: frame.key)))
            || prefixFlushes.contains(frame.key, since: UInt64(number + 1))
        let isOutdated = refilled.invalidations > 0 || isFlushed || refilled.state == .claimed
        if refilled.state == .claimed {
            // The key has had more writes than misses, so the write that was counted as this refill was an update.
            counts[prefix].updates += 1
        } else {
            counts[prefix].refillTimes.record(nanoseconds: now.nanoseconds(since: min(refilled.at, now)))
        }
        if isOutdated, isStored { counts[prefix].staleSets += 1 }
        if refilled.invalidations > 1 { counts[prefix].busyRefills += 1 }
        if !isOutdated, refilled.isRefilledByOther { counts[prefix].duplicateQueries += 1 }
        misses.forEach(of: refilled.hash) { other, miss in
            let isOwn = miss.connection == frame.writer
            if other == number {
                miss.state = isOwn || isOutdated ? .closed : .claimed
            } else if isOwn {
                miss.state = miss.state == .claimed ? .closed : .repeated
            }
            if !isOutdated { miss.isRefilledByOther = true }
        }
    }
}
