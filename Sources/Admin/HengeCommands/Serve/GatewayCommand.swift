import ArgumentParser
import Settings

/// Runs a gateway. It has one flag for each row of `SettingsTable.gateway`.
struct GatewayCommand: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "gateway",
        abstract: "Run a gateway: a local address for an application, which outlasts the loss of any node.",
        discussion: """
            Example, for an application that connects to 127.0.0.1:11211:

              henge gateway --seeds 10.0.0.1,10.0.0.2 --gateway-key-file web.key

            A gateway is no member of the cluster. It sends each request to the node that serves it. \
            Flags override environment variables, which override the --config file; the names are those of a node.
            """
    )

    enum Role: FlagRole {
        static func help(for setting: Setting) -> ArgumentHelp? {
            if setting.roles.contains(.gateway) { return ArgumentHelp(setting.gatewayFlagHelp) }
            // Accepted only to be refused with the reason: a gateway follows the cluster's values.
            return setting.scope == .adopted ? .private : nil
        }
    }

    @OptionGroup var table: TableFlags<Role>

    func run(in context: CommandContext) async throws -> ExitStatus {
        var flags = table.parsed
        flags.isGateway = true
        return try await Serve.run(flags, in: context)
    }
}
