/// The unplanned outages that each machine has really had. They decide whether it may be quarantined as flapping.
struct OutageRecord {
    private static let countMin = 3
    /// The minute in which the voters count, and the time that a fence and their reports take.
    private static let windowNanoseconds: UInt64 = 70_000_000_000

    /// When outages began, the latest last. Both dictionaries are looked up only.
    private var starts: [Int: [UInt64]] = [:]
    /// When a machine last had a fault that can get it fenced again and again.
    private var degradedAt: [Int: UInt64] = [:]

    /// - Parameter failed: the machines that have failed since the last call, without a planned stop.
    mutating func note(_ faults: FaultRecord, failed: [Int], at time: UInt64) {
        for machine in failed where faults[machine] == nil || faults[machine] == .down {
            starts[machine] = starts[machine, default: []].suffix(Self.countMin - 1) + [time]
        }
        for machine in faults.indices {
            guard case .brokenLinks(let peers) = faults[machine] else { continue }
            // Either end of a broken link can lose its quorum.
            for end in [machine] + peers { degradedAt[end] = time }
        }
    }

    func hasFlapped(_ machine: Int, at time: UInt64) -> Bool {
        starts[machine, default: []].count { time - $0 < Self.windowNanoseconds } >= Self.countMin
            || degradedAt[machine].map { time - $0 < Self.windowNanoseconds } == true
    }
}
