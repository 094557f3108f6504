/// Builds a document in GitHub Flavored Markdown from plain text.
struct Markdown {
    /// Paragraphs are wrapped at this many columns.
    static let columnsMax = 120

    private var blocks: [String] = []

    var text: String { blocks.joined(separator: "\n\n") + "\n" }

    /// A code span that shows the text as it is.
    static func code(_ text: String) -> String {
        var fence = "`"
        while text.contains(fence) { fence += "`" }
        return fence.count == 1 ? "`\(text)`" : "\(fence) \(text) \(fence)"
    }

    /// Converts one line of plain text: 'quoted text' and --flags become code, and special characters are escaped.
    static func inline(_ text: String) -> String {
        let characters = Array(text)
        var result = ""
        var index = 0
        while index < characters.count {
            if let span = codeSpan(in: characters, at: index) {
                result += code(span.text)
                index = span.end
                continue
            }
            if needsEscape(characters, at: index) { result += "\\" }
            result.append(characters[index])
            index += 1
        }
        return result
    }

    mutating func heading(_ level: Int, _ title: String) {
        blocks.append(String(repeating: "#", count: level) + " " + title)
    }

    /// Adds a paragraph that is already Markdown.
    mutating func markup(_ paragraph: String) {
        var lines: [String] = []
        var line = ""
        for part in paragraph.split(separator: " ") {
            let word = String(part)
            if line.isEmpty {
                line = word
            } else if line.count + 1 + word.count > Self.columnsMax, !Self.startsBlock(word) {
                lines.append(line)
                line = word
            } else {
                line += " " + word
            }
        }
        lines.append(line)
        blocks.append(lines.joined(separator: "\n"))
    }

    /// Adds plain text. Each line becomes a paragraph, and consecutive indented lines become a code block.
    mutating func paragraphs(_ text: String) {
        var indented: [String] = []
        for line in text.split(separator: "\n") {
            if line.hasPrefix(" ") {
                indented.append(String(line))
                continue
            }
            codeBlock(indented)
            indented = []
            markup(Self.inline(String(line)))
        }
        codeBlock(indented)
    }

    /// Adds the lines without their common indentation; adds nothing if there are none.
    mutating func codeBlock(_ lines: [String]) {
        let indents: [Int] = lines.map { line in line.prefix(while: { $0 == " " }).count }
        guard let indent = indents.min() else { return }
        let body: [String] = lines.map { String($0.dropFirst(indent)) }
        blocks.append("```text\n\(body.joined(separator: "\n"))\n```")
    }

    /// Adds a table whose cells are already Markdown; adds nothing if there are no rows.
    mutating func table(_ header: [String], _ rows: [[String]]) {
        if rows.isEmpty { return }
        var lines = [Self.row(header), "|" + String(repeating: "---|", count: header.count)]
        for cells in rows { lines.append(Self.row(cells)) }
        blocks.append(lines.joined(separator: "\n"))
    }

    private static func row(_ cells: [String]) -> String {
        // A bar ends a cell even inside a code span.
        let escaped: [String] = cells.map { $0.replacing("|", with: "\\|").replacing("\n", with: " ") }
        return "| \(escaped.joined(separator: " | ")) |"
    }

    private static func isWord(_ characters: [Character], at index: Int) -> Bool {
        characters.indices.contains(index) && (characters[index].isLetter || characters[index].isNumber)
    }

    private static func needsEscape(_ characters: [Character], at index: Int) -> Bool {
        // An underscore inside a word is no emphasis, and names stay searchable without the backslash.
        if characters[index] == "_" { return !isWord(characters, at: index - 1) || !isWord(characters, at: index + 1) }
        let special: Set<Character> = ["\\", "`", "*", "<", ">", "[", "]", "&", "~", "$", "#"]
        return special.contains(characters[index])
    }

    /// The quoted text or the flag that begins at `start`, and the index after it.
    private static func codeSpan(in characters: [Character], at start: Int) -> (text: String, end: Int)? {
        // An apostrophe inside or after a word opens nothing.
        guard start == 0 || characters[start - 1] == " " || characters[start - 1] == "(" else { return nil }
        var end = start + 2
        guard end < characters.count else { return nil }
        if characters[start] == "'" {
            while end < characters.count {
                if characters[end] == "'", !isWord(characters, at: end + 1) {
                    return (String(characters[(start + 1)..<end]), end + 1)
                }
                end += 1
            }
            return nil
        }
        guard characters[start] == "-", characters[start + 1] == "-", isWord(characters, at: end) else { return nil }
        while end < characters.count, isWord(characters, at: end) || characters[end] == "-" { end += 1 }
        return (String(characters[start..<end]), end)
    }

    /// Whether the word would begin a list or underline a heading at the start of a line.
    private static func startsBlock(_ word: String) -> Bool {
        let markers: Set<Character> = ["-", "+", "="]
        return word == "1." || word == "1)" || word.allSatisfy { markers.contains($0) }
    }
}
