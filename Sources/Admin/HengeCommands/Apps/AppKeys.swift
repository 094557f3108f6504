import AdminServer
import ArgumentParser

/// Lists an application's keys.
struct AppKeys: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "keys",
        abstract: "List an application's keys in the whole cluster.",
        discussion: """
            Prints the keys in no particular order, one per line. JSON output has one object per line, with the size \
            of the value and the seconds until it expires. A key that exists throughout is listed exactly once, and the \
            listing does not count as a read. Keys can contain session ids, so the command needs the admin role. \
            The name '-' stands for the items without a tenant.
            """
    )

    @OptionGroup var application: TenantArgument
    @OptionGroup var client: ClientOptions
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let asked = try client.admin(in: context)
        var request = TenantKeys.Request(tenant: application.name)
        repeat {
            let page = try await asked.post(api.tenantKeys, request)
            switch output {
            case .json: context.output(try page.keys.map { try JSONText.render($0) }.joined())
            case .table: context.show(page.keys.map { Line($0.key) })
            }
            request.cursor = page.cursor
        } while request.cursor != nil && context.hasReader()
        return .done
    }
}
