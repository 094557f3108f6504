import AdminServer
import ArgumentParser

/// Shows what happened, and who did what.
struct Events: ContextCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show what happened to the members, and who changed what from where, the newest last.",
        discussion: """
            Events are as the node that is asked saw them; changes are those made through any node. A node keeps the \
            last 256 of both since its start. Times are UTC. With --follow, JSON is a line for each event (it has a \
            'type') and each change (it has a 'what').
            """
    )

    @OptionGroup var client: ClientOptions
    @Flag(name: .shortAndLong, help: "go on with what happens, also after a restart of the node") var follow = false
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let asked = try client.admin(in: context)
        let list = try await asked.events()
        if follow { return try await follow(list, asked, context) }
        try context.show(list, as: output) { _ in EventText.lines(list, columns: columns(context)) }
        return .done
    }

    private func follow(_ first: EventList, _ asked: AdminClient, _ context: CommandContext) async throws -> ExitStatus
    {
        var cursor = EventCursor()
        if output == .table { context.show(EventText.growingTable([]).lines(columns: columns(context))) }
        try write(cursor.advance(to: first), context)
        return try await context.repeating(until: asked.deadline) {
            try write(cursor.advance(to: try await asked.events()), context)
        }
    }

    private func write(_ news: EventList, _ context: CommandContext) throws(CommandError) {
        for entry in EventText.entries(news) {
            try context.show(entry.report, as: output) { _ in
                EventText.growingTable([entry]).body(columns: columns(context))
            }
        }
    }

    /// In a pipe an event stays one line, for grep.
    private func columns(_ context: CommandContext) -> Int { context.isOutputTerminal ? context.size().columns : .max }
}
