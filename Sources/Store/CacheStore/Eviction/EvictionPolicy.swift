import ClusterCore

/// The decisions of eviction, for the `Cleaner` and the `MiniatureCache`: S3-FIFO with a size rule and an adaptive small pool.
///
/// Plain S3-FIFO gives unread items a tenth of the memory. That suits keys that are refilled after a miss, and loses
/// sessions, tokens and job results before their first read. So an `EvictionSample` finds out which evicted items clients
/// miss, and `PoolShares` gives the memory to their pool.
///
/// A replica sees the same events through access hints and shared evictions, so it arrives at the same shares. All sizes are
/// those without compression. `henge-eviction-bench` shows what a change of a rule does.
struct EvictionPolicy: Sendable {
    /// From this share on the small pool counts as enlarged.
    private static let enlargedShare = 0.33
    /// An item counts as tiny if the mean is more than this many times its size.
    private static let tinyFactor = 4

    private let promotionHits: UInt8
    /// False with a disk tier, where an item that leaves memory is not lost.
    private let protectsUnread: Bool
    private var shares = PoolShares()
    private var sample = EvictionSample()
    private var hasEvicted = false

    // `observe` sets the following properties.
    private var meanBytes = 1
    private var sharePerByte = 0.0

    init(promotionHits: UInt8 = 1, protectsUnread: Bool = true) {
        (self.promotionHits, self.protectsUnread) = (promotionHits, protectsUnread)
    }

    /// Takes note of what is in memory. `small` and `main` are the sizes of the pools, in any one unit.
    mutating func observe(itemCount: Int, itemBytes: Int, small: Int, main: Int) {
        shares.small = main == 0 ? 1 : Double(small) / Double(small + main)
        (meanBytes, sharePerByte) = (max(1, itemBytes / max(1, itemCount)), 1 / Double(max(1, itemBytes)))
        if hasEvicted { sample.fit(itemCount: itemCount, itemBytes: itemBytes) }
    }

    /// After a restart the small pool keeps the share that it has, until events change it.
    mutating func adoptObservedShare() { shares.adoptPresentShare() }

    // MARK: The pool to clean

    /// Whether the small pool has more than its least share. If not, the main pool is cleaned.
    var smallHasSurplus: Bool { shares.small > PoolShares.limits.lowerBound }

    /// Whether the main pool is cleaned although the small one has a surplus.
    ///
    /// The ages are those of the pools' oldest entries, in any one unit. They keep a burst of writes from turning the main
    /// pool over so fast that its items have no time to be read.
    func growsSmall(smallAge: UInt64, mainAge: UInt64) -> Bool {
        protectsUnread && shares.growsSmall(smallAge: Double(smallAge), mainAge: Double(mainAge))
    }

    // MARK: Items

    /// A random number on which all nodes agree.
    @inline(__always)
    static func draw(hash: UInt64, version: UInt64) -> UInt64 { KeyHash.mix(hash ^ version) }

    @inline(__always)
    func isRead(frequency: UInt8, isMain: Bool) -> Bool { frequency >= (isMain ? 1 : promotionHits) }

    @inline(__always)
    func isTiny(bytes: Int) -> Bool { protectsUnread && bytes &* Self.tinyFactor < meanBytes }

    /// Whether an item at the end of its pool moves on to the main pool. Otherwise it leaves.
    @inline(__always)
    func keeps(frequency: UInt8, isMain: Bool, bytes: Int) -> Bool {
        isRead(frequency: frequency, isMain: isMain) || (!isMain && isTiny(bytes: bytes))
    }

    /// Counts an item that is kept, and returns its new frequency.
    mutating func keep(frequency: UInt8, isMain: Bool, bytes: Int, draw: UInt64) -> UInt8 {
        if isMain { return aged(frequency, bytes: bytes, draw: draw) }
        // The item gets one more pass for each further `tinyFactor` by which it is smaller than the mean.
        let ratio = protectsUnread ? meanBytes / (bytes * Self.tinyFactor * Self.tinyFactor) : 0
        let passes: UInt8 = ratio >= Self.tinyFactor ? 2 : ratio >= 1 ? 1 : 0
        guard frequency > 0 else { return passes }
        shares.noteRead(size: Double(bytes) * sharePerByte)
        // In a short queue, repeated reads are mostly one burst. In a long one they mark a hot item.
        let isEnlarged = protectsUnread && shares.small >= Self.enlargedShare
        return max(passes, isEnlarged ? aged(frequency, bytes: bytes, draw: draw) : 0)
    }

    /// A pass costs an item its size over the mean, randomly rounded, and at least 1.
    func aged(_ frequency: UInt8, bytes: Int, draw: UInt64) -> UInt8 {
        let cost = bytes <= meanBytes ? 1 : (bytes + Int(draw % UInt64(meanBytes))) / meanBytes
        return UInt8(max(0, Int(frequency) - cost))
    }

    /// Whether an item whose key has a ghost enters the main pool.
    func admits(bytes: Int, draw: UInt64) -> Bool { bytes <= meanBytes || Int(draw % UInt64(bytes)) < meanBytes }

    // MARK: Events

    mutating func noteEviction(_ hash: UInt64, isMain: Bool, bytes: Int) {
        guard protectsUnread else { return }
        hasEvicted = true
        let size = min(1, Double(bytes) * sharePerByte)
        shares.noteEviction(isMain: isMain, size: size)
        sample.noteEviction(hash, isMain: isMain, share: size)
        while let loss = sample.nextLoss() { shares.noteLoss(loss, size: sample.keyShare) }
    }

    /// Counts the write of a key that has no item.
    @inline(__always)
    mutating func noteWrite(_ hash: UInt64) { sample.noteWrite(hash) }

    /// Counts a request for a key that has no item. Returns whether it was the first for a sampled eviction.
    ///
    /// - Parameter isLoss: no refill can bring the content back, as for a counter.
    @inline(__always)
    mutating func noteMiss(_ hash: UInt64, isLoss: Bool = false) -> Bool {
        guard sample.isSampled(hash), let miss = sample.noteMiss(hash, awaitsRefill: !isLoss) else { return false }
        shares.noteMiss(miss, size: sample.keyShare)
        if isLoss { shares.noteLoss(miss, size: sample.keyShare) }
        return true
    }
}
