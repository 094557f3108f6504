import AdminServer
import Testing

@testable import HengeCommands

@Suite struct ReloadTests {
    @Test func `what came of it is said`() async throws {
        try await serving(ScriptedNode([cluster("n1", [])])) { address, _ in
            let recorder = Recorder()
            #expect(await run("reload -n \(address)", recorder.context()) == 0)
            #expect(recorder.output == "applied log.level; needs a restart: store.memory\n")
        }
        #expect(ReloadReport(node: "n1", applied: [], read: [], restart: []).text == "no setting has changed")
        #expect(
            ReloadReport(node: "n1", applied: [], read: ["a"], restart: ["b"]).text
                == "reread a; needs a restart: b"
        )
    }

    @Test func `a file that cannot be used is a failure with its line`() async throws {
        let objection = AdministrationError.refused(check: "settings", detail: "nothing has changed: n.toml:3:1: no")
        try await serving(ScriptedNode([cluster("n1", [])], objection: objection)) { address, _ in
            let recorder = Recorder()
            #expect(await run("reload -n \(address)", recorder.context()) == 4)
            #expect(recorder.complaints.contains("nothing has changed: n.toml:3:1: no"), "\(recorder.complaints)")
        }
    }

    @Test func `where no node answers, that is said, at once or when the time is up`() async {
        #expect(await run("reload -n unix:/tmp/none.sock", Recorder().context()) == 5)
        #expect(await run("reload --wait --timeout 1s -n unix:/tmp/none.sock", Recorder().context()) != 0)
    }

    @Test func `members are compared by what they run with`() async throws {
        try await serving(ScriptedNode([cluster("n1", [])])) { address, _ in
            let recorder = Recorder()
            #expect(await run("config diff -n \(address)", recorder.context()) == 0)
            let lines = recorder.output.split(separator: "\n").map { $0.split(separator: " ") }
            #expect(
                lines == [
                    ["SETTING", "n1", "n2"], ["store.memory", "\"1GiB\"", "\"2GiB\""],
                    ["n3", "did", "not", "report", "its", "settings"],
                ]
            )
        }
    }

    @Test func `a program that could not talk to all members says so before it takes the place of another`()
        async throws
    {
        func code(_ versions: [Int?]) async throws -> Int32 {
            let members = versions.enumerated().map { place, version in
                var member = member("n\(place + 1)")
                member.protocolVersion = version
                return member
            }
            return try await serving(ScriptedNode([cluster("n1", members)])) { address, _ in
                let recorder = Recorder()
                var context = recorder.context()
                context.protocolVersions = 13...14
                return await run("version --compatible -n \(address)", context)
            }
        }
        #expect(try await code([13, 14]) == 0)
        #expect(try await code([13, 12]) == 4)
        #expect(try await code([nil]) == 4)
    }

    @Test(arguments: [([3, 4], 0), ([3, 2], 4), ([2], 0)])
    func `a member of a release that is too old is incompatible, unless it is alone`(
        supported: [Int],
        code: Int
    ) async throws {
        let programs = supported.enumerated().map {
            UpgradeReport.Member(name: "n\($0 + 1)", supportedVersion: $1, up: true)
        }
        var status = cluster("n1", programs.map { member($0.name) })
        for index in status.members.indices { status.members[index].protocolVersion = 15 }
        status.upgrade = UpgradeReport(
            clusterVersion: 2,
            supportedVersion: supported[0],
            pending: false,
            members: programs
        )
        let found = try await serving(ScriptedNode([status])) { address, _ in
            let recorder = Recorder()
            var context = recorder.context()
            (context.protocolVersions, context.oldestMemberVersion) = (14...17, 3)
            return await run("version --compatible -n \(address)", context)
        }
        #expect(found == code)
    }
}
