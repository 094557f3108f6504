import ArgumentParser
import Settings

/// Says what a wrong command line probably means. Words that other programs use count before similar spellings, which
/// would lead from `start` to `restart` and from `--join` to `--zone`.
struct TypingHints {
    /// Words, and their counterparts. The first one that exists at that place is suggested.
    private typealias Synonyms = [(typed: Set<String>, meant: [String])]

    private static let commands: Synonyms = [
        (["start", "run", "server", "daemon", "agent", "node", "up", "join"], ["serve"]),
        (["stats", "info", "health", "members", "nodes", "ps"], ["status"]),
        (["create", "new"], ["add", "generate"]),
        (["delete", "del", "rm", "revoke"], ["remove", "delete"]),
        (["leave", "remove", "decommission"], ["drain"]),
        (["ls", "show"], ["list", "print", "status"]),
        (["clear", "flush_all", "flushall"], ["flush"]),
        (["put"], ["set"]),
        (["validate", "test"], ["check"]),
    ]

    private static let options: Synonyms = [
        (["--join", "--retry-join", "--peer", "--peers", "--nodes", "--members", "--servers", "--hosts"], ["--seeds"]),
        (["--host", "--bind", "--address", "--addr", "--ip", "--server", "--url", "-H"], ["--listen", "--node"]),
        (["--port", "-p"], ["--listen", "--node"]),
        (["-c", "-f", "--file", "--config-file", "--settings"], ["--config"]),
        (["--key", "--key-file", "--secret"], ["--cluster-key-file", "--gateway-key-file"]),
        (["--maxmemory", "--max-memory"], ["--memory"]),
        (["--copies", "--replication-factor"], ["--replicas"]),
        (["--dir", "--directory"], ["--data-dir"]),
        (["--tls", "--ssl"], ["--listen-tls"]),
        (["--cert", "--certificate", "--tls-cert"], ["--tls-certificate", "--ca"]),
        (["--expire", "--expires", "--expiry", "--exptime"], ["--ttl"]),
        (["--json"], ["--output json"]),
        (["--format"], ["--output"]),
        (["--tenant"], ["--tenants", "--listen TENANT=PORT"]),
    ]

    private static let passwordOptions: Set = ["--password", "--passwd", "--pass", "-p", "-P"]
    private static let passwordAdvice = "type the password at the prompt, or pass it on standard input"
    /// With one of these in front, an option means the opposite.
    private static let negations = ["no-", "in", "un", "disable-"]

    /// The command that the leading arguments name, and their names.
    private var command: any ParsableCommand.Type = Henge.self
    private var path: [String] = []
    /// The arguments after them.
    private var rest: ArraySlice<String>

    /// - Parameter arguments: without the program's name.
    init(_ arguments: [String]) {
        rest = arguments[...]
        while let word = rest.first, let next = Self.subcommand(word, of: command) {
            (command, rest) = (next, rest.dropFirst())
            path.append(next._commandName)
        }
    }

    private static func subcommand(_ word: String, of parent: any ParsableCommand.Type) -> (any ParsableCommand.Type)? {
        parent.configuration.subcommands.first { $0._commandName == word || $0.configuration.aliases.contains(word) }
    }

    private var help: String { "run '\((["henge", "help"] + path).joined(separator: " "))'" }

    /// The error if a word in the place of a command is none.
    var unknownCommand: CommandError? {
        let names = command.configuration.subcommands.map { $0._commandName } + ["help"]
        guard names.count > 1, let word = rest.first, !word.hasPrefix("-"), word != "help" else { return nil }
        let meant =
            Self.commands.first { $0.typed.contains(word) }?.meant.first(where: names.contains)
            ?? names.first { word.count > 2 && $0.hasPrefix(word) } ?? Spelling.nearest(to: word, among: names)
        var advice = meant.map { "did you mean '\($0)'?" } ?? "\(help) to list the commands"
        if path.isEmpty, ["stop", "shutdown", "down"].contains(word) {
            advice = "send the node SIGTERM, or run 'systemctl stop henge'"
        } else if path.isEmpty, word.hasSuffix(".toml") {
            advice = "run 'henge serve --config \(word)'"
        }
        return CommandError(.usage, "unknown command '\(word)'; \(advice)")
    }

