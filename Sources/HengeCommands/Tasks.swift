import AdminServer
import ArgumentParser

/// Shows what the cluster does and did at length.
struct Tasks: ContextCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show the last \(TaskList.tasksMax) tasks, the newest last, or all about one.",
        discussion: "A drain is a task. It has the same id on all nodes. Times are UTC."
    )

    @Argument(help: "a task's id") var id: String?
    @OptionGroup var client: ClientOptions
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let list = try await client.admin(in: context).tasks()
        let now = context.unixMilliseconds()
        guard let id else {
            try context.show(list, as: output) { TaskText.table(list.tasks, now: now, columns: $0) }
            return .done
        }
        guard let task = list.tasks.first(where: { $0.id == id }) else {
            throw CommandError(.failed, "there is no task '\(id)': 'henge tasks' names the last \(TaskList.tasksMax)")
        }
        try context.show(task, as: output) { TaskText.details(task, now: now, columns: $0) }
        return .done
    }
}
