import AdminServer
import ArgumentParser

/// Makes a node read its settings again.
struct Reload: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "reload",
        abstract: "Reload a node's settings and print the result.",
        discussion: """
            Rereads the settings file and the users, tokens and certificate files. The reload is atomic: if any file \
            is invalid, nothing is applied. Log levels, limits and delays take effect immediately. Other changed \
            settings require a restart and are listed in the output. Flags and environment variables keep the values \
            they had at startup. SIGHUP also triggers a reload, and the result is logged.
            """
    )

    @OptionGroup var client: ClientOptions
    @Flag(help: "if the node is unreachable, retry until it responds") var wait = false
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let asked = try client.admin(in: context)
        let report = try await asked.reload(waitingIn: wait ? context : nil)
        context.output(output == .json ? try JSONText.render(report) : PlainText.safe(report.text) + "\n")
        return .done
    }
}

extension AdminClient {
    /// - Parameter context: gives the retry interval while the node is unreachable; nil tries only once.
    fileprivate func reload(waitingIn context: CommandContext?) async throws -> ReloadReport {
        while true {
            do throws(CommandError) {
                return try await reload()
            } catch {
                guard let context, error.status == .unreachable, !deadline.hasPassed else { throw error }
                try await Task.sleep(for: .milliseconds(context.pollMilliseconds))
            }
        }
    }
}
