import Accounts
import AdminServer
import ArgumentParser

/// Drops all items, or those with certain prefixes.
struct Flush: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "flush",
        abstract: "Delete all items in the cluster, those of one tenant, or those with a prefix.",
        discussion: "Shows what will be deleted and asks for confirmation. Pass --yes when not on a terminal."
    )

    @Option(name: .long, help: ArgumentHelp("delete only keys that begin with this; repeatable", valueName: "PREFIX"))
    var prefix: [String] = []
    @Option(name: .long, help: ArgumentHelp("keep the keys that begin with this; repeatable", valueName: "PREFIX"))
    var except: [String] = []
    @Flag(name: .long, help: "keep the keys that sessions.prefixes names") var exceptSessions = false
    @Option(name: .long, help: ArgumentHelp("delete only this tenant's items", valueName: "TENANT")) var tenant: String?
    @OptionGroup var client: ClientOptions
    @OptionGroup var operation: OperationOptions

    /// Nil for a flush of all keys.
    private var byPrefix: PrefixFlushRequest? {
        guard !prefix.isEmpty || !except.isEmpty || exceptSessions else { return nil }
        return PrefixFlushRequest(prefixes: prefix, except: except, exceptSessions: exceptSessions, tenant: tenant)
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        // An empty name, as from an unset shell variable, must not flush all tenants.
        if tenant == "" { throw CommandError(.usage, "--tenant: the name is empty") }
        if let problem = byPrefix?.problem { throw CommandError(.usage, problem) }
        let items = (byPrefix ?? PrefixFlushRequest(tenant: tenant)).items
        guard operation.yes || operation.dryRun || operation.asks(in: context) else {
            throw CommandError(.usage, "this deletes \(items); pass --yes when not on a terminal")
        }
        let asked = try client.admin(in: context)
        let isApproved = try await operation.approve("Delete \(items)?", role: .admin, at: asked, in: context) {
            if let byPrefix {
                try await asked.preview(byPrefix)
            } else {
                try await asked.preview(.flush, target: tenant)
            }
        }
        guard isApproved else { return .done }
        let report =
            if let byPrefix { try await flush(byPrefix, at: asked, in: context) } else {
                try await asked.flush(tenant: tenant)
            }
        try context.show(report, as: operation.output) { Line.sentence("deleted \(items)", columns: $0) }
        return .done
    }

    /// Repeats the request while earlier flushes are in its way. The node waits for some seconds each time.
    private func flush(
        _ request: PrefixFlushRequest,
        at node: AdminClient,
        in context: CommandContext
    ) async throws -> AdminClient.Done {
        var isWaiting = false
        while true {
            do {
                return try await node.flush(request)
            } catch {
                if isWaiting, error.status == .timedOut {
                    throw CommandError(
                        .timedOut,
                        "earlier flushes are still being swept, so some items remain; run it again later"
                    )
                }
                guard error.check == PrefixFlushRequest.awaitsSweep else { throw error }
                if !exchange(&isWaiting, with: true) { context.complain("waiting until earlier flushes are swept\n") }
                try await Task.sleep(for: .milliseconds(100))
            }
        }
    }
}
