import AdminServer
import ArgumentParser
import Settings

/// A reference page in `docs/`, from the same sources as the man pages. It is the same on every machine.
enum MarkdownPage: String, CaseIterable, ExpressibleByArgument {
    case commands
    case configuration

    var text: String {
        switch self {
        case .commands: Self.commandsPage()
        case .configuration: Self.configurationPage()
        }
    }

    private static func opening(_ title: String, _ summary: String) -> Markdown {
        var page = Markdown()
        page.heading(1, title)
        page.markup(summary)
        page.markup("`ops/generate-docs` writes this page from the program. Do not edit it by hand.")
        return page
    }

    private static func commandsPage() -> String {
        var page = opening(
            "Commands",
            """
            Use this page to look up every `henge` command and its options, the [exit codes](#exit-codes), \
            [environment variables](#environment-variables), [signals](#signals), [files](#files) and \
            [admin HTTP routes](#admin-http-routes).
            """
        )
        page.paragraphs(ManualText.program)
        let commands = CommandDump.root.parts
        let overview: [[String]] = commands.map { command in
            ["[`\(command.path)`](#henge-\(command.commandName))", Markdown.inline(command.abstract ?? "")]
        }
        page.table(["Command", "Purpose"], overview)
        for command in commands { describe(command, level: 2, in: &page) }

        let codes: [ManualText.Entry] = ExitStatus.allCases.map { (term: String($0.rawValue), text: $0.meaning) }
        list("Exit codes", "Code", codes, in: &page)
        list("Environment variables", "Variable", ManualText.environment, in: &page)
        page.markup("[Configuration](configuration.md) lists the variable of each setting.")
        list("Signals", "Signal", ManualText.signals, in: &page)
        list("Files", "Path", ManualText.files, in: &page)

        page.heading(2, "Admin HTTP routes")
        page.paragraphs(ManualText.http)
        page.codeBlock([ManualText.httpExample])
        var routes: [[String]] = []
        for resource in AdminRouter.resources {
            let role: String = resource.role.map { Markdown.code(ManualText.roleName(in: $0)) } ?? "none"
            routes.append([Markdown.code("\(resource.method) \(resource.path)"), role, Markdown.inline(resource.about)])
        }
        page.table(["Route", "Role", "Description"], routes)
        return page.text
    }

    private static func describe(_ command: CommandDump, level: Int, in page: inout Markdown) {
        page.heading(level, command.path)
        page.paragraphs(command.abstract ?? "")
        page.paragraphs(command.discussion ?? "")
        guard command.parts.isEmpty else {
            for part in command.parts { describe(part, level: level + 1, in: &page) }
            return
        }
        page.codeBlock([command.synopsis(literal: { $0 }, placeholder: { $0 })])
        var rows: [[String]] = []
        for argument in command.shown {
            let term = argument.term(literal: { $0 }, placeholder: { $0 })
            rows.append([Markdown.code(term), Markdown.inline(argument.description)])
        }
        page.table(["Argument", "Description"], rows)
    }

    private static func list(
        _ title: String,
        _ column: String,
        _ entries: [ManualText.Entry],
        in page: inout Markdown
    ) {
        page.heading(2, title)
        let rows: [[String]] = entries.map { [Markdown.code($0.term), Markdown.inline($0.text)] }
        page.table([column, "Meaning"], rows)
    }

    private static func configurationPage() -> String {
        var page = opening(
            "Configuration",
            """
            Use this page to look up every setting of a node: its key in the configuration file, its flag, its \
            environment variable, its default, the roles that use it, and whether it is reloadable or cluster-wide.
            """
        )
        page.paragraphs(ManualText.settings)
        var section: String?
        for setting in SettingsTable.all {
            if setting.section != section {
                section = setting.section
                page.heading(2, setting.section.isEmpty ? "Top level" : "The `[\(setting.section)]` table")
            }
            page.heading(3, Markdown.code(setting.key))
            page.paragraphs(ManualText.sentence(setting.help))
            page.table(["Flag", "Variable", "Default", "Used by", "Reloadable", "Cluster-wide"], [cells(of: setting)])
        }
        return page.text
    }

    private static func cells(of setting: Setting) -> [String] {
        var value = Markdown.inline(setting.computedDefaults ?? "depends on the host")
        if let fixed = setting.fixedDefault { value = fixed == "\"\"" ? "not set" : Markdown.code(fixed) }
        let reload: String
        switch setting.reload {
        case .nothing: reload = "no"
        case .value: reload = "yes"
        case .fileContents: reload = "file contents"
        }
        let flag = Markdown.code(setting.flag)
        let variable = Markdown.code(setting.environmentName)
        let roles = setting.roles.map(\.rawValue).joined(separator: ", ")
        return [flag, variable, value, roles, reload, setting.isClusterWide ? "yes" : "no"]
    }
}
