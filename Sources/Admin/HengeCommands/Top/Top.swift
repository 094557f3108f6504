import ArgumentParser

/// Shows what the cluster does, live.
struct Top: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "top",
        abstract: "Show a live view of nodes, applications, events, hot keys and the last hour.",
        discussion: """
            Keys: q quits. 1 shows the overview. 2 to 7, or Tab, show a single list (nodes, tasks, hot keys, prefixes, \
            applications or events), which the arrow keys scroll. s changes the sort column. / filters rows by text, and \
            Esc clears the filter.

            While cache-aside is on, 8 shows the stale sets stopped, queries saved and waits timed out for each of its \
            prefixes, counted since each node started. While prefixes are observed, the last list shows their refills, stale \
            sets, duplicate queries, misses without a refill and refill times, and flags those that should not be \
            protected.

            The charts cover one hour. A dot marks an interval with no data. A dotted bar marks incomplete data, \
            because a node was restarting or did not respond.

            Any node reports on the whole cluster. If the contacted node goes down, the command switches to another \
            member whose admin port is reachable. Stale statistics are labeled with their age. If the output is not a \
            terminal, the command prints one snapshot and exits.
            """
    )

    /// The row limit of each list except the nodes', when the output is printed only once.
    private static let printedRowsMax = 10

    @OptionGroup var client: ClientOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let asked = try client.admin(in: context)
        let report = try await TopReport.first(by: asked)
        guard let screen = LiveScreen(context) else {
            context.show(TopView().printed(report, columns: context.size().columns, rowsMax: Self.printedRowsMax))
            return .done
        }
        return try await screen.show(TopView(), first: report, until: asked.deadline) { try await $0.next(by: asked) }
    }
}
