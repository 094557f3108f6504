import Accounts
import AdminServer
import ArgumentParser
import ClusterCore
import Settings

// The commands that change the list of applications, and `export`.

/// The name and the options of `add` and `set`.
struct AppOptions: ParsableArguments {
    @Argument(help: "the application, which is also its tenant and user") var name: String
    @Option(
        help: ArgumentHelp(
            "its sessions beyond sessions.prefixes: 'all', key prefixes separated by commas, or 'default' for none; repeats add up",
            valueName: "KEYS"
        )
    ) var sessions: [String] = []
    @Option(
        help: ArgumentHelp(
            "protect these of its keys from stale sets and stampedes: prefixes separated by commas, '*' for all, or 'default' for only cache-aside.prefixes; repeats add up",
            valueName: "PREFIXES"
        )
    ) var cacheAside: [String] = []
    @Option(
        help: ArgumentHelp(
            "reserve this much of the memory, such as 20%; 'default' for an even share",
            valueName: "SHARE"
        )
    ) var reserve: String?
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func request() throws -> ApplicationRequest {
        if let problem = ApplicationRecord.problem(name: name) { throw CommandError(.usage, problem) }
        let sessions = self.sessions.isEmpty ? nil : self.sessions.joined(separator: ",")
        _ = (try sessions.map(ApplicationOptions.sessions), try reserve.map(ApplicationOptions.permille))
        var request = ApplicationRequest(name: name)
        (request.sessions, request.reserve) = (sessions, reserve)
        if !cacheAside.isEmpty { request.cacheAside = cacheAside.joined(separator: ",") }
        _ = try request.cacheAside.map(ApplicationOptions.cacheAside)
        return request
    }
}

extension ApplicationReport {
    /// Throws if the node has stopped waiting for the change.
    fileprivate func requireComplete() throws(CommandError) {
        guard state == .changing || state == .removing else { return }
        throw CommandError(
            .timedOut,
            """
            the change of \(name) is not complete after \(ApplicationRequest.secondsMax) s, and continues; it needs all \
            slices served and an answer from every node with a lease: see 'henge status' and 'henge app list'
            """
        )
    }
}

extension CommandContext {
    func requireApplicationFiles() throws(CommandError) -> any ApplicationFiles {
        guard let applicationFiles else { throw CommandError(.failed, "cannot write bundles here") }
        return applicationFiles
    }
}

struct AppAdd: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Add an application to all nodes, and write the bundle for its hosts.",
        discussion: """
            Prints the application's password, which is stored nowhere. Install the bundle on each of its hosts with \
            'henge setup'. The application starts without items. If a tenant of that name has some, the command asks \
            before it deletes them; pass --yes when not on a terminal.
            """
    )

    @OptionGroup var options: AppOptions
    @Option(
        help: ArgumentHelp("where to write the bundle; defaults to NAME.bundle", valueName: "FILE"),
        completion: .file()
    )
    var bundle: String?
    @Option(
        help: ArgumentHelp(
            "the client port of its gateways, which also take the next; defaults to a new one",
            valueName: "PORT"
        )
    ) var port: Int?
    @Flag(name: .shortAndLong, help: "delete the items that a tenant of that name has, without asking") var yes = false
    @OptionGroup var client: ClientOptions

    private struct Output: Encodable {
        var application: ApplicationReport
        var password: String
        var bundle: String
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = try options.request()
        if bundle == "" { throw CommandError(.usage, "--bundle is empty") }
        let (path, node) = (bundle ?? request.name + ".bundle", try client.admin(in: context))
        let secrets = try ApplicationSecrets(for: request.name)
        (request.user, request.gatewayKey, request.port, request.dryRun) = (
            secrets.userLine, secrets.gatewayLine, port, true
        )
        // The bundle comes first, so that no failure leaves an application whose key nobody has.
        let plan = try await dryRun(&request, at: node, in: context)
        try context.requireApplicationFiles().writeBundle(of: plan, secrets, to: path, keepsSettings: false)
        (request.port, request.dryRun) = (plan.application.port, nil)
        let report: ApplicationReport
        do {
            report = try await node.post(api.appsAdd, request).application
        } catch {
            if error.status == .refused {
                throw CommandError(.refused, "\(error); delete \(path), which admits nobody")
            }
            let remedy =
                "if 'henge app list' shows \(request.name), \(path) is valid, with the password \(secrets.password)"
            throw CommandError(error.status, "\(error); \(remedy)")
        }
        let text = """
            application  \(report.name)
              user       \(report.name)
              password   \(secrets.password)
              gateway    127.0.0.1:\(report.port ?? 0) (on its own hosts, with the password)

            Keep the password: it is stored nowhere. Next, copy the bundle to each host of \(report.name), and run:
              sudo henge setup \(PlainText.safe(KeyBytes.shellWord(path: path)))

            """
        let output = Output(application: report, password: secrets.password, bundle: path)
        context.output(options.output == .json ? try JSONText.render(output) : text)
        try report.requireComplete()
        context.adviseExport(of: plan.cluster)
        return .done
    }

    /// Sets the request's `flush` if the tenant has items, and the user agrees to their deletion.
    private func dryRun(
        _ request: inout ApplicationRequest,
        at node: AdminClient,
        in context: CommandContext
    ) async throws -> ApplicationOutcome {
        do throws(CommandError) {
            return try await node.post(api.appsAdd, request)
        } catch {
            guard error.check == ApplicationRequest.hasItems else { throw error }
            if !yes {
                guard context.isTerminal, options.output == .table else {
                    throw CommandError(.refused, "\(error); choose another name, or pass --yes")
                }
                context.remark("\(error)")
                try Confirmation.ask("Delete the items of \(request.name)?", typing: request.name, in: context)
            }
        }
        request.flush = true
        return try await node.post(api.appsAdd, request)
    }
}

