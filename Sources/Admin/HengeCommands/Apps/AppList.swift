import AdminServer
import ArgumentParser
import ClusterCore

struct AppList: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the applications, with their gateway ports, sessions and shares of the memory."
    )

    @OptionGroup var client: ClientOptions
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let list = try await client.admin(in: context).get(api.apps)
        try context.show(list, as: output) { columns in
            list.applications.isEmpty
                ? Line.sentence("no applications; add one with 'henge app add NAME'", columns: columns)
                : Self.table(list.applications).lines(columns: columns)
        }
        return .done
    }

    static func table(_ applications: [ApplicationReport]) -> TextTable {
        func percent(_ share: Double?) -> String {
            share.flatMap { Int(exactly: ($0 * Double(Reservation.whole)).rounded()) }.map(Reservation.percent) ?? "-"
        }
        let hasCacheAside = applications.contains { $0.cacheAside != nil }
        var head = ["NAME", "STATE", "PORT", "SHARE", "SESSION SHARE"]
        if hasCacheAside { head.append("CACHE-ASIDE") }
        var table = TextTable(head + ["SESSIONS"], fit: .sentences)
        for each in applications {
            let prefixes = each.sessionPrefixes.isEmpty ? "default" : each.sessionPrefixes.joined(separator: ", ")
            var cells: [String] = [
                each.name, each.state.rawValue, each.port.map { "\($0)" } ?? "-",
                percent(each.share) + (each.reserved ? " reserved" : ""), percent(each.sessionShare),
            ]
            if hasCacheAside { cells.append(each.cacheAside?.joined(separator: ",") ?? "default") }
            table.add(cells + [each.allSessions ? "all" : prefixes])
        }
        return table
    }
}
