import AdminServer
import ClusterCore

/// Tasks as text.
enum TaskText {
    /// Cells of the bar.
    private static let barCells = 12
    /// A longer name of a node is shortened, so that the numbers have room.
    private static let nameColumnsMax = 16

    /// `drain n3`.
    static func title(_ task: TaskReport) -> String {
        task.kind + " " + PlainText.shortened(task.node, to: nameColumnsMax)
    }

    static func tint(_ task: TaskReport) -> Line.Tint? {
        switch task.state {
        case .running: task.blocked == nil ? .cyan : .yellow
        case .failed: .red
        default: nil
        }
    }

    /// A bar and numbers; what matters most comes first, since the end may be cut.
    static func progress(_ task: TaskReport) -> String {
        let filled = min(max(Readable.percent(task.done, of: task.total), 0), 100) * barCells / 100
        let bar = String(repeating: "█", count: filled) + String(repeating: "░", count: barCells - filled)
        let parts = [
            "\(bar) \(percent(task))", obstacle(task), timeLeft(task), rate(task), copies(task),
            task.step ?? size(task),
        ]
        return parts.compactMap { $0 }.joined(separator: "  ")
    }

    /// The task's progress; or its result and when it ended, so that an old task is not mistaken for a new one.
    static func state(_ task: TaskReport, now: UInt64) -> String {
        let ended = task.endedUnixMilliseconds.map { " " + CompactText.ago($0, now: now) } ?? ""
        let parts = [
            task.state.rawValue + ended, task.state == .done ? nil : percent(task), timeLeft(task), obstacle(task),
        ]
        return parts.compactMap { $0 }.joined(separator: "   ")
    }

    /// For `henge status`.
    static func summary(_ task: TaskReport, now: UInt64, columns: Int) -> [Line] {
        Line.sentence(state(task, now: now), label: "task \(task.id)   \(title(task))   ", tint(task), columns: columns)
    }

    /// For `henge tasks`.
    static func table(_ tasks: [TaskReport], now: UInt64, columns: Int) -> [Line] {
        if tasks.isEmpty { return [Line("no tasks")] }
        var table = TextTable(["ID", "TASK", "RESULT", "STARTED", "ENDED", "RATE", "BY"], fit: .sentences)
        for task in tasks {
            let times = [task.startedUnixMilliseconds, task.endedUnixMilliseconds].map { time in
                time.map { CompactText.ago($0, now: now) } ?? "-"
            }
            let result = task.state == .running ? "at \(percent(task))" : task.state.rawValue
            let by = (task.by ?? "-") + (obstacle(task).map { "; " + $0 } ?? "")
            table.add([task.id, title(task), result] + times + [rate(task) ?? "-", by], tint(task))
        }
        return table.lines(columns: columns)
    }

    /// For `henge tasks ID`.
    static func details(_ task: TaskReport, now: UInt64, columns: Int) -> [Line] {
        func moment(_ time: UInt64) -> String { "\(CompactText.timestamp(time)), \(CompactText.ago(time, now: now))" }
        let result = [task.state.rawValue, timeLeft(task), obstacle(task)].compactMap { $0 }.joined(separator: ", ")
        let amount = task.kind == TaskReport.restartKind ? "restarted" : "moved"
        let entries: [(String, String?)] = [
            ("task", task.id), ("action", "\(task.kind) \(task.node)"), ("by", task.by),
            ("started", task.startedUnixMilliseconds.map(moment)), ("ended", task.endedUnixMilliseconds.map(moment)),
            (amount, "\(percent(task)), \(copies(task))" + (size(task).map { ", " + $0 } ?? "")),
            ("step", task.step),
            ("rate", rate(task)),
            ("result", result),
        ]
        return Line.list(entries, columns: columns)
    }

    private static func percent(_ task: TaskReport) -> String { "\(Readable.percent(task.done, of: task.total)) %" }

    private static func copies(_ task: TaskReport) -> String {
        let unit = task.kind == TaskReport.restartKind ? "nodes" : "replicas"
        return "\(Readable.count(task.done))/\(Readable.count(task.total)) \(unit)"
    }

    private static func size(_ task: TaskReport) -> String? {
        task.kind == TaskReport.restartKind ? nil : task.$bytes.map(Readable.bytes)
    }

    private static func rate(_ task: TaskReport) -> String? { task.bytesPerSecond.map { Readable.bytes($0) + "/s" } }

    private static func timeLeft(_ task: TaskReport) -> String? {
        task.secondsLeft.map { CompactText.span(seconds: $0) + " left" }
    }

    /// What blocks the task, or why it failed.
    private static func obstacle(_ task: TaskReport) -> String? {
        task.blocked.map { task.state == .running ? "BLOCKED \($0)" : $0 }
    }

    /// One line of `key=value` for logs.
    static func logfmt(_ task: TaskReport) -> String {
        var line = "task=\(word(task.id)) kind=\(word(task.kind)) node=\(word(task.node)) state=\(task.state.rawValue) "
        line += "done=\(task.done) total=\(task.total) percent=\(Readable.percent(task.done, of: task.total))"
        if let bytes = task.$bytes, task.kind != TaskReport.restartKind { line += " bytes=\(bytes)" }
        if let rate = task.bytesPerSecond { line += " bytes_per_second=\(rate)" }
        if let left = task.secondsLeft { line += " seconds_left=\(left)" }
        if let step = task.step { line += " step=\(word(step))" }
        if let blocked = task.blocked { line += " blocked=\(word(blocked, always: true))" }
        return line
    }

    private static func word(_ text: String, always: Bool = false) -> String {
        let safe = PlainText.safe(text)
        guard always || safe.isEmpty || safe.contains(where: { $0 == " " || $0 == "\"" || $0 == "=" }) else {
            return safe
        }
        return "\"" + safe.map { $0 == "\"" || $0 == "\\" ? "\\\($0)" : String($0) }.joined() + "\""
    }
}
