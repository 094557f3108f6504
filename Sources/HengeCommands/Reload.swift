import AdminServer
import ArgumentParser

/// Has a node read its settings again.
struct Reload: ContextCommand {
    static let configuration = CommandConfiguration(
        abstract: "Have a node read its settings again, and print what came of it.",
        discussion: """
            The settings file is read, and the files of users, tokens and certificates. All of it is taken, or, where \
            something is wrong, nothing. Levels, limits and delays change at once; what else has changed waits for a \
            restart, and is named. Flags and variables stay those of the start. SIGHUP does the same; the log says what came \
            of that.
            """
    )

    @OptionGroup var client: ClientOptions
    @Flag(help: "where no node answers, wait until one does") var wait = false
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let asked = try client.admin(in: context)
        let report = try await asked.reload(waitingIn: wait ? context : nil)
        context.output(output == .json ? try JSONText.render(report) : PlainText.safe(report.text) + "\n")
        return .done
    }
}

extension AdminClient {
    /// - Parameter context: where nobody answers, asks again as often as that says; nil: asks once.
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
