/// Divides the memory between the small and the main pool, by one rule: it goes to the pool whose evicted items are missed.
///
/// A miss that is refilled costs little. It moves the boundary a little, as in ARC (Megiddo and Modha, FAST 2003), so the
/// boundary settles where more memory would save either pool equally many. A miss that is not refilled is a loss. The pool
/// then gets a *claim* to the share that would have kept the item, which fades slowly. A claim yields only where the other
/// pool's items would leave much younger, so losses lead to about what LRU does, and not beyond.
struct PoolShares: Sendable {
    /// The limits of the small pool's share while the main pool wants the rest.
    static let limits = 0.1...0.85
    /// Before anything is known, unread items get a good part of the memory.
    private static let initialShare = 0.4
    /// A miss counts if this much more of the memory would have prevented it.
    private static let reach = 0.15
    /// A miss moves the boundary by so many items in favor of its pool.
    private static let missItems = 20.0
    /// An eviction moves it by so many against its pool, so that a pool shrinks if nobody misses its items.
    private static let evictionItems = (small: 1.0, main: 0.25)
    /// A loss raises a claim by so many items.
    private static let lossItems = 64.0
    /// Claims lose this share while the pools evict as much as they hold.
    private static let claimDecay = 0.03
    /// A pool's claim applies until its items are so many times as old as the other pool's.
    private static let claimAgeRatio = 1.5
    /// The small pool grows until its items are so many times as old as the main pool's: hot items then have time to be read
    /// again, or to outlast the start of a scan. With a claim, it waits less.
    private static let growthAgeRatio = 6.0
    private static let urgentAgeRatio = 20.0
    /// A scan has begun when this share of the bytes was evicted unread, and hardly anything was read.
    private static let scanShare = 1.0 / 32
    /// A read makes up for the eviction of so many unread items.
    private static let scanItemsPerRead = 64.0

    /// The share that the small pool has.
    var small = 1.0
    /// The share that the small pool should have by the misses.
    private var wanted = Self.initialShare
    private var claims = (small: 0.0, main: 0.0)
    private var unreadRun = 0.0

    /// After a restart the small pool keeps the share that it has, until events change it.
    mutating func adoptPresentShare() { if small < 1 { move(by: max(0, small - wanted)) } }

    /// See `EvictionPolicy.growsSmall`.
    func growsSmall(smallAge: Double, mainAge: Double) -> Bool {
        guard unreadRun < Self.scanShare else { return false }
        let smallHasClaim = small < claims.small && smallAge < Self.claimAgeRatio * mainAge
        let mainHasClaim = 1 - small < claims.main && mainAge < Self.claimAgeRatio * smallAge
        if smallHasClaim || mainHasClaim { return smallHasClaim && (!mainHasClaim || mainAge > smallAge) }
        let ageRatio = small < claims.small ? Self.urgentAgeRatio : Self.growthAgeRatio
        return small < wanted && smallAge < ageRatio * mainAge
    }

    // All sizes below are shares of the memory.

    mutating func noteEviction(isMain: Bool, size: Double) {
        claims = (max(0, claims.small - Self.claimDecay * size), max(0, claims.main - Self.claimDecay * size))
        move(by: size * (isMain ? Self.evictionItems.main : -Self.evictionItems.small))
        if !isMain { unreadRun = min(unreadRun + size, 2 * Self.scanShare) }
    }

    /// An item of the small pool was wanted, so no scan is under way.
    mutating func noteRead(size: Double) { unreadRun = max(0, unreadRun - Self.scanItemsPerRead * size) }

    mutating func noteMiss(_ miss: EvictionSample.Miss, size: Double) {
        if !miss.isMain { noteRead(size: size) }
        if miss.distance < Self.reach { move(by: (miss.isMain ? -size : size) * Self.missItems) }
    }

    mutating func noteLoss(_ miss: EvictionSample.Miss, size: Double) {
        let (share, claim) = miss.isMain ? (1 - small, claims.main) : (small, claims.small)
        // No share would have kept the item.
        guard share + miss.distance < 1 else { return }
        let step = min(max(claim, share) + Self.lossItems * size, share + miss.distance + Self.reach)
        let raised = max(claim, min(step, Self.limits.upperBound))
        if miss.isMain { claims.main = raised } else { claims.small = raised }
    }

    private mutating func move(by step: Double) {
        wanted = min(max(Self.limits.lowerBound, wanted + step), Self.limits.upperBound)
    }
}
