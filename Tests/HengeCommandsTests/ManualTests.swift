import AdminServer
import ArgumentParser
import Settings
import Testing

@testable import HengeCommands

@Suite struct ManualTests {
    private static let pages = ManualPage.all(version: "9.9")
    private var pages: [ManualPage] { Self.pages }

    private func text(_ fileName: String) throws -> String {
        // The text as a reader sees it, without the formatter's escapes.
        let page = try #require(pages.first { $0.fileName == fileName }, "there is no \(fileName)")
        return page.text.replacing("\\fB", with: "").replacing("\\fI", with: "").replacing("\\fR", with: "")
            .replacing("\\-", with: "-").replacing("\\e", with: "\\").replacing("\\&", with: "")
    }

    @Test func `every command, setting and resource has its place in the manual`() throws {
        let program = try text("henge.1")
        for command in Henge.configuration.subcommands {
            let name = command._commandName
            #expect(program.contains("henge-\(name)(1)"))
            let page = try text("henge-\(name).1")
            for part in command.configuration.subcommands {
                #expect(page.contains("henge \(name) \(part._commandName)"), "\(name) \(part._commandName)")
            }
        }
        let settings = try text("henge.toml.5")
        for setting in SettingsTable.all {
            #expect(settings.contains("\(setting.flag), \(setting.environmentName)"), "\(setting.key)")
        }
        let resources = try text("henge-http.7")
        for resource in AdminRouter.resources { #expect(resources.contains("\(resource.method) \(resource.path)\n")) }
        #expect(try text("henge-drain.1").contains("--detach"))
    }

    @Test func `no line of text is taken for a macro`() {
        let macros = [".TH", ".SH", ".PP", ".TP", ".br", ".EX", ".EE"]
        for page in pages {
            for line in page.text.split(separator: "\n") where line.hasPrefix(".") || line.hasPrefix("'") {
                #expect(macros.contains { line == $0 || line.hasPrefix($0 + " ") }, "\(page.fileName): \(line)")
            }
        }
        #expect(Roff.plain(".x -y 'z\\") == "\\&.x \\-y 'z\\e")
    }

    @Test func `pages are printed by name, and all shells have their script`() async {
        let list = Recorder()
        await run("manual", list.context(), expecting: 0)
        #expect(list.output.split(separator: "\n").map(String.init) == pages.map(\.fileName))
        let page = Recorder()
        await run("manual henge-drain.1", page.context(), expecting: 0)
        #expect(page.output.hasPrefix(".TH \"HENGE\\-DRAIN\" 1"))
        await run("manual drain", Recorder().context(), expecting: 2)
        for shell in ["bash", "zsh", "fish"] {
            let script = Recorder()
            await run("completion \(shell)", script.context(), expecting: 0)
            #expect(script.output.contains("henge status --names"), "\(shell)")
        }
    }

    @Test func `the help lists every command once, the common ones first`() async {
        let recorder = Recorder()
        await run("--help", recorder.context(), expecting: 0)
        let lines = recorder.output.split(separator: "\n").drop { !$0.hasSuffix("SUBCOMMANDS:") }
        #expect(lines.first == "COMMON SUBCOMMANDS:")
        let listed: [String] = lines.filter { $0.hasPrefix("  ") && $0.dropFirst(2).first?.isLowercase == true }
            .map { line in String(line.dropFirst(2).prefix { $0 != " " && $0 != "," }) }
        #expect(listed == Henge.configuration.subcommands.map { $0._commandName })
        #expect(listed.count == Set(listed).count)
        #expect(listed.starts(with: ["serve", "gateway", "app", "status"]))
    }

    @Test func `every command states its name`() {
        for command in Henge.configuration.subcommands.flatMap({ [$0] + $0.configuration.subcommands }) {
            #expect(command.configuration.commandName != nil, "\(command)")
        }
    }

    @Test func `the Markdown pages list every command, exit code, route and setting`() {
        let commands = MarkdownPage.commands.text
        for command in Henge.configuration.subcommands {
            let name = command._commandName
            #expect(commands.contains("\n## henge \(name)\n"), "\(name)")
            for part in command.configuration.subcommands {
                #expect(commands.contains("\n### henge \(name) \(part._commandName)\n"), "\(name) \(part._commandName)")
            }
        }
        for status in ExitStatus.allCases { #expect(commands.contains("\n| `\(status.rawValue)` | ")) }
        for route in AdminRouter.resources { #expect(commands.contains("\n| `\(route.method) \(route.path)` | ")) }
        #expect(commands.contains("| `GET /livez` | none | "))
        #expect(commands.contains("| `POST /v1/drain` | `operate` | "))

        let configuration = MarkdownPage.configuration.text
        for setting in SettingsTable.all {
            #expect(configuration.contains("\n### `\(setting.key)`\n"), "\(setting.key)")
            #expect(configuration.contains("\n| `\(setting.flag)` | `\(setting.environmentName)` | "), "\(setting.key)")
        }
        #expect(configuration.contains("| `HENGE_CLUSTER_REPLICAS` | `1` | node, witness | yes | yes |\n"))
        #expect(
            configuration.contains("| `HENGE_CLIENT_USERS_FILE` | not set | node, gateway | file contents | yes |\n")
        )
        #expect(configuration.contains("| `HENGE_WORKERS` | the number of processors, within "))
    }

    @Test func `a Markdown page is printed by name`() async {
        for page in MarkdownPage.allCases {
            let recorder = Recorder()
            await run("manual --markdown \(page.rawValue)", recorder.context(), expecting: 0)
            #expect(recorder.output == page.text)
        }
        await run("manual --markdown drain", Recorder().context(), expecting: 2)
        await run("manual henge.1 --markdown commands", Recorder().context(), expecting: 2)
    }

    @Test func `every default that depends on the host is explained`() {
        let other = NodeSettings(host: HostFacts(name: "other", processors: 7, isRoot: true))
        for setting in SettingsTable.all {
            #expect(
                (setting.show(other) != setting.show(.example)) == (setting.computedDefault != nil),
                "\(setting.key)"
            )
        }
    }

    @Test func `the manual states a gateway's default where it is not a node's`() throws {
        let host = HostFacts(name: "n1", processors: 7, isRoot: true)
        let (node, gateway) = (NodeSettings(host: host), NodeSettings(host: host, isGateway: true))
        for setting in SettingsTable.gateway where setting.show(node) != setting.show(gateway) {
            #expect(setting.computedDefaults?.contains("For a gateway: ") == true, "\(setting.key)")
        }
        let workers = "up to 4. For a gateway: \(gateway.workers)"
        #expect(MarkdownPage.configuration.text.contains(workers + " | "))
        #expect(try text("henge.toml.5").contains(workers + "."))
    }

    @Test func `a setting is documented as reloadable exactly if a reload applies it`() throws {
        let layers = SettingsLayers(host: HostFacts(name: "n1", processors: 4, isRoot: true))
        let original = try layers.resolve()
        let values = [
            "3", "2s", "true", "debug", "16M", "127.0.0.1:7", "1.3", "tcp", "safe", "nearest", "drain", "32", "lz4",
            "false", "keep", "sessions=10%",
        ]
        for setting in SettingsTable.all {
            var isApplied = false
            for value in values {
                var changed = layers
                changed.environment = [setting.environmentName: value]
                guard let newer = try? changed.resolve() else { continue }
                var running = original
                if running.takeLive(from: newer).taken.contains(setting.key) { isApplied = true }
            }
            let isDocumented = setting.reload == .value
            #expect(isApplied == isDocumented, "\(setting.key)")
        }
    }

    @Test func `special characters are escaped in Markdown`() {
        #expect(Markdown.inline("a <b> *c* [d] $E & \\") == #"a \<b\> \*c\* \[d\] \$E \& \\"#)
        #expect(Markdown.inline("NO_COLOR _a_") == #"NO_COLOR \_a\_"#)
        #expect(Markdown.code("a`b") == "`` a`b ``")
    }

    @Test func `quoted text and flags become code, and apostrophes stay`() {
        #expect(Markdown.inline("run 'henge get <key>' (--fill-delay).") == "run `henge get <key>` (`--fill-delay`).")
        #expect(Markdown.inline("'a', the node's 'b'") == "`a`, the node's `b`")
        for text in ["the node's and the clients' keys", "an 'open quote", "a -- b", "'", ""] {
            #expect(Markdown.inline(text) == text)
        }
    }

    @Test func `a bar or a line break does not end a table cell`() {
        var page = Markdown()
        page.table(["Empty"], [])
        page.table(["A", "B"], [[Markdown.code("x|y"), "one\ntwo"]])
        #expect(page.text == "| A | B |\n|---|---|\n| `x\\|y` | one two |\n")
    }

    @Test func `paragraphs are wrapped, and indented lines become a code block`() {
        var page = Markdown()
        let long = String(repeating: "a", count: Markdown.columnsMax)
        page.paragraphs("\(long) - b\n\nExample:\n  henge get *\n    more\nEnd.")
        let expected = "\(long) -\nb\n\nExample:\n\n```text\nhenge get *\n  more\n```\n\nEnd.\n"
        #expect(page.text == expected)
    }

    @Test func `names alone can be printed`() async throws {
        try await serving(ScriptedNode([cluster("n1", [member("n1"), member("n2")])])) { address, _ in
            let recorder = Recorder()
            _ = await run("status --names -n \(address)", recorder.context())
            #expect(recorder.output == "n1\nn2\n")
        }
    }
}
