import Reactor
import Testing

@testable import Startup

@Suite struct RunningProgramTests {
    @Test(arguments: [("same", false), ("sane", true), ("longer", true)])
    func `an installed program differs only by its content`(content: String, differs: Bool) throws {
        let scratch = try Scratch()
        let (running, installed) = (scratch.path + "/running", InstalledProgram(path: scratch.path + "/installed"))
        let start = [UInt8](repeating: 1, count: 100_000)
        try WholeFile.replace(running, with: start + Array("same".utf8), mode: 0o700)
        try WholeFile.replace(installed.path, with: start + Array(content.utf8), mode: 0o700)
        let warning = installed.warning(running: running)
        #expect((warning != nil) == differs, "\(scratch.path)")
    }

    @Test func `the programs are compared once for each installation`() throws {
        let scratch = try Scratch()
        defer { withExtendedLifetime(scratch) {} }
        let (running, installed) = (scratch.path + "/running", InstalledProgram(path: scratch.path + "/installed"))
        for path in [running, installed.path] { try WholeFile.replace(path, with: [1], mode: 0o700) }
        #expect(installed.warning(running: running) == nil)
        // A running program cannot change, so only another comparison would notice this.
        try WholeFile.replace(running, with: [2], mode: 0o700)
        #expect(installed.warning(running: running) == nil)
        try WholeFile.replace(installed.path, with: [3], mode: 0o700)
        #expect(installed.warning(running: running) != nil)
    }

    @Test func `the listeners of a process are named as the process names them`() {
        let middle = "00000000:00000000 00:00000000 00000000   999        0"
        let tables = [
            "tcp": """
               0: 0100007F:2BCD 00000000:0000 0A \(middle) 11 1 0 100
               1: 0100007F:2BCD 0100007F:9000 01 \(middle) 12 1 0 100
               2: 00000000:0016 00000000:0000 0A \(middle) 99 1 0 100
            """,
            "tcp6": "   0: 000077FD000000000000000001000000:2BCB 00:0000 0A \(middle) 13 1 0 100",
            "udp": "   0: 0200000A:2BCC 00000000:0000 07 \(middle) 14 2 0 0",
            "unix": """
            0000: 00000002 00000000 00010000 0001 01    15 /run/my cache/admin.sock
            0000: 00000003 00000000 00000000 0001 03    16 /run/accepted.sock
            """,
        ]
        let names = SocketTable.names(ofInodes: ["11", "12", "13", "14", "15", "16"]) { tables[$0] ?? "" }
        #expect(
            names == [
                "tcp 127.0.0.1:11213", "tcp [fd77::1]:11211", "udp 10.0.0.2:11212", "unix /run/my cache/admin.sock",
            ]
        )
    }
}
