import ClusterCore

/// The keys that a worker reads locally, and those that it may ask for: a table of fixed size, with four ways.
struct HeldKeys: ~Copyable {
    /// What a node has granted, apart from the value.
    struct Grant {
        /// See `GrantFrame`.
        let endMilliseconds: UInt64
        let validator: UInt64
        let flags: UInt32
        let expiry: UInt32
        let peer: PeerNumber
        /// See `LinkLease.era`.
        let era: UInt32
        let metaFlags: MetaFlags
        let isMiss: Bool
    }

    struct Entry {
        fileprivate(set) var hash: UInt64 = 0
        /// The CAS unique that the last reads have found; 0 for a miss.
        var unique: UInt64 = 0
        /// The earliest time for the next grant request.
        var askAt = Instant(nanoseconds: 0)
        var readAt = Instant(nanoseconds: 0)
        /// With a grant, the local reads that are not reported yet. Otherwise the reads that have found `unique`.
        var reads: UInt32 = 0
        /// Requests in a row that brought no grant.
        var refusals: UInt8 = 0
        var grant: Grant?
    }

    private static var ways: Int { 4 }
    /// The table takes this fraction of the near cache's memory.
    private static var share: Int { 16 }
    /// An entry that was not read for this long yields to any other.
    private static var idleMilliseconds: UInt64 { 10_000 }

    private let entries: UnsafeMutablePointer<Entry>
    private let setCount: Int

    /// - Parameter nearBytes: the memory of the worker's near cache.
    init(nearBytes: Int) {
        setCount = max(1, nearBytes / Self.share / MemoryLayout<Entry>.stride / Self.ways)
        entries = .allocate(capacity: setCount * Self.ways)
        entries.initialize(repeating: Entry(), count: setCount * Self.ways)
    }

    deinit { entries.deallocate() }

    var bytes: Int { setCount * Self.ways * MemoryLayout<Entry>.stride }

    @inline(__always)
    private func set(of hash: UInt64) -> UnsafeMutablePointer<Entry> {
        entries + Int(truncatingIfNeeded: ((hash & 0xffff_ffff) &* UInt64(truncatingIfNeeded: setCount)) &>> 32)
            &* Self.ways
    }

    @inline(__always)
    func find(_ hash: UInt64) -> UnsafeMutablePointer<Entry>? {
        let set = set(of: hash)
        for way in 0..<Self.ways where set[way].hash == hash { return set + way }
        return nil
    }

    /// Displaces an idle entry, or else the oldest of those with the fewest reads. Nil if all four have grants in use.
    func insert(_ hash: UInt64, now: Instant) -> UnsafeMutablePointer<Entry>? {
        let set = set(of: hash)
        var (victim, least) = (UnsafeMutablePointer<Entry>?.none, (UInt32.max, Instant.distantFuture))
        for way in 0..<Self.ways {
            let isIdle = set[way].hash == 0 || now.milliseconds(since: set[way].readAt) >= Self.idleMilliseconds
            guard isIdle || set[way].grant == nil else { continue }
            let rank = (isIdle ? 0 : min(set[way].reads, 2), set[way].readAt)
            if rank < least { (victim, least) = (set + way, rank) }
        }
        victim?.pointee = Entry(hash: hash, readAt: now)
        return victim
    }
}
