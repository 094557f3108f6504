import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import ClusterControl

@Suite struct QuarantineTests {
    private typealias Delay = (paused: UInt64, network: UInt64)

    private let nodes = (1...5).map { NodeID(high: 0, low: UInt64($0)) }
    private let evidence = SickEvidence(.pauses, percent: 88)

    private func time(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: milliseconds * 1_000_000) }

    /// Probes for six seconds. `delay` gets the number of the probe.
    private func history(sharesPauses: Bool = false, _ delay: (UInt64) -> Delay) -> ProbeHistory {
        var history = ProbeHistory()
        var (now, number, paused): (UInt64, UInt64, UInt32) = (0, 0, 0)
        while now < 6000, var echo = history.probe(number, now: time(now)) {
            now += delay(number).paused + delay(number).network
            paused += UInt32(delay(number).paused)
            echo.pausedMilliseconds = paused
            history.receive(echo, ownPausedMilliseconds: sharesPauses ? paused : 0, isResyncing: false, now: time(now))
            (now, number) = (now + 10, number + 1)
        }
        return history
    }

    private func cause(_ suspect: ProbeHistory, beside other: ProbeHistory? = nil) -> SickEvidence.Cause? {
        suspect.evidence(beside: [other ?? history { _ in (0, 0) }], now: time(6400))?.cause
    }

    private func stutter(_ number: UInt64) -> Delay { (number % 5 == 4 ? 400 : 0, 0) }
    private func loss(_ number: UInt64) -> Delay { (0, number % 20 == 9 ? 100 : 0) }

    @Test func `stutter and packet loss are evidence, unless others have them too`() {
        #expect(cause(history(stutter)) == .pauses)
        #expect(cause(history(loss)) == .lateAnswers)
        #expect(cause(history(stutter), beside: history(stutter)) == nil)
        #expect(cause(history(loss), beside: history(loss)) == nil)
        #expect(cause(history(sharesPauses: true, stutter)) == nil)
    }

    @Test func `distance, busy cores and a few pauses are no evidence`() {
        #expect(cause(history { (0, 60 + $0 % 30) }) == nil)
        #expect(cause(history { ($0 % 3 == 0 ? 35 : 0, 0) }) == nil)
        #expect(cause(history { ($0 % 10 == 9 ? 1000 : 0, 0) }) == nil)
        #expect(cause(history { ($0 == 90 ? 4000 : $0 % 20 == 9 ? 50 : 0, 0) }) == nil)
    }

    @Test func `a member that alone names its suspect is probed too`() {
        let members = (1...8).map { NodeID(high: 0, low: UInt64($0)) }
        var (board, prober, report) = (HealthBoard(), Prober(), SicknessReport())
        func targets(at milliseconds: UInt64) -> [NodeID] {
            let now = time(milliseconds)
            prober.choose(
                suspects: board.suspects,
                reporters: board.loneReporters,
                quarantined: [],
                among: members,
                now: now
            )
            return prober.advance(to: now)
        }
        report.suspect = members[5]
        board.note(report, from: members[7], now: time(0))
        #expect(targets(at: 0) == [members[5], members[7], members[0], members[1]])
        board.note(report, from: members[6], now: time(100))
        #expect(targets(at: 100) == [members[5], members[0], members[1], members[2]])
    }

    @Test func `large packets count as lost only if a second connection stalls too`() {
        var history = ProbeHistory()
        _ = history.probe(1, now: time(0))
        #expect(cause(history) == nil)
        history.noteConnectionChange(now: time(3000))
        #expect(cause(history) == nil)
        let probe = history.probe(2, now: time(3100))
        #expect(probe?.isFullSize == true)
        #expect(cause(history) == .largePackets)
    }

    @Test func `most other voters must agree, and their findings expire`() {
        var (board, report) = (HealthBoard(), SicknessReport())
        report.findings = [.init(node: nodes[0], evidence: evidence)]
        for sender in nodes[2...3] { board.note(report, from: sender, now: time(0)) }
        #expect(board.evidence(against: nodes[0], voters: nodes) == nil)
        #expect(board.evidence(against: nodes[0], voters: Array(nodes[...2])) == nil)
        board.note(report, from: nodes[4], now: time(0))
        #expect(board.evidence(against: nodes[0], voters: nodes) == evidence)
        _ = board.report(of: nodes[1], findings: [], disk: DiskEvidence(), now: time(2500))
        #expect(board.isEmpty)
    }

    @Test func `a member stays sick while new voters begin their probes`() {
        var (board, report, recent) = (HealthBoard(), SicknessReport(), RecentVoters())
        report.findings = [.init(node: nodes[0], evidence: evidence)]
        for sender in nodes[1...2] { board.note(report, from: sender, now: time(0)) }
        recent.note(Array(nodes[1...3]), now: time(0))
        recent.note(nodes, now: time(100))
        #expect(recent.evidence(against: nodes[0], on: board, voters: nodes, now: time(9999)) == evidence)
        #expect(recent.evidence(against: nodes[0], on: board, voters: nodes, now: time(10_000)) == nil)
    }

    @Test(arguments: 0...2) func `a suspect that two others name makes room for the next`(othersCount: Int) {
        var (board, report) = (HealthBoard(), SicknessReport())
        report.suspect = nodes[3]
        for sender in nodes[1...].prefix(othersCount) { board.note(report, from: sender, now: time(0)) }
        board.noteLate(nodes[4], now: time(0))
        for _ in 0..<100 { board.noteLate(nodes[3], now: time(0)) }
        let own = board.report(of: nodes[0], findings: [], disk: DiskEvidence(), now: time(0))
        #expect(own?.suspect == nodes[othersCount < 2 ? 3 : 4])
    }

    @Test func `a failing disk counts beside idle ones, but not by the report of an earlier generation`() {
        var (board, report) = (HealthBoard(), SicknessReport())
        report.disk.isFailing = true
        board.note(report, from: nodes[0], now: time(0))
        #expect(board.evidence(against: nodes[0], voters: nodes)?.cause == .failingDisk)
        board.forgetDisk(of: nodes[0])
        #expect(board.evidence(against: nodes[0], voters: nodes) == nil)
        board.note(report, from: nodes[0], now: time(1000))
        #expect(board.evidence(against: nodes[0], voters: nodes)?.cause == .failingDisk)
    }

    @Test func `the last disk to recover from a shared fault does not count as failing`() {
        var (board, failing) = (HealthBoard(), SicknessReport())
        failing.disk.isFailing = true
        for node in nodes { board.note(failing, from: node, now: time(0)) }
        for node in nodes[1...] { board.note(SicknessReport(), from: node, now: time(100)) }
        #expect(board.evidence(against: nodes[0], voters: nodes) == nil)
        _ = board.report(of: nodes[0], findings: [], disk: failing.disk, now: time(6000))
        #expect(board.evidence(against: nodes[0], voters: nodes)?.cause == .failingDisk)
    }

    @Test func `the last disk to recover from a shared stall is not slow`() {
        var (board, slow, fast) = (HealthBoard(), SicknessReport(), SicknessReport())
        (slow.disk.busyPercent, slow.disk.microsecondsPerMiB) = (100, .max)
        (fast.disk.busyPercent, fast.disk.microsecondsPerMiB) = (10, 1000)
        for node in nodes { board.note(slow, from: node, now: time(0)) }
        for node in nodes[1...] { board.note(fast, from: node, now: time(1000)) }
        #expect(board.evidence(against: nodes[0], voters: nodes) == nil)
        _ = board.report(of: nodes[0], findings: [], disk: slow.disk, now: time(3000))
        #expect(board.evidence(against: nodes[0], voters: nodes)?.cause == .slowDisk)
    }

    @Test func `a node reports at once that its disk has recovered`() {
        var (board, failing) = (HealthBoard(), DiskEvidence())
        failing.isFailing = true
        _ = board.report(of: nodes[0], findings: [], disk: failing, now: time(0))
        #expect(board.report(of: nodes[0], findings: [], disk: DiskEvidence(), now: time(100)) == SicknessReport())
        #expect(board.evidence(against: nodes[0], voters: nodes) == nil)
    }

    @Test func `a node reports at once that its disk is no longer saturated`() {
        var (board, slow) = (HealthBoard(), DiskEvidence())
        slow.busyPercent = 100
        _ = board.report(of: nodes[0], findings: [], disk: slow, now: time(0))
        #expect(board.report(of: nodes[0], findings: [], disk: DiskEvidence(), now: time(100)) == SicknessReport())
    }

    @Test func `a node does not report what its disk did before a pause`() {
        var (board, slow) = (HealthBoard(), DiskEvidence())
        slow.busyPercent = 100
        let reported = [0, 10_000, 10_100, 10_500].map { (now: UInt64) in
            board.report(of: nodes[0], findings: [], disk: slow, now: time(now))?.disk
        }
        #expect(reported == [slow, nil, nil, slow])
    }

    @Test func `the probation doubles with each relapse`() {
        var (judge, now) = (QuarantineJudge(), UInt64(0))
        var seconds: [UInt64] = []
        while seconds.count < 3,
            case .record(let begun)? = judge.judge(nodes[0], evidence, hasObstacle: false, now: time(now))
        {
            judge.follow([begun], now: time(now))
            for second: UInt64 in 0...100 {
                now += 1000
                let action = judge.review(nodes[0], .init(passes: true), now: time(now))
                guard case .record(let lifted)? = action else { continue }
                judge.follow([lifted], now: time(now))
                seconds.append(second)
            }
        }
        #expect(seconds == [10, 20, 40])
    }

    @Test(arguments: [false, true])
    func `a last copy is abandoned only if it cannot serve for ten seconds`(_ canServe: Bool) {
        var (judge, slices) = (QuarantineJudge(), QuarantinedSlices())
        slices.lastCopies = 3
        judge.follow([Quarantine(node: nodes[0], evidence: evidence)], now: time(0))
        let actions = [0, 9999, 10_000].map { (now: UInt64) in
            judge.review(nodes[0], .init(slices: slices, canServe: canServe), now: time(now))
        }
        #expect(actions == [nil, nil, canServe ? nil : .fence(nodes[0], abandonsLastCopies: true)])
    }

    @Test func `at version 4 the table quarantines one node at a time, and a snapshot keeps it`() throws {
        var (table, changed) = (SliceTable(sliceCount: 4), [Int]())
        table.adopt(
            ClusterProfile(
                version: .fourth,
                id: 1,
                settings: ClusterSettings(replicas: 1, partition: .safe, fenceDelayMilliseconds: 600)
            )
        )
        for node in nodes {
            table.apply(.quarantine(Quarantine(node: node, evidence: evidence)), at: 1, changed: &changed)
        }
        var buffer = ByteBuffer()
        table.encode(into: &buffer)
        let restored = try buffer.array().withUnsafeBytes { try SliceTable(decoding: $0) }
        #expect(restored.quarantinedNodes == [nodes[0]])
        #expect(Quarantine.State.timed.rawValue == 1, "logs of version 4 have it")
    }

    @Test func `at version 5 the table keeps several quarantines, and a late decision renews none`() throws {
        var (table, changed) = (SliceTable(sliceCount: 4), [Int]())
        let settings = ClusterSettings(replicas: 1, partition: .safe, fenceDelayMilliseconds: 600)
        table.adopt(ClusterProfile(version: .fifth, id: 1, settings: settings))
        func record(_ node: NodeID, _ state: Quarantine.State) {
            table.apply(.quarantine(Quarantine(node: node, evidence: evidence, state: state)), at: 1, changed: &changed)
        }
        for node in nodes { record(node, .inRing) }
        #expect(table.quarantinedNodes == Array(nodes[..<Quarantine.activeMax]))
        record(nodes[0], .lifted)
        record(nodes[0], .outOfRing)
        #expect(!table.isQuarantined(nodes[0]))
        for number: UInt64 in 10..<40 { record(NodeID(high: 0, low: number), .lifted) }
        record(nodes[4], .inRing)
        record(nodes[4], .lacksRoom)
        var buffer = ByteBuffer()
        table.encode(into: &buffer)
        let restored = try buffer.array().withUnsafeBytes { try SliceTable(decoding: $0) }
        #expect(restored.quarantines == table.quarantines && restored.quarantines.count == 12)
    }

    @Test func `a node that lacked room leaves the ring once its items fit`() {
        var judge = QuarantineJudge()
        judge.follow([Quarantine(node: nodes[0], evidence: evidence)], now: time(0))
        #expect(judge[nodes[0]]?.isDueToLeaveRing(delay: 5000, now: time(4999)) == false)
        var states: [Quarantine.State?] = []
        for (second, fits) in zip(5..., [false, false, true]) {
            let now = time(UInt64(second) * 1000)
            #expect(judge[nodes[0]]?.isDueToLeaveRing(delay: 5000, now: now) == true)
            if case .record(let new)? = judge.review(nodes[0], .init(fits: fits), now: now) {
                judge.follow([new], now: now)
                states.append(new.state)
            }
            #expect(judge[nodes[0]]?.isOutOfRing(delay: 5000, now: now) == fits)
        }
        #expect(states == [.lacksRoom, .outOfRing])
    }
}
