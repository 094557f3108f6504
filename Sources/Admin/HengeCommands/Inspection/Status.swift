import AdminServer
import ArgumentParser

/// Shows the cluster, or waits until it has settled.
struct Status: ContextCommand {
    enum Form: String, ExpressibleByArgument, CaseIterable {
        case table
        /// With every fact, and with addresses, zones, weights and round-trip times.
        case wide
        case json
        /// The members, for scripts.
        case tsv
    }

    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the cluster's health and members, as seen by one node.",
        discussion: """
            The first line starts with the cluster's health: 'ok'; 'changing' (a planned change is in progress); 'at \
            risk' (all requests are served, but one more failure would lose items or availability); 'degraded' (some \
            requests are delayed or fail); or 'down' (this side of the cluster serves no requests).

            PRIMARY is the number of slices for which a node is the primary. STORED is the number of slices it \
            stores, as primary or as replica. With -o wide, RTT is the round-trip time from the contacted node.

            Some facts appear only when they matter: the slice counts while slices are rebalancing, under-replicated or \
            unavailable; the cluster version while an upgrade is pending; the partition policy if it is 'available'; \
            and the ring's hash and the cluster's id while the health is 'degraded' or 'down'. Nodes that agree on the \
            members show the same hash and id. With -o wide, all of these facts are always shown.

            Exits with 3 if the health is 'degraded' or 'down'. If the node reports no health that this release \
            knows, exits with 3 unless the node is ready and all slices are available. Warnings and a pending upgrade \
            do not affect the exit code.
            """
    )

    @OptionGroup var client: ClientOptions
    @Option(
        name: .long,
        defaultAsFlag: StatusWait.Goal.all,
        parsing: .next,
        help: "wait until the cluster is stable (all) or the contacted node is ready to serve (self)"
    ) var wait: StatusWait.Goal? = nil
    @Option(
        name: .long,
        help: ArgumentHelp("also wait until at least N nodes are up; use when adding nodes", valueName: "N")
    )
    var nodes: Int?
    @Flag(name: .shortAndLong, help: "refresh every second, in place on a terminal; press q to quit") var watch = false
    @Option(name: [.customShort("o"), .customLong("output")], help: "table, wide, json or tsv") var output = Form.table
    @Flag(help: "also exit with 3 if the health is 'at risk'") var strict = false
    @Flag(help: "print only the member names, one per line") var names = false

    private var waiting: StatusWait? {
        wait == nil && nodes == nil ? nil : StatusWait(goal: wait ?? .all, nodes: nodes ?? 0)
    }

    private var isForPeople: Bool { !names && (output == .table || output == .wide) }

    func validate() throws {
        if let nodes, nodes < 1 { throw ValidationError("--nodes must be at least 1") }
        if watch, waiting != nil {
            throw ValidationError("--watch cannot be combined with --wait or --nodes")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let asked = try client.admin(in: context)
        let status =
            if let waiting { try await waiting.run(asked, in: context) } else { try await asked.get(api.status) }
        if watch { return try await watch(status, asked, context) }
        try show(status, context)
        if waiting != nil, !strict { return .done }
        if let level = status.level { return level < (strict ? .atRisk : .degraded) ? .done : .degraded }
        let serves = status.ready && status.ring.slices.unavailable == 0
        return serves && !(strict && status.isIncomplete) ? .done : .degraded
    }

    private func watch(
        _ first: ClusterStatus,
        _ asked: AdminClient,
        _ context: CommandContext
    ) async throws -> ExitStatus {
        var report = StatusWatch.Report(status: first, contacts: Contacts(status: first, place: asked.place))
        if isForPeople, let screen = LiveScreen(context) {
            let view = StatusWatch(isWide: output == .wide, unixMilliseconds: context.unixMilliseconds)
            return try await screen.show(view, first: report, until: asked.deadline) { try await $0.next(by: asked) }
        }
        try show(first, context)
        return try await context.repeating(until: asked.deadline) {
            report = try await report.next(by: asked)
            if output != .json { context.output("\n") }
            try show(report.status, context)
        }
    }

    private func show(_ status: ClusterStatus, _ context: CommandContext) throws(CommandError) {
        if names { return context.show(status.members.map { Line($0.name) }) }
        switch output {
        case .json: context.output(try JSONText.render(status))
        case .tsv: context.output(StatusText.tabSeparated(status))
        case .table, .wide:
            let (now, columns) = (context.unixMilliseconds(), context.size().columns)
            // Scripts get every row.
            let isShortened = context.screen != nil && output == .table && status.members.count > StatusText.membersMax
            let text = StatusText(status: status, now: now, columns: columns, isWide: output == .wide)
            context.show(text.lines(rowsMax: isShortened ? max(context.size().rows - 1, 20) : .max))
        }
    }
}
