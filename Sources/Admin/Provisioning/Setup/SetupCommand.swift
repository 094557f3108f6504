import AdminServer
import ArgumentParser
import ClusterCore
import Encryption
import HengeCommands
import Settings

/// Installs a bundle on this machine.
struct SetupCommand: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "setup",
        abstract: "Install a bundle of 'henge init', and start or reload its node or gateway.",
        discussion: """
            Installs the files in /etc/henge, enables the package's unit, and waits until the node or gateway serves. A \
            running one is reloaded, and restarted in place if a setting needs that. The command can be repeated.
            The other members take a newer bundle's certificate from this node. No bundle changes the applications, users, \
            gateway keys or tokens of an existing cluster.

            An application's gateway gets the unix socket APP.client.sock for the members of one group, and a TCP port \
            that needs the application's password. The command prints both addresses.

            It asks before it replaces a file that it did not write, that has changed since, or that is from a newer \
            bundle. Without a terminal it refuses instead (exit code 4), unless you pass --yes or --keep. A damaged \
            bundle, one of another cluster, or one whose cluster key or CA the cluster has retired changes nothing.
            """
    )

    @Argument(help: "the nodes' bundle, or an application's", completion: .file(extensions: ["bundle"]))
    var bundle: String
    @Option(
        name: .shortAndLong,
        help: ArgumentHelp(
            "install into this directory and start a background process, without root and systemd",
            valueName: "DIR"
        ),
        completion: .directory
    ) var directory: String?
    @Option(
        help: ArgumentHelp(
            "which of the bundle's nodes this is; by default, the one with this machine's name or address. In a group, any name; by default, the host's",
            valueName: "HOST"
        )
    ) var node: String?
    @Option(
        help: ArgumentHelp(
            "the group that may use the gateway's socket; by default that of the last run, or else your own, also with sudo",
            valueName: "GROUP"
        )
    ) var socketGroup: String?
    @Option(
        help: ArgumentHelp(
            "this machine's availability zone or rack; by default that of the last run, and an empty value removes it",
            valueName: "ZONE"
        )
    ) var zone: String?
    @Flag(help: "print what would be done, and change nothing") var dryRun = false
    @Flag(name: .shortAndLong, help: "replace changed files without asking; a copy stays as 'FILE.replaced'") var yes =
        false
    @Flag(help: "keep changed files without asking, and install the others") var keep = false
    @Flag(help: "only install the files; do not start or reload the process") var noStart = false
    @Flag(help: "do not wait until the process serves") var detach = false
    @Option(help: ArgumentHelp("stop waiting after this long; the process keeps running", valueName: "TIME"))
    var timeout = "5m"

    func validate() throws {
        if yes, keep { throw ValidationError("--yes and --keep cannot be combined") }
        if directory == "" { throw ValidationError("--directory is empty") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        guard let seconds = Units.seconds(timeout), (1...1_000_000).contains(seconds) else {
            throw CommandError(.usage, "--timeout: '\(timeout)' is not a duration such as 30s, 5m or 1h")
        }
        let bundle = try SetupBundle(reading: bundle)
        let instance = try Instance(application: bundle.manifest.application, directory: directory)
        try await requireNotRetired(bundle, instance, context)
        if !dryRun, !Files.exists(instance.directory) {
            // A refusal leaves no directory behind.
            _ = try plan(bundle, instance, seconds: seconds, context)
            try Files.makeDirectory(instance.directory, mode: instance.isPackaged ? 0o755 : 0o700)
        }
        var advice: [String] = []
        let started: (Activation, wasRunning: Bool, hasNewKey: Bool)? = try Files.locking(instance.directory) {
            var (installation, activation) = try plan(bundle, instance, seconds: seconds, context)
            func say(_ line: String?) { if let line { context.output(PlainText.safe(line) + "\n") } }
            if installation.steps.allSatisfy({ $0.action == .none }) {
                say("the files in \(instance.directory) are up to date")
            }
            guard !dryRun else {
                for step in installation.steps { say(line(for: step)) }
                say(try activation.map { "would \(try $0.isRunning() ? "reload" : "start") \($0.supervisor.name)" })
                return nil
            }
            try installation.carryOut { say(line(for: $0)) }
            if let warning = try installation.socket?.prepare(environment: context.environment) {
                context.remark("warning: \(warning)")
            }
            advice = try Self.advice(for: instance, installation, context)
            return try activation.map { ($0, try $0.start(), installation.changes(.clusterKey)) }
        }
        if let (activation, wasRunning, hasNewKey) = started {
            if wasRunning { try await activation.reload(hasNewKey: hasNewKey) }
            if !detach { try await activation.waitUntilServing() }
        }
        context.output(advice.map { PlainText.safe($0) + "\n" }.joined())
        return .done
    }

    /// Asks the node, if it serves. Such a bundle is from before `henge keyring rotate` or `henge init --revoke`.
    private func requireNotRetired(_ bundle: SetupBundle, _ instance: Instance, _ context: CommandContext) async throws
    {
        guard let key = bundle[.clusterKey].flatMap(ClusterKeyText.key), let pem = bundle[.certificate],
            let settings = try? instance.settings(TextFile.read(instance.settingsPath), on: context.host),
            settings.clusterName == bundle.settings.clusterName,
            await Activation.get(api.status, at: settings)?.ready == true
        else { return }
        if await Activation.get(api.keyring, at: settings)?.keys.contains(key.description) == false {
            throw CommandError(
                .refused,
                """
                the bundle's cluster key is outdated, or has yet to be installed with 'henge keyring rotate'; nothing was \
                changed; 'henge keyring export' prints the present one, for cluster.key in the directory of 'henge init'
                """
            )
        }
        let issuer = try Certificate(pem: pem, name: "node.pem").issuer
        guard await Activation.get(api.credentials, at: settings)?.retiredAuthorities.contains(issuer) == true else {
            return
        }
        throw CommandError(
            .refused,
            "the bundle is outdated: the cluster has retired its CA; nothing was changed; 'henge init --recover' rebuilds a lost directory"
        )
    }

    /// What an application's library needs to use its gateway.
    private static func advice(
        for instance: Instance,
        _ installation: Installation,
        _ context: CommandContext
    ) throws -> [String] {
        guard let application = instance.application else { return [] }
        let settings = try installation.settings(on: context.host)
        var lines = ["\(application) connects to one of:"]
        for listener in settings.tenantListeners where listener.tenant == application {
            if let socket = installation.socket, listener.path == socket.path {
                lines.append(
                    "  socket  \(socket.path) (without a login, for the group \(socket.group); --socket-group changes it)"
                )
            } else if case .open(let place) = listener.place {
                lines.append(
                    "  server  \(place) (without a login, so every user of this host can; see docs/gateway.md)"
                )
            }
        }
        if settings.usersFile != nil || installation.socket != nil {
            lines += settings.clientListen.map {
                "  server  \($0) (as the user \(application), with the password from 'henge init' or 'henge app')"
            }
        }
        return lines.count > 1 ? lines : []
    }

    /// Makes all checks and decisions. There is no activation with `--no-start`.
    private func plan(
        _ bundle: SetupBundle,
        _ instance: Instance,
        seconds: Int,
        _ context: CommandContext
    ) throws -> (Installation, Activation?) {
        let previous = try Installation.Record.read(instance.recordPath)
        let isForeign = previous.map { $0.cluster != bundle.manifest.cluster } ?? false
        let local = isForeign ? nil : try localNode(of: bundle, previous: previous?.node, context)
        let socket = try ClientSocket(
            bundle,
            instance,
            given: socketGroup,
            previous: previous?.socketGroup,
            environment: context.environment
        )
        var installation = try Installation(
            bundle,
            into: instance,
            previous: previous,
            node: local,
            socket: socket,
            zone: zone
        )
        try installation.requireOwnData(installation.settings(on: context.host))
        try decide(&installation, context)
        let settings = try installation.settings(on: context.host)
        guard !noStart else { return (installation, nil) }
        let activation = Activation(
            instance: instance,
            settings: settings,
            supervisor: instance.isPackaged
                ? try SystemdUnit(instance, environment: context.environment)
                : BackgroundProcess(instance, environment: context.environment),
            context: context,
            deadline: .now + .seconds(seconds)
        )
        if try !activation.isRunning() { try activation.requireFreePorts() }
        return (installation, activation)
    }

    private func localNode(of bundle: SetupBundle, previous: String?, _ context: CommandContext) throws -> LocalNode? {
        guard bundle.manifest.application == nil else {
            if node != nil {
                throw CommandError(.usage, "--node is for node.bundle, and this is an application's bundle")
            }
            return nil
        }
        let nodes = bundle.manifest.nodes ?? []
        let local = try LocalNode(of: bundle.manifest, given: node, previous: previous, hostName: context.host.name)
        if bundle.manifest.group != nil { return local }
        // Files that are only installed may be meant for another machine, such as an image.
        guard local != nil || noStart || dryRun else {
            throw CommandError(
                .refused,
                """
                this machine, \(context.host.name), is none of the bundle's nodes (\(nodes.joined(separator: ", "))); \
                nothing was changed; add it with 'henge init HOST', admit any machine with 'henge init --group NAME', \
                or pass --node HOST if it is one of them
                """
            )
        }
        if local == nil {
            context.remark("warning: this machine is none of the bundle's nodes; pass --node HOST if it is")
        }
        return local
    }

    private func decide(_ installation: inout Installation, _ context: CommandContext) throws {
        if yes || keep { return installation.decide { _, _ in yes } }
        if dryRun { return }
        guard context.isInputTerminal, context.isOutputTerminal else {
            var conflicts: [String] = []
            installation.decide { path, reason in
                conflicts.append("\(path) \(reason)")
                return false
            }
            if conflicts.isEmpty { return }
            throw CommandError(
                .refused,
                """
                \(conflicts.joined(separator: "; ")); nothing was changed, because replacing a file can undo a \
                revocation; pass --yes to replace, or --keep to install only the other files
                """
            )
        }
        try installation.decide { path, reason in
            context.output(PlainText.safe("\(path) \(reason). Replace it? [y/N] "))
            guard let answer = context.readAnswer() else { throw CommandError(.failed, "aborted; nothing was changed") }
            return ["y", "yes"].contains(answer.lowercased())
        }
    }

    private func line(for step: Installation.Step) -> String? {
        switch step.action {
        case .none: nil
        case .create: "\(dryRun ? "would create" : "created") \(step.path)"
        case .update: "\(dryRun ? "would update" : "updated") \(step.path)"
        case .restrict: "\(dryRun ? "would correct" : "corrected") the owner and mode of \(step.path)"
        case .ask(let reason): "would ask before replacing \(step.path), which \(reason)"
        case .replace: "\(dryRun ? "would replace" : "replaced") \(step.path), with a copy in \(step.backupPath)"
        case .keep:
            "\(dryRun ? "would keep" : "kept") \(step.path), which differs from the bundle"
                + (SetupBundle.File.former.contains(step.file)
                    ? ": only 'henge app', 'user', 'token' and 'gateway-key' change access" : "")
        }
    }
}
