import ClusterCore

/// Answers for a primary: has this key been invalidated since that moment?
///
/// The store cannot tell, because a refill replaces the tombstone and may be evicted. So this is a fixed table from a key's
/// hash to its last invalidation. Each bucket is one cache line, and also keeps the latest moment that it has forgotten.
///
/// Moments are *stamps*: milliseconds of the monotonic clock followed by a count, so that no two are equal. If the clock
/// stops in a pause, invalidations seem more recent, which is safe.
struct Invalidations: ~Copyable {
    enum Answer {
        case no
        case yes
        /// The table does not reach back so far.
        case unknown
    }

    /// An event of a key that outdates no refill, but may shorten later values. The table keeps it like another key.
    enum Mark: UInt64 {
        /// A `set` was taken for a refill. It is recorded only with a hold-off.
        case refill = 1
        /// A `set` that was matched by address was taken for a refill. It is recorded also without a hold-off.
        case setByAddress
        /// A `set` that may have been an update has conflicted with another write. It starts a hold-off.
        case race

        fileprivate func applied(to hash: UInt64) -> UInt64 { KeyHash.mix(hash &+ rawValue) }
    }

    struct SliceRecord {
        /// Another node may have served the slice until then.
        var unknownUntil: UInt64 = 0
        var flushedAt: UInt64 = 0
        /// The store's flush version at the last comparison.
        var flushVersion: UInt64 = 0
    }

    private static let countBits: UInt64 = 12
    /// An entry is a stamp followed by this many bits of the key's hash.
    private static let tagBits: UInt64 = 12
    /// The first word is the latest stamp that was replaced, and the others are entries.
    private static let bucketWords = 8
    /// Beyond this many tenants, a tenant's flush counts for all of them.
    private static let flushedTenantsMax = 1024

    private let words: UnsafeMutablePointer<UInt64>
    private let bucketMask: Int
    private var slices: SliceColumn<SliceRecord>
    /// When each tenant last flushed any of the slices. It is never iterated.
    private var tenantFlushes: [UInt32: UInt64] = [:]
    private var lastStamp: UInt64 = 0
    /// The stamp of the latest entry. With it, most refills avoid the bucket's cache miss.
    private var latest: UInt64 = 0

    /// - Parameter bytesMax: rounded down to a power of two.
    init(slices: Int, bytesMax: Int) {
        let bucketBytes = Self.bucketWords * MemoryLayout<UInt64>.size
        let bucketCount = 1 << (Int.bitWidth - 1 - max(1, bytesMax / bucketBytes).leadingZeroBitCount)
        words = UnsafeMutableRawPointer.allocate(byteCount: bucketCount * bucketBytes, alignment: bucketBytes)
            .initializeMemory(as: UInt64.self, repeating: 0, count: bucketCount * Self.bucketWords)
        bucketMask = bucketCount - 1
        self.slices = SliceColumn(repeating: SliceRecord(), count: slices)
    }

    deinit { words.deallocate() }

    // MARK: - Stamps

    /// A stamp that is later than all before it.
    mutating func stamp(now: UInt64) -> UInt64 {
        lastStamp = max(lastStamp &+ 1, Self.firstStamp(at: now))
        return lastStamp
    }

    static func firstStamp(at milliseconds: UInt64) -> UInt64 { milliseconds &<< countBits }

    static func milliseconds(of stamp: UInt64) -> UInt64 { stamp &>> countBits }

    // MARK: - Changes

    mutating func note(_ hash: UInt64, now: UInt64) {
        latest = stamp(now: now)
        let (bucket, tag) = (bucket(of: hash), Self.tag(of: hash))
        var oldest = 1
        for index in 1..<Self.bucketWords {
            if Self.tag(in: bucket[index]) == tag {
                bucket[index] = latest &<< Self.tagBits | tag
                return
            }
            if bucket[index] < bucket[oldest] { oldest = index }
        }
        bucket[0] = bucket[oldest] &>> Self.tagBits
        bucket[oldest] = latest &<< Self.tagBits | tag
    }

