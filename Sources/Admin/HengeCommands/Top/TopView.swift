import AdminServer
import ClusterCore

/// The screen of `henge top`: its keyboard state and layout.
struct TopView: LiveView {
    /// Charts are left out where they would leave fewer lines to the lists.
    private static let listLinesMin = 8
    /// Nodes get so many rows for each that another list gets.
    private static let nodeShare = 3
    /// `henge status` shows all of them, in full.
    private static let warningsMax = 2

    private var page: TopList.Kind?
    private var order = TopList.Order.usual
    private var filter = ""
    private var isTyping = false
    /// The first visible row and the number of visible rows, when one list is shown alone.
    private var window = (first: 0, count: 1)
    /// The lists of features that are off.
    private var hidden: [TopList.Kind] = [.cacheAside, .observed]

    /// The pages for the number keys, from 1. Nil is the overview, with a part of each list.
    private var pages: [TopList.Kind?] { [nil] + TopList.Kind.allCases.filter { !hidden.contains($0) } }

    // MARK: - Keys

    mutating func press(_ key: Keystroke) -> Bool {
        switch key {
        case .up: window.first -= 1
        case .down: window.first += 1
        case .pageUp: window.first -= window.count
        case .pageDown: window.first += window.count
        case .character("q") where !isTyping: return false
        default:
            choose(key)
            window.first = 0
        }
        return true
    }

    private mutating func choose(_ key: Keystroke) {
        switch key {
        case .character(let character) where isTyping:
            if filter.utf8.count < NamedKey.bytesMax { filter.append(character) }
        case .backspace where isTyping: _ = filter.popLast()
        case .enter: isTyping = false
        case .escape: (filter, isTyping) = ("", false)
        case .tab: page = Self.next(after: page, in: pages)
        case .character("/"): (filter, isTyping) = ("", true)
        case .character("s"): order = Self.next(after: order, in: TopList.Order.allCases)
        case .character(let digit):
            if let number = digit.wholeNumberValue, (1...pages.count).contains(number) {
                page = pages[number - 1]
            }
        default: break
        }
    }

    private static func next<Choice: Equatable>(after choice: Choice, in all: [Choice]) -> Choice {
        all[((all.firstIndex(of: choice) ?? 0) + 1) % all.count]
    }

    // MARK: - Lines

    /// Exactly as many as there are rows.
    mutating func lines(_ report: TopReport, size: Screen.Size) -> [Line] {
        let (columns, rows) = (size.columns, size.rows - 1)
        hidden = report.overview.cacheAside == nil ? [.cacheAside] : []
        if report.overview.observations == nil { hidden.append(.observed) }
        if !pages.contains(page) { page = nil }
        var lines = head(report.overview, columns: columns)
        if let page {
            let list = TopList(page, of: report, order: order, filter: filter)
            window.count = max(1, rows - lines.count - 1)
            window.first = max(0, min(window.first, list.rows.count - window.count))
            lines += list.lines(from: window.first, count: window.count, columns: columns)
        } else {
            if rows - lines.count - HourChart.all.count >= Self.listLinesMin {
                lines += charts(report, columns: columns)
            }
            lines += Self.share(rows - lines.count, among: lists(report), columns: columns)
        }
        lines += Array(repeating: Line(""), count: max(0, rows - lines.count))
        return (lines.prefix(rows) + [foot]).map { $0.cut(to: columns) }
    }

    /// All nodes, and up to `rowsMax` rows of each other list.
    func printed(_ report: TopReport, columns: Int, rowsMax: Int) -> [Line] {
        let tables = lists(report).flatMap { list in
            [Line("")] + list.lines(count: list.kind == .nodes ? list.rows.count : rowsMax, columns: columns)
        }
        return head(report.overview, columns: columns) + charts(report, columns: columns) + tables
    }

    private func head(_ overview: OverviewReport, columns: Int) -> [Line] {
        let status = overview.status
        let living = status.members.filter { $0.lifecycle != .left && $0.liveness != .down }
        let memory = CompactText.memory(living.map(\.bytes).reduce(0, &+), of: living.map(\.memory).reduce(0, &+))
        let isKnown = living.allSatisfy { $0.$bytes != nil && $0.$memory != nil }
        var facts = ["cluster \(status.cluster)", StatusText.nodesUp(status), "memory \(isKnown ? memory : "-")"]
        if case let disks = living.compactMap(\.diskTier), !disks.isEmpty {
            let use = CompactText.memory(disks.map(\.bytes).reduce(0, &+), of: disks.map(\.size).reduce(0, &+))
            facts += ["disk \(use)", "disk writes \(CompactText.bytes(overview.total?.diskWrittenBytes))/s"]
        }
        if let total = overview.total, let local = total.localReads, total.reads > 0 {
            facts.append("local reads \(CompactText.percent(min(1, local / total.reads)))")
        }
        facts += ["errors \(CompactText.rate(overview.total?.errors))/s", "via \(status.node)"]
        let warnings = StatusText.warnings(of: status).prefix(Self.warningsMax)
            .map { Line("warning: " + $0).cut(to: columns) }
        return StatusText.healthLines(status, columns: columns) + warnings + Line.facts(facts, columns: columns)
    }

    private func charts(_ report: TopReport, columns: Int) -> [Line] {
        let samples = (try? report.history.get().samples) ?? []
        return HourChart.all.map { $0.line(report.overview, samples, columns: columns) }
    }

    /// The lists that have rows or an error. Only the hot keys list shows an error of the traffic report.
    private func lists(_ report: TopReport) -> [TopList] {
        TopList.Kind.allCases.map { TopList($0, of: report, order: order, filter: filter) }.filter { list in
            !list.rows.isEmpty || (list.trouble != nil && [.hotKeys, .events].contains(list.kind))
        }
    }

    /// Assigns lines round-robin, so that many nodes do not hide the keys, nor many keys the events.
    private static func share(_ lines: Int, among lists: [TopList], columns: Int) -> [Line] {
        // An empty line before each list, where that leaves each its head and three rows.
        let gap = lines >= 5 * lists.count ? [Line("")] : []
        var counts = lists.map { _ in 0 }
        var left = lines
        let turns = lists.indices.flatMap { Array(repeating: $0, count: lists[$0].kind == .nodes ? nodeShare : 1) }
        for index in repeatElement(turns, count: max(0, lines)).joined() {
            let cost = counts[index] == 0 ? gap.count + 2 : 1
            guard counts[index] < max(1, lists[index].rows.count), cost <= left else { continue }
            counts[index] += 1
            left -= cost
        }
        return zip(lists, counts).flatMap { $1 == 0 ? [] : gap + $0.lines(count: $1, columns: columns) }
    }

    private var foot: Line {
        if isTyping { return Line("filter: \(filter)_   Enter to apply, Esc to clear", .bold) }
        let keys = [
            "q quit", "1-\(pages.count) show: \(page?.rawValue ?? "all")", "s sort: \(order.rawValue)",
            filter.isEmpty ? "/ filter" : "/ filter: \(filter)",
        ]
        return Line(
            (keys + (page == nil ? [] : ["↑↓ scroll"])).joined(separator: "   "),
            filter.isEmpty ? .faint : .bold
        )
    }
}
