import Accounts
import AdminServer
import ArgumentParser
import ClusterCore
private import Glibc

/// Moves all slices off a node, and removes it from the cluster.
struct Drain: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "drain",
        abstract: "Move all data off a node, then shut the node down.",
        discussion: """
            The drain runs in the cluster, so it continues if this command is interrupted or times out. If the other nodes \
            lack the room, they evict items, and the command says how many.
            """
    )

    @Argument(help: "the node's name or address", completion: .node) var target: String
    @OptionGroup var client: ClientOptions
    @Flag(name: .long, help: "drain even if too few nodes for the replicas would remain") var force = false
    @Flag(name: .long, help: "return as soon as the drain has started") var detach = false
    @OptionGroup var operation: OperationOptions

    /// How long all nodes may be unreachable before the command gives up, in seconds.
    private static let silenceSecondsMax = 15

    func run(in context: CommandContext) async throws -> ExitStatus {
        let asked = try client.admin(in: context)
        let deadline = asked.deadline
        let isApproved = try await operation.approve("Drain \(target)?", role: .operate, at: asked, in: context) {
            try await asked.preview(.drain, target: target, force: force)
        }
        guard isApproved else { return .done }
        // A prompt has shown the preview already.
        var preview: Preview?
        if !operation.asks(in: context) { preview = try? await asked.preview(.drain, target: target, force: force) }
        let status = try await asked.get(api.status)
        let task = try await asked.post(api.drain, .init(node: target, force: force))
        if let line = preview?.lines.first(where: { $0.label == Preview.evictionLabel }) {
            context.remark("the drain evicts \(PlainText.safe(line.text))")
        }
        var progress = Progress(task: task, context: context, output: operation.output)
        if detach {
            try progress.detached()
            return .done
        }
        InterruptNotice.install()
        var follower = DrainFollower(task: task, status: status, place: asked.place)
        var lastAnswer = ContinuousClock.now
        while true {
            var outcome = DrainFollower.Outcome.going
            if let answer = try? await follower.contacts.status(by: asked) {
                outcome = follower.observe(answer)
                lastAnswer = .now
            } else {
                outcome = follower.observeSilence()
            }
            switch outcome {
            case .going: try progress.update(follower.task)
            case .done:
                try progress.end(follower.task, .done)
                return .done
            case .failed(let reason):
                try progress.end(follower.task, .failed)
                throw CommandError(.failed, "drain of \(follower.task.node) failed: \(reason)")
            case .cancelled:
                try progress.end(follower.task, .cancelled)
                throw CommandError(.failed, "drain of \(follower.task.node) was canceled")
            }
            if deadline.hasPassed {
                progress.leave()
                throw CommandError(.timedOut, "timed out after \(deadline.text); task \(task.id) is still running")
            }
            if lastAnswer.duration(to: .now) > .seconds(Self.silenceSecondsMax) {
                progress.leave()
                throw CommandError(
                    .unreachable,
                    """
                    no node has responded for \(Self.silenceSecondsMax) s; task \(task.id) continues, check it with \
                    'henge tasks'
                    """
                )
            }
            try await Task.sleep(for: .milliseconds(context.pollMilliseconds))
        }
    }

    /// Prints a task's progress: one updating line on a terminal, periodic lines elsewhere, or JSON objects.
    private struct Progress {
        let first: TaskReport
        let start = ContinuousClock.now
        let context: CommandContext
        let output: OutputForm
        var lastReport: ContinuousClock.Instant?
        var lastWritten: TaskReport?

        init(task: TaskReport, context: CommandContext, output: OutputForm) {
            first = task
            self.context = context
            self.output = output
        }

        private var seconds: Double { start.duration(to: .now) / .seconds(1) }

        private var isDue: Bool {
            guard let lastReport else { return true }
            return lastReport.duration(to: .now) >= .milliseconds(context.reportMilliseconds)
        }

        mutating func update(_ task: TaskReport) throws(CommandError) {
            switch output {
            case .json where task != lastWritten: context.output(try JSONText.render(task))
            case .json: return
            case .table where context.isOutputTerminal:
                // A line that is too long would wrap, and the next update would not erase all of it.
                let line = Line(TaskText.title(task) + "  " + TaskText.progress(task))
                context.draw("\r\u{1b}[K" + line.cut(to: context.size().columns - 1).text)
            case .table:
                guard isDue else { return }
                context.output(TaskText.logfmt(task) + "\n")
                lastReport = .now
            }
            lastWritten = task
        }

        mutating func end(_ task: TaskReport, _ state: TaskReport.State) throws(CommandError) {
            var final = task
            final.state = state
            final.secondsLeft = nil
            switch output {
            case .json: context.output(try JSONText.render(final))
            case .table where context.isOutputTerminal:
                context.draw("\r\u{1b}[K")
                guard state == .done else { return }
                let size = task.$bytes.map { ", " + Readable.bytes($0) } ?? ""
                let text =
                    "✔ \(task.node) drained in \(Readable.tenths(seconds)) s: "
                    + "\(Readable.count(task.total)) replicas" + size
                context.show(Line.sentence(text, columns: context.size().columns))
            case .table: context.output(TaskText.logfmt(final) + "\n")
            }
        }

        /// Ends the updating line, before something else is written.
        func leave() {
            if output == .table, context.isOutputTerminal, lastWritten != nil { context.output("\n") }
        }

        func detached() throws(CommandError) {
            switch output {
            case .json: context.output(try JSONText.render(first))
            case .table where context.isOutputTerminal:
                context.output("task \(PlainText.safe(first.id)) started; check it with 'henge tasks'\n")
            case .table: context.output(TaskText.logfmt(first) + "\n")
            }
        }
    }
}

/// Cancels a drain.
struct Undrain: ContextCommand {
    static let configuration = CommandConfiguration(commandName: "undrain", abstract: "Cancel the drain of a node.")

    @Argument(help: "the node's name or address", completion: .node) var target: String
    @OptionGroup var client: ClientOptions
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let task = try await client.admin(in: context).post(api.undrain, .init(node: target))
        context.output(output == .json ? try JSONText.render(task) : TaskText.logfmt(task) + "\n")
        return .done
    }
}

/// Prints on Ctrl-C that the task continues.
private enum InterruptNotice {
    static func install() {
        _ = signal(SIGINT) { _ in
            // A signal handler may do little more than write and exit.
            let message: StaticString = "\nhenge: interrupted; the drain continues, check it with 'henge tasks'\n"
            _ = write(2, message.utf8Start, message.utf8CodeUnitCount)
            _exit(ExitStatus.interrupted.rawValue)
        }
    }
}
