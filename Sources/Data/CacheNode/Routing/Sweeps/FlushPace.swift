import ClusterCore

/// Spreads a node's part of a frequent `flush_prefix` over half a second, in short steps.
///
/// A flush costs each slice a replicated write. Done at once and often, that would keep the workers from other tenants' requests.
/// The commands that arrive meanwhile share the next flush, so the tenant that flushes pays with its own wait.
struct FlushPace {
    private static let stepCount = 128
    private static let stepMilliseconds: UInt64 = 4

    private let slicesPerStep: Int
    private(set) var nextStep: Instant

    init(sliceCount: Int, now: Instant) {
        slicesPerStep = sliceCount / Self.stepCount + 1
        nextStep = now
    }

    /// How many slices may be flushed now.
    mutating func step(now: Instant) -> Int {
        guard nextStep <= now else { return 0 }
        // A busy worker comes late, and the flush must still end before its timeout.
        let steps = now.milliseconds(since: nextStep) / Self.stepMilliseconds + 1
        nextStep = nextStep.advanced(byMilliseconds: steps * Self.stepMilliseconds)
        return Int(steps) * slicesPerStep
    }
}
