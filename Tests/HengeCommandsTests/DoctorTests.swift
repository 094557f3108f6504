import Foundation
import TestSupport
import Testing

@testable import AdminServer
@testable import HengeCommands

@Suite struct DoctorTests {
    private func member(
        _ name: String,
        udpOut: DoctorReport.Reachability = .passes,
        tcpBack: DoctorReport.Reachability = .passes,
        clock: Int? = 3,
        settings: Bool? = true
    ) -> DoctorReport.Member {
        DoctorReport.Member(
            name: name,
            cluster: "10.0.0.2:11212",
            liveness: .alive,
            udpOut: udpOut,
            udpBack: .passes,
            tcpOut: .passes,
            tcpBack: tcpBack,
            clock: clock,
            settings: settings
        )
    }

    @Test func `without findings doctor exits with 0`() async throws {
        let report = DoctorReport(node: "n1", settings: "replicas=1", members: [member("n2")], findings: [])
        try await serving(ScriptedNode([cluster("n1", [])], doctorCheck: report)) { address, _ in
            let recorder = Recorder()
            await run("doctor -n \(address)", recorder.context(), expecting: 0)
            #expect(
                recorder.output == """
                    all checks passed, as seen from n1
                    MEMBER  ADDRESS         STATE  UDP  TCP  CLOCK  SETTINGS
                    n2      10.0.0.2:11212  alive  ok   ok   +3 ms  match

                    """
            )
        }
    }

    @Test func `a warning is shown and fails no check`() async throws {
        var report = DoctorReport(node: "n1", settings: "", members: [], findings: [])
        report.warnings = ["slow disk on n2"]
        try await serving(ScriptedNode([cluster("n1", [])], doctorCheck: report)) { address, _ in
            let recorder = Recorder()
            await run("doctor -n \(address)", recorder.context(), expecting: 0)
            #expect(recorder.output == "all checks passed with 1 warning, as seen from n1\nwarning: slow disk on n2\n")
        }
    }

    @Test func `the first line counts problems and warnings`() {
        let finding = DoctorReport.Finding(check: "udp", member: nil, text: "open UDP")
        var report = DoctorReport(node: "n1", settings: "", members: [], findings: [finding, finding])
        report.warnings = ["slow disk on n1", "slow disk on n2", "slow disk on n3"]
        #expect(DoctorText.render(report).hasPrefix("found 2 problems and 3 warnings, as seen from n1\n"))
    }

    @Test func `each finding is one line, and doctor exits with 3`() async throws {
        let report = DoctorReport(
            node: "n1",
            settings: "replicas=1",
            members: [
                member("n2", udpOut: .fails, clock: -3_600_040),
                member("n\u{1b}3", tcpBack: .unknown, clock: nil, settings: nil),
            ],
            findings: [.init(check: "udp", member: "n2", text: "n2: open\nUDP")]
        )
        try await serving(ScriptedNode([cluster("n1", [])], doctorCheck: report)) { address, _ in
            let recorder = Recorder()
            await run("doctor -n \(address)", recorder.context(), expecting: 3)
            #expect(
                recorder.output == """
                    found 1 problem, as seen from n1
                    MEMBER  ADDRESS         STATE  UDP                TCP           CLOCK      SETTINGS
                    n2      10.0.0.2:11212  alive  out failed, in ok  ok            -3600.0 s  match
                    n?3     10.0.0.2:11212  alive  ok                 out ok, in ?  ?          ?
                    udp: n2: open?UDP

                    """
            )
            let json = Recorder()
            await run("doctor -o json -n \(address)", json.context(), expecting: 3)
            let read = try JSONDecoder().decode(DoctorReport.self, from: Data(json.output.utf8))
            #expect(read == report)
        }
    }

    @Test func `doctor fails if the node has stopped or is unreachable`() async throws {
        let objection = AdministrationError.unavailable("the node has stopped")
        let address = try await serving(ScriptedNode([cluster("n1", [])], objection: objection)) { address, _ in
            let recorder = Recorder()
            #expect(await run("doctor -n \(address)", recorder.context()) != 0)
            #expect(recorder.complaints.contains("the node has stopped"), "\(recorder.complaints)")
            return address
        }
        await run("doctor -n \(address)", Recorder().context(), expecting: 5)
    }
}
