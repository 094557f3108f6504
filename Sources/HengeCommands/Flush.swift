import Accounts
import AdminServer
import ArgumentParser

/// Drops all items.
struct Flush: ContextCommand {
    static let configuration = CommandConfiguration(
        abstract: "Drop all items of the cluster, or of a tenant.",
        discussion: "Says what is lost and asks first; where nobody can be asked, --yes is needed."
    )

    @Option(name: .long, help: ArgumentHelp("only this tenant's items", valueName: "TENANT")) var tenant: String?
    @OptionGroup var client: ClientOptions
    @OptionGroup var act: ActOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        // As from a script's variable that is not set: it must not come to mean everybody.
        if tenant == "" { throw CommandError(.usage, "--tenant: the name is empty") }
        let items = "all items" + (tenant.map { " of \($0)" } ?? "")
        guard act.yes || act.dryRun || act.asks(in: context) else {
            throw CommandError(.usage, "\(items) would be lost, and nobody can be asked: say --yes")
        }
        let asked = try client.admin(in: context)
        let isApproved = try await act.approve("Drop \(items)?", role: .admin, at: asked, in: context) {
            try await asked.preview(.flush, target: tenant)
        }
        guard isApproved else { return .done }
        let report = try await asked.flush(tenant: tenant)
        try context.show(report, as: act.output) { Line.sentence("\(items) are dropped", columns: $0) }
        return .done
    }
}
