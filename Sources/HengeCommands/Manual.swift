import AdminServer
import ArgumentParser
private import FoundationEssentials
import Settings

// The manual, made from the program itself: commands from what swift-argument-parser knows of them, settings from
// `SettingsTable`, the admin port's resources from `AdminRouter`. So it cannot say what is not so.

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
        let commands = (root.subcommands ?? []).filter { $0.commandName != "help" }
        return [program(root, commands, version)] + commands.map { command($0, version) }
            + [settings(version), resources(version)]
    }

    private static func program(_ root: CommandDump, _ commands: [CommandDump], _ version: String) -> ManualPage {
        var body = Roff()
        body.section("SYNOPSIS")
        body.line("\\fBhenge\\fR \\fICOMMAND\\fR [\\fIOPTIONS\\fR]")
        body.section("DESCRIPTION")
        body.paragraph(
            """
            Every node of a Henge cluster runs 'henge serve'. All other commands ask a running node at its admin socket or \
            port; any node answers for all. Memcache clients may connect to any node, too: each passes on what others have.
            """
        )
        body.section("COMMANDS")
        for command in commands {
            body.item("\\fBhenge\\-\(Roff.plain(command.commandName))\\fR(1)", command.abstract ?? "")
        }
        body.section("ENVIRONMENT")
        body.item("\\fBHENGE_NODE\\fR", "The node to ask where --node is not given.")
        body.item("\\fBHENGE_TOKEN\\fR", "The token that is shown to nodes asked by TCP; see henge-token(1).")
        body.item(
            "\\fBHENGE_\\fIKEY\\fR",
            "A setting for 'henge serve', such as HENGE_CLUSTER_SEEDS; see henge.toml(5)."
        )
        body.item("\\fBNO_COLOR\\fR", "Unless it is empty: no colours, which only terminals get anyway.")
        body.section("EXIT STATUS")
        for status in ExitStatus.allCases { body.item("\\fB\(status.rawValue)\\fR", status.meaning) }
        body.section("SIGNALS")
        body.item("\\fBSIGTERM\\fR, \\fBSIGINT\\fR", "Stop as stop.on-stop says; a second one ends the node at once.")
        body.item("\\fBSIGHUP\\fR", "Read the settings again, as 'henge reload' does.")
        body.item(
            "\\fBSIGUSR1\\fR",
            "Hand over at the next stop, whatever stop.on-stop says: for restarts of nodes that drain by default."
        )
        body.section("FILES")
        body.item("\\fI/etc/henge/henge.toml\\fR", "The settings of henge.service.")
        body.item("\\fI/etc/henge/NAME.toml\\fR", "The settings of henge@NAME.service.")
        body.item("\\fI/run/henge/NAME/admin.sock\\fR", "A node's admin socket, open to the group henge.")
        body.item("\\fI/var/lib/henge/NAME\\fR", "Who a node is, what it voted, and the cluster's keys.")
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
        let parts = (command.subcommands ?? []).filter { $0.commandName != "help" }
        body.line((parts.isEmpty ? [command] : parts).map(\.synopsis).joined(separator: "\n.br\n"))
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
        body.paragraph(
            """
            'henge serve --config FILE' reads its settings from a file in TOML. Each can also be given by a flag, or by a \
            variable of the environment: flags come before variables, those before the file. 'henge config sample' prints a \
            file with all of them, 'henge config check FILE' tells all that is wrong with one, and 'henge config print' shows \
            what is in force, and why. 'henge reload' has a running node read its file again.
            """
        )
        let defaults = NodeSettings(host: HostFacts(name: "n1", processors: 4, isRoot: true))
        var section: String?
        for setting in SettingsTable.all {
            if setting.section != section {
                section = setting.section
                body.section(setting.section.isEmpty ? "TOP LEVEL" : "[\(setting.section)]")
            }
            let value = setting.isDefaultComputed ? "" : " = " + setting.show(defaults)
            body.item(
                "\\fB\(Roff.plain(setting.lastKey))\\fR\(Roff.plain(value))",
                Roff.sentence(setting.help) + " (\(setting.flag), \(setting.environmentName))"
            )
        }
        body.section("SEE ALSO")
        body.line("\\fBhenge\\fR(1), \\fBhenge\\-serve\\fR(1), \\fBhenge\\-config\\fR(1)")
        return ManualPage(
            name: "henge.toml",
            section: 5,
            about: "settings of a Henge node",
            version: version,
            body: body
        )
    }

    private static func resources(_ version: String) -> ManualPage {
        var body = Roff()
        body.section("DESCRIPTION")
        body.paragraph(
            """
            A node answers HTTP at its admin socket, where whoever may write to the file may do everything, and at the \
            address of admin.listen. There, on loopback, reading needs nothing; all else needs a token of the role that is \
            named below, sent as 'Authorization: Bearer TOKEN'. At the address of admin.metrics-listen there is only what \
            says 'nothing' or 'read' and is for probes. Answers are JSON, but for /livez, /readyz and /metrics. Changes take \
            a body in JSON with 'Content-Type: application/json'. Errors are problem documents as RFC 9457 has them.
            """
        )
        body.section("RESOURCES")
        for resource in AdminRouter.resources {
            body.item(
                "\\fB\(resource.method) \(Roff.plain(resource.path))\\fR",
                "\(resource.about) Needs \(resource.role ?? "nothing")."
            )
        }
        body.section("EXAMPLE")
        body.line(".EX")
        body.line(Roff.plain("curl --unix-socket /run/henge/henge/admin.sock http://localhost/v1/status"))
        body.line(".EE")
        body.section("SEE ALSO")
        body.line("\\fBhenge\\fR(1), \\fBhenge\\-token\\fR(1)")
        return ManualPage(
            name: "henge-http",
            section: 7,
            about: "the admin port of a Henge node",
            version: version,
            body: body
        )
    }
}

