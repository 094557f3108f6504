import EvictionLoads
import TestSupport
import Testing

@Suite struct EvictionLoadTests {
    /// For seeds of `henge-eviction-bench`: the misses beside LRU, and the percentage points of items lost beyond LRU. Lower
    /// a figure when a change improves it.
    private static let records: [(seed: UInt64, ratio: Double, excessLoss: Double)] = [
        (2, 0.91, 0.0), (4, 0.96, 0.0), (8, 0.93, 0.5), (12, 1.04, 0.0), (14, 2.95, 23.8), (15, 1.14, 0.0),
        (17, 0.83, 0.0), (19, 0.59, 0.0), (22, 0.92, 0.4), (24, 0.96, 6.1), (27, 0.98, 3.5), (29, 0.96, 18.9),
        (33, 1.00, 0.0), (34, 0.97, 1.0), (35, 0.82, 0.0), (39, 0.85, 1.0),
    ]

    @Test(.slow, arguments: records)
    func `a generated load fares no worse than it did`(seed: UInt64, ratio: Double, excessLoss: Double) {
        let result = Comparison(seed: seed)
        #expect(result.ratio < ratio + 0.03 && result.excessLoss < excessLoss + 2, "\(result)")
    }

    @Test(.slow, arguments: [2, 27, 39] as [UInt64])
    func `a replica costs hardly any hits`(seed: UInt64) {
        let (alone, pair) = (Comparison(seed: seed), Comparison(seed: seed, hasReplica: true))
        #expect(pair.ratio < alone.ratio + 0.03 && pair.excessLoss < alone.excessLoss + 3, "\(alone)\n\(pair)")
    }
}
