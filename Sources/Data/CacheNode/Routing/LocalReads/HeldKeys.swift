import CacheStore
import ClusterCore
import PeerProtocol

/// The keys that a worker reads locally, and those that it may ask for: a table of fixed size, with four ways.
struct HeldKeys: ~Copyable {
    /// What a node has granted, apart from the value.
    struct Grant {
        /// See `GrantFrame`.
        let endMilliseconds: UInt64
        var validator: UInt64
        var flags: UInt32
        /// If `isOwnWrite`, the true one may be later.
        var expiry: UInt32
        let peer: PeerNumber
        /// See `LinkLease.era`.
        let era: UInt32
        var metaFlags: MetaFlags
        var isMiss: Bool
        let coversWrites: Bool
        /// Whether the state is the result of this worker's write, and did not come from the node.
        var isOwnWrite = false
        /// Whether it is such a result, and has not been read locally.
        var isUnreadWrite = false
    }

    struct Entry {
        fileprivate(set) var hash: UInt64 = 0
        /// The CAS unique that the last reads have found; 0 for a miss.
        var unique: UInt64 = 0
        /// The earliest time for the next grant request.
        var askAt = Instant(nanoseconds: 0)
        var readAt = Instant(nanoseconds: 0)
        /// The grant requests up to this token may be older than a write of the key, so their answers are ignored.
        var outdatedToken: UInt64 = 0
        /// The attempt of a write whose result the grant is to cover. The grant is not used while this is not 0.
        var writeID: UInt64 = 0
        /// With a grant, the local reads that are not reported yet. Otherwise the reads that have found `unique`.
        var reads: UInt32 = 0
        /// The index of the `GrantBudget` of its prefix.
        fileprivate(set) var budget: UInt8 = 0
        /// Requests in a row that brought no grant.
        var refusals: UInt8 = 0
        /// Why a read asks for the key once it has no grant: `firstRead`, `stable` or `refetch`.
        var reason = GrantRequest.Reason.firstRead
        /// Whether it was asked for with a first read, and its grant has answered no read yet.
        var isUnused = false
        var grant: Grant?
        /// Whether it was asked for before any read, and none has come yet.
        private(set) var isFetchedAhead = false

        /// Notes a request for a grant.
        mutating func noteRequest(_ reason: GrantRequest.Reason, isAhead: Bool) {
            (isUnused, isFetchedAhead) = (reason == .firstRead, isAhead)
        }

        /// Notes a read, and returns whether it is the first of a key that was fetched ahead.
        mutating func endFetchAhead() -> Bool { exchange(&isFetchedAhead, with: false) }

        /// Ends the grant because the key changes.
        mutating func revoke(now: Instant) {
            (grant, writeID, reads, askAt, isUnused) = (nil, 0, 0, now, false)
            isFetchedAhead = false
        }

        /// Ends a grant that has run out without a change of the key.
        mutating func lapse(now: Instant, reads: UInt32) {
            revoke(now: now)
            (self.reads, reason) = (reads, .stable)
        }
    }

    /// Key prefixes share so many budgets, so that sessions do not spend the credit of other keys.
    static var budgetCount: Int { 64 }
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
    ///
    /// - Parameter token: that of the last grant request.
    func insert(
        _ key: UnsafeRawBufferPointer,
        hash: UInt64,
        token: UInt64,
        now: Instant
    ) -> UnsafeMutablePointer<Entry>? {
        let set = set(of: hash)
        var (victim, least) = (UnsafeMutablePointer<Entry>?.none, (UInt32.max, Instant.distantFuture))
        for way in 0..<Self.ways {
            let isIdle = set[way].hash == 0 || now.milliseconds(since: set[way].readAt) >= Self.idleMilliseconds
            guard isIdle || set[way].grant == nil || set[way].isUnused else { continue }
            let rank = (isIdle ? 0 : min(set[way].reads, 2), set[way].readAt)
            if rank < least { (victim, least) = (set + way, rank) }
        }
        let budget = UInt8(Int(MiniatureCache.prefix(of: key)) % Self.budgetCount)
        victim?.pointee = Entry(hash: hash, readAt: now, outdatedToken: token, budget: budget)
        return victim
    }
}
