private import Synchronization

/// A full-screen view that updates with the cluster.
protocol LiveView {
    associatedtype Report: Sendable

    /// Returns whether to go on.
    mutating func press(_ key: Keystroke) -> Bool
    mutating func lines(_ report: Report, size: Screen.Size) -> [Line]
}

/// Shows a view until the user quits. Polling runs concurrently, so a hung node delays neither keys nor resizing.
struct LiveScreen {
    /// How often the keyboard and the terminal's size are checked.
    private static let tick = Duration.milliseconds(50)
    /// A report of this age is marked as stale, even if the request for the next has not failed yet.
    private static let freshSecondsMax = 4

    private let screen: Screen
    private let context: CommandContext

    /// Nil where there is no terminal to draw on.
    init?(_ context: CommandContext) {
        guard let screen = context.screen, !context.isTerminalDumb else { return nil }
        self.screen = screen
        self.context = context
    }

    /// The last report, and why there is no later one.
    private struct News<Report: Sendable> {
        var report: Report
        var time = ContinuousClock.now
        var trouble: String?

        var warning: String? {
            let seconds = Int(time.duration(to: .now) / .seconds(1))
            guard trouble != nil || seconds >= freshSecondsMax else { return nil }
            return "last updated \(CompactText.span(seconds: seconds)) ago; \(trouble ?? "no response"); retrying"
        }
    }

    /// Everything except the view that determines what is drawn.
    private struct Drawn: Equatable {
        var time: ContinuousClock.Instant
        var warning: String?
        var size: Screen.Size
    }

    /// - Parameter next: fetches the next report, given the previous one.
    func show<View: LiveView, Report>(
        _ view: View,
        first: Report,
        until deadline: Deadline,
        next: @escaping @Sendable (Report) async throws -> Report
    ) async throws -> ExitStatus where View.Report == Report {
        let latest = Mutex(News(report: first))
        // Not a child task, because quitting must not wait for a response.
        let asking = Task { [context] in
            while (try? await Task.sleep(for: context.refreshInterval)) != nil {
                do {
                    let report = try await next(latest.withLock { $0.report })
                    latest.withLock { $0 = News(report: report) }
                } catch {
                    latest.withLock { $0.trouble = "\(error)" }
                }
            }
        }
        defer { asking.cancel() }
        screen.begin()
        defer { screen.end() }
        var view = view
        var drawn: Drawn?
        while !deadline.hasPassed {
            for key in screen.keys() {
                guard key != .interrupt, view.press(key) else { return .done }
                drawn = nil
            }
            let news = latest.withLock { $0 }
            let due = Drawn(time: news.time, warning: news.warning, size: context.size())
            if due != drawn { draw(due) { view.lines(news.report, size: $0) } }
            drawn = due
            try await Task.sleep(for: Self.tick)
        }
        return .timedOut
    }

    private func draw(_ due: Drawn, _ content: (Screen.Size) -> [Line]) {
        let (columns, rows) = (due.size.columns, due.size.rows)
        let warning = due.warning.map { Line.sentence($0, label: "STALE DATA ", .red, columns: columns) } ?? []
        var lines = content(Screen.Size(columns: columns, rows: max(1, rows - warning.count)))
        if !warning.isEmpty { lines = warning + lines.map { Line($0.text, .faint) } }
        // Every row is overwritten, because clearing the screen would flicker.
        let picture = (0..<rows).map { row in
            let line = row < lines.count ? lines[row].cut(to: columns) : Line("")
            // After a full line the cursor stays on its last character, which would be erased.
            let erase = PlainText.width(line.text) < columns ? "\u{1b}[K" : ""
            return "\u{1b}[\(row + 1)H" + line.rendered(inColour: context.isInColour) + erase
        }
        context.draw(picture.joined())
    }
}
