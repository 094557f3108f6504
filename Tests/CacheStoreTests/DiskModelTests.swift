import ClusterCore
import TestSupport
import Testing

@testable import CacheStore

/// Random streams of operations, on a store with a tiny disk and on the model.
@Suite struct DiskModelTests {
    private func run(_ scenario: DiskModelRun.Scenario, reaching events: [DiskModelRun.Event]) throws {
        let run = DiskModelRun(scenario)
        try run.run()
        let label = Comment(rawValue: "seed \(scenario.seed)")
        #expect(run.wraps >= 10, label)
        #expect(events.filter { run.reached[$0, default: 0] == 0 } == [], label)
    }

    private static let common: [DiskModelRun.Event] = [
        .hitInFile, .hitInBuffer, .hitOfChunks, .readOvertaken, .readOfOtherKey, .promotedByRead, .promotedForWrite,
        .stubAltered, .stubExpired, .tenantFlushed, .recordCopied, .continuedWithWrites, .copied, .fileLost, .confirmed,
        .notConfirmed,
    ]

    @Test(.slow, arguments: [(1, 1), (2, 2), (3, 4)] as [(UInt64, Int)])
    func `while the disk has room, the two tiers lose nothing`(seed: UInt64, shards: Int) throws {
        try run(
            .roomy(seed: seed, shards: shards),
            reaching: Self.common + [.throttled] + (shards > 1 ? [.balanced] : [])
        )
    }

    /// One run in eight has a shard that uses up its free segments while it cleans, usually after a restart.
    @Test(.slow, arguments: 101...124 as ClosedRange<UInt64>)
    func `an item that the cleaner cannot move goes to the disk`(seed: UInt64) throws {
        try run(.roomy(seed: seed, shards: 1 << Int(seed % 3)), reaching: [])
    }

    @Test(.slow, arguments: [(11, 1), (12, 2), (13, 4)] as [(UInt64, Int)])
    func `on a full and faulty disk a hit is right and a miss is a reported eviction`(seed: UInt64, shards: Int) throws
    {
        let faults: [DiskModelRun.Event] = [.unreadable, .evictedFromDisk, .regionLost, .writeFailed, .refused]
        try run(.faulty(seed: seed, shards: shards), reaching: Self.common + faults)
    }

    @Test(arguments: [(0, "are counted"), (1, "is lost")])
    func `the comparison fails without a rule`(rule: Int, symptom: String) {
        var scenario = rule == 1 ? DiskModelRun.Scenario.faulty(seed: 21, shards: 1) : .roomy(seed: 21, shards: 1)
        scenario.rules = .without([\.countsStubsInSlices, \.reportsUnreadableItems][rule])
        let error = #expect(throws: DiskModelRun.Mismatch.self) { try DiskModelRun(scenario).run() }
        #expect(error?.description.contains(symptom) == true, "\(String(describing: error))")
    }
}
