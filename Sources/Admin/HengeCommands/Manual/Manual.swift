import AdminServer
import Settings

// The manual is generated from the program: commands from swift-argument-parser, settings from `SettingsTable`, routes
// from `AdminRouter`, and the remaining prose from `ManualText`. `MarkdownPage` renders the same sources for `docs/`.

/// A page of the manual, in the macros of man(7).
struct ManualPage: Sendable {
    let name: String
    /// 1: commands; 5: files; 7: the rest.
    let section: Int
    let text: String

    var fileName: String { "\(name).\(section)" }

    private init(name: String, section: Int, about: String, version: String, body: Roff) {
        self.name = name
        self.section = section
        var text = ".TH \(Roff.quoted(name.uppercased())) \(section) \"\" \(Roff.quoted("henge \(version)")) Henge\n"
        text += ".SH NAME\n\(Roff.plain(name)) \\- \(Roff.plain(about))\n"
        self.text = text + body.text
    }

    /// All pages, the one of the program first.
    static func all(version: String) -> [ManualPage] {
        let root = CommandDump.root
        let commands = root.parts
        return [program(root, commands, version)] + commands.map { command($0, version) }
            + [settings(version), resources(version)]
    }

    private static func program(_ root: CommandDump, _ commands: [CommandDump], _ version: String) -> ManualPage {
        var body = Roff()
        body.section("SYNOPSIS")
        body.line("\\fBhenge\\fR \\fICOMMAND\\fR [\\fIOPTIONS\\fR]")
        body.section("DESCRIPTION")
        body.paragraph(ManualText.program)
        body.section("COMMANDS")
        for command in commands {
            body.item("\\fBhenge\\-\(Roff.plain(command.commandName))\\fR(1)", command.abstract ?? "")
        }
        body.section("ENVIRONMENT")
        for entry in ManualText.environment { body.item(Roff.bold(entry.term), entry.text) }
        body.section("EXIT STATUS")
        for status in ExitStatus.allCases { body.item("\\fB\(status.rawValue)\\fR", status.meaning) }
        body.section("SIGNALS")
        for entry in ManualText.signals { body.item(Roff.bold(entry.term), entry.text) }
        body.section("FILES")
        for entry in ManualText.files { body.item(Roff.italic(entry.term), entry.text) }
        body.section("SEE ALSO")
        body.line("\\fBhenge.toml\\fR(5), \\fBhenge\\-http\\fR(7)")
        return ManualPage(
            name: "henge",
            section: 1,
            about: "a memcached-compatible cache cluster",
            version: version,
            body: body
        )
    }

    private static func command(_ command: CommandDump, _ version: String) -> ManualPage {
        var body = Roff()
        body.section("SYNOPSIS")
        let parts = command.parts
        let forms: [CommandDump] = parts.isEmpty ? [command] : parts
        let synopses: [String] = forms.map { $0.synopsis(literal: Roff.bold, placeholder: Roff.italic) }
        body.line(synopses.joined(separator: "\n.br\n"))
        body.section("DESCRIPTION")
        body.paragraph(command.abstract ?? "")
        body.paragraph(command.discussion ?? "")
        if parts.isEmpty {
            body.section("OPTIONS")
            body.options(of: command)
        }
        for part in parts {
            body.section(part.commandName.uppercased())
            body.paragraph(part.abstract ?? "")
            body.paragraph(part.discussion ?? "")
            body.options(of: part)
        }
        body.section("SEE ALSO")
        body.line("\\fBhenge\\fR(1), \\fBhenge.toml\\fR(5)")
        return ManualPage(
            name: "henge-" + command.commandName,
            section: 1,
            about: Roff.phrase(command.abstract ?? ""),
            version: version,
            body: body
        )
    }

    private static func settings(_ version: String) -> ManualPage {
        var body = Roff()
        body.section("DESCRIPTION")
        body.paragraph(ManualText.settings)
        var section: String?
        for setting in SettingsTable.all {
            if setting.section != section {
                section = setting.section
                body.section(setting.section.isEmpty ? "TOP LEVEL" : "[\(setting.section)]")
            }
            let value: String = setting.fixedDefault.map { " = \($0)" } ?? ""
            body.item(Roff.bold(setting.lastKey) + Roff.plain(value), setting.paragraph)
        }
        body.section("SEE ALSO")
        body.line("\\fBhenge\\fR(1), \\fBhenge\\-serve\\fR(1), \\fBhenge\\-config\\fR(1)")
        return ManualPage(
            name: "henge.toml",
            section: 5,
            about: "configuration file of a Henge node",
            version: version,
            body: body
        )
    }

    private static func resources(_ version: String) -> ManualPage {
        var body = Roff()
        body.section("DESCRIPTION")
        body.paragraph(ManualText.http)
        body.section("ROUTES")
        for resource in AdminRouter.resources {
            let role: String = resource.role.map { ManualText.roleName(in: $0) } ?? "none"
            body.item(Roff.bold("\(resource.method) \(resource.path)"), "\(resource.about) Required role: \(role).")
        }
        body.section("EXAMPLE")
        body.line(".EX")
        body.line(Roff.plain(ManualText.httpExample))
        body.line(".EE")
        body.section("SEE ALSO")
        body.line("\\fBhenge\\fR(1), \\fBhenge\\-token\\fR(1)")
        return ManualPage(
            name: "henge-http",
            section: 7,
            about: "admin HTTP API of a Henge node",
            version: version,
            body: body
        )
    }
}
