import ClusterCore

/// Decides how much resync data the whole node may ask for.
///
/// A window limits the bytes in flight, which are what other traffic queues behind. It halves while clients of this node
/// or of a primary are slow, and grows by steps otherwise. A token bucket enforces the operator's rate.
struct ResyncPacer {
    private static let stepMilliseconds: UInt64 = 100

    /// 0 is unlimited.
    var bytesPerSecond = 0
    private(set) var windowBytes: Int
    private(set) var backoffCount: UInt64 = 0
    private let range: ClosedRange<Int>
    private var stepAt = Instant(nanoseconds: 0)
    private var isCongested = false
    /// The token bucket's bytes. They are negative after a part that was larger than the credit.
    private var creditBytes = 0
    private var creditedAt = Instant(nanoseconds: 0)

    init(windowBytes range: ClosedRange<Int>) {
        self.range = range
        windowBytes = min(4 * range.lowerBound, range.upperBound)
    }

    mutating func noteReceived(bytes: Int, isCongested: Bool, now: Instant) {
        guard bytes > 0 else { return }
        if bytesPerSecond > 0 { creditBytes -= bytes }
        self.isCongested = self.isCongested || isCongested
        guard stepAt <= now else { return }
        stepAt = now.advanced(byMilliseconds: Self.stepMilliseconds)
        if self.isCongested { backoffCount += 1 }
        let bytes = self.isCongested ? windowBytes / 2 : windowBytes + range.lowerBound / 2
        windowBytes = min(max(bytes, range.lowerBound), range.upperBound)
        self.isCongested = false
    }

    /// The bytes that may be requested now. While it is positive, one more part of any size may be.
    mutating func allowance(requestedBytes: Int, now: Instant) -> Int {
        guard bytesPerSecond > 0 else { return windowBytes - requestedBytes }
        let milliseconds = now.milliseconds(since: creditedAt)
        creditedAt = creditedAt.advanced(byMilliseconds: milliseconds)
        // An idle node saves up for one step at most.
        let creditMax = bytesPerSecond * Int(Self.stepMilliseconds) / 1000
        creditBytes = min(creditBytes + bytesPerSecond * Int(min(milliseconds, 1000)) / 1000, creditMax)
        return min(windowBytes, creditBytes) - requestedBytes
    }
}