/// Text in the macros of man(7).
struct Roff {
    private(set) var text = ""

    /// Characters that mean something to the formatter, as themselves.
    static func plain(_ text: some StringProtocol) -> String {
        let escaped = String(text).replacing("\\", with: "\\e").replacing("-", with: "\\-")
        return escaped.hasPrefix(".") || escaped.hasPrefix("'") ? "\\&" + escaped : escaped
    }

    /// An argument of a macro.
    static func quoted(_ text: String) -> String { "\"" + plain(text).replacing("\"", with: "\\(dq") + "\"" }

    /// `Run a node.` as `run a node`.
    static func phrase(_ sentence: String) -> String {
        (sentence.prefix(1).lowercased() + sentence.dropFirst()).replacing(/\.$/, with: "")
    }

    /// `run a node` as `Run a node.`
    static func sentence(_ phrase: String) -> String { phrase.prefix(1).uppercased() + phrase.dropFirst() + "." }

    /// Something that holds macros already.
    mutating func line(_ line: String) { text += line + "\n" }

    mutating func section(_ title: String) { line(".SH \(Self.quoted(title))") }

    mutating func paragraph(_ paragraphs: String) {
        for paragraph in paragraphs.split(separator: "\n\n") {
            // A heading begins one already.
            if !endsInHeading { line(".PP") }
            for part in paragraph.split(separator: "\n") { line(Self.plain(part)) }
        }
    }

    private var endsInHeading: Bool { text.split(separator: "\n").last?.hasPrefix(".SH ") ?? false }

    /// - Parameter term: holds macros already.
    mutating func item(_ term: String, _ description: String) {
        line(".TP")
        line(term)
        line(Self.plain(description))
    }

    fileprivate mutating func options(of command: CommandDump) {
        for argument in command.shown { item(argument.term, argument.description) }
    }
}

/// What swift-argument-parser tells of a command, as far as the manual needs it (its `ToolInfoV0`).
private struct CommandDump: Decodable {
    struct Argument: Decodable {
        struct Name: Decodable {
            var kind: String
            var name: String

            var text: String { (kind == "long" ? "--" : "-") + name }
        }

        var kind: String
        var isOptional: Bool
        var isRepeating: Bool
        var names: [Name]?
        var valueName: String?
        var defaultValue: String?
        var allValues: [String]?
        var abstract: String?
        var shouldDisplay: Bool

        private var value: String { "\\fI\(Roff.plain((valueName ?? "value").uppercased()))\\fR" }

        /// `-n, --node ADDR`.
        var term: String {
            if kind == "positional" { return value }
            let flags = (names ?? []).map { "\\fB\(Roff.plain($0.text))\\fR" }.joined(separator: ", ")
            return kind == "option" ? "\(flags) \(value)" : flags
        }

        var description: String {
            var text = Roff.sentence(abstract ?? "")
            if let allValues, !allValues.allSatisfy({ text.lowercased().contains($0) }) {
                text += " One of \(allValues.joined(separator: ", "))."
            }
            if kind != "flag", let defaultValue { text += " By default \(defaultValue)." }
            return text
        }
    }

    private struct Dump: Decodable {
        var command: CommandDump
    }

    var commandName: String
    var superCommands: [String]?
    var abstract: String?
    var discussion: String?
    var subcommands: [CommandDump]?
    var arguments: [Argument]?

    static var root: CommandDump {
        do {
            return try JSONDecoder().decode(Dump.self, from: Data(Henge._dumpHelp().utf8)).command
        } catch {
            preconditionFailure("swift-argument-parser describes commands in another form: \(error)")
        }
    }

    var shown: [Argument] {
        (arguments ?? []).filter { $0.shouldDisplay && $0.names?.contains { $0.name == "help" } != true }
    }

    var synopsis: String {
        let path = (superCommands ?? []) + [commandName]
        var parts = ["\\fB" + Roff.plain(path.joined(separator: " ")) + "\\fR"]
        for argument in shown where argument.kind == "positional" {
            parts.append(argument.isOptional ? "[\(argument.term)]" : argument.term)
        }
        if shown.contains(where: { $0.kind != "positional" }) { parts.append("[\\fIOPTIONS\\fR]") }
        return parts.joined(separator: " ")
    }
}
