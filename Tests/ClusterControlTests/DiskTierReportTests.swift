import ClusterCore
import Membership
import PeerProtocol
import Testing

@testable import ClusterControl

/// How members learn of each other's disk tiers, and what they conclude.
@Suite struct DiskTierReportTests {
    private static func tier(size: Int = 100 << 30, live: Int = 0, items: Int = 0) -> DiskTierReport {
        var tier = DiskTierReport(sizeBytes: size)
        (tier.state, tier.usedBytes, tier.liveBytes, tier.items, tier.itemBytesMin) = (.working, live, live, items, 256)
        return tier
    }

    // MARK: - Reports

    private func report(_ tier: DiskTierReport?, prefixes: [String] = []) -> NodeReport {
        var report = NodeReport()
        let caller = String(repeating: "x", count: DrainStamp.byBytesMax)
        report.drain = DrainStamp(number: 1, unixMilliseconds: 1, by: caller)
        report.settings = ClusterSettings(replicas: 1, partitionCode: 0, fenceDelayMilliseconds: 600)
            .with(CacheAsideSettings(prefixes: prefixes))
        (report.diagnostics, report.diskTier) = (NodeDiagnostics(), tier)
        return report
    }

    private func encoded(_ report: NodeReport) -> [UInt8] {
        var buffer = ByteBuffer()
        ControlMessage.report(report).append(to: &buffer)
        return buffer.array()
    }

    private func decoded(_ frame: [UInt8]) throws -> ControlMessage? {
        try Array(frame.dropFirst(Frame.headerBytes)).withUnsafeBytes { try ControlMessage(.report, $0) }
    }

    @Test(arguments: [[], ["page:"]], DiskTierReport.State.allCases)
    func `a tier arrives whole, with or without cache-aside`(_ prefixes: [String], _ state: DiskTierReport.State) throws
    {
        var tier = Self.tier(live: 5, items: 3)
        (tier.state, tier.usedBytes) = (state, 7)
        (tier.problems, tier.limitations) = ([.failedWrites, .exhaustedBudget], [.lacksAIO])
        let report = report(tier, prefixes: prefixes)
        #expect(try decoded(encoded(report)) == .report(report))
    }

    @Test func `a truncated tier and an absurd size are malformed`() {
        let frame = encoded(report(Self.tier()))
        #expect(throws: MalformedBytes.self) { try decoded(frame.dropLast()) }
        #expect(throws: MalformedBytes.self) { try decoded(encoded(report(Self.tier(size: .max)))) }
    }

    // MARK: - Problems

    @Test(arguments: DiskTierReport.Problem.allCases)
    func `a problem begins with its sign, and ends a while after the last one`(_ problem: DiskTierReport.Problem) {
        var sample = DiskProblemTracker.Sample(state: .working)
        (sample.writeErrors, sample.unreadable, sample.lateReads, sample.budgetRefusals) = (9, 9, 9, 9)
        var tracker = DiskProblemTracker(first: sample)
        #expect(tracker.note(sample, now: .at(0)) == [])
        for milliseconds: UInt64 in [1000, 5000] {
            switch problem {
            case .failedWrites: sample.writeErrors += 1
            case .stalledWrites: sample.state = .stalled
            case .unreadableRecords: sample.unreadable += 1
            case .slowReads: sample.lateReads += 1
            case .exhaustedBudget: sample.budgetRefusals += 1
            case .fullIndex: sample.fullIndexRegions += 1
            }
            #expect(tracker.note(sample, now: .at(milliseconds)) == [problem])
        }
        sample.state = .working
        #expect(tracker.note(sample, now: .at(14_000)) == [problem])
        #expect(tracker.note(sample, now: .at(65_000)) == [])
    }

    // MARK: - Warnings

    private func condition(_ change: (inout ClusterCondition) -> Void) -> ClusterCondition {
        var condition = ClusterCondition(members: (1...3).map { .init(name: "n\($0)") }, votes: 3)
        condition.placements = [[0, 1], [1, 2], [0, 2]]
        for index in 0..<3 { condition.members[index].diskTier = Self.tier() }
        change(&condition)
        return condition
    }

