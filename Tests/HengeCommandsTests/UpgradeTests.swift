import Testing

@testable import AdminServer
@testable import HengeCommands

@Suite struct UpgradeTests {
    @Test func `the versions are shown, and a hold begins and ends`() async throws {
        try await serving(ScriptedNode([cluster("n1", [])])) { address, _ in
            let (shown, held, resumed) = (Recorder(), Recorder(), Recorder())
            #expect(await run("upgrade -n \(address)", shown.context()) == 0, "\(shown.complaints)")
            #expect(shown.output.hasPrefix("cluster version 1\nupgrade to cluster version 2 is pending: finalizes in"))
            #expect(shown.output.hasSuffix("NODE  STATE  SUPPORTS\nn1    up     2\nn2    down   unknown\n"))
            #expect(await run("upgrade hold -n \(address)", held.context()) == 0)
            #expect(held.output.contains("version 2 is held"))
            #expect(await run("upgrade resume -o json -n \(address)", resumed.context()) == 0)
            #expect(resumed.output.contains(#""held":false"#))
        }
    }

    @Test(arguments: [
        ("", false, "", 0, 2), ("", true, "y", 0, 2), ("", true, "n", 1, 1), ("--yes", true, "n", 0, 2),
        ("--dry-run", false, "", 0, 1),
    ])
    func `finalizing asks only on a terminal`(
        _ flag: String,
        _ terminal: Bool,
        _ answer: String,
        _ code: Int,
        _ version: Int
    ) async throws {
        let node = ScriptedNode([cluster("n1", [])])
        try await serving(node) { address, _ in
            let context = Recorder().context(answer: answer, terminal: terminal)
            #expect(await run("upgrade finalize \(flag) -n \(address)", context) == code)
        }
        #expect(await node.upgradeReport.clusterVersion == version)
    }

    @Test func `a blocked upgrade is refused with the member's name`() async throws {
        let node = ScriptedNode([cluster("n1", [])], objection: .refused(check: "upgrade", detail: "n2 is down"))
        try await serving(node) { address, _ in
            let recorder = Recorder()
            #expect(await run("upgrade finalize -n \(address)", recorder.context()) == 4)
            #expect(recorder.complaints.contains("n2 is down"))
        }
    }

    @Test func `status shows the version, warnings and a blocked upgrade, and exits with 0`() async throws {
        var status = cluster("n1", [member("n1")])
        (status.clusterVersion, status.warnings) = (1, ["slow disk on n2"])
        status.upgrade = UpgradeReport(clusterVersion: 1, supportedVersion: 2, pending: true, blockers: ["n3 is down"])
        try await serving(ScriptedNode([status])) { address, _ in
            let recorder = Recorder()
            #expect(await run("status --strict -n \(address)", recorder.context()) == 0)
            for part in [
                "   cluster version 1\n", "\nwarning: slow disk on n2\n",
                "\nupgrade to cluster version 2 is blocked: n3 is down\n",
            ] {
                #expect(recorder.output.contains(part))
            }
        }
        status.upgrade = UpgradeReport(clusterVersion: 2, supportedVersion: 2, pending: false)
        #expect(!status.text().contains("upgrade") && !status.text().contains("version"))
    }
}
