package import ClusterCore
package import PeerProtocol

/// Derives the problems of a disk tier from samples of its counters. A problem lasts for a while after its last sign, so
/// that an operator can see it and a flapping disk does not flood the log.
package struct DiskProblemTracker: Sendable {
    /// The state now, and counts since the start.
    package struct Sample: Sendable {
        package var state: DiskTierReport.State
        package var writeErrors: UInt64 = 0
        /// Failed reads, and records that failed verification.
        package var unreadable: UInt64 = 0
        /// Reads that missed because the disk did not answer in time.
        package var lateReads: UInt64 = 0
        package var budgetRefusals: UInt64 = 0
        /// Regions that were cleaned because the index was full, and whether it still is.
        package var fullIndexRegions: UInt64 = 0
        package var isIndexFull = false

        package init(state: DiskTierReport.State) { self.state = state }
    }

    private var last: Sample
    private var endsAt: [DiskTierReport.Problem: Instant] = [:]

    /// - Parameter first: its counts are no signs of a problem, because they may be those of a previous process.
    package init(first: Sample) { last = first }

    /// A stall or failure shows in every sample. The others show only while clients happen to meet them.
    private static func lingerMilliseconds(_ problem: DiskTierReport.Problem) -> UInt64 {
        problem == .failedWrites || problem == .stalledWrites ? 10_000 : 60_000
    }

    /// Returns the present problems.
    package mutating func note(_ sample: Sample, now: Instant) -> Set<DiskTierReport.Problem> {
        for problem in DiskTierReport.Problem.allCases where shows(problem, sample) {
            endsAt[problem] = now.advanced(byMilliseconds: Self.lingerMilliseconds(problem))
        }
        last = sample
        endsAt = endsAt.filter { $0.value > now }
        return Set(endsAt.keys)
    }

    private func shows(_ problem: DiskTierReport.Problem, _ sample: Sample) -> Bool {
        switch problem {
        case .failedWrites: sample.state == .failing || sample.writeErrors > last.writeErrors
        case .stalledWrites: sample.state == .stalled
        case .unreadableRecords: sample.unreadable > last.unreadable
        case .slowReads: sample.lateReads > last.lateReads
        case .exhaustedBudget: sample.budgetRefusals > last.budgetRefusals
        case .fullIndex: sample.isIndexFull || sample.fullIndexRegions > last.fullIndexRegions
        }
    }
}
