import ArgumentParser

/// Shows what the cluster does, live.
struct Top: ContextCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show what the cluster does, live: nodes, tasks, events, the last hour, hot keys.",
        discussion: """
            Keys: q ends. 1 shows all; 2 to 7, or Tab, only nodes, tasks, hot keys, prefixes, tenants or events, which \
            the arrows scroll. s sorts by the next figure. / takes a text that rows must have; Esc drops it.

            The charts span an hour. A dot is a time of which nothing is known; a dotted bar lacks the part of a node \
            that has restarted since, or is silent.

            Any node answers for all. When it is gone, members are asked whose admin ports can be reached from here. \
            Figures that are not new say how old they are. Where the output is no terminal, all is printed once.
            """
    )

    /// Rows of each list but the nodes' where all is printed once.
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