    mutating func note(_ mark: Mark, _ hash: UInt64, now: UInt64) { note(mark.applied(to: hash), now: now) }

    mutating func noteFlush(_ local: LocalSlice, tenant: UInt32, now: UInt64) {
        let flushedAt = stamp(now: now)
        if tenantFlushes.count < Self.flushedTenantsMax || tenantFlushes[tenant] != nil {
            tenantFlushes[tenant] = flushedAt
        } else {
            slices[local].flushedAt = flushedAt
        }
    }

    /// All keys of the slice are invalidated.
    mutating func noteFlush(_ local: LocalSlice, flushVersion: UInt64, now: UInt64) {
        (slices[local].flushedAt, slices[local].flushVersion) = (stamp(now: now), flushVersion)
    }

    /// Notices a delayed flush, which takes effect without a request.
    mutating func compareFlush(_ local: LocalSlice, flushVersion: UInt64, now: UInt64) {
        if slices[local].flushVersion != flushVersion { noteFlush(local, flushVersion: flushVersion, now: now) }
    }

    /// Any key of the slice may have been invalidated until now.
    mutating func forget(_ local: LocalSlice, flushVersion: UInt64, now: UInt64) {
        (slices[local].unknownUntil, slices[local].flushVersion) = (stamp(now: now), flushVersion)
    }

    // MARK: - Queries

    /// Whether all of the slice's invalidations since then were made here.
    func isKnown(since stamp: UInt64, _ local: LocalSlice) -> Bool { stamp >= slices[local].unknownUntil }

    /// The same for a number that may not be a stamp of this table at all.
    func isFromService(_ stamp: UInt64, _ local: LocalSlice) -> Bool {
        stamp <= lastStamp && isKnown(since: stamp, local)
    }

    func isInvalidated(_ hash: UInt64, _ local: LocalSlice, tenant: UInt32 = 0, after stamp: UInt64) -> Answer {
        if lastFlush(local, tenant: tenant) > stamp { return .yes }
        guard latest > stamp else { return .no }
        let last = find(hash)
        return last.stamp <= stamp ? .no : last.isOfKey ? .yes : .unknown
    }

    /// A stamp after which this node has not invalidated the key; 0 if it never has.
    func lastInvalidation(_ hash: UInt64, _ local: LocalSlice, tenant: UInt32) -> UInt64 {
        max(lastFlush(local, tenant: tenant), latest == 0 ? 0 : find(hash).stamp)
    }

    /// The stamp of the slice's last `forget`; 0 if there was none.
    func takeover(_ local: LocalSlice) -> UInt64 { slices[local].unknownUntil }

    /// See `find`.
    func last(_ mark: Mark, _ hash: UInt64) -> (stamp: UInt64, isOfKey: Bool) { find(mark.applied(to: hash)) }

    func mayHave(_ mark: Mark, _ hash: UInt64, after stamp: UInt64) -> Bool {
        latest > stamp && last(mark, hash).stamp > stamp
    }

    private func lastFlush(_ local: LocalSlice, tenant: UInt32) -> UInt64 {
        max(slices[local].flushedAt, tenantFlushes.isEmpty ? 0 : tenantFlushes[tenant] ?? 0)
    }

    /// The key's entry, or else the latest one that its bucket has forgotten.
    private func find(_ hash: UInt64) -> (stamp: UInt64, isOfKey: Bool) {
        let (bucket, tag) = (bucket(of: hash), Self.tag(of: hash))
        for index in 1..<Self.bucketWords where Self.tag(in: bucket[index]) == tag {
            return (bucket[index] &>> Self.tagBits, true)
        }
        return (bucket[0], false)
    }

    private func bucket(of hash: UInt64) -> UnsafeMutablePointer<UInt64> {
        words + (Int(truncatingIfNeeded: hash) & bucketMask) &* Self.bucketWords
    }

    /// It comes from bits of the hash that choose neither the slice nor the bucket.
    private static func tag(of hash: UInt64) -> UInt64 { tag(in: hash &>> 32) }

    private static func tag(in entry: UInt64) -> UInt64 { entry & (1 &<< tagBits &- 1) }
}
