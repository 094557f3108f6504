import AdminServer
package import ArgumentParser
import ClusterCore
package import Settings

// The command line.
//
// `serve` runs a node, and the admin commands call the admin API of a running one. Commands are parsed with
// swift-argument-parser and do all I/O through a `CommandContext`, so tests can run them whole. A command that waits
// for a task polls the cluster (`DrainFollower`), so the task outlasts a lost connection or an interrupted command. The
// node computes health, previews and rates; commands only format them for the terminal.

/// The program `henge`, except for the node itself, which the context's `start` runs.
package enum HengeProgram {
    /// Runs one command.
    ///
    /// - Parameter arguments: without the program's name.
    /// - Returns: the exit code; all messages are written.
    package static func run(_ arguments: [String], in context: CommandContext) async -> Int32 {
        let hints = TypingHints(arguments)
        let given = arguments
        var (arguments, context) = (arguments == ["--version"] ? ["version"] : arguments, context)
        if arguments.starts(with: ["serve"]) || arguments.starts(with: ["config", "print"]) {
            let reserved: Set<String> = arguments[0] == "serve" ? [] : ["-n"]
            (context.memcachedArguments, arguments) = MemcachedOptions.split(arguments, reserved: reserved)
            if MemcachedOptions.asksForVersion(context.memcachedArguments) { arguments = ["version"] }
        }
        do {
            if let error = hints.unknownCommand { throw error }
            try Arguments.requireFew(arguments)
            var command = try Henge.parseAsRoot(arguments)
            if !(command is any KeyCommand) { try Arguments.requireText(given) }
            if let command = command as? any ContextCommand {
                return try await command.run(in: context).rawValue
            }
            try command.run()
            return ExitStatus.done.rawValue
        } catch {
            return await report(error, in: context, hints: hints).rawValue
        }
    }

    /// Runs `serve` with a command line that is parsed already. Returns the exit code.
    package static func serve(_ flags: NodeFlags, in context: CommandContext) async -> Int32 {
        do {
            return try await Serve.run(flags, in: context).rawValue
        } catch {
            return await report(error, in: context).rawValue
        }
    }

    private static func report(
        _ error: any Error,
        in context: CommandContext,
        hints: TypingHints? = nil
    ) async -> ExitStatus {
        switch error {
        case let error as CommandError:
            guard let address = error.doubtfulAddress else { return fail(error.status, error.description, context) }
            return fail(error.status, "\(error); \(await PortGuess.advice(for: address))", context)
        case let error as SettingsError: return fail(.usage, error.description, context)
        case let error as ListenError: return fail(.usage, error.description, context)
        default:
            let code = Henge.exitCode(for: error)
            let message = Henge.message(for: error)
            if code == .success {
                context.output(message + "\n")
                return .done
            }
            guard code == .validationFailure else { return fail(.failed, message, context) }
            return fail(.usage, hints?.improve(message) ?? message, context)
        }
    }

    private static func fail(_ status: ExitStatus, _ message: String, _ context: CommandContext) -> ExitStatus {
        let line = message.split(whereSeparator: \.isNewline).joined(separator: " ")
        context.remark(line.isEmpty ? "failed" : line)
        return status
    }
}

/// A command that runs in a context.
package protocol ContextCommand: ParsableCommand {
    func run(in context: CommandContext) async throws -> ExitStatus
}

/// The root of the commands. Each one states its `commandName`: deriving them from the types adds over 10 ms to every start.
package struct Henge: ParsableCommand {
    /// The commands of targets that depend on this one. The program sets them, and they are listed first.
    package static let furtherCommands = TaskLocal<[any ParsableCommand.Type]>(wrappedValue: [])

    package static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "henge",
            abstract: "A memcached-compatible cache cluster.",
            groupedSubcommands: groups
        )
    }

    /// The sections of the help. The manual lists the commands in the same order.
    private static var groups: [CommandGroup] {
        let common: [any ParsableCommand.Type] = [
            Serve.self, GatewayCommand.self, AppCommand.self, Status.self, Top.self, Doctor.self,
        ]
        return [
            CommandGroup(name: "Common", subcommands: furtherCommands.get() + common),
            CommandGroup(
                name: "Item",
                subcommands: [GetItem.self, SetItem.self, DeleteItem.self, KeyView.self, Flush.self]
            ),
            CommandGroup(
                name: "Diagnostic",
                subcommands: [MemoryView.self, Events.self, Tasks.self, RingView.self, DebugBundle.self]
            ),
            CommandGroup(
                name: "Maintenance",
                subcommands: [Config.self, Reload.self, Restart.self, Upgrade.self, Drain.self, Undrain.self]
            ),
            CommandGroup(name: "Recovery", subcommands: [Forget.self, Form.self, Brake.self]),
            CommandGroup(
                name: "Security",
                subcommands: [UserCommand.self, TokenCommand.self, GatewayKeyCommand.self, KeyRingCommand.self]
            ),
            CommandGroup(name: "Migration", subcommands: [BridgeCommand.self]),
            CommandGroup(name: "Other", subcommands: [ManualCommand.self, Completion.self, VersionView.self]),
        ]
    }

    package init() {}
}

struct VersionView: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "version",
        abstract: "Print the program's version and commit."
    )

    @Flag(
        help: """
            check before an upgrade: fail unless this binary is compatible with every member, and the contacted node \
            could restart with it
            """
    )
    var compatible = false
    @OptionGroup var client: ClientOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        context.output("henge \(context.version) (commit \(context.commit))\n")
        guard compatible else { return .done }
        let asked = try client.admin(in: context)
        let status = try await asked.get(api.status)
        // A node that serves and reports no cluster version is from before there were several.
        if let number = status.clusterVersion ?? (status.ready ? 1 : nil), number < ClusterVersion.oldest.number {
            throw CommandError(.refused, OldCluster.refusal(at: ClusterVersion(UInt16(clamping: number))))
        }
        let newest = Int(ClusterVersion.newest.peerProtocol)
        let strangers = status.members.filter { $0.lifecycle != .left && $0.protocolVersion ?? .max > newest }
        guard strangers.isEmpty else {
            let names = strangers.map { member in
                PlainText.safe(member.name) + " uses version " + (member.protocolVersion.map { "\($0)" } ?? "unknown")
            }
            throw CommandError(
                .refused,
                """
                henge \(context.version) supports cluster protocol versions \(ClusterVersion.oldest.peerProtocol) to \
                \(newest), but \(names.joined(separator: ", "))
                """
            )
        }
        if try await !checkRestart(of: asked, status, in: context) {
            context.remark(
                "the settings of \(status.node) were not checked: run this as root on its machine, with its admin socket"
            )
        }
        return .done
    }

    /// Throws what would refuse a restart with this program. False if only a part of that could be checked.
    private func checkRestart(
        of asked: AdminClient,
        _ status: ClusterStatus,
        in context: CommandContext
    ) async throws -> Bool {
        guard case .socket = asked.place else { return false }
        let settings = try await asked.get(api.settings)
        var options = RestartOptions()
        options.dryRun = true
        var refusal: CommandError?
        do throws(CommandError) {
            try await asked.post(api.restart, options)
        } catch {
            guard error.status == .refused else { throw error }
            refusal = error
        }
        let isChecked = try context.checkRestart(settings, status)
        // The node has tried the installed program, which may not know the settings that were added for this one.
        if let refusal, !isChecked || !refusal.description.contains(CommandError.wouldNotStart) { throw refusal }
        return isChecked
    }
}
