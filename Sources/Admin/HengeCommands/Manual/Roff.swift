/// Text in the macros of man(7).
struct Roff {
    private(set) var text = ""

    /// Escapes the characters that are special to the formatter.
    static func plain(_ text: some StringProtocol) -> String {
        let escaped = String(text).replacing("\\", with: "\\e").replacing("-", with: "\\-")
        return escaped.hasPrefix(".") || escaped.hasPrefix("'") ? "\\&" + escaped : escaped
    }

    static func bold(_ text: String) -> String { "\\fB\(plain(text))\\fR" }

    static func italic(_ text: String) -> String { "\\fI\(plain(text))\\fR" }

    /// Quotes a macro argument.
    static func quoted(_ text: String) -> String { "\"" + plain(text).replacing("\"", with: "\\(dq") + "\"" }

    /// `Run a node.` as `run a node`.
    static func phrase(_ sentence: String) -> String {
        (sentence.prefix(1).lowercased() + sentence.dropFirst()).replacing(/\.$/, with: "")
    }

    /// Appends a line that is already roff.
    mutating func line(_ line: String) { text += line + "\n" }

    mutating func section(_ title: String) { line(".SH \(Self.quoted(title))") }

    mutating func paragraph(_ paragraphs: String) {
        for paragraph in paragraphs.split(separator: "\n\n") {
            // A heading already starts a paragraph.
            if !endsInHeading { line(".PP") }
            for part in paragraph.split(separator: "\n") { line(Self.plain(part)) }
        }
    }

    private var endsInHeading: Bool { text.split(separator: "\n").last?.hasPrefix(".SH ") ?? false }

    /// - Parameter term: holds macros already.
    mutating func item(_ term: String, _ description: String) {
        line(".TP")
        line(term)
        line(Self.plain(description))
    }

    mutating func options(of command: CommandDump) {
        for argument in command.shown {
            item(argument.term(literal: Self.bold, placeholder: Self.italic), argument.description)
        }
    }
}
