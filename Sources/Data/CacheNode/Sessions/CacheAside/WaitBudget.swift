import ClusterCore

/// Learns for one prefix at one worker whether waiting for refills pays.
///
/// A wait that times out costs a credit, and one that ends with a hit earns one. Without credit, reads miss at once.
struct WaitBudget {
    static let initialCredits = 8
    private static let creditsMax = 32
    /// Without credit, reads wait again this long after the last timeout.
    private static let retryMilliseconds: UInt64 = 60_000

    private var credits = WaitBudget.initialCredits
    private var retryAt = Instant(nanoseconds: 0)

    func allowsWait(_ now: Instant) -> Bool { credits > 0 || retryAt <= now }

    /// A wait has saved a query, or a skipped one would have.
    mutating func earn() { credits = min(credits + 1, Self.creditsMax) }

    mutating func noteTimeout(_ now: Instant) {
        credits = max(credits - 1, 0)
        retryAt = now.advanced(byMilliseconds: Self.retryMilliseconds)
    }
}
