import Accounts
import ArgumentParser
import Encryption
import Settings

/// Edits the gateways file.
struct GatewayKeyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gateway-key",
        abstract: "Manage the keys with which gateways connect to the nodes.",
        discussion: """
            Edits a gateways file locally, without contacting a node. Give all nodes the same file with --gateways-file. \
            A node adopts a changed file within seconds. The file contains the keys, so keep it secret.
            """,
        subcommands: [List.self, Add.self, Remove.self]
    )

    struct FileOptions: ParsableArguments {
        @Option(
            name: .customLong("gateways-file"),
            help: ArgumentHelp("the gateways file; defaults to $HENGE_CLUSTER_GATEWAYS_FILE", valueName: "FILE"),
            completion: .file()
        ) var file: String?

        fileprivate func path(in context: CommandContext) throws(CommandError) -> String {
            try context.path(file, flag: "--gateways-file", setting: "cluster.gateways-file")
        }
    }

    fileprivate static func keys(_ text: some StringProtocol, _ path: String) throws(CommandError) -> [GatewayKey] {
        do throws(UsersError) {
            return try GatewayKeys(String(text)).keys
        } catch {
            throw CommandError(.usage, "\(path), \(error)")
        }
    }

    fileprivate static func id(of key: GatewayKey) -> String { ClusterKey(material: key.material)?.description ?? "" }

    struct List: ContextCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the keys' names, ids, tenants and rights, oldest first."
        )

        @OptionGroup var file: FileOptions

        func run(in context: CommandContext) async throws -> ExitStatus {
            let path = try file.path(in: context)
            var table = TextTable(["NAME", "ID", "TENANTS", "RIGHTS"])
            for key in try keys(context.readFile(path, CommandContext.accessFileBytesMax), path) {
                table.add([key.name, id(of: key), key.tenantsText, key.rights.description])
            }
            context.output(table.rendered())
            return .done
        }
    }

    struct Add: ContextCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: "Create a key and print it, for a gateway's --gateway-key-file.",
            discussion: "Any number of gateways can share a key. To rotate one, add another with the same name."
        )

        @Argument(help: "a name for the key, such as the application that uses it") var name: String
        @OptionGroup var file: FileOptions
        @Option(help: "tenants separated by commas; '-' stands for items without a tenant, '*' for all") var tenants =
            "-"
        @Option(help: "one or more of read, write, flush and list, separated by commas") var rights = "read,write,flush"

        func run(in context: CommandContext) async throws -> ExitStatus {
            let path = try file.path(in: context)
            var random = SystemRandomNumberGenerator()
            let secret = ClusterKey(using: &random)
            let key: GatewayKey
            do throws(UsersError) {
                key = try GatewayKey(name: name, tenants: tenants, rights: rights, material: secret.material)
            } catch {
                throw CommandError(.usage, error.description)
            }
            let head = "# Keys of gateways: NAME TENANTS RIGHTS KEY. 'henge gateway-key' edits this file.\n"
            try context.editFile(path, initial: head) { text in
                let changed = text + (text.last?.isNewline == false ? "\n" : "") + key.line + "\n"
                // Nothing is written that a node would refuse.
                _ = try keys(changed, path)
                return changed
            }
            context.output(ClusterKeyText.text(of: secret) + "\n")
            context.complain("henge: added key \(secret) of \(name) to \(path); copy the file to each node\n")
            return .done
        }
    }

    struct Remove: ContextCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Revoke a key, or all keys of a name."
        )

        @Argument(help: "the key's id, or a name") var key: String
        @OptionGroup var file: FileOptions

        func run(in context: CommandContext) async throws -> ExitStatus {
            let path = try file.path(in: context)
            try context.editFile(path) { text in
                let removed = try keys(text, path).filter { $0.name == key || id(of: $0) == key }
                guard !removed.isEmpty else {
                    throw CommandError(.failed, "\(path) has no key with the name or id \(key)")
                }
                let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
                return try lines.filter { try !keys($0, path).contains(where: removed.contains) }.joined(
                    separator: "\n"
                )
            }
            context.output("removed \(key) from \(path); copy the file to each node\n")
            return .done
        }
    }
}
