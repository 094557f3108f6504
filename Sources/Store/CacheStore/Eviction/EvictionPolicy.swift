import ClusterCore

/// The decisions of eviction, for the `Cleaner` and the `MiniatureCache`: S3-FIFO with a size rule and an adaptive small pool.
///
/// Plain S3-FIFO gives unread items a tenth of the memory. That suits keys that are refilled after a miss, and loses
/// sessions, tokens and job results before their first read. So the small pool grows on two kinds of evidence: the main pool
/// is idle, or clients miss its evicted items and do not refill them. It does not grow during a scan.
///
/// A replica sees the same events through access hints and shared evictions, so it arrives at the same shares.
/// The weights were chosen by simulation. All sizes are those without compression.
struct EvictionPolicy: Sendable {
    /// The limits of the small pool's share while the main pool wants the rest.
    private static let shares = 0.1...0.8
    /// From this share on the small pool counts as enlarged.
    private static let enlargedShare = 0.15
    private static let initialIdleShare = 0.4
    /// An idle main pool is cleaned at most this many times faster than the small pool.
    private static let idleSpeedup: UInt64 = 6
    /// `lateShare` can be negative, so that a refill undoes exactly what its miss did.
    private static let lateShares = -0.25...0.7
    /// A scan has begun when this share of the bytes was evicted unread, and hardly anything was read.
    private static let scanShare = 1.0 / 32
    /// An item counts as tiny if the mean is more than this many times its size.
    private static let tinyFactor = 4

    /// The change of a share for each event, as a multiple of the item's own share.
    private enum Weight {
        static let mainEvictionOnIdle = 1.5
        static let smallEvictionOnIdle = -2.0
        static let revivalOnIdle = -32.0
        static let mainGhostOnLate = -4.0
        static let decayOfLate = 1.0 / 256
        static let readOnScan = -64.0
    }

    private let promotionHits: UInt8
    /// False with a disk tier, where an item that leaves memory is not lost.
    let protectsUnread: Bool
    /// The share that the small pool may have because the main pool's items are not read again.
    private var idleShare = Self.initialIdleShare
    /// The share that the small pool may have above its minimum, because its items are requested after their eviction.
    private var lateShare = 0.0
    private var unreadRun = 0.0

    // `observe` sets the following properties.
    private var smallShare = 1.0
    private var meanBytes = 1
    private var sharePerItem = 0.0
    private var sharePerByte = 0.0

    init(promotionHits: UInt8 = 1, protectsUnread: Bool = true) {
        (self.promotionHits, self.protectsUnread) = (promotionHits, protectsUnread)
    }

    /// Takes note of what is in memory. `small` and `main` are the sizes of the pools, in any one unit.
    mutating func observe(itemCount: Int, itemBytes: Int, small: Int, main: Int) {
        smallShare = main == 0 ? 1 : Double(small) / Double(small + main)
        meanBytes = max(1, itemBytes / max(1, itemCount))
        (sharePerItem, sharePerByte) = (1 / Double(max(1, itemCount)), 1 / Double(max(1, itemBytes)))
    }

    /// After a restart the small pool keeps the share that it has, until events change it.
    mutating func adoptObservedShare() {
        if smallShare < 1 { moveIdleShare(by: max(0, smallShare - idleShare)) }
    }

    // MARK: The pool to clean

    /// Whether the small pool has more than its least share. If not, the main pool is cleaned.
    var smallHasSurplus: Bool { smallShare > Self.shares.lowerBound }

    /// Whether the main pool is cleaned although the small one has a surplus.
    ///
    /// The ages are those of the pools' oldest entries, in any one unit. They keep a burst of writes from turning the main
    /// pool over so fast that its items have no time to be read.
    func growsSmall(smallAge: UInt64, mainAge: UInt64) -> Bool {
        guard protectsUnread, unreadRun < Self.scanShare else { return false }
        return (smallShare < idleShare && mainAge > smallAge / Self.idleSpeedup)
            || (smallShare < Self.shares.lowerBound + lateShare && mainAge > smallAge)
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
        moveUnreadRun(by: Weight.readOnScan * Double(bytes) * sharePerByte)
        // In a short queue, repeated reads are mostly one burst. In a long one they mark a hot item.
        let isEnlarged = protectsUnread && smallShare >= Self.enlargedShare
        return max(passes, isEnlarged ? aged(frequency, bytes: bytes, draw: draw) : 0)
    }

    /// A pass costs an item its size over the mean, randomly rounded, and at least 1.
    func aged(_ frequency: UInt8, bytes: Int, draw: UInt64) -> UInt8 {
        let cost = bytes <= meanBytes ? 1 : (bytes + Int(draw % UInt64(meanBytes))) / meanBytes
        return UInt8(max(0, Int(frequency) - cost))
    }

    /// Counts the write of a key that had a ghost, and returns whether the item enters the main pool.
    ///
    /// - Parameter weight: as for `noteMiss`.
    mutating func admits(_ ghost: Ghost, bytes: Int, draw: UInt64, weight: Int) -> Bool {
        if ghost.contains(.missed) { moveLateShare(for: ghost, items: -weight) }
        return !ghost.contains(.fromMain) && (bytes <= meanBytes || Int(draw % UInt64(bytes)) < meanBytes)
    }

    // MARK: Events

    mutating func noteEviction(isMain: Bool, bytes: Int) {
        let share = Double(bytes) * sharePerByte
        moveIdleShare(by: share * (isMain ? Weight.mainEvictionOnIdle : Weight.smallEvictionOnIdle))
        if isMain { return }
        moveUnreadRun(by: share)
        lateShare -= min(abs(lateShare), share * Weight.decayOfLate) * (lateShare < 0 ? -1 : 1)
    }

    /// An item of the main pool was read that the next cleaning would have evicted.
    @inline(__always)
    mutating func noteRevival() { idleShare = max(0, idleShare + Weight.revivalOnIdle * sharePerItem) }

    /// Counts the first miss of a ghost's key.
    ///
    /// - Parameter weight: the number of misses that this one represents.
    mutating func noteMiss(of ghost: Ghost, weight: Int) {
        moveLateShare(for: ghost, items: weight)
        if !ghost.contains(.fromMain) { moveUnreadRun(by: Weight.readOnScan * Double(weight) * sharePerItem) }
    }

    private mutating func moveIdleShare(by step: Double) {
        idleShare = min(max(0, idleShare + step), Self.shares.upperBound)
    }

    private mutating func moveLateShare(for ghost: Ghost, items: Int) {
        let step = Double(items) * sharePerItem * (ghost.contains(.fromMain) ? Weight.mainGhostOnLate : 1)
        lateShare = min(max(Self.lateShares.lowerBound, lateShare + step), Self.lateShares.upperBound)
    }

    private mutating func moveUnreadRun(by step: Double) {
        unreadRun = min(max(0, unreadRun + step), 2 * Self.scanShare)
    }
}
