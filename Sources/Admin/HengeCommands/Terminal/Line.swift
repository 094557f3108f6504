/// A line of output for people. Its text is sanitized, so it cannot inject terminal control sequences.
struct Line: Hashable, Sendable {
    /// Raw values are ECMA-48 codes. Colour only adds emphasis, and never carries meaning alone.
    enum Tint: Int, Sendable {
        case bold = 1
        case faint = 2
        case red = 31
        case green = 32
        case yellow = 33
        case cyan = 36
    }

    let text: String
    var tint: Tint?

    init(_ text: String, _ tint: Tint? = nil) {
        self.text = PlainText.safe(text)
        self.tint = tint
    }

    func cut(to columns: Int) -> Line { Line(PlainText.cut(text, to: columns), tint) }

    func rendered(inColour: Bool) -> String {
        guard inColour, let tint else { return text }
        return "\u{1b}[\(tint.rawValue)m\(text)\u{1b}[0m"
    }

    /// A label and a sentence, wrapped with a hanging indent if there is room.
    static func sentence(_ text: String, label: String = "", _ tint: Tint? = nil, columns: Int) -> [Line] {
        let indent = PlainText.width(label)
        if indent > columns / 4 * 3 { return sentence(label + text, tint, columns: columns) }
        return PlainText.wrapped(PlainText.safe(text), to: max(1, columns - indent)).enumerated().map { index, part in
            Line(PlainText.padded(index == 0 ? label : "", to: indent) + part, tint).cut(to: columns)
        }
    }

    /// Short facts side by side.
    static func facts(_ facts: [String], columns: Int) -> [Line] {
        PlainText.filled(facts.map(PlainText.safe), separator: "   ", to: columns).map { Line($0) }
    }

    /// A list of labelled sentences. Entries without a text are omitted.
    static func list(_ entries: [(label: String, text: String?)], columns: Int) -> [Line] {
        let indent = (entries.map { PlainText.width($0.label) }.max() ?? 0) + 2
        return entries.flatMap { label, text in
            text.map { sentence($0, label: PlainText.padded(label, to: indent), columns: columns) } ?? []
        }
    }
}

extension [Line] {
    func rendered(inColour: Bool = false) -> String { map { $0.rendered(inColour: inColour) + "\n" }.joined() }
}

extension CommandContext {
    /// Only on terminals, and subject to `NO_COLOR` (no-color.org).
    var isInColour: Bool { isOutputTerminal && environment["NO_COLOR", default: ""].isEmpty && !isTerminalDumb }

    var isTerminalDumb: Bool { environment["TERM"] == "dumb" }

    func show(_ lines: [Line]) { draw(lines.rendered(inColour: isInColour)) }

    /// Prints a report as JSON, or as lines that fit the terminal's width.
    func show(_ report: some Encodable, as form: OutputForm, lines: (_ columns: Int) -> [Line]) throws(CommandError) {
        switch form {
        case .json: output(try JSONText.render(report))
        case .table: show(lines(size().columns))
        }
    }

    /// Prints a message to standard error, on one line.
    func remarkUnwrapped(_ text: String) { complain("henge: \(PlainText.safe(text))\n") }

    /// Prints a message to standard error. It is wrapped only on a terminal.
    package func remark(_ text: String) {
        let columns = isOutputTerminal && isErrorTerminal ? size().columns : .max
        complain(Line.sentence(text, label: "henge: ", columns: columns).rendered())
    }
}