    /// The argument parser's message about an unknown option or a surplus argument, with advice. Others are unchanged.
    func improve(_ message: String) -> String {
        let quoted = message.split(separator: "'", omittingEmptySubsequences: false).dropFirst().first.map(String.init)
        guard let word = quoted else { return message }
        if message.hasPrefix("Unknown option") { return "Unknown option '\(word)'" + advice(forOption: word) }
        guard message.lowercased().contains("unexpected argument") else { return message }
        // The argument may be the password, so it is not repeated.
        if path == ["user", "add"] { return "'user add' takes only the user's name: \(Self.passwordAdvice)" }
        return message + (advice(forArgument: word).map { "; \($0)" } ?? "")
    }

    private static func options(of command: any ParsableCommand.Type) -> [String] {
        // The help has a line for each option, which begins with two spaces and its names.
        command.helpMessage(columns: 10_000).split(separator: "\n").filter { $0.hasPrefix("  -") }.compactMap { line in
            line.split { $0 == " " || $0 == "," }.first { $0.hasPrefix("--") }.map(String.init)
        }
    }

    /// The end of the sentence that names the option.
    private func advice(forOption option: String) -> String {
        if let name = rest.first(where: { Self.subcommand($0, of: command) != nil }) {
            return "; put the options after '\(name)'"
        }
        if path.isEmpty {
            if ["-v", "-V", "-version"].contains(option) { return ". Did you mean '--version'?" }
            return "; a command comes first, such as 'henge serve' or 'henge status'"
        }
        if Self.passwordOptions.contains(option), path == ["user", "add"] { return "; \(Self.passwordAdvice)" }
        if ["--config", "-c", "-f", "--file"].contains(option), path == ["config", "check"] {
            return "; run 'henge config check FILE'"
        }
        let known = Self.options(of: command)
        if ["--token", "--password"].contains(option), known.contains("--node") {
            return "; pass an admin token in HENGE_TOKEN"
        }
        if ["--user", "--password"].contains(option), known.contains("--users-file") {
            return "; create users with 'henge user add', and pass --users-file"
        }
        let synonyms = Self.options.first { $0.typed.contains(option) }?.meant ?? []
        let meant = synonyms.first { known.contains(String($0.prefix { $0 != " " })) } ?? Self.similar(option, known)
        return meant.map { ". Did you mean '\($0)'?" } ?? "; \(help) to list the options"
    }

    /// The option with a similar spelling, unless it means the opposite.
    private static func similar(_ option: String, _ known: [String]) -> String? {
        let word = String(option.drop { $0 == "-" })
        let names = known.map { String($0.dropFirst(2)) }.filter { name in
            !negations.contains { name == $0 + word || word == $0 + name }
        }
        let name =
            Spelling.typo(word, among: names) ?? names.first { word.count > 2 && $0.hasPrefix(word) }
            ?? names.first { $0.hasSuffix("-" + word) && !negations.contains(where: $0.hasPrefix) }
        return name.map { "--" + $0 }
    }

    private func advice(forArgument word: String) -> String? {
        let known = Self.options(of: command)
        let before = rest.prefix { $0 != word }
        if word.hasSuffix(".toml"), known.contains("--config") { return "pass the file with --config" }
        if let option = before.last, option.hasPrefix("-"), known.contains("-" + option) {
            return "write -\(option) with two dashes"
        }
        if let option = before.dropLast().last, let setting = SettingsTable.all.first(where: { $0.flag == option }) {
            return setting.kind == .list
                ? "separate the values of \(option) with commas" : "\(option) takes one value, without spaces"
        }
        if known.contains("--config") { return "settings are options; \(help) to list them" }
        return known.contains("--node") ? "to contact another node, pass its address with -n" : nil
    }
}
