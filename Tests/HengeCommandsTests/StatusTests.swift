import TestSupport
import Testing

@testable import AdminServer
@testable import HengeCommands

@Suite struct StatusTests {
    @Test(arguments: [
        (HealthReport.Level.ok, 0, 0), (.changing, 0, 0), (.atRisk, 0, 3), (.degraded, 3, 3), (.down, 3, 3),
    ])
    func `the exit code follows the health alone`(
        _ level: HealthReport.Level,
        _ code: Int32,
        _ strict: Int32
    ) async throws {
        let status = cluster("n1", [member("n1"), member("n2", .up, .down)]).judged(level)
        try await serving(ScriptedNode([status])) { address, _ in
            await run("status -n \(address)", Recorder().context(), expecting: code)
            await run("status --strict -o tsv -n \(address)", Recorder().context(), expecting: strict)
        }
    }

    private var healthy: ClusterStatus {
        var status = cluster("n1", [member("n1"), member("n2")])
        (status.clusterId, status.clusterVersion) = (HexHash(0xabc), 7)
        return status
    }

    @Test func `a healthy status has no hash, id, version or slice counts unless it is wide`() {
        #expect(
            healthy.text() == """
                ok: all well
                cluster prod   2 nodes up   replicas 1
                NODE  STATE  PRIMARY  STORED  ITEMS    MEMORY
                n1 *  up     8,192    16,384  158,214  842M/2.0G
                n2    up     8,192    16,384  158,214  842M/2.0G

                """
        )
        for fact in ["partition safe", "ring 7f3c9a41", "id 0000000000000abc", "cluster version 7", "slices 16,384"] {
            #expect(healthy.text(isWide: true).contains(fact), "\(fact)")
        }
    }

    @Test(arguments: [
        (HealthReport.Level.changing, false), (.atRisk, false), (.degraded, true), (.down, true),
    ])
    func `the ring hash and the cluster id are shown while requests fail`(_ level: HealthReport.Level, _ shown: Bool) {
        var status = healthy.judged(level)
        #expect(status.text().contains("ring 7f3c9a41   id 0000000000000abc") == shown)
        status.clusterId = nil
        #expect(!status.text().contains("ring 7f3c9a41"))
    }

    @Test func `slice counts are shown if any slice is out of place`() {
        let counts: [WritableKeyPath<SliceCounts, Int>] = [\.moving, \.short, \.unavailable]
        for count in counts {
            var status = healthy
            status.ring.slices[keyPath: count] = 1
            #expect(status.text().contains("\nslices 16,384   rebalancing "))
        }
    }

    @Test func `the partition policy is shown if it allows a split brain`() {
        var status = healthy
        status.partition = "available"
        #expect(status.text().contains("replicas 1   partition available\n"))
    }

    @Test func `long names and sentences fit any terminal`() {
        let name = String(repeating: "cache-", count: 10)
        var status = cluster(name + "1", [member(name + "1"), member(name + "2", .up, .down)], name: name)
        let words = String(repeating: "some words ", count: 20)
        status.health = HealthReport(
            level: .atRisk,
            sentence: words,
            reason: name,
            advice: words,
            losses: 0,
            reserve: "none"
        )
        status.tasks = [drainTask(5, blocked: words)]
        status.members[1].stopped = true
        for columns in [1, 20, 60, 80, 140] {
            let lines = StatusText(status: status, now: sampleNow, columns: columns).lines()
            #expect(lines.allSatisfy { $0.text.count <= columns })
        }
        for part in [
            "\ncause: cache-", "\nfailure tolerance: none\n", "-1 *  up", "-2  stopped, expected back", "842M/2.0G\n",
        ] {
            #expect(status.text().contains(part))
        }
        #expect(StatusText.tabSeparated(status).contains("\n\(name)1\tup\t8192\t16384\t158214\t883000000\t"))
    }

    @Test func `a shortened table shows down members first`() {
        let status = cluster("n1", (1...40).map { member("n\($0)", .up, $0 == 40 ? .down : .alive) })
        let lines = StatusText(status: status, now: sampleNow, columns: 80).lines(rowsMax: 23).map(\.text)
        #expect(lines.count == 23 && lines[3].hasPrefix("n40   down"))
        expect(lines[22], mentions: "21 more … 21 up … 'henge status -o wide'")
    }

    @Test func `a warning does not repeat the cause and the action`() {
        var status = cluster("n1", [member("n1"), member("n2")])
        status.health = HealthReport(
            level: .atRisk,
            sentence: "one more failure would lose items",
            reason: "n2 is sick",
            advice: "check n2",
            losses: 0,
            reserve: nil
        )
        status.warnings = ["n2 is sick; check n2", "n3 is sick; check n3"]
        #expect(!status.text().contains("warning: n2") && status.text().contains("warning: n3 is sick"))
    }

    @Test func `neither joins nor warnings hide a fault among 100 nodes`() {
        var status = cluster("n1", (1...100).map { member("n\($0)", .joining, $0 == 100 ? .down : .alive) })
        status.warnings = (1...100).map { "n\($0) has a slow disk" }
        let text = StatusText(status: status, now: sampleNow, columns: 80)
        let lines = text.lines(rowsMax: 23).map(\.text)
        #expect(lines.count == 23 && lines[3].hasPrefix("n100  down"))
        expect(lines.last, mentions: "2 of 100 warnings … 'henge status -o wide'")
        #expect(text.lines().count { $0.text.hasPrefix("warning") } == 100)
    }

    @Test(arguments: [(true, "", true), (true, "1", false), (false, "", false)])
    func `color is used only on a terminal and without NO_COLOR`(
        _ terminal: Bool,
        _ noColour: String,
        _ wanted: Bool
    ) async throws {
        try await serving(ScriptedNode([cluster("n1", [member("n1")])])) { address, _ in
            let recorder = Recorder()
            _ = await run(
                "status -n \(address)",
                recorder.context(environment: ["NO_COLOR": noColour], terminal: terminal)
            )
            #expect(recorder.output.contains("\u{1b}") == wanted)
        }
    }

    @Test func `--wait prints each reason for waiting once`() async throws {
        let (one, two) = (cluster("n1", [member("n1")]), [member("n1"), member("n2")])
        let script = [
            one, one, cluster("n1", two + [member("n3", .joining)]), cluster("n1", two, settled: 5),
            cluster("n1", two).judged(.changing, "it is young"), cluster("n1", two).judged(.atRisk),
        ]
        try await serving(ScriptedNode(script)) { address, _ in
            let recorder = Recorder()
            await run("status --wait --nodes 2 -n \(address)", recorder.context(), expecting: 0)
            expect(
                recorder.complaints.split(separator: "\n"),
                mention: ["waiting … 1 of 2 nodes", "n3 … joining", "5 of 16,384 slices", "it is young"]
            )
        }
    }

    @Test func `a task that has ended says when`() async throws {
        var task = drainTask(100, .done)
        (task.by, task.bytesPerSecond) = ("token oncall from 10.0.0.9 at n1", 16 << 20)
        (task.startedUnixMilliseconds, task.endedUnixMilliseconds) = (sampleNow - 180_000, sampleNow - 40_000)
        let status = cluster("n1", [member("n1")], tasks: [task])
        #expect(status.text().hasSuffix("task 8c1f   drain n3   done 40 s ago\n"))
        try await serving(ScriptedNode([status])) { address, _ in
            let recorder = Recorder()
            await run("tasks -n \(address)", recorder.context(), expecting: 0)
            #expect(recorder.output.contains("8c1f  drain n3  done    3 min ago  40 s ago  16M/s  token oncall"))
            await run("tasks 8c1f -n \(address)", recorder.context(), expecting: 0)
            #expect(recorder.output.contains("\nended    2025-11-29T07:59:30.000Z, 40 s ago\n"))
            await run("tasks 0000 -n \(address)", recorder.context(), expecting: 1)
        }
    }
}
