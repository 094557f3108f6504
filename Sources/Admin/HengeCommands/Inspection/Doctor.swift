import AdminServer
import ArgumentParser

/// Checks the members from one node.
struct Doctor: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Check connectivity, clocks and settings between members, and suggest fixes.",
        discussion: """
            The first line says whether all checks passed, or how many problems were found.

            The contacted node runs these checks against every other member, within one second: UDP in both \
            directions, TCP in both directions, round-trip times, wall-clock skew, and the settings and files that must match. It also checks its \
            seeds, even if it has not joined a cluster yet. It then tests TCP between every pair of members, with \
            small and with large packets. The command changes nothing.

            If clients are not served, it reports the cause and the remedy, as 'henge status' does. A gateway \
            checks only itself.

            Exits with 0 if all checks pass, and with 3 if it finds a problem. A slow disk, a missing zone, \
            timeouts at a gateway, and the state and setup of disk tiers are only warnings, and a pending upgrade is \
            not a problem.

            It also warns if a member runs another program than the installed one, or has an unusable file, settings that \
            wait for a reload or a restart, an outdated key file, a certificate that expires within 14 days, or a client \
            port that other hosts can use without a login. \
            It names the nodes and gateways that do without local reads, with the cause and the remedy.
            """
    )

    @OptionGroup var client: ClientOptions
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let asked = try client.admin(in: context)
        var report = try await asked.post(api.doctor)
        // A node of another release may not look for itself.
        if case .socket = asked.place, let version = try? await asked.get(api.status).version,
            !version.isEmpty, version != context.version
        {
            let warning = """
                \(report.node) runs henge \(version), but this command is of \(context.version): if that is the installed \
                program, run 'henge restart', and correct what that refuses before the next stop
                """
            report.warnings = (report.warnings ?? []) + [warning]
        }
        context.output(output == .json ? try JSONText.render(report) : DoctorText.render(report))
        return report.findings.isEmpty ? .done : .degraded
    }
}

/// `henge doctor` as text.
enum DoctorText {
    /// The result, a table of the members, and a line for each finding and warning.
    static func render(_ report: DoctorReport) -> String {
        var text = "\(result(of: report)), as seen from \(PlainText.safe(report.node))\n"
        if !report.members.isEmpty {
            var table = TextTable(["MEMBER", "ADDRESS", "STATE", "UDP", "TCP", "CLOCK", "SETTINGS"])
            for member in report.members {
                table.add([
                    PlainText.safe(member.name), PlainText.safe(member.cluster),
                    PlainText.safe(member.liveness.rawValue),
                    ways(member.udpOut, member.udpBack), ways(member.tcpOut, member.tcpBack),
                    member.clock.map(clock) ?? "?", member.settings.map { $0 ? "match" : "differ" } ?? "?",
                ])
            }
            text += table.rendered()
        }
        for finding in report.findings {
            text += "\(PlainText.safe(finding.check)): \(PlainText.safe(finding.text))\n"
        }
        for warning in report.warnings ?? [] { text += "warning: \(PlainText.safe(warning))\n" }
        for gap in report.withoutLocalReads ?? [] { text += PlainText.safe(gap.summary) + "\n" }
        return text
    }

    /// `all checks passed`, `found 2 problems and 1 warning`.
    private static func result(of report: DoctorReport) -> String {
        func counted(_ count: Int, _ noun: String) -> String { count == 1 ? "1 \(noun)" : "\(count) \(noun)s" }
        let warningCount = report.warnings?.count ?? 0
        let warnings = counted(warningCount, "warning")
        if report.findings.isEmpty { return "all checks passed" + (warningCount == 0 ? "" : " with \(warnings)") }
        return "found \(counted(report.findings.count, "problem"))" + (warningCount == 0 ? "" : " and \(warnings)")
    }

    /// `ok`, or each direction that is not.
    private static func ways(_ out: DoctorReport.Reachability, _ back: DoctorReport.Reachability) -> String {
        if out == .passes, back == .passes { return "ok" }
        if out == .unused, back == .unused { return "unused" }
        func word(_ way: DoctorReport.Reachability) -> String {
            switch way {
            case .passes: "ok"
            case .fails: "failed"
            case .unknown: "?"
            default: PlainText.safe(way.rawValue)
            }
        }
        return "out \(word(out)), in \(word(back))"
    }

    /// `+3 ms`, `-3600.0 s`.
    private static func clock(_ milliseconds: Int) -> String {
        let sign = milliseconds < 0 ? "-" : "+"
        guard milliseconds.magnitude >= 1000 else { return "\(sign)\(milliseconds.magnitude) ms" }
        return "\(sign)\(milliseconds.magnitude / 1000).\(milliseconds.magnitude % 1000 / 100) s"
    }
}
