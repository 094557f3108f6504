import Accounts
import ArgumentParser

/// Edits the tokens file.
struct TokenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "Manage admin API tokens and their roles.",
        discussion: """
            Edits a tokens file locally, without contacting a node. Give all nodes the same file with --tokens-file. \
            A node adopts a changed file within seconds. Commands authenticate with the token in HENGE_TOKEN. \
            The node's admin socket requires no token.
            """,
        subcommands: [List.self, Add.self, Remove.self]
    )

    struct FileOptions: ParsableArguments {
        @Option(
            name: .customLong("tokens-file"),
            help: ArgumentHelp("the tokens file; defaults to $HENGE_ADMIN_TOKENS_FILE", valueName: "FILE"),
            completion: .file()
        ) var file: String?

        fileprivate func path(in context: CommandContext) throws(CommandError) -> String {
            try context.path(file, flag: "--tokens-file", setting: "admin.tokens-file")
        }
    }

    fileprivate static func tokens(_ text: String, _ path: String) throws(CommandError) -> Tokens {
        do throws(UsersError) {
            return try Tokens(text)
        } catch {
            throw CommandError(.usage, "\(path), \(error)")
        }
    }

    struct List: ContextCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List token names and roles.")

        @OptionGroup var file: FileOptions

        func run(in context: CommandContext) async throws -> ExitStatus {
            let path = try file.path(in: context)
            let tokens = try TokenCommand.tokens(context.readFile(path, CommandContext.accessFileBytesMax), path)
            var table = TextTable(["NAME", "ROLE"])
            for holder in tokens.holders { table.add([holder.name, holder.role.rawValue]) }
            context.output(table.rendered())
            return .done
        }
    }

    struct Add: ContextCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: "Create a token and print it.",
            discussion: "The token is shown only once. The file stores only its hash."
        )

        @Argument(help: "a name for the token, such as the person or program that uses it") var name: String
        @OptionGroup var file: FileOptions
        @Option(help: "read: view cluster state; operate: also drain, restart and reload nodes; admin: full access")
        var role = Role.read

        func run(in context: CommandContext) async throws -> ExitStatus {
            let path = try file.path(in: context)
            var random = SystemRandomNumberGenerator()
            let token = Tokens.text(of: (0..<Tokens.bytes).map { _ in UInt8.random(in: 0...255, using: &random) })
            let head = "# Tokens for the admin port: NAME ROLE HASH. 'henge token' edits this file.\n"
            try context.editFile(path, initial: head) { text in
                let separator = text.isEmpty || text.hasSuffix("\n") ? "" : "\n"
                let changed = text + separator + "\(TokenHolder(name: name, role: role, token: token))\n"
                // Nothing is written that a node would refuse.
                _ = try TokenCommand.tokens(changed, path)
                return changed
            }
            context.output(token + "\n")
            context.complain("henge: added \(name) to \(path); copy the file to each node\n")
            return .done
        }
    }

    struct Remove: ContextCommand {
        static let configuration = CommandConfiguration(commandName: "remove", abstract: "Revoke a token.")

        @Argument(help: "the token's name") var name: String
        @OptionGroup var file: FileOptions

        func run(in context: CommandContext) async throws -> ExitStatus {
            let path = try file.path(in: context)
            try context.editFile(path) { text in
                guard try TokenCommand.tokens(text, path).holders.contains(where: { $0.name == name }) else {
                    throw CommandError(.failed, "\(path) has no token named \(name)")
                }
                let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
                return lines.filter { AccessLine.fields($0).first != name[...] }.joined(separator: "\n")
            }
            context.output("removed \(name) from \(path); copy the file to each node\n")
            return .done
        }
    }
}

extension Role: ExpressibleByArgument {}