struct AppSet: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Change an application's sessions, cache-aside prefixes or reserved memory.",
        discussion: """
            Use '--sessions all' if the application stores only sessions, and their keys have no common prefix. Its items \
            then outlast the flush after an outage, so it must not cache database rows.
            """
    )

    @OptionGroup var options: AppOptions
    @OptionGroup var client: ClientOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = try options.request()
        guard request.sessions != nil || request.cacheAside != nil || request.reserve != nil else {
            throw CommandError(.usage, "nothing to change: pass --sessions, --cache-aside or --reserve")
        }
        let outcome = try await client.admin(in: context).post(api.appsSet, request)
        let report = outcome.application
        try context.show(report, as: options.output) { AppList.table([report]).lines(columns: $0) }
        try report.requireComplete()
        context.adviseExport(of: outcome.cluster)
        return .done
    }
}

struct AppRemove: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Revoke an application on all nodes, disconnect its clients and gateways, and delete its items.",
        discussion: """
            Returns when no node with a lease admits the application, and its items are gone. Hand-written users and \
            gateway keys for only its tenant are revoked too. No older bundle undoes this. Pass --yes when not on a terminal.
            """
    )

    @Argument(help: "the application") var name: String
    @OptionGroup var client: ClientOptions
    @OptionGroup var operation: OperationOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        if let problem = ApplicationRecord.problem(name: name) { throw CommandError(.usage, problem) }
        guard operation.yes || operation.dryRun || operation.asks(in: context) else {
            throw CommandError(.usage, "this revokes \(name) and deletes its items; pass --yes when not on a terminal")
        }
        let node = try client.admin(in: context)
        let isApproved = try await operation.approve("Remove \(name)?", role: .admin, at: node, in: context) {
            var trial = ApplicationRequest(name: name)
            trial.dryRun = true
            try await node.post(api.appsRemove, trial)
            let lines: [Preview.Line] = [
                .init("revokes", "the users and gateway keys of \(name), on all nodes"),
                .init("loses", "all items of \(name)"),
            ]
            var preview = Preview(lines: lines, command: "henge app remove \(name)")
            preview.confirmation = name
            return preview
        }
        guard isApproved else { return .done }
        let outcome = try await node.post(api.appsRemove, ApplicationRequest(name: name))
        let report = outcome.application
        try report.requireComplete()
        let text = """
            removed \(name) and deleted its items. On each of its hosts, run:
              sudo systemctl disable --now henge-gateway@\(name)

            """
        context.output(operation.output == .json ? try JSONText.render(report) : text)
        context.adviseExport(of: outcome.cluster)
        return .done
    }
}

struct AppExport: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract:
            "Copy the cluster's applications and credentials into the directory of 'henge init', and update its bundles.",
        discussion: """
            Running nodes do not need this. But if all nodes are reinstalled, the cluster begins again with the \
            applications, users, gateway keys and tokens of their bundle.
            """
    )

    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("the cluster's directory; the default is that of 'henge init'", valueName: "DIR"),
        completion: .directory
    ) var directory: String?
    @OptionGroup var client: ClientOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let applications = try await client.admin(in: context).post(api.appsExport)
        let bundles = try context.requireApplicationFiles().export(applications, to: directory)
        let lines = bundles.isEmpty ? ["no bundle has changed"] : bundles.map { "updated \($0)" }
        context.output(lines.map { PlainText.safe($0) + "\n" }.joined())
        return .done
    }
}
