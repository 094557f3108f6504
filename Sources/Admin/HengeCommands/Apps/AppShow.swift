import AdminServer
import ArgumentParser

/// The application that a command inspects.
struct TenantArgument: ParsableArguments {
    @Argument(help: ArgumentHelp("the application, or any other tenant", valueName: "NAME")) var name: String

    func validate() throws {
        if name.isEmpty { throw ValidationError("the application's name is empty") }
    }
}

/// Shows an application's statistics, hosts and last events.
struct AppShow: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show an application's health, requests, memory, hosts and last events.",
        discussion: """
            Rates cover the last 10 to 20 seconds. Hosts are listed busiest first: gateways by name and with their \
            version, and clients that connect to the nodes by address. Items, memory and evictions include replicas.

            An application is unhealthy if one of its hosts was lost without a stop, or has refused logins, refused \
            connections or errors. That does not affect the exit code.
            """
    )

    private struct Report: Encodable {
        var tenant: TenantList.Tenant
        var events: [EventReport]
        var missingMembers: [String]
    }

    private static let eventsMax = 10

    @OptionGroup var application: TenantArgument
    @OptionGroup var client: ClientOptions
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let (asked, query) = (try client.admin(in: context), Query.text([("tenant", application.name)]))
        let list = try await asked.get(api.tenants, query: query)
        guard let tenant = list.tenants.first else { throw CommandError(.failed, "the application has been removed") }
        let events = try await asked.get(api.events, query: query)
        let report = Report(tenant: tenant, events: events.events, missingMembers: list.missingMembers)
        try context.show(report, as: output) { columns in
            let last = Array(EventText.entries(events).suffix(Self.eventsMax))
            let table = last.isEmpty ? [] : [Line("")] + EventText.table(last, typeColumns: 0).lines(columns: columns)
            return TenantText.lines(tenant, columns: columns) + table
        }
        if !list.missingMembers.isEmpty {
            context.remark("incomplete: no response from \(list.missingMembers.joined(separator: ", "))")
        }
        return .done
    }
}