    @Test(arguments: DiskTierReport.Problem.allCases)
    func `a live member's problem is a warning that leaves the health alone`(_ problem: DiskTierReport.Problem) {
        var troubled = condition { $0.members[1].diskTier?.problems = [problem] }
        #expect(troubled.warnings.count == 1 && troubled.warnings.allSatisfy { $0.contains(" on n2") })
        #expect(troubled.health.level == .ok)
        troubled.members[1].isLiving = false
        #expect(troubled.warnings == [])
    }

    @Test func `a waiting tier is no warning`() {
        let waiting = condition {
            $0.members[0].diskTier?.state = .waiting
            $0.members[2].diskTier = nil
        }
        #expect(waiting.warnings == [])
    }

    @Test func `only the doctor warns of the setup, and a witness needs no tier`() {
        var mixed = condition {
            $0.members[0].diskTier?.limitations = Set(DiskTierReport.Limitation.allCases)
            $0.members[2].diskTier = nil
        }
        #expect(mixed.warnings == [] && mixed.diskSetupWarnings.count == 4)
        #expect(mixed.diskSetupWarnings.last?.hasPrefix("n3 has no disk tier") == true)
        mixed.members[2].isWitness = true
        #expect(mixed.diskSetupWarnings.count == 3)
        #expect(condition { for index in 0..<3 { $0.members[index].diskTier = nil } }.diskSetupWarnings == [])
    }

    // MARK: - Drains

    /// Three members with full memory. The first leaves, with 60 GiB on disk unless `leaving` says otherwise.
    private func members(
        others: DiskTierReport?,
        leaving: DiskTierReport = tier(live: 60 << 30),
        items: UInt64 = 1 << 20
    ) -> [MemberView] {
        (1...3).map { (id: UInt32) in
            var (record, report) = (MemberRecord.sample(id), NodeReport())
            (record.lifecycle, record.memoryBytes) = (.up, 1 << 30)
            (report.items, report.bytes, report.diskTier) = (items, 1 << 30, id == 1 ? leaving : others)
            return MemberView(
                record: record,
                report: report,
                number: PeerNumber(id),
                isOwn: id == 1,
                desiredPrimaries: 0,
                desiredSlices: 0
            )
        }
    }

    /// What the second member's disk can take of the first member's items.
    private func room(_ members: [MemberView]) -> Int {
        RoomEstimate.diskRoom(members[1].record, members[1].report, for: members[0].report)
    }

    @Test func `a drain of full nodes needs force only if too few remain`() {
        let full = members(others: nil)
        let tooFew = AdminRefusal.tooFewNodes(remaining: 2, replicas: 2)
        #expect(DrainPlan.refusal(of: full[0], among: full, replicas: 1, isForced: false) == nil)
        #expect(DrainPlan.refusal(of: full[0], among: full, replicas: 2, isForced: false) == tooFew)
        #expect(DrainPlan.refusal(of: full[0], among: full, replicas: 2, isForced: true) == nil)
    }

    @Test func `a drain finds room on the other disks`() {
        var other = Self.tier(live: 10 << 30)
        other.usedBytes = other.sizeBytes
        var failing = other
        failing.state = .failing
        let tiers: [DiskTierReport?] = [Self.tier(live: 60 << 30), Self.tier(live: 80 << 30), nil, other, failing]
        let gibibytes: [Int] = tiers.map { room(members(others: $0)) >> 30 }
        #expect(gibibytes == [40, 20, 0, 65, 0])
    }

    @Test func `a disk is no room for small items, or if memory cannot refer to more of them`() {
        #expect(room(members(others: Self.tier(), leaving: Self.tier())) > 1 << 30)
        #expect(room(members(others: Self.tier(), leaving: Self.tier(), items: 10 << 20)) == 0)
        #expect(room(members(others: Self.tier(items: 13 << 20))) == 0)
    }
}
