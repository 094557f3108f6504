import TestSupport
import Testing

@testable import ClusterControl
@testable import Simulation

private let second: UInt64 = 1_000_000_000

/// Three machines, of which these are down from that second on.
private func faults(down: [Int], at seconds: UInt64) -> FaultRecord {
    var record = FaultRecord()
    _ = record.update((0..<3).map { .init(process: $0) }, at: 0)
    _ = record.update(
        (0..<3).map { down.contains($0) ? .init(fault: .down) : .init(process: $0) },
        at: seconds * second
    )
    return record
}

@Suite struct FaultRecordTests {
    @Test func `a process that was replaced has failed, and one that returns has not`() {
        var record = faults(down: [0], at: 1)
        let failed = record.update([.init(process: 3), .init(process: 4), .init(process: 2)], at: 2 * second)
        #expect(failed == [1])
    }

    @Test func `a partition is blamed on its smaller side, and a cut on one of its ends`() {
        let split = FaultRecord.blame(among: Array(0..<5)) { ($0 < 2) != ($1 < 2) }
        #expect(split.map(\.machine).sorted() == [0, 1])
        #expect(split.map(\.fault) == [.down, .down])
        #expect(FaultRecord.blame(among: Array(0..<3)) { $0 == 0 && $1 == 1 }.map(\.fault) == [.brokenLinks([0])])
    }
}

@Suite struct ServiceCheckTests {
    /// The machines fail at second 10, and nobody has a lease for so many seconds.
    private func finding(after shown: [ServiceCheck.Tolerance], down: [Int], seconds: UInt64 = 5) -> Finding? {
        var check = ServiceCheck()
        let record = faults(down: down, at: 10)
        for tolerance in shown { check.note(tolerance) }
        for machine in down { check.noteFailure(of: machine, zone: 0, record, at: 10 * second) }
        let outage = ServiceCheck.Outage(text: "no lease", lacksLease: true)
        return [10, 10 + seconds].compactMap {
            check.judge(outage, record, fenceDelayMilliseconds: 600, at: $0 * second)
        }.first
    }

    @Test func `a long outage after a fault within the tolerance fails the run`() throws {
        let found = try #require(finding(after: [.init(losses: 1)], down: [0]))
        #expect(found.text.hasPrefix("SERVICE"))
        #expect(finding(after: [.init(losses: 1)], down: [0], seconds: 4) == nil)
    }

    /// The check takes the fence delay from the machines' settings, which the nodes have not reloaded here.
    @Test(.slow, arguments: [false, true])
    func `a simulated cluster whose failover is too slow fails the run`(isSlow: Bool) {
        var options = WorldOptions(seed: 1)
        (options.nodes, options.clients) = (3, 0)
        let world = World(options)
        let usual = world.nodes[0].fenceDelayMilliseconds
        for node in world.nodes where isSlow { node.fenceDelayMilliseconds = 10_000 }
        world.startAll()
        world.settle(within: 30_000)
        world.run(milliseconds: 1000)
        for node in world.nodes { node.fenceDelayMilliseconds = usual }
        world.pause(2)
        world.run(milliseconds: 5500)
        #expect(world.failures.contains { $0.hasPrefix("SERVICE") } == isSlow, "\(world.failures)")
    }

    @Test func `simultaneous faults beyond the tolerance promise nothing, unless it covers their zone`() {
        #expect(finding(after: [.init(losses: 1)], down: [0, 1]) == nil)
        #expect(finding(after: [.init(losses: 1, coversZone: true)], down: [0, 1]) != nil)
    }

    @Test(arguments: [2, 3])
    func `a ready replacement restores the tolerance`(readyCount: Int) {
        let shown: [ServiceCheck.Tolerance] = [
            .init(losses: 1, readyCount: 3), .init(losses: 0, readyCount: readyCount, hasAbsentMembers: true),
        ]
        #expect((finding(after: shown, down: [0]) != nil) == (readyCount == 3))
    }
}

@Suite struct ItemsCheckTests {
    /// A third of 30 items of 100 bytes is evicted during a fault.
    private func finding(_ before: (inout ItemsCheck) -> Void) -> Finding? {
        var check = ItemsCheck()
        let sizes = Dictionary(uniqueKeysWithValues: (0..<30).map { (UInt64($0), 100) })
        _ = check.judge(isCalm: false, ownerCount: 2, slackBytes: 0, at: second) { sizes }
        before(&check)
        for hash in 0..<10 { check.noteEviction(of: UInt64(hash)) }
        return check.judge(isCalm: false, ownerCount: 2, slackBytes: 0, at: 2 * second) { sizes }
    }

    @Test func `evictions that the writes do not explain fail the run`() throws {
        let found = try #require(finding { $0.noteRequests(bytes: 100) })
        #expect(found.text.hasPrefix("ITEMS"))
        #expect(finding { $0.noteRequests(bytes: 400) } == nil)
    }

    @Test func `a member that was down for the delay explains them`() {
        #expect(finding { $0.noteShrinking() } == nil)
    }
}

@Suite struct TruthCheckTests {
    private func condition(absent: String? = nil) -> ClusterCondition {
        let members = ["n1", "n2", "n21"].map { name in
            var member = ClusterCondition.Member(name: name)
            member.isLiving = name != absent
            return member
        }
        return ClusterCondition(members: members, votes: 3)
    }

    @Test(arguments: [QuorumTrouble.recovering, .forked, .electing], [1, 3] as [UInt64])
    func `an announced loss must follow`(trouble: QuorumTrouble, lossAt: UInt64) {
        var (check, report) = (TruthCheck(), condition())
        (report.hasLease, report.quorumTrouble) = (false, trouble)
        check.note(report, of: "n1", process: 0, settledAt: 2)
        check.noteLoss(at: lossAt)
        let finding = check.judgeAnnouncement(of: 0)
        #expect((finding != nil) == (trouble != .electing && lossAt < 2))
    }

    @Test(arguments: ["n2", "n21"])
    func `the report must name the node of a lasting fault`(absent: String) {
        var check = TruthCheck()
        let (report, culprit) = (condition(absent: absent), TruthCheck.Culprit(machine: 1, fault: .down, names: ["n2"]))
        let findings = (UInt64(4)...12).compactMap {
            check.judge(report, of: (0, "n1"), naming: culprit, faultsChangedAt: second, at: $0 * second)
        }
        #expect(findings.count == (absent == "n2" ? 0 : 1))
    }
}
