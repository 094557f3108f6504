import Accounts
import AdminServer
import ArgumentParser

/// Drops all items.
struct Flush: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "flush",
        abstract: "Delete all items in the cluster, or all items of one tenant.",
        discussion: "Shows what will be deleted and asks for confirmation. Pass --yes when not on a terminal."
    )

    @Option(name: .long, help: ArgumentHelp("delete only this tenant's items", valueName: "TENANT")) var tenant: String?
    @OptionGroup var client: ClientOptions
    @OptionGroup var operation: OperationOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        // An empty name, as from an unset shell variable, must not flush all tenants.
        if tenant == "" { throw CommandError(.usage, "--tenant: the name is empty") }
        let items = "all items" + (tenant.map { " of tenant \($0)" } ?? "")
        guard operation.yes || operation.dryRun || operation.asks(in: context) else {
            throw CommandError(.usage, "this deletes \(items); pass --yes when not on a terminal")
        }
        let asked = try client.admin(in: context)
        let isApproved = try await operation.approve("Delete \(items)?", role: .admin, at: asked, in: context) {
            try await asked.preview(.flush, target: tenant)
        }
        guard isApproved else { return .done }
        let report = try await asked.flush(tenant: tenant)
        try context.show(report, as: operation.output) { Line.sentence("deleted \(items)", columns: $0) }
        return .done
    }
}
