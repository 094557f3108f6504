import ClusterCore

/// A share of all keys, chosen by hash. A smaller share is a subset of a larger one.
struct KeyShare: Hashable {
    private static let whole = 0x1p32
    private let threshold: UInt32

    /// - Parameter rate: from 0 to below 1.
    init(rate: Double) { threshold = UInt32(rate * Self.whole) }

    var rate: Double { Double(threshold) / Self.whole }

    /// It uses the low 32 bits. The multiplication leaves each of them unbiased, for the eviction policy's draws.
    @inline(__always)
    func contains(_ hash: UInt64) -> Bool { UInt32(truncatingIfNeeded: hash) &* 0x9e37_79b1 < threshold }
}

/// What a primary did with a sampled key.
struct KeyEvent {
    enum Kind: UInt8 {
        case hit
        case miss
        case stored
        case touched
        case removed
    }

    /// The key's hash, with 16 bits replaced by those of its tenant.
    let id: UInt64
    /// What the item takes in the store without compression.
    var bytes: UInt32 = 0
    /// Unix seconds, or 0. For a hit it is the expiry that a refill would have.
    var expiry: UInt32 = 0
    /// Misses for a miss; otherwise hits, which follow the write if there is one.
    var reads: UInt32
    let kind: Kind
    /// The key's number in the `ReservationMap`.
    let reservation: UInt8
    /// See `MiniatureCache.prefix`.
    var prefix: UInt16 = 0

    init(_ kind: Kind, id: UInt64, reservation: Int = 0) {
        self.reservation = UInt8(reservation)
        (self.kind, self.id, reads) = (kind, id, kind == .hit || kind == .miss ? 1 : 0)
    }

    static func id(hash: UInt64, tenant: UInt32) -> UInt64 { hash & ~(0xffff << 32) | UInt64(tenant & 0xffff) << 32 }
}

/// What the samplers of all shards have recorded since the last time.
struct KeySamples {
    struct Flush: Hashable {
        /// Nil for all items.
        var tenant: UInt32?
        /// Unix seconds of a delayed flush.
        var time: UInt32?
    }

    var events: [KeyEvent] = []
    var flushes: [Flush] = []
    /// Of all keys, sampled or not.
    var hits = 0
    var misses = 0
    /// Events that found no room.
    var dropped = 0
}

/// Records a shard's requests for sampled keys, so that `MissCurve` can simulate them without the shard's lock.
///
/// It samples nothing until the first `drain`. Repeated requests share one event, so a hot key costs little.
struct KeySampler: ~Copyable {
    /// Hits are counted in steps, because a write for each would move a cache line between the workers.
    static let hitStep: UInt8 = 32
    private static let latestCount = 256

    private(set) var share = KeyShare(rate: 0)
    private var events = UnsafeMutableBufferPointer<KeyEvent>(start: nil, count: 0)
    private var count = 0
    /// By some bits of the id, the position of the latest event. An entry may be outdated.
    private let latest = UnsafeMutablePointer<UInt16>.allocate(capacity: latestCount)
    private var flushes: [KeySamples.Flush] = []
    private var hits = 0
    private var misses = 0
    private var dropped = 0

    init() { latest.initialize(repeating: 0, count: Self.latestCount) }

    deinit {
        events.deallocate()
        latest.deallocate()
    }

    @inline(__always)
    mutating func countHitStep() { hits &+= Int(Self.hitStep) }

    @inline(__always)
    mutating func countMiss() { misses &+= 1 }

    /// Counts reads that a gateway has answered by itself.
    mutating func countReads(_ count: Int, isHit: Bool) { if isHit { hits &+= count } else { misses &+= count } }

    /// Adds a read to the key's latest event, if that implies the same result.
    mutating func repeatRead(_ id: UInt64, isHit: Bool) -> Bool {
        guard let index = position(of: id) else { return false }
        let kind = events[index].kind
        guard kind != .removed, isHit == (kind != .miss) else { return false }
        events[index].reads &+= 1
        return true
    }

    mutating func record(_ event: KeyEvent) {
        if let index = position(of: event.id), events[index].kind == event.kind {
            (events[index].bytes, events[index].expiry) = (event.bytes, event.expiry)
            events[index].reads &+= event.reads
        } else if count < events.count {
            events.initializeElement(at: count, to: event)
            latest[Self.slot(event.id)] = UInt16(count)
            count += 1
        } else {
            dropped += 1
        }
    }

    /// The simulation applies flushes before the events, so earlier events of flushed keys are discarded.
    mutating func record(_ flush: KeySamples.Flush) {
        guard !events.isEmpty, flushes.last != flush else { return }
        flushes.removeAll { $0.tenant == flush.tenant && ($0.time != nil || flush.time == nil) }
        flushes.append(flush)
        guard flush.time == nil else { return }
        for index in 0..<count where flush.covers(events[index].id) {
            events[index] = KeyEvent(.removed, id: events[index].id, reservation: Int(events[index].reservation))
        }
    }

    /// - Parameter eventsMax: at most 65,536; only that of the first call counts.
    mutating func drain(into samples: inout KeySamples, next share: KeyShare, eventsMax: Int) {
        if events.isEmpty { events = .allocate(capacity: eventsMax) }
        samples.events += UnsafeBufferPointer(rebasing: events[..<count])
        for flush in flushes where !samples.flushes.contains(flush) { samples.flushes.append(flush) }
        samples.hits += hits
        samples.misses += misses
        samples.dropped += dropped
        (self.share, flushes, count, hits, misses, dropped) = (share, [], 0, 0, 0, 0)
    }

    private func position(of id: UInt64) -> Int? {
        let index = Int(latest[Self.slot(id)])
        return index < count && events[index].id == id ? index : nil
    }

    private static func slot(_ id: UInt64) -> Int { Int(truncatingIfNeeded: id) & (latestCount - 1) }
}

extension KeySamples.Flush {
    func covers(_ id: UInt64) -> Bool { tenant.map { KeyEvent.id(hash: id, tenant: $0) == id } ?? true }
}
