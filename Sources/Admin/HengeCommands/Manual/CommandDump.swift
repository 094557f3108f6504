import ArgumentParser
private import FoundationEssentials

/// The part of swift-argument-parser's description of a command (its `ToolInfoV0`) that the manual needs.
struct CommandDump: Decodable {
    struct Argument: Decodable {
        struct Name: Decodable {
            var kind: String
            var name: String

            var text: String { (kind == "long" ? "--" : "-") + name }
        }

        var kind: String
        var isOptional: Bool
        var names: [Name]?
        var valueName: String?
        var defaultValue: String?
        var allValues: [String]?
        var abstract: String?
        var shouldDisplay: Bool

        /// `-n, --node ADDR`. The closures mark up text that is typed as it stands, and text that the user replaces.
        func term(literal: (String) -> String, placeholder: (String) -> String) -> String {
            let value = placeholder((valueName ?? "value").uppercased())
            if kind == "positional" { return value }
            var flags: [String] = []
            for name in names ?? [] { flags.append(literal(name.text)) }
            let list = flags.joined(separator: ", ")
            return kind == "option" ? "\(list) \(value)" : list
        }

        var description: String {
            var text = ManualText.sentence(abstract ?? "")
            let lowercased = text.lowercased()
            if let allValues, !allValues.allSatisfy({ lowercased.contains($0) }) {
                text += " Values: \(allValues.joined(separator: ", "))."
            }
            if kind != "flag", let defaultValue { text += " Default: \(defaultValue)." }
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
            preconditionFailure("cannot decode the command description from swift-argument-parser: \(error)")
        }
    }

    /// `henge keyring use`.
    var path: String { ((superCommands ?? []) + [commandName]).joined(separator: " ") }

    /// The subcommands, without `help`.
    var parts: [CommandDump] { (subcommands ?? []).filter { $0.commandName != "help" } }

    /// The arguments, without hidden ones and `--help`.
    var shown: [Argument] {
        (arguments ?? []).filter { $0.shouldDisplay && $0.names?.contains { $0.name == "help" } != true }
    }

    /// `henge drain NAME [OPTIONS]`, marked up like `Argument.term(literal:placeholder:)`.
    func synopsis(literal: (String) -> String, placeholder: (String) -> String) -> String {
        var words = [literal(path)]
        for argument in shown where argument.kind == "positional" {
            let term = argument.term(literal: literal, placeholder: placeholder)
            words.append(argument.isOptional ? "[\(term)]" : term)
        }
        if shown.contains(where: { $0.kind != "positional" }) { words.append("[\(placeholder("OPTIONS"))]") }
        return words.joined(separator: " ")
    }
}
