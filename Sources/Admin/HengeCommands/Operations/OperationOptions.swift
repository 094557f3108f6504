import Accounts
import AdminServer
import ArgumentParser

/// Options of commands that show what they would do, and ask, before they do it.
struct OperationOptions: ParsableArguments {
    @Flag(name: .long, help: "show what would happen without doing it") var dryRun = false
    @Flag(name: .shortAndLong, help: "skip the confirmation prompt") var yes = false
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    /// Whether to prompt for confirmation. Scripts are not prompted.
    func asks(in context: CommandContext) -> Bool { !yes && output == .table && context.isTerminal }

    /// Whether to proceed; false after a dry run. Throws if the user declines, or the node would refuse.
    ///
    /// - Parameter role: what the operation needs.
    func approve(
        _ question: String,
        role: Role,
        at client: AdminClient,
        in context: CommandContext,
        preview: () async throws -> Preview
    ) async throws -> Bool {
        guard dryRun || asks(in: context) else { return true }
        if !dryRun { try await client.require(role) }
        let preview = try await preview()
        try context.show(preview, as: output) { Line.list(preview.lines.map { ($0.label, $0.text) }, columns: $0) }
        if let refusal = preview.refusal { throw CommandError(.refused, refusal) }
        if dryRun { return false }
        try Confirmation.ask(question, typing: preview.confirmation, in: context)
        return true
    }
}
